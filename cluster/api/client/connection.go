package client

import (
	"errors"
	"fmt"
	"io"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"
	"syscall"
)

var (
	// errNotConnected tags the error of a request that was never sent, because dialing or the handshake failed.
	errNotConnected = errors.New("no connection")
	// ErrReset matches the error of a request whose new connection was reset before any response arrived. A server that
	// shuts down resets the connections that it has not accepted yet. However, the request may also have reached a
	// server that was then killed.
	ErrReset = errors.New("the new connection was reset")
)

// endpoint is one of Config.Endpoints.
type endpoint struct {
	url       *url.URL
	index     uint32
	responses atomic.Uint32 // counts responses, so that a slow call can tell that the node serves others
	isFailing atomic.Bool   // the latest attempt or check connected, but was not served

	mu    sync.Mutex
	check *sharedCheck // the latest one, or nil
}

// connectionError returns the error of an attempt that could not connect to e.
func (e *endpoint) connectionError(err error) error {
	return &TransportError{Endpoint: e.url.String(), Err: &taggedError{errNotConnected, err}}
}

// connTracker records whether a request got a connection, and whether that connection had been used before.
type connTracker struct {
	mu                           sync.Mutex
	connected, reused, forbidden bool
}

// addHooks makes trace report the request's connections to c.
func (c *connTracker) addHooks(trace *httptrace.ClientTrace) {
	trace.GetConn = func(string) { // called again if the transport retries
		c.mu.Lock()
		defer c.mu.Unlock()
		c.connected = false
	}
	trace.GotConn = func(info httptrace.GotConnInfo) {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.forbidden {
			_ = info.Conn.Close() // the transport may write a request although its context has been cancelled
			return
		}
		c.connected = true
		c.reused = c.reused || info.Reused
	}
}

func (c *connTracker) isConnected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connected
}

// forbid makes sure that the request is never sent. It returns false if the request already has a connection.
func (c *connTracker) forbid() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forbidden = !c.connected
	return c.forbidden
}

// classify tags the error of a request that got no response with errNotConnected or ErrReset, where one applies. It
// also strips the URL from the error, to keep the query's parameters out of logs.
func (c *connTracker) classify(err error) error {
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	switch {
	case !c.connected:
		return &taggedError{errNotConnected, err}
	case !c.reused && (errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, io.EOF)):
		return fmt.Errorf("%w: %w", ErrReset, err)
	}
	return err
}

// taggedError wraps an error so that it also matches a sentinel, without changing its message.
type taggedError struct {
	sentinel error
	error
}

func (e *taggedError) Unwrap() []error { return []error{e.sentinel, e.error} }
