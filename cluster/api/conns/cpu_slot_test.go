package conns

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/base/fairshare"
)

// Unauthenticated connections share a few slots, which limit how many of them may use the CPU at once. Here a
// connection waits for a slot for three times its timeout. That wait is not the client's fault, so the connection's
// deadlines must be extended by it. The exception is the write deadline once a request has arrived: a client could
// otherwise keep extending that deadline by sending more data.
func TestWaitForACPUSlotExtendsTheDeadlines(t *testing.T) {
	for _, hasRequest := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := NewGuard(8, 8, &fairshare.Pool{Size: 1 << 20}, slog.New(slog.DiscardHandler))
			for range g.unauthenticated.Slots {
				go g.unauthenticated.Do(t.Context(), "others", func() { time.Sleep(3 * HeaderTimeout) })
			}
			synctest.Wait()
			ours, theirs := net.Pipe()
			c := &Conn{Conn: ours, guard: g, remoteAddr: ours.RemoteAddr(), listening: t.Context()}
			c.ctx, c.cancel = context.WithCancel(t.Context())
			c.abort = c.Abort
			defer c.Close()
			go io.Copy(io.Discard, theirs)
			go theirs.Write([]byte("hello"))
			c.setActive(hasRequest)

			limit := time.Now().Add(HeaderTimeout)
			if err := errors.Join(c.SetReadDeadline(limit), c.SetWriteDeadline(limit)); err != nil {
				t.Fatal(err)
			}
			if _, err := c.Read(make([]byte, 16)); err != nil || time.Now().Before(limit) {
				t.Fatalf("Read returned %v, %v after the deadline; want success after the deadline", err, time.Since(limit))
			}
			if _, err := c.Write([]byte("hello")); errors.Is(err, os.ErrDeadlineExceeded) != hasRequest {
				t.Errorf("Write returned %v; want a timeout: %t", err, hasRequest)
			}
			began := time.Now()
			_, err := c.Read(make([]byte, 16))
			if !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != HeaderTimeout {
				t.Errorf("with a silent client, Read returned %v after %v; want a timeout after %v", err, time.Since(began), HeaderTimeout)
			}
		})
	}
}

// Unauthenticated connections share a few slots, which limit how many of them may use the CPU at once. A call of Read
// has received its bytes, and waits for such a slot. InterruptRead must end that wait at once with a timeout, and leave
// the connection able to write a response.
func TestInterruptEndsTheWaitForACPUSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGuard(8, 8, &fairshare.Pool{Size: 1 << 20}, slog.New(slog.DiscardHandler))
		for range g.unauthenticated.Slots {
			go g.unauthenticated.Do(t.Context(), "others", func() { time.Sleep(HeaderTimeout) })
		}
		synctest.Wait()
		ours, theirs := net.Pipe()
		c := &Conn{Conn: ours, guard: g, remoteAddr: ours.RemoteAddr()}
		c.ctx, c.cancel = context.WithCancel(t.Context())
		c.abort = c.Abort
		defer c.Close()
		go io.Copy(io.Discard, theirs)
		go theirs.Write([]byte("hello"))

		began := time.Now()
		time.AfterFunc(time.Second, c.InterruptRead)
		n, err := c.Read(make([]byte, 16))
		if n != len("hello") || !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != time.Second {
			t.Errorf("Read returned %d bytes and %v after %v; want 5 bytes and a timeout after a second", n, err, time.Since(began))
		}
		if _, err := c.Write([]byte("429")); err != nil {
			t.Errorf("the response cannot be written: %v", err)
		}
		time.Sleep(HeaderTimeout) // let the tasks that occupy the slots finish
	})
}

// An unauthenticated connection takes the only CPU slot when it reads, and then blocks without releasing it. The next
// task must get the slot after maxCPUSlice.
func TestBlockedConnectionLosesItsCPUSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGuard(8, 8, &fairshare.Pool{Size: 1 << 20}, slog.New(slog.DiscardHandler))
		g.unauthenticated.Slots = 1
		ours, theirs := net.Pipe()
		c := &Conn{Conn: ours, guard: g, remoteAddr: ours.RemoteAddr()}
		c.ctx, c.cancel = context.WithCancel(t.Context())
		c.abort = c.Abort
		defer c.Close()
		go theirs.Write([]byte("hello"))
		if _, err := c.Read(make([]byte, 16)); err != nil {
			t.Fatal(err)
		}

		began := time.Now()
		if err := g.unauthenticated.Do(t.Context(), "others", func() {}); err != nil {
			t.Fatal(err)
		}
		if waited := time.Since(began); waited != maxCPUSlice {
			t.Errorf("the next task waited for %v; want %v", waited, maxCPUSlice)
		}
	})
}
