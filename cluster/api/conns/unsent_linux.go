package conns

import (
	"errors"
	"net"

	"golang.org/x/sys/unix"
)

// limitUnsentBytes limits how much unsent data the kernel buffers for each connection of l, and for how long. Otherwise
// a client that does not read could pin megabytes, which count as the service's memory. It does nothing unless l is a
// *net.TCPListener.
func limitUnsentBytes(l net.Listener) (optErr error) {
	const maxUnsentBytes = 16 << 10
	const timeoutMillis = 60_000
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return nil
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return err
	}
	err = raw.Control(func(fd uintptr) {
		optErr = errors.Join(unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, maxUnsentBytes),
			unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, timeoutMillis))
	})
	if errors.Is(optErr, unix.ENOPROTOOPT) || errors.Is(optErr, unix.EOPNOTSUPP) {
		// Multipath TCP, which net.Listen prefers, lacks some of these options. The API's sockets use plain TCP.
		optErr = nil
	}
	return errors.Join(err, optErr)
}
