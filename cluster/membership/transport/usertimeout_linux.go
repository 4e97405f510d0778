package transport

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// setUserTimeout makes the kernel break a connection whose data is not acknowledged within stallTimeout. Raft gives a
// snapshot a deadline that grows with its size, and would wait for hours on a dead connection.
func setUserTimeout(_, _ string, conn syscall.RawConn) error {
	var errSet error
	err := conn.Control(func(fd uintptr) {
		errSet = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(stallTimeout.Milliseconds()))
	})
	if errors.Is(errSet, unix.ENOPROTOOPT) { // Some sandboxes lack the option.
		return err
	}
	return errors.Join(err, errSet)
}
