package conns

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// hasHungUp reports whether the peer is known to have closed or reset the connection. A read could not tell, because
// the rest of the ClientHello comes first.
func hasHungUp(conn net.Conn) bool {
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	var hasLeft bool
	err = raw.Control(func(fd uintptr) {
		polled := []unix.PollFd{{Fd: int32(fd), Events: pollHangUp}}
		ready, err := unix.Poll(polled, 0)
		hasLeft = err == nil && ready > 0
	})
	return err == nil && hasLeft
}
