package mtu

import "syscall"

// LimitSegments is Control for a file descriptor.
func LimitSegments(socket uintptr) {
	// Only some sandboxes reject the option, and their connections still work on ordinary paths.
	_ = syscall.SetsockoptInt(int(socket), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, MaxSegment)
}
