package conns

import (
	"context"
	"io"
	"net"
	"time"
)

// Closing a socket that has unread data resets the connection. A client that sends its whole request before it reads,
// as Python's do, then sees a broken connection instead of the response that rejected the request. So Close first
// discards what the client still sends, within these limits.
const (
	maxLingerBytes    = 64 << 20
	maxLingerTime     = 10 * time.Second
	lingerIdleTimeout = 2 * time.Second
)

// LingerOnClose tells the connection that the last HTTP/1 request was not read to its end.
func (c *Conn) LingerOnClose() {
	if c != nil {
		c.lingers.Store(true)
	}
}

// linger discards the rest of a rejected request, if there is one. Meanwhile the connection holds no request memory and
// counts as idle, so it can be evicted. The bytes are not decrypted.
func (c *Conn) linger() {
	// A request that was received but reached no handler was rejected by net/http, for malformed or oversized headers.
	rejectedHeaders := c.awaitsHandler.Swap(false) && !c.readFailed.Load()
	rejectedBody := c.lingers.Swap(false)
	if !rejectedHeaders && !rejectedBody || c.listening.Err() != nil {
		return
	}
	c.unattributed.Store(0)
	c.setActive(false)
	_ = c.CloseWrite() // if the connection is broken, the first read fails too
	stop := context.AfterFunc(c.listening, func() { _ = c.Conn.Close() })
	defer stop()
	rest := &lingerReader{socket: c.Conn, end: time.Now().Add(maxLingerTime)}
	buffer := make([]byte, 16<<10)
	defer clear(buffer) // without TLS, it may hold plaintext
	// Hide Discard's ReadFrom method, which would use a buffer that is not wiped. Any error just ends the wait.
	_, _ = io.CopyBuffer(struct{ io.Writer }{io.Discard}, io.LimitReader(rest, maxLingerBytes), buffer)
}

// lingerReader reads from a socket until end, or until the client pauses for lingerIdleTimeout.
type lingerReader struct {
	socket net.Conn
	end    time.Time
}

func (r *lingerReader) Read(b []byte) (int, error) {
	wait := min(lingerIdleTimeout, time.Until(r.end))
	if err := r.socket.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return 0, err
	}
	return r.socket.Read(b)
}
