// Package mtu keeps TCP connections working on paths with a small MTU.
//
// A tunnel often drops large packets without an ICMP message, and a connection then hangs at its first full segment.
// So Meridian limits its segments to a size that fits into 1280 bytes, the smallest MTU of IPv6. Each side announces
// its limit when the connection opens, so one side is enough for both directions.
package mtu

import (
	"context"
	"net"
	"syscall"
)

// MaxSegment leaves space for the headers of IPv6 and TCP.
const MaxSegment = 1200

// Control limits the segments of a socket that is neither connected nor listening yet. It has the form of
// net.Dialer.Control.
func Control(_, _ string, conn syscall.RawConn) error { return conn.Control(LimitSegments) }

// Listen is net.Listen for connections with limited segments.
func Listen(network, address string) (net.Listener, error) {
	config := net.ListenConfig{Control: Control}
	config.SetMultipathTCP(false) // Go's default, Multipath TCP, lacks the option on most kernels.
	return config.Listen(context.Background(), network, address)
}
