//go:build !linux

package mtu

// LimitSegments does nothing, because only Linux is known to accept the limit before a connection opens.
func LimitSegments(uintptr) {}
