//go:build !linux

package process

// setNotDumpable does nothing outside Linux.
func setNotDumpable() error { return nil }
