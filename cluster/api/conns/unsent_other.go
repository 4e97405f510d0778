//go:build !linux

package conns

import "net"

func limitUnsentBytes(net.Listener) error { return nil }
