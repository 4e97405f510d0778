// Package census finds out which keys stored ciphertexts need. It calls no region and decrypts nothing.
//
// A [Census] counts the ciphertexts of one place by the key version in their headers: a file, a directory, a column or
// a whole database. [Evidence] collects the censuses of several places, and has the rules by which they show that a key
// is not needed. The JSON field names of both are part of the command line's stable output.
package census
