//go:build !linux

package cli

// machineMemory is known on Linux only.
func machineMemory() int64 { return 0 }
