package conns

import (
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// boundUnsent keeps the kernel from taking megabytes for each connection of l that nobody reads, and from keeping them for long:
// they count as the service's memory too.
func boundUnsent(l net.Listener) (failed error) {
	const bytes, milliseconds = 16 << 10, 60_000
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	err = raw.Control(func(fd uintptr) {
		failed = errors.Join(unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes),
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, milliseconds))
	})
	if errors.Is(failed, unix.ENOPROTOOPT) || errors.Is(failed, unix.EOPNOTSUPP) {
		failed = nil // Multipath TCP, which net.Listen prefers, lacks some. The API's sockets are plain
	}
	return errors.Join(err, failed)
}
