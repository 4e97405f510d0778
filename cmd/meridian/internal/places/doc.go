// Package places moves the ciphertexts of a whole database, as a loop over the runs for single columns. It has the
// decisions of that loop, and calls no region. Package command/migrate carries them out.
//
// A [File] lists the places: the columns with ciphertexts, and their encryption contexts. A [Draft] derives one from
// the values of a census. A [Survey] is a census with the rules of a run applied to it. It says which entries must run,
// and gives the verdict. A [JournalDir] holds the journals of all runs.
//
// The file says how to move a column, but only the census says whether the work is done. So a mistake in the file can
// fail a run, and can never pass one.
//
// No journal is resumed. A new run keeps the rows that have moved, so the same command is right after a kill, an edit of
// the file, a rollback or another rotation.
package places
