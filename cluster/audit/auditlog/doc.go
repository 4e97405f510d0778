// Package auditlog is the audit trail as files: how they are written, kept, read and verified. It knows neither requests nor other nodes.
//
// A node's folder holds a folder for each chain. A chain has two streams of lines, [Changes] and [Uses], and the file CHECKPOINTS:
//
//	NODE.INCARNATION.BEGUN/changes-000000000001-20261225T220000Z.jsonl       named for its first line; packed as .jsonl.zst when it is full
//	                       uses-000000000001-20261225T220000Z.jsonl
//	                       CHECKPOINTS                                       the newest of each stream that the node knows, and its last removals
//
// A line is a JSON object. Lines of a stream are numbered from 1, and written in groups, of which none spans two files:
//
//	{"line":"CHAIN/uses/7","time":"2026-12-25T22:00:00.000000Z","node":"NODE","event":...,"crc":"1b2c3d4e"}
//	{"line":"CHAIN/uses/8","time":"2026-12-25T22:00:00.000031Z","node":"NODE","event":...,"hash":"BASE64","crc":"5f6a7b8c"}
//
// crc is the CRC-32C of what stands in the line before its comma. It tells which line was changed, and proves nothing. hash ends a
// group: it is SHA-256 of the hash before it (32 zeros for the first) and of the group's bytes up to its comma. The last file of
// a stream may end in zeros.
//
// A [Checkpoint] signs one such hash, and so all lines up to it. Checkpoints stand in lines too, those of other nodes as well. So
// does a removal, which signs the last line that is gone: the hashes go on from there.
//
// The nouns: a [Trail] is the folder as its node writes it; a [File] has lines, which [ParseLine] takes apart.
package auditlog
