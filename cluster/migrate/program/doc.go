// Package program migrates rows that only a user-supplied program can read and write. [Exec] is the row store for such
// a run. It starts the program, exchanges JSON lines with it, and trusts the program's acknowledgement of each row.
package program
