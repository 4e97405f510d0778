package server

import (
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// gate is an address that is bound and not listened on. Until Open, connections
// to it are refused, so that clients turn to another node at once, and know that
// nothing was done: one that is accepted and closed leaves them in doubt.
type gate struct {
	setting, address string
	socket           *os.File // without a listener
}

func bindGate(setting, address string) (*gate, error) {
	socket, err := bindSocket(address)
	if err != nil {
		return nil, explainBind(setting, address, err)
	}
	return &gate{setting: setting, address: address, socket: socket}, nil
}

// Open returns the listener for whoever serves it now. Its error may be that the
// address is taken: the system lets several sockets have one until the first of
// them listens.
func (g *gate) Open() (net.Listener, error) {
	const backlog = 1<<16 - 1 // the kernel lowers it to net.core.somaxconn
	defer g.Close()
	if err := unix.Listen(int(g.socket.Fd()), backlog); err != nil {
		return nil, explainBind(g.setting, g.address, os.NewSyscallError("listen", err))
	}
	return net.FileListener(g.socket) // a duplicate
}

// Close gives the address up, unless Open passed it on; a nil gate has none.
func (g *gate) Close() {
	if g != nil {
		_ = g.socket.Close() // an error means that it is closed
	}
}

// bindSocket binds a TCP socket as net.Listen does, which cannot stop before it
// listens.
func bindSocket(address string) (*os.File, error) {
	tcp, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, err
	}
	if len(tcp.IP) == 0 || tcp.IP.IsUnspecified() {
		// All addresses, of both families where the system has both.
		f, err := bindAddress(unix.AF_INET6, &unix.SockaddrInet6{Port: tcp.Port})
		if errors.Is(err, unix.EAFNOSUPPORT) || errors.Is(err, unix.EADDRNOTAVAIL) {
			return bindAddress(unix.AF_INET, &unix.SockaddrInet4{Port: tcp.Port})
		}
		return f, err
	}
	if ip := tcp.IP.To4(); ip != nil {
		return bindAddress(unix.AF_INET, &unix.SockaddrInet4{Port: tcp.Port, Addr: [4]byte(ip)})
	}
	to := &unix.SockaddrInet6{Port: tcp.Port, Addr: [16]byte(tcp.IP)}
	if tcp.Zone != "" {
		zone, err := net.InterfaceByName(tcp.Zone)
		if err != nil {
			return nil, err
		}
		to.ZoneId = uint32(zone.Index)
	}
	return bindAddress(unix.AF_INET6, to)
}

func bindAddress(family int, to unix.Sockaddr) (*os.File, error) {
	fd, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	unix.CloseOnExec(fd)
	f := os.NewFile(uintptr(fd), "listener")
	if family == unix.AF_INET6 {
		err = os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0))
	}
	if err == nil { // connections of a server that has ended keep nobody out
		err = os.NewSyscallError("setsockopt", unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
	}
	if err == nil {
		err = os.NewSyscallError("bind", unix.Bind(fd, to))
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}
