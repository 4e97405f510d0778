package conns

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/pires/go-proxyproto"

	"meridian/cluster/base/fairshare"
	"meridian/cluster/base/wait"
)

func isProxy(from net.Addr, proxies []netip.Prefix) bool {
	tcp, ok := from.(*net.TCPAddr)
	return ok && slices.ContainsFunc(proxies, func(p netip.Prefix) bool {
		return p.Contains(tcp.AddrPort().Addr().Unmap().WithZone(""))
	})
}

// awaitSpare blocks the listener until a spare slot is free for a proxied connection. The client behind the proxy is
// not known yet, so rejecting the connection could hit any client. The connections ahead of it have HeaderTimeout to
// send their PROXY headers.
func (c *Conn) awaitSpare() {
	c.owner = fairshare.OwnerOfAddress(c.remoteAddr)
	for !c.guard.spare.Acquire(&c.spareSlot, c.owner, 1, nil) {
		<-c.guard.spareFreed
	}
}

// wakeListener wakes one listener that is waiting for a spare slot. The connection that takes the slot wakes the next.
func (g *Guard) wakeListener() { wait.Signal(g.spareFreed) }

// RemoteAddr returns the client's address, even behind a proxy, or the proxy's address if no PROXY header names a
// client. It may block to read the PROXY header, which is safe because net/http first calls it in the connection's own
// goroutine.
func (c *Conn) RemoteAddr() net.Addr {
	c.initOnce.Do(c.initReader)
	return c.remoteAddr
}

// initReader sets c.reader. For a proxied connection, it first reads the PROXY header and admits the connection under
// the client address that the header names. It aborts the connection if the header is invalid or late, or no slot is
// free.
func (c *Conn) initReader() {
	c.reader = c.Conn
	if !c.proxied {
		return
	}
	defer time.AfterFunc(HeaderTimeout, c.abort).Stop()
	reader := bufio.NewReaderSize(c.Conn, 256)
	if _, err := reader.Peek(1); err != nil {
		return // probably a load balancer's TCP health check
	}
	header, err := proxyproto.Read(reader)
	if c.guard.OptionalHeader && errors.Is(err, proxyproto.ErrNoProxyProtocol) { // Read has consumed nothing
		header = &proxyproto.Header{Command: proxyproto.LOCAL}
	} else if err != nil {
		c.drop(fmt.Errorf("%s is a configured proxy but sent no PROXY header: %w", c.owner, err))
		return
	}
	// Without a client address in the header, the connection is the proxy's own.
	if from, _, ok := header.TCPAddrs(); ok && header.Command.IsProxy() {
		c.remoteAddr = from
	}
	if c.admit() {
		c.reader = reader
	}
}
