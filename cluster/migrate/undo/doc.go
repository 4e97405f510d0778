// Package undo keeps the old blobs of a migration that replaces them in place, and restores them on request.
//
// A run appends each [Change] to its [Log] and syncs it before it writes the new blob, so every applied change can be
// reversed. [RollBack] replays the log through a [Restorer], which restores a row only if the row still holds the run's
// new blob. [Pairs] uses the log to present the rows before and after the run, for verification and for the
// run's own final check. A rollback of [File.Reversed] is a redo, which puts the new blobs back.
//
// Once a rollback has started, the run cannot be resumed. The file format is stable, and [Log] describes it.
package undo
