// Package filegroup decides whether a file that holds a secret may be accessible to its group.
package filegroup
