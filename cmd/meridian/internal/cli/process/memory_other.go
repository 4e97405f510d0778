//go:build !linux

package process

// MachineMemory returns 0, which means unknown, outside Linux.
func MachineMemory() int64 { return 0 }
