// Package backupfile opens a backup and its root key from the paths on a command line, and maps the errors of reading
// a backup to exit codes. It is separate from package cli so that commands that only call the API do not depend on the
// backup format.
package backupfile
