// Package agefile encrypts files in the age format (https://age-encryption.org/v1) under a master key. Package
// filippo.io/age implements the format. This package adds a type of recipient, and makes no calls of its own.
//
// # The stanza
//
// A file's header has one stanza for each master key:
//
//	-> meridian
//	BODY
//
// The stanza has no arguments. Its body is the ciphertext blob that Encrypt returns for the 16 bytes of the file key.
//
// The file does not contain the encryption context: the reader states the context that it expects, so that one file
// cannot be passed off as another. Nor does the file name an endpoint. The reader sends the blob to the region that it
// is configured for, whichever region the blob names.
//
// # Recipients and identities
//
// The age program passes these to a plugin as Bech32 strings, which start with "age1meridian1" and
// "AGE-PLUGIN-MERIDIAN-1". Their data is a JSON object without a secret:
//
//	{"key":"alias/backups","context":{"db":"orders"},"pq":true}    a recipient that age takes for post-quantum
//	{"key":"alias/backups","context":{"db":"orders"}}              a recipient that age takes for classical
//	{"context":{"db":"orders"}}                                    an identity
//
// An empty context is omitted. An identity without a context has no data at all, like that of "age -j meridian".
// Unknown fields are rejected, because they could be restrictions.
package agefile
