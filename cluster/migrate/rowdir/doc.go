// Package rowdir migrates data keys that are stored one per file in a directory tree. A [Dir] serves as the row store
// of a run, as the restorer of a rollback, and as the source of pairs for a verification.
//
// Nothing outside the directory is read or written, and a file is replaced only if it still has the content that was
// read.
package rowdir
