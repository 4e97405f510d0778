package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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
	// failingDelay holds back a race's connection to a node that accepts connections but does not serve. Otherwise such
	// a node, if it is near, would win against a healthy node that is far away.
	failingDelay = 500 * time.Millisecond
)

// errSilent is the error of an endpoint that has lost a race. It counts as a timeout.
var errSilent error = &taggedError{
	context.DeadlineExceeded, fmt.Errorf("no response to a new connection: %w", os.ErrDeadlineExceeded),
}

// lostRace reports whether a call left a region for another only because that connected sooner. The region may be
// merely slow, so the call should return to it if the other cannot serve.
func lostRace(err error) bool { return errors.Is(err, ErrUnreachable) && errors.Is(err, errSilent) }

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

	timer          *time.Timer
	responses      uint32    // node.responses when the silence began
	otherResponses []uint32  // the same for each of others, when the race began to open connections
	ended          chan bool // receives, when the attempt ends, whether it timed out without a connection
	running        sync.WaitGroup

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

// respondingOther returns one of the other nodes that has responded to any call during the race, or nil. Such a node
// is alive, however slow its handshakes are.
func (r *race) respondingOther() *endpoint {
	for i, node := range r.others {
		if node.responses.Load() != r.otherResponses[i] {
			return node
		}
	}
	return nil
}

// closeSilentPool closes the idle connections to all nodes, unless a response has shown that some of them work.
func (r *race) closeSilentPool() {
	if !r.hasResponded() && r.respondingOther() == nil {
		r.client.http.CloseIdleConnections()
	}
}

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
				if node != r.node && node.isFailing.Load() {
					select {
					case <-time.After(failingDelay):
					case <-ctx.Done():
						return
					}
				}
				err := c.checkNode(ctx, node, r.timeout)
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
		r.otherResponses = append(r.otherResponses, node.responses.Load())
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
			if winner == nil && r.respondingOther() == nil && r.fallback != nil {
				dial(r.fallback, r.fallback.endpoints...)
			}
		case result := <-results:
			other := slices.Index(r.others, result.node)
			switch {
			case result.node == r.node && r.node.respondedToCheck(result.err):
				return
			case result.node == r.node:
				r.closeSilentPool()
			case other >= 0 && result.err == nil:
				winner = cmp.Or(winner, result.node)
			case other >= 0:
				failures[other] = result.node.connectionError(result.err)
				pending--
			case result.err == nil && areOutages(failures) && r.respondingOther() == nil:
				// The result is from a node of the fallback region.
				if r.abandon(wasSent, r.fallback, result.node) {
					r.failures = failures
				}
				return
			}
		}
		winner = cmp.Or(winner, r.respondingOther())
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
		r.closeSilentPool()
		if !r.isIdempotent {
			return false
		}
	}
	r.cancel(errSilent)
	return true
}
