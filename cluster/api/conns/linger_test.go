package conns

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/base/fairshare"
)

// lingeringConn returns a connection whose request was rejected, and the client's end of it.
func lingeringConn(listening context.Context, g *Guard) (*Conn, net.Conn) {
	ours, theirs := net.Pipe()
	c := &Conn{Conn: ours, guard: g, remoteAddr: ours.RemoteAddr(), listening: listening}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.abort = c.Abort
	c.admit()
	c.setActive(true)
	c.LingerOnClose()
	return c, theirs
}

func guardForOneConn() *Guard {
	return NewGuard(1, 1, &fairshare.Pool{Size: 1 << 20}, slog.New(slog.DiscardHandler))
}

// sendUntilClosed sends chunks with a pause after each, and returns the number of bytes that were accepted.
func sendUntilClosed(client net.Conn, chunkBytes int, pause time.Duration) (total int) {
	chunk := make([]byte, chunkBytes)
	for {
		n, err := client.Write(chunk)
		total += n
		if err != nil {
			return total
		}
		time.Sleep(pause)
	}
}

// After a rejection, Close lingers: it reads and discards the rest of the request, so that the client gets the response
// and not a reset. It must stop at a limit on bytes for a fast client, on total time for a slow one, and on idle time
// for one that stalls.
func TestLingeringIsBounded(t *testing.T) {
	for _, test := range []struct {
		name       string
		chunkBytes int
		pause      time.Duration
		wantBytes  int
		wantTime   time.Duration
	}{
		{"a fast client", 1 << 20, 0, maxLingerBytes, 0},
		{"a slow client", 1, 1500 * time.Millisecond, 7, maxLingerTime}, // seven bytes arrive in those ten seconds
		{"a client that stalls", 1, time.Minute, 1, lingerIdleTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, client := lingeringConn(t.Context(), guardForOneConn())
			sent := make(chan int)
			go func() { sent <- sendUntilClosed(client, test.chunkBytes, test.pause) }()
			start := time.Now()
			c.Close()
			took := time.Since(start)
			if bytes := <-sent; bytes != test.wantBytes || took != test.wantTime {
				t.Errorf("%s: closed after %d bytes and %v, want %d and %v",
					test.name, bytes, took, test.wantBytes, test.wantTime)
			}
		})
	}
}

// After a request is rejected, Close keeps reading the rest of it (lingers). This client sends one byte per second.
// Close must return immediately if the server shuts down, or if the connection is evicted to make room for a new one.
// The test triggers each just after HeaderTimeout, because a connection cannot be evicted earlier.
func TestLingeringEndsAtShutdownOrEviction(t *testing.T) {
	const after = HeaderTimeout + time.Second/2
	for _, cause := range []string{"shutdown", "eviction"} {
		synctest.Test(t, func(t *testing.T) {
			listening, stopListening := context.WithCancel(t.Context())
			defer stopListening()
			g := guardForOneConn()
			c, client := lingeringConn(listening, g)
			sent := make(chan int)
			go func() { sent <- sendUntilClosed(client, 1, time.Second) }()
			time.AfterFunc(after, func() {
				if cause == "shutdown" {
					stopListening()
				} else {
					lingeringConn(listening, g) // Only one connection is allowed, so this one evicts the first.
				}
			})
			start := time.Now()
			c.Close()
			if took := time.Since(start); took != after {
				t.Errorf("%s: closed after %v, want %v", cause, took, after)
			}
			<-sent
		})
	}
}
