//go:build !linux

package conns

import "net"

func boundUnsent(net.Listener) error { return nil }
