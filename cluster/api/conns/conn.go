package conns

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"

	"meridian/cluster/share"
)

// net/http shows a head when it is whole, and TLS hides it until then. So bytes that no request has explained are charged as what
// takes most: headers of five bytes, each an entry of a map.
const (
	HeaderBytes = 120 // what a header takes besides its text, each time that it is sent
	headFactor  = HeaderBytes / 5
	freeBytes   = 512
	mostBytes   = 64 << 10 // no head is longer
)

// Conn is a connection that is counted. One that has no request under way gives way.
type Conn struct {
	net.Conn
	guard      *Guard
	abort      func() // Abort, made once
	proxied    bool
	introduced sync.Once // has set from and reader
	from       net.Addr
	reader     io.Reader
	greeting   atomic.Bool  // the first write is still to come, and ends the client's first part of TLS
	received   atomic.Int64 // bytes that are not explained
	asked      atomic.Bool  // a request has begun
	vouched    atomic.Bool
	turn       atomic.Pointer[chan struct{}] // closed to end it
	filled     bool                          // the last read left no room, so more has come
	deadline   deadline                      // of reading
	alive      context.Context
	end        context.CancelFunc

	mu                     sync.Mutex
	owner                  share.Owner
	signer, payer          share.Owner // of the last signed request; for the next until it is authenticated
	place, spare, memory   share.Claim
	charged                int
	served, active, closed bool
	multiplexed            bool
}

// enter finds the connection a place, a spare one unless it may be served, or ends it.
func (c *Conn) enter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.guard.wakeListener() // a proxy's place is another's now, or free
	c.owner = share.Address(c.from)
	c.payer = c.owner
	entered := c.takePlace() || !c.closed && c.guard.spare.Hold(&c.spare, c.owner, 1, c.abort)
	if !entered {
		c.drop(c.errTooMany())
	}
	return entered
}

func (c *Conn) takePlace() bool {
	giveWay := c.abort
	before := c.served
	if c.active {
		giveWay = nil
	}
	c.served = !c.closed && c.guard.open.Hold(&c.place, c.owner, 1, giveWay)
	if c.served && !before {
		c.guard.spare.Release(&c.spare)
		c.guard.wakeListener()
	}
	return c.served
}

func (c *Conn) errTooMany() error {
	return fmt.Errorf("%s has as many connections as it may (connections_per_address is %d, of %d for all)", c.owner, c.guard.open.Each, c.guard.open.Size)
}

func (c *Conn) setActive(active bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.active = active
	if active {
		c.asked.Store(true)
	}
	c.takePlace()
	c.charge()
}

// charge pays for a head that may be on its way. Over HTTP/2 one may come beside other requests.
func (c *Conn) charge() {
	bytes := max(0, int(min(c.received.Load(), mostBytes))-freeBytes) * headFactor
	if bytes == c.charged || c.active && (!c.multiplexed || c.vouched.Load()) {
		return
	}
	c.pay(bytes)
}

func (c *Conn) pay(bytes int) {
	c.charged = bytes
	if bytes == 0 || c.closed {
		c.guard.memory.Release(&c.memory)
	} else if !c.guard.memory.Hold(&c.memory, c.payer, bytes, func() { go c.Abort() }) {
		c.drop(fmt.Errorf("unfinished requests of %s hold their share of limits.request_memory", c.payer))
	}
}

func (c *Conn) Read(b []byte) (int, error) {
	c.introduced.Do(c.introduce)
	c.mu.Lock()
	c.charge()
	c.mu.Unlock()
	if !c.filled {
		c.endTurn()
	}
	n, err := c.reader.Read(b)
	c.received.Add(int64(n))
	c.filled = n == len(b)
	if n > 0 && c.awaitTurn() != nil {
		c.Abort()
		return 0, net.ErrClosed
	}
	return n, err
}

func (c *Conn) Write(b []byte) (int, error) {
	if c.greeting.CompareAndSwap(true, false) {
		c.received.Store(0)
		c.setActive(false) // idle from now: until here it was the client who waited
	}
	return c.Conn.Write(b)
}

// Begin returns who a request is counted for, and an error if its connection is one too many.
func (c *Conn) Begin(r *http.Request) (share.Owner, error) {
	if c == nil {
		return "", nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.multiplexed = r.ProtoMajor > 1
	if !c.served {
		return c.owner, c.guard.refuse(c.errTooMany())
	}
	c.charge()
	if !c.multiplexed && c.charged > 0 {
		c.pay(min(c.charged, len(r.Header)*HeaderBytes)) // which net/http may keep beyond the answer
	}
	return c.payer, nil
}

// Vouch says that a request is authenticated: its caller pays from now on. What comes next is counted apart from
// strangers and other access keys at the address.
func (c *Conn) Vouch(signer share.Owner) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if signer != c.signer {
		c.signer, c.payer = signer, signer+" at "+c.owner
		c.vouched.Store(true)
	}
	c.endTurn()
	if c.charged > 0 {
		c.pay(0)
	}
}

// End explains the bytes of a request. One that is signed is also believed about their framing, and about headers that HTTP/2 has packed.
func (c *Conn) End(bytes int, signed bool) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if signed {
		bytes += bytes/32 + 256
	} else if c.multiplexed {
		return
	}
	c.received.Add(-min(int64(bytes), c.received.Load()))
}

func (c *Conn) drop(reason error) {
	_ = c.guard.refuse(reason) // nobody can be told
	c.Abort()
}

// Abort ends the connection at once, with what the kernel holds of it. net/http notices and calls Close. It waits for
// whoever reads or writes to be scheduled: a pool of files needs that, one of memory cannot afford it.
func (c *Conn) Abort() {
	if c == nil {
		return
	}
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // both fail if it has ended already
	}
	_ = c.Conn.Close()
	c.end()
}

// CloseWrite lets net/http see an answer off before it closes on what it has not read.
func (c *Conn) CloseWrite() error {
	c.endTurn()
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return errors.ErrUnsupported
}

func (c *Conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.end()
	c.guard.open.Release(&c.place)
	c.guard.spare.Release(&c.spare)
	c.guard.wakeListener()
	c.guard.memory.Release(&c.memory)
	return c.Conn.Close()
}
