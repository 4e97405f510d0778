package transport

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// clientWatch breaks the connection of a gRPC client when calls time out and nothing at all arrives, so that gRPC
// connects again. A firewall that has lost its state drops open connections without a reset, and gRPC's keepalive needs
// at least ten seconds to notice that.
type clientWatch struct {
	limit time.Duration // Config.ResponseTimeout

	mu           sync.Mutex
	raw          net.Conn  // the current connection, under TLS
	lastRead     time.Time // when it was opened or has last received data
	waitingSince time.Time // the start of the first call that has timed out since lastRead
}

// watch makes conn the current connection, and returns a connection that reports its reads.
func (w *clientWatch) watch(conn *trackedConn) net.Conn {
	w.mu.Lock()
	w.raw = conn.raw
	w.mu.Unlock()
	w.recordRead()
	return watchedConn{conn, w}
}

func (w *clientWatch) recordRead() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lastRead = time.Now()
	w.waitingSince = time.Time{}
}

// intercept is a grpc.UnaryClientInterceptor.
func (w *clientWatch) intercept(
	ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
	options ...grpc.CallOption,
) error {
	started := time.Now()
	err := invoke(ctx, method, request, response, conn, options...)
	if status.Code(err) == codes.DeadlineExceeded {
		w.recordTimeout(started)
	}
	return err
}

// recordTimeout records the timeout of a call, and breaks the connection if calls have been waiting for too long.
func (w *clientWatch) recordTimeout(started time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.limit == 0 || w.raw == nil || w.lastRead.After(started) {
		return
	}
	if w.waitingSince.IsZero() || started.Before(w.waitingSince) {
		w.waitingSince = started
	}
	if time.Since(w.waitingSince) >= w.limit {
		_ = w.raw.Close() // gRPC sees the error and closes the TLS layer
	}
}

// watchedConn reports its reads to a clientWatch.
type watchedConn struct {
	net.Conn
	watch *clientWatch
}

func (c watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.watch.recordRead()
	}
	return n, err
}
