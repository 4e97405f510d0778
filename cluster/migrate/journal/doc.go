// Package journal records the progress of a migration on disk, so that a run can be resumed, observed and reported.
//
// A [Journal] is an append-only file that starts with the run's [Header] and continues with a [Checkpoint] for each
// prefix of the input that is durably done. Reading it gives a [History]. Only one process at a time may write a
// journal, but any process may read it with [Read] or [Observe].
//
// A run writes a checkpoint every second. The journal and the report store the names in --context and --map-context,
// with 8 bytes of each value's SHA-256.
//
// The file format is stable: a run that an older release started must remain resumable. [Journal] describes the format.
package journal
