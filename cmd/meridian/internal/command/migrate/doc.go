// Package migrate has the verbs that go through stored ciphertexts in bulk: `meridian migrate`,
// which moves them between regions, and `meridian key census` and `key retire`, which look
// for the keys that they need.
//
// Rows come from files, folders, a program or a table; a way says how their data keys
// travel; a run has both, and a journal by which it goes on after it was killed.
//
// What a row, a way and a journal are is known to cluster/migrate, and SQL to its package
// table: here are flags, their mistakes, progress and results. Only main imports this
// package.
package migrate
