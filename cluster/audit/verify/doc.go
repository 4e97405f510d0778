// Package verify checks copies of audit logs offline, using only the files. It writes nothing, and keeps only one file
// and the checkpoints in memory.
//
// [Dirs] reads everything twice. The first pass collects the checkpoints and notes where each was found: with the
// auditor, in a chain's CHECKPOINTS file, or in a chain's records. The second pass follows each stream. It lists the
// files again, so that they contain all that the checkpoints cover even while a node is writing them.
//
// Each check detects a more careful kind of tampering than the one before:
//
//   - a record's CRC shows that it was modified or truncated, and its neighbours show which record it is;
//   - the record numbers show which records are missing, moved or repeated;
//   - a group's hash shows a modification whose CRC was recomputed;
//   - the checkpoints show between which two of them the hashes were recomputed;
//   - the auditor's checkpoints show that even if all other checkpoints were signed again.
//
// A [Finding] is either a fault, which fails the verification, or a note. After a fault, verification resumes at the
// next hash, so that one act of tampering gives one finding. In a stream without faults, every group from
// [StreamResult.First] to [StreamResult.Last] has the hash that follows from the previous group.
package verify
