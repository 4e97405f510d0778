package transport

import (
	"context"
	"errors"
	"net"
	"syscall"

	"meridian/cluster/base/mtu"
)

// Listen is net.Listen for a node's ports. Its connections work on paths with an MTU as small as 1280.
func Listen(network, address string) (net.Listener, error) { return mtu.Listen(network, address) }

// Dial is net.Dialer.DialContext with the property of [Listen].
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Control: mtu.Control}
	return dialer.DialContext(ctx, network, address)
}

// LimitSegments gives a TCP socket that does not listen yet the property of [Listen].
func LimitSegments(socket uintptr) { mtu.LimitSegments(socket) }

// setDialOptions prepares the socket of a connection to another node.
func setDialOptions(network, address string, conn syscall.RawConn) error {
	return errors.Join(mtu.Control(network, address, conn), setUserTimeout(network, address, conn))
}
