package transport

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// minUploadRate is the lowest speed, in bytes per second, at which a large request does not count as a dead connection.
const minUploadRate = 100 << 10

// clientWatch breaks the connection of a gRPC client when calls time out and nothing at all arrives, so that gRPC
// connects again. A firewall that has lost its state drops open connections without a reset, and gRPC's keepalive needs
// at least ten seconds to notice that.
type clientWatch struct {
	limit    time.Duration // Config.ResponseTimeout
	inFlight atomic.Int64  // the size of the requests that wait for a response, which later ones queue behind

	mu           sync.Mutex
	raw          net.Conn  // the current connection, under TLS
	lastRead     time.Time // when it was opened or has last received data
	waitingSince time.Time // the start of the first call that has timed out since lastRead
}

// watch makes conn the current connection, and returns a connection that reports its reads.
func (w *clientWatch) watch(conn *trackedConn) net.Conn {
	// However the connection ends, it is reset. Otherwise the kernel would deliver a forwarded write once the network
	// returns, and could undo a later one.
	if tcp, ok := conn.raw.(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(0) // fails only if the connection is closed
	}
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
	size := int64(proto.Size(request.(proto.Message)))
	w.inFlight.Add(size)
	defer w.inFlight.Add(-size)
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
	upload := time.Duration(w.inFlight.Load()) * time.Second / minUploadRate
	if time.Since(w.waitingSince) >= w.limit+upload {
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
