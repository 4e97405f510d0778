// Package table migrates the data keys in a PostgreSQL, MySQL or MariaDB table in place.
//
// A [Table] reads rows in pages, in the order of a unique key, and checks each page against a count. Its [Store] writes
// each new blob by compare-and-swap: only if the row still holds exactly the old blob. If another writer came first,
// its value is kept and then migrated. The old blobs are synced to the undo log ([undo.Log]) first.
//
// Every write is read back before its commit, with the row's key and context. Any difference rolls it back.
//
// The application comes first. A transaction locks only the rows of its batch, and passes over those that are locked
// already. Every attempt has a deadline, and the server ends a transaction whose client has stalled. No transaction
// waits for another connection, and a pooler is asked for only one.
//
// The first page has 1,000 rows, and pages of small rows grow to 16,000. If a page times out, later pages examine only
// a window of keys, so that a sparse condition makes progress. Rows that were passed over are retried together. For a
// lock that cannot be passed over, as in a trigger, each attempt waits 50 ms in PostgreSQL, a second in MySQL, and not
// at all in MariaDB. An attempt ends after 30 seconds.
//
// A run makes PostgreSQL commit synchronously, and waits for the periodic flush of a MySQL server that does not.
//
// A run does not move a row that is inserted before its current position. A second run finds such rows, and leaves the
// rows of the first run unchanged.
//
// With [Spec.Extract], the ciphertext is only a part of its column, and a write changes only that part.
//
// A [Search] reads a whole database for a census. It needs no key, and no column to be named. It reads all tables
// in one snapshot, then those that have changed meanwhile, and gives way to a change of the schema.
//
// This is the only package that uses SQL or imports the database drivers.
package table
