package daemon

import (
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"meridian/cluster/membership/transport"
)

// reservedPort is a TCP socket that is bound but not yet listening. Until Listen is called the kernel refuses
// connections, so clients fail over immediately and know that their request was not executed. Accepting a connection
// and then closing it would leave them in doubt.
type reservedPort struct {
	setting, address string
	socket           *os.File // bound, not listening
}

// reservePort binds address without listening on it. Errors name the given setting.
func reservePort(setting, address string) (*reservedPort, error) {
	socket, err := bindSocket(address)
	if err != nil {
		return nil, explainBindError(setting, address, err)
	}
	return &reservedPort{setting: setting, address: address, socket: socket}, nil
}

// Listen starts listening and hands the socket over to the returned listener. It can still fail because the address is
// in use: the kernel lets several sockets bind one address until the first of them listens. A failure releases the
// port, so Listen cannot be retried.
func (p *reservedPort) Listen() (net.Listener, error) {
	const backlog = 1<<16 - 1 // the kernel lowers it to net.core.somaxconn
	defer p.Close()
	if err := unix.Listen(int(p.socket.Fd()), backlog); err != nil {
		return nil, explainBindError(p.setting, p.address, os.NewSyscallError("listen", err))
	}
	return net.FileListener(p.socket) // duplicates the file descriptor
}

// Close releases the port, unless Listen has handed it over. It does nothing on a nil receiver.
func (p *reservedPort) Close() {
	if p != nil {
		_ = p.socket.Close() // it fails only if the socket is already closed
	}
}

// bindSocket binds a TCP socket the way net.Listen does, but does not listen on it.
func bindSocket(address string) (*os.File, error) {
	tcp, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if len(tcp.IP) == 0 || tcp.IP.IsUnspecified() {
		// Bind all addresses, dual-stack if the system supports IPv6.
		f, err := bindAddress(unix.AF_INET6, &unix.SockaddrInet6{Port: tcp.Port})
		if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EADDRNOTAVAIL) {
			return bindAddress(unix.AF_INET, &unix.SockaddrInet4{Port: tcp.Port})
		}
		return f, err
	}
	if ip := tcp.IP.To4(); ip != nil {
		return bindAddress(unix.AF_INET, &unix.SockaddrInet4{Port: tcp.Port, Addr: [4]byte(ip)})
	}
	addr := &unix.SockaddrInet6{Port: tcp.Port, Addr: [16]byte(tcp.IP)}
	if tcp.Zone != "" {
		zone, err := net.InterfaceByName(tcp.Zone)
		if err != nil {
			return nil, err
		}
		addr.ZoneId = uint32(zone.Index)
	}
	return bindAddress(unix.AF_INET6, addr)
}

// bindAddress creates a stream socket of the given family and binds it to addr.
func bindAddress(family int, addr unix.Sockaddr) (*os.File, error) {
	fd, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	unix.CloseOnExec(fd)
	transport.LimitSegments(uintptr(fd))
	f := os.NewFile(uintptr(fd), "listener")
	if family == unix.AF_INET6 {
		err = os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0))
	}
	if err == nil { // connections left over from a previous process must not block the port
		err = os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
	}
	if err == nil {
		err = os.NewSyscallError("bind", unix.Bind(fd, addr))
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
