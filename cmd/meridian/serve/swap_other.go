//go:build !linux

package serve

// swapInUse is known on Linux only.
func swapInUse() []string { return nil }
