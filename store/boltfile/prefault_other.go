//go:build !linux

package boltfile

func prefault([]byte) {}
