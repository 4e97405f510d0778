//go:build !linux

package daemon

// swapInUse returns nil: swap is detected only on Linux.
func swapInUse() []string { return nil }
