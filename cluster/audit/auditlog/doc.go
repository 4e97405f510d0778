// Package auditlog stores a node's audit log in files: it writes, signs, compresses, trims and parses them. It knows
// nothing about requests and does not talk to other nodes; package audit does that.
//
// A [Log] is a node's audit directory, opened for writing. A [File] holds records, and [ParseRecord] parses each.
//
// # Chains and streams
//
// A node's directory has a subdirectory for each chain. A node keeps writing one chain across restarts. It starts
// another only when it cannot continue the last one, for example after corruption or on a new disk. A chain has two
// streams of records, [Changes] and [Uses], and the file CHECKPOINTS:
//
//	NODE.INCARNATION.START/changes-000000000001-20261225T220000Z.jsonl
//	                       uses-000000000001-20261225T220000Z.jsonl
//	                       CHECKPOINTS
//
// A file is named after the number and time of its first record, and is compressed to .jsonl.zst when it is full.
// CHECKPOINTS has the latest checkpoint of every stream that the node knows of, and the node's latest removals.
//
// # Records
//
// A record is a JSON object on one line. The records of a stream are numbered from 1. They are written in groups,
// and a group never spans two files:
//
//	{"line":"CHAIN/uses/7","time":"2026-12-25T22:00:00.000000Z","node":"NODE",...,"crc":"1b2c3d4e"}
//	{"line":"CHAIN/uses/8","time":"2026-12-25T22:00:00.000031Z","node":"NODE",...,"hash":"BASE64","crc":"5f6a7b8c"}
//
// "crc" is the CRC-32C of the record up to the comma before that field. It locates a modified record, but is no
// protection against tampering. "hash" marks the last record of a group. It is the SHA-256 of the previous group's
// hash (32 zeros for the first group), followed by the group's bytes up to the comma before that field. Files are
// preallocated, so the last file of a stream may end in zeros.
//
// # Checkpoints
//
// A [Checkpoint] signs one group hash, and thereby all records up to it. Checkpoints, including those of other nodes,
// are also logged as records. A removal is a checkpoint of the last record that retention has deleted; verification
// of the hash chain starts from its hash.
package auditlog
