//go:build !linux

package cli

// undumpable is known on Linux only.
func undumpable() error { return nil }
