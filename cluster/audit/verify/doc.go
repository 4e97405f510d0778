// Package verify judges copies of audit trails, with the files alone. It writes nothing, and keeps one file and the checkpoints in memory.
//
// [Folders] reads everything twice. The first time it gathers the checkpoints, with who holds them: the auditor, the file CHECKPOINTS
// of a chain, or its lines. The second time it follows each stream, whose files it lists anew, so that they have all that those
// checkpoints cover even while a node writes them:
//
//   - a line's sum tells that it was changed or cut, and its neighbours which it is;
//   - the numbers tell what is missing, moved or there twice;
//   - the hash of a group tells a change whose sum was made anew;
//   - the checkpoints tell between which two of them the hashes were made anew;
//   - the auditor's tell that even if all others were signed anew.
//
// After a fault it takes up again at the next hash, so that one act is one [Finding]. Without a fault, every group from [Stream.First]
// to [Stream.Last] has the hash that follows from the one before.
package verify
