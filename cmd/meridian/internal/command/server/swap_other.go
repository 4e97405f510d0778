//go:build !linux

package server

// swapInUse is known on Linux only.
func swapInUse() []string { return nil }
