// Package table migrates the data keys in a PostgreSQL, MySQL or MariaDB table in place.
//
// A [Table] reads rows in pages, in the order of a unique key, with one statement per page. Its [Store] writes each new
// blob by compare-and-swap: only if the row still holds exactly the old blob. If another writer came first, its value
// is kept and then migrated. Only the rows of the batch being written are locked. The old blobs are synced to the undo
// log ([undo.Log]) first.
//
// A run does not see a row that is inserted before its current position. A second run finds such rows, and leaves the
// rows of the first run unchanged.
//
// This is the only package that uses SQL or imports the database drivers.
package table
