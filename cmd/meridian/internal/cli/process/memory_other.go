//go:build !linux

package process

// machineMemory returns 0, which means unknown, outside Linux.
func machineMemory() int64 { return 0 }
