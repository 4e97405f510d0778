// Package record defines the layout of a region's state file: the buckets, the structure of their keys, and the
// checksum at the end of every value.
//
// A value in bbolt is
//
//	message || first 8 bytes of SHA-256(bucket, key, message)
//
// where message is a storepb record, or is empty for an index entry. The full SHA-256 digest is the record's
// contribution to the state hash.
//
// Existing files must stay readable, so the format of buckets and keys never changes. The only project package that
// this package may import is crypto.
package record
