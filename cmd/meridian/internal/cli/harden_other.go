//go:build !linux

package cli

// setNotDumpable does nothing outside Linux.
func setNotDumpable() error { return nil }
