package conns

import (
	"bytes"
	"context"
	"crypto/sha256"
	"net"
	"os"
	"runtime"
	"sync"
	"time"
)

// maxCPUSlice is how long a connection may hold a CPU slot. It limits connections that send a lot or that block.
const maxCPUSlice = 5 * time.Millisecond

// hangUpInterval is how often a waiting handshake checks that its client is still there. The connections of clients
// that have left would otherwise fill the limits, and keep those clients' retries out.
const hangUpInterval = time.Second

// acquireCPU waits for a CPU slot after bytes were read from an unauthenticated connection and before they are
// processed. It returns immediately if the connection is authenticated or holds a slot. The slot is held until
// releaseCPU, or for at most maxCPUSlice.
//
// Slots are shared fairly by address. Go's scheduler alone would share the CPU by connection, so thousands of
// handshakes would delay Raft and all other clients by seconds. Handshakes have their own queue, so that a client that
// has got through it does not wait behind the whole fleet again with its first request.
func (c *Conn) acquireCPU() error {
	if c.authenticated.Load() || c.cpuSlot.Load() != nil {
		return nil
	}
	defer c.extendDeadline(time.Now())
	waiting, stopWaiting := context.WithCancelCause(c.ctx)
	defer stopWaiting(nil)
	c.stopWaiting.Store(&stopWaiting)
	started := make(chan error, 2)
	release := make(chan struct{})
	queue := &c.guard.unauthenticated
	isHandshake := c.inHandshake.Load()
	if isHandshake {
		queue = &c.guard.handshakes
	}
	go func() {
		started <- queue.Do(waiting, c.owner, func() {
			c.cpuSlot.Store(&release)
			started <- nil
			select {
			case <-release:
			case <-c.ctx.Done():
			case <-time.After(maxCPUSlice):
				c.cpuSlot.CompareAndSwap(&release, nil)
				runtime.Gosched() // let the goroutines that this connection started run before the next slot
			}
		})
	}()
	if isHandshake {
		return c.awaitHandshake(started)
	}
	return <-started
}

// awaitHandshake waits for the result of the queue, and fails if the client has left by then.
func (c *Conn) awaitHandshake(started <-chan error) (err error) {
	for isWaiting := true; isWaiting; {
		select {
		case err = <-started:
			isWaiting = false
		case <-time.After(hangUpInterval):
		}
		if hasHungUp(c.Conn) {
			c.guard.abandoned.Add(1)
			return net.ErrClosed
		}
	}
	return err
}

// InterruptRead makes a Read that is waiting for a CPU slot return os.ErrDeadlineExceeded. A deadline cannot do that,
// so an evicted request would keep its buffers until its turn, which under a flood is seconds away.
func (c *Conn) InterruptRead() {
	if c == nil {
		return
	}
	stop := c.stopWaiting.Load()
	if stop != nil {
		(*stop)(os.ErrDeadlineExceeded)
	}
}

// extendDeadline postpones the read deadline, if there is one, by the time spent waiting for a CPU slot. That wait is
// not the client's fault, and the client may already have sent a write request. Before the first request, the write
// deadline moves too.
func (c *Conn) extendDeadline(since time.Time) {
	c.readDeadline.Lock()
	defer c.readDeadline.Unlock()
	if c.readDeadline.at.IsZero() {
		return
	}
	c.readDeadline.at = c.readDeadline.at.Add(time.Since(since))
	_ = c.Conn.SetReadDeadline(c.readDeadline.at) // setting a deadline fails only if the connection is closed
	if !c.sawRequest.Load() {
		_ = c.Conn.SetWriteDeadline(c.readDeadline.at) // a TLS handshake has one deadline for both directions
	}
}

// lockedDeadline is a deadline with its own lock. It cannot use Conn.mu, because an eviction callback sets the
// deadline.
type lockedDeadline struct {
	sync.Mutex
	at time.Time
}

// SetReadDeadline sets the read deadline and remembers it for extendDeadline.
func (c *Conn) SetReadDeadline(at time.Time) error {
	c.readDeadline.Lock()
	defer c.readDeadline.Unlock()
	c.readDeadline.at = at
	return c.Conn.SetReadDeadline(at)
}

// releaseCPU releases the connection's CPU slot, if it holds one.
func (c *Conn) releaseCPU() {
	if release := c.cpuSlot.Swap(nil); release != nil {
		close(*release)
	}
}

// helloRetryRandom marks a ServerHello as a HelloRetryRequest. See RFC 8446, section 4.1.3.
var helloRetryRandom = sha256.Sum256([]byte("HelloRetryRequest"))

// asksForAnotherHello reports whether a TLS record is a HelloRetryRequest, or the ChangeCipherSpec that follows it. The
// costly part of the handshake is then still to come.
func asksForAnotherHello(record []byte) bool {
	const changeCipherSpec = "\x14\x03\x03\x00\x01\x01"
	const randomOffset = 11
	return string(record) == changeCipherSpec ||
		len(record) > randomOffset && bytes.HasPrefix(record[randomOffset:], helloRetryRandom[:])
}
