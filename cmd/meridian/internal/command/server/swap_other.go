//go:build !linux

package server

// swapInUse returns nil: swap is detected only on Linux.
func swapInUse() []string { return nil }
