package conns

import (
	"runtime"
	"sync"
	"time"
)

// longestTurn ends the turn of a connection that has much to say, or that waits for something.
const longestTurn = 5 * time.Millisecond

// awaitTurn comes between reading a stranger's bytes and working on them. Go's scheduler would share the processors by
// connection: behind thousands of handshakes and heads, Raft and everybody else would wait for seconds.
func (c *Conn) awaitTurn() error {
	if c.vouched.Load() || c.turn.Load() != nil {
		return nil
	}
	defer c.excuse(time.Now())
	begun := make(chan error, 2)
	over := make(chan struct{})
	go func() {
		begun <- c.guard.strangers.Do(c.alive, c.owner, func() {
			c.turn.Store(&over)
			begun <- nil
			select {
			case <-over:
			case <-c.alive.Done():
			case <-time.After(longestTurn):
				c.turn.CompareAndSwap(&over, nil)
				runtime.Gosched() // what it has set going comes before the next
			}
		})
	}()
	return <-begun
}

// excuse keeps a wait for a turn from counting as the caller's slowness: it may have sent a write by now.
func (c *Conn) excuse(since time.Time) {
	c.deadline.Lock()
	defer c.deadline.Unlock()
	if c.deadline.at.IsZero() {
		return
	}
	c.deadline.at = c.deadline.at.Add(time.Since(since))
	_ = c.Conn.SetReadDeadline(c.deadline.at) // both fail if it has ended
	if !c.asked.Load() {
		_ = c.Conn.SetWriteDeadline(c.deadline.at) // a handshake has one time for both ways
	}
}

// deadline has a lock of its own, for a claim that gives way sets it.
type deadline struct {
	sync.Mutex
	at time.Time
}

func (c *Conn) SetReadDeadline(at time.Time) error {
	c.deadline.Lock()
	defer c.deadline.Unlock()
	c.deadline.at = at
	return c.Conn.SetReadDeadline(at)
}

func (c *Conn) endTurn() {
	if over := c.turn.Swap(nil); over != nil {
		close(*over)
	}
}
