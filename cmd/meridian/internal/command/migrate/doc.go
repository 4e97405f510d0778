// Package migrate implements the commands that process stored ciphertexts in bulk: `meridian migrate`, which moves them
// between regions, and `meridian key census` and `meridian key retire`, which find out which keys they need.
//
// A run combines a row store (files, a directory, a program or a table), a transfer method, and a journal that makes it
// resumable. Those are implemented in cluster/migrate and its subpackages, as are the census and the rules of evidence.
// This package has the flags, the order of each command's steps, the output and the exit codes.
package migrate
