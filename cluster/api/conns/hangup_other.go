//go:build !linux

package conns

import "golang.org/x/sys/unix"

// pollHangUp is the event of a socket whose peer has stopped sending.
const pollHangUp = unix.POLLHUP
