// Package backupfile opens a backup and its root key from the paths on a command line, and maps the errors of reading
// a backup to exit codes. It is separate so that package cli does not import cluster/backup.
package backupfile
