package client

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"syscall"
	"time"
)

// sharedCheck is one run of checkConnection, for which several races may wait.
type sharedCheck struct {
	began   time.Time
	waiters int // guarded by endpoint.mu; zero once the check has been cancelled
	cancel  context.CancelFunc
	done    chan struct{}
	err     error // valid once done is closed
}

// checkNode reports whether node accepts a new connection. Races share a check that began less than raceDelay ago, so
// the number of handshakes does not grow with the number of calls. An older check may predate the caller's attempt.
// The last race that stops waiting cancels the check.
func (c *Client) checkNode(ctx context.Context, node *endpoint, timeout time.Duration) error {
	check := c.joinCheck(node)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	select {
	case <-check.done:
		return check.err
	case <-ctx.Done():
	}
	node.mu.Lock()
	check.waiters--
	isLast := check.waiters == 0
	node.mu.Unlock()
	if isLast {
		check.cancel()
		<-check.done
	}
	return ctx.Err()
}

// joinCheck adds a waiter to the node's recent check, or starts a new one.
func (c *Client) joinCheck(node *endpoint) *sharedCheck {
	node.mu.Lock()
	defer node.mu.Unlock()
	if node.check == nil || node.check.waiters == 0 || time.Since(node.check.began) >= raceDelay {
		ctx, cancel := context.WithCancel(context.Background())
		check := &sharedCheck{began: time.Now(), cancel: cancel, done: make(chan struct{})}
		node.check = check
		go func() {
			defer close(check.done)
			check.err = c.checkConnection(ctx, node.url)
		}()
	}
	node.check.waiters++
	return node.check
}

// checkConnection opens a new connection as a call would, including the proxy and the TLS handshake, and closes it.
func (c *Client) checkConnection(ctx context.Context, target *url.URL) error {
	transport := c.http.Transport.(*http.Transport).Clone()
	proxy, err := transport.Proxy(&http.Request{URL: target})
	if err != nil {
		return err
	}
	transport.Proxy = http.ProxyURL(proxy) // NewClientConn would choose without the port, which NO_PROXY may name
	conn, err := transport.NewClientConn(ctx, target.Scheme, net.JoinHostPort(target.Hostname(), target.Port()))
	if err == nil {
		_ = conn.Close() // nothing was written to it
	}
	return err
}

// respondedToCheck reports whether the result of a check came from e, as opposed to a timeout, or to a router or a
// proxy that cannot reach e. A refused connection counts, because a node that shuts down still completes its calls.
func (e *endpoint) respondedToCheck(err error) bool {
	isRefused := errors.Is(err, syscall.ECONNREFUSED)
	isReset := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	isClosed := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	return err == nil || isRefused || isReset || isClosed || isCertificateExpired(err) ||
		!isOutage(e.connectionError(err))
}
