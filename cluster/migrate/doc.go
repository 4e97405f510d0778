// Package migrate is the engine that moves wrapped data keys from one region to another in bulk.
//
// [Run] reads rows from a [RowStore], has a [Method] transfer their data keys in concurrent batches, writes the
// outcomes back to the store, and records checkpoints in a journal. [Files] is the store for an input and an output
// file. [Rules], [Shard], [Unique] and [Window] select and adjust the rows. [Pairs] presents rows before and after a
// run for verification.
//
// The engine keeps these invariants:
//   - The output is synced before the checkpoint that covers it, and a checkpoint covers a prefix of the input. A run
//     that is killed at any moment therefore resumes without losing or duplicating a row.
//   - A row that fails is left as it was.
//   - A run in place is done only after it has read its rows back, and found none of the moved ones with its old blob.
//   - The memory held by the rows in flight is bounded, whatever the size of the input.
//
// # The final check
//
// A run in place moves a row again if the row holds its old blob. A failover of the database can also bring back
// earlier values. So a run that has seen such a row, has lost a connection or was resumed does the same for moved rows
// with any other blob of the source. If a row with its old blob cannot be moved, a run that was not yet done stays
// unfinished.
//
// # Subpackages
//
// The engine imports these subpackages:
//
//	rowfile   rows, and their formats: JSON lines, CSV and TSV
//	journal   the record of a run's progress, from which the run resumes
//	undo      the log of the blobs that a run replaced in place, and rollback
//	runfile   locks and checksummed lines, shared by journal and undo
//
// These subpackages build on it:
//
//	remote    the calls to the regions: transfer methods, planning and verification
//	rowdir    a RowStore for a directory of files
//	table     a RowStore for a database table
//	program   a RowStore for a user-supplied program
//	agefile   the data keys in the headers of age files
//	external  Vault and AWS KMS as sources
//	report    the report of a run
//	census    the count of ciphertexts by key, and the evidence for retiring a key
//	embedded  the search for ciphertexts inside other formats and encodings
package migrate
