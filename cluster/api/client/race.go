package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"
)

const (
	// raceDelay is how long a node may be silent before the client starts to open further connections.
	raceDelay = 300 * time.Millisecond
	// silenceLimit is how long a node may be silent before it loses a request that was already sent, and a region
	// before it loses a call to another region. It leaves a distant or busy node about a second for a handshake.
	silenceLimit = 1400 * time.Millisecond
)

// errSilent is the error of an endpoint that has lost a race. It counts as a timeout.
var errSilent = fmt.Errorf("no response to a new connection: %w", os.ErrDeadlineExceeded)

// race watches one attempt. If the attempt's node stays silent, the race opens connections to the call's other nodes,
// and last to the fallback region. It cancels the attempt when one of them connects, unless a write was sent.
//
// These connections carry no request, and are closed at once. Until raceDelay has passed, a race is only a timer.
type race struct {
	callOptions
	client       *Client
	node         *endpoint   // the endpoint of the attempt
	others       []*endpoint // the endpoints that the call has yet to try
	isIdempotent bool
	conn         connTracker
	cancel       context.CancelCauseFunc // cancels the attempt

	timer     *time.Timer
	responses uint32    // node.responses when the silence began
	ended     chan bool // receives, when the attempt ends, whether it timed out without a connection
	running   sync.WaitGroup

	// The result is valid after finish. At most one of the two is set.
	winner   *endpoint // the endpoint to try next
	failures []error   // the errors of all others, which are not worth trying
}

// dialResult is the result of one connection of a race.
type dialResult struct {
	node *endpoint
	err  error
}

// start starts the timer, unless the call has nowhere else to go. ctx belongs to the whole call.
func (r *race) start(ctx context.Context) {
	if len(r.others) == 0 && r.fallback == nil {
		return
	}
	r.responses = r.node.responses.Load()
	r.ended = make(chan bool, 1)
	r.running.Add(1)
	r.timer = time.AfterFunc(raceDelay, func() {
		defer r.running.Done()
		if r.awaitSilence() {
			r.run(ctx)
		}
	})
}

// finish ends the race after an attempt with this error, and waits for its goroutines. If the attempt timed out while
// connecting, the connections to the other nodes run to their end, so that the call does not wait for each in turn.
func (r *race) finish(err error) {
	if r.timer == nil || r.timer.Stop() {
		return
	}
	r.ended <- errors.Is(err, errNotConnected) && isTimeout(err)
	r.running.Wait()
}

// awaitSilence waits until the node has responded to no call for raceDelay, so that a busy node gets no additional
// handshakes. It returns false if the attempt ends first.
func (r *race) awaitSilence() bool {
	for r.hasResponded() {
		r.responses = r.node.responses.Load()
		select {
		case <-r.ended:
			return false
		case <-time.After(raceDelay):
		}
	}
	return true
}

// hasResponded reports whether the node has responded to any call since the silence began.
func (r *race) hasResponded() bool { return r.node.responses.Load() != r.responses }

// run opens the connections, and returns once the race is decided or no longer needed.
func (r *race) run(ctx context.Context) {
	var dials sync.WaitGroup
	defer dials.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan dialResult)
	dial := func(c *Client, nodes ...*endpoint) {
		for _, node := range nodes {
			dials.Go(func() {
				err := c.checkConnection(ctx, node.url, r.timeout)
				select {
				case results <- dialResult{node, err}:
				case <-ctx.Done():
				}
			})
		}
	}

	var headStart <-chan time.Time
	wasSent := r.conn.isConnected()
	if wasSent { // only a new connection tells a slow call from a silent node
		dial(r.client, r.node)
		headStart = time.After(raceDelay)
	} else {
		dial(r.client, r.others...)
	}
	failures := make([]error, len(r.others))
	for i, node := range r.others {
		failures[i] = node.connectionError(errSilent)
	}
	pending := len(r.others)
	limit := time.After(silenceLimit - raceDelay)
	var winner *endpoint
	var isPastLimit, hasTimedOut bool
	for !hasTimedOut || pending > 0 {
		select {
		case <-ctx.Done():
			return
		case hasTimedOut = <-r.ended:
			if !hasTimedOut {
				return
			}
		case <-headStart:
			dial(r.client, r.others...)
		case <-limit:
			isPastLimit = true
			if winner == nil && r.fallback != nil {
				dial(r.fallback, r.fallback.endpoints...)
			}
		case result := <-results:
			other := slices.Index(r.others, result.node)
			switch {
			case result.node == r.node && !isTimeout(result.err):
				return // a node that shuts down rejects connections, but still completes its calls
			case result.node == r.node:
				r.client.http.CloseIdleConnections()
			case other >= 0 && result.err == nil:
				winner = cmp.Or(winner, result.node)
			case other >= 0:
				failures[other] = result.node.connectionError(result.err)
				pending--
			case result.err == nil && areOutages(failures): // a node of the fallback region
				if r.abandon(wasSent, r.fallback, result.node) {
					r.failures = failures
				}
				return
			}
		}
		if winner != nil && (!wasSent || isPastLimit) {
			if r.abandon(wasSent, r.client, winner) {
				r.winner = winner
			}
			return
		}
	}
	r.failures = failures
}

// abandon cancels the attempt if that is safe, and reports whether it did. Unless the attempt's node has turned out to
// be alive, later calls of c start at winner.
func (r *race) abandon(wasSent bool, c *Client, winner *endpoint) bool {
	if r.hasResponded() || !wasSent && !r.conn.forbid() {
		return false
	}
	c.current.Store(winner.index)
	if wasSent {
		r.client.http.CloseIdleConnections() // they are silent too
		if !r.isIdempotent {
			return false
		}
	}
	r.cancel(errSilent)
	return true
}

// checkConnection opens a new connection as a call would, including the proxy and the TLS handshake, and closes it.
func (c *Client) checkConnection(ctx context.Context, target *url.URL, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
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
