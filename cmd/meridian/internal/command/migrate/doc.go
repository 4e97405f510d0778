// Package migrate implements the commands that process stored ciphertexts in bulk: `meridian migrate`, which moves them
// between regions, and `meridian key census` and `meridian key retire`, which find out which keys they need.
//
// A run combines a row store (files, a directory, a program or a table), a transfer method, and a journal that makes it
// resumable. Those are implemented in cluster/migrate and its subpackages. This package holds only the flags and their
// validation, progress output, results and exit codes. Only package main imports it.
package migrate
