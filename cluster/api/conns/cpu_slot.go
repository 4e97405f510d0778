package conns

import (
	"context"
	"os"
	"runtime"
	"sync"
	"time"
)

// maxCPUSlice is how long a connection may hold a CPU slot. It limits connections that send a lot or that block.
const maxCPUSlice = 5 * time.Millisecond

// acquireCPU waits for a CPU slot after bytes were read from an unauthenticated connection and before they are
// processed. It returns immediately if the connection is authenticated or holds a slot. The slot is held until
// releaseCPU, or for at most maxCPUSlice.
//
// Slots are shared fairly by address. Go's scheduler alone would share the CPU by connection, so thousands of
// handshakes would delay Raft and all other clients by seconds.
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
	go func() {
		started <- c.guard.unauthenticated.Do(waiting, c.owner, func() {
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
	return <-started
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
