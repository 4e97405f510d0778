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

	"meridian/cluster/fairshare"
)

func TestWaitForATurnIsNotHeldAgainstAHandshake(t *testing.T) {
	for _, asked := range []bool{false, true} {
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
			c.setActive(asked)

			limit := time.Now().Add(HeaderTimeout)
			if err := errors.Join(c.SetReadDeadline(limit), c.SetWriteDeadline(limit)); err != nil {
				t.Fatal(err)
			}
			if _, err := c.Read(make([]byte, 16)); err != nil || time.Now().Before(limit) {
				t.Fatalf("%v, %v after the limit", err, time.Since(limit))
			}
			// An answer that is not taken gains no time by what the caller sends meanwhile.
			if _, err := c.Write([]byte("hello")); errors.Is(err, os.ErrDeadlineExceeded) != asked {
				t.Errorf("after a request: %v; writing: %v", asked, err)
			}
			began := time.Now()
			if _, err := c.Read(make([]byte, 16)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(began) != HeaderTimeout {
				t.Errorf("a caller that says no more: %v after %v", err, time.Since(began))
			}
		})
	}
}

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
			t.Errorf("read %d bytes after %v: %v", n, time.Since(began), err)
		}
		if _, err := c.Write([]byte("429")); err != nil {
			t.Errorf("the response cannot be written: %v", err)
		}
		time.Sleep(HeaderTimeout) // the others end
	})
}
