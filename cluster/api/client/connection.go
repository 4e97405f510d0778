package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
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

// connTracker records whether a request got a connection, and whether that connection had been used before.
type connTracker struct{ connected, reused bool }

// trace returns a copy of req that reports its connections to c.
func (c *connTracker) trace(req *http.Request) *http.Request {
	return req.WithContext(httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		GetConn: func(string) { c.connected = false }, // called again if the transport retries
		GotConn: func(info httptrace.GotConnInfo) {
			c.connected = true
			c.reused = c.reused || info.Reused
		},
	}))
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
