// Package backup writes and reads the files from which a region is restored after it has lost its hosts.
//
// A backup consists of a [Manifest], the records of the state, and a trailer that only the region's keyring can
// produce. It is written and read as a stream, so it can be checked ([Check]) and compared ([Diff]) without a disk. Key
// material in a backup is wrapped, as it is in the state.
//
// A [RevocationList] names the keys that are disabled, deleted or destroyed, and the status of all users. It is small
// and is rewritten at each such change, so that restoring an older backup does not bring revoked keys or credentials
// back into use. Messages call it the "list of destroyed keys".
//
// A [Scheduler] keeps both kinds of files up to date in a directory. Package node creates a node from them.
package backup
