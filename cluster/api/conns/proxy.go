package conns

import (
	"bufio"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/pires/go-proxyproto"

	"meridian/cluster/share"
	"meridian/cluster/wait"
)

func isProxy(from net.Addr, proxies []netip.Prefix) bool {
	tcp, ok := from.(*net.TCPAddr)
	return ok && slices.ContainsFunc(proxies, func(p netip.Prefix) bool { return p.Contains(tcp.AddrPort().Addr().Unmap().WithZone("")) })
}

// awaitSpare holds up the listener rather than refuse a connection that may be anybody's. Those before it have HeadTimeout.
func (c *Conn) awaitSpare() {
	for c.owner = share.Address(c.from); !c.guard.spare.Hold(&c.spare, c.owner, 1, nil); {
		<-c.guard.spareFreed
	}
}

// wakeListener wakes one that awaits a spare place. The connection that it takes will wake the next.
func (g *Guard) wakeListener() { wait.Signal(g.spareFreed) }

// RemoteAddr is the caller's address, also behind a proxy. net/http asks for it first, in the connection's own goroutine.
func (c *Conn) RemoteAddr() net.Addr {
	c.introduced.Do(c.introduce)
	return c.from
}

// introduce counts a proxy's connection for whom its header names.
func (c *Conn) introduce() {
	c.reader = c.Conn
	if !c.proxied {
		return
	}
	defer time.AfterFunc(HeadTimeout, c.abort).Stop()
	reader := bufio.NewReaderSize(c.Conn, 256)
	if _, err := reader.Peek(1); err != nil {
		return // a balancer that looks whether the port is open
	}
	header, err := proxyproto.Read(reader)
	if err != nil {
		c.drop(fmt.Errorf("%s is one of the proxies and sent no PROXY header: %w", c.owner, err))
		return
	}
	if from, _, ok := header.TCPAddrs(); ok && header.Command.IsProxy() { // else the proxy speaks for itself
		c.from = from
	}
	if c.enter() {
		c.reader = reader
	}
}
