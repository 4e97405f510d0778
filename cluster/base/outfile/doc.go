// Package outfile writes the outputs that a user names on a command line.
//
// It follows the symbolic links that the caller or root owns, and rejects all others, because another user could
// point a link at a file of the caller. It replaces a regular file atomically, with package durable. It writes in place
// to a device, a pipe, or an open file that the name refers to, such as the one behind /dev/stdout.
package outfile
