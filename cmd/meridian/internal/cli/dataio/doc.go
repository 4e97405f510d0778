// Package dataio holds the input and output that the command packages key and crypt share.
//
// [Flags] declares --in and --out, where an empty path or "-" means stdin or stdout. The Read functions limit the size
// of their input, and only the owner may read an output file. [DecodeBlob] accepts a ciphertext as bytes or as text.
//
// [FileCheck] runs before a command. It rejects two inputs from one stream, and an output that would destroy an input.
package dataio
