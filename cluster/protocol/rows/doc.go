// Package rows encodes and decodes the binary bodies of the batch actions, with which a migration client moves data
// keys from one region to another.
//
// Numbers are unsigned and big-endian. "u16 x" and "u32 x" stand for the length of x as a number of that size, followed
// by the bytes of x. A context is an encryption context in canonical form (crypto.Context). A message is an HPKE
// ciphertext (see crypto.TransportPublic) of
//
//	tag key (32) || for each data key in the order of the rows: u16 data key
//
// A message that only transports the tag key has no data keys. The bodies are
//
//	ExportDataKeys  request   u16 transport key || rows of: u16 blob || u16 context
//	                response  u32 message || outcomes of: tag (16)
//	ImportDataKeys  request   u32 message || rows of: key id (16) || u16 context
//	                response  outcomes of: tag (16) || u16 blob
//	TagDataKeys     request   u32 message || rows of: u16 blob || u16 context
//	                response  outcomes of: tag (16)
//
// An outcome is either the byte 0 followed by the fields above, or the byte 1 followed by the reason why the row was
// rejected: u16 code || u16 error message. There is one outcome for each row, in the same order. The message in a
// response contains the data keys of the successful rows only.
//
// Regions are upgraded independently, so these formats never change: a new format needs a new action. The only project
// package that batch may import is crypto.
package rows
