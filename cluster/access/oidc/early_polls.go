package oidc

import (
	"context"
	"sync"
	"time"

	"meridian/cluster/base/fairshare"
	"meridian/cluster/base/wait"
)

// An anonymous caller can send a token with an unknown key, so these limits protect the issuer and the node.
const (
	// minPause is the time from the start of one early poll of an issuer to the start of the next.
	minPause = 5 * time.Second
	// maxPollWait limits the wait for an early poll. Clients time out after 15 s.
	maxPollWait = minPause + FetchTimeout
	// maxPollWaiters limits the callers that wait. Client addresses share it. Each holds a request, whose memory the
	// node may already count as evicted.
	maxPollWaiters = 256
)

// earlyPolls runs the polls that tokens with an unknown key cause. Callers share a poll, and a slow issuer delays no
// other.
type earlyPolls struct {
	poll    func(ctx context.Context, issuerID string) (succeeded bool)
	waiters fairshare.Pool
	wake    chan struct{}
	// draining is done once callers must no longer wait.
	draining context.Context
	drain    context.CancelFunc

	mu     sync.Mutex
	next   map[string]*earlyPoll // by issuer id: the polls that have yet to start
	isBusy map[string]bool       // by issuer id: a poll or the pause after it is in progress
}

type earlyPoll struct {
	done      chan struct{}
	succeeded bool // valid once done is closed
}

func newEarlyPolls(poll func(context.Context, string) bool) *earlyPolls {
	draining, drain := context.WithCancel(context.Background())
	return &earlyPolls{
		draining: draining,
		drain:    drain,
		poll:     poll,
		waiters:  fairshare.Pool{Size: maxPollWaiters},
		wake:     make(chan struct{}, 1),
		next:     map[string]*earlyPoll{},
		isBusy:   map[string]bool{},
	}
}

// await requests a poll of each issuer, and reports whether all of them have succeeded in time. It never joins a poll
// in progress, which may have fetched the keys before the issuer changed them.
func (e *earlyPolls) await(ctx context.Context, owner fairshare.Owner, issuerIDs []string) bool {
	polls := e.request(issuerIDs)
	var claim fairshare.Claim
	defer e.waiters.Release(&claim)
	if !e.waiters.Acquire(&claim, owner, 1, nil) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, maxPollWait)
	defer cancel()
	succeeded := true
	for _, poll := range polls {
		select {
		case <-poll.done:
			succeeded = succeeded && poll.succeeded
		case <-ctx.Done():
			return false
		case <-e.draining.Done():
			return false
		}
	}
	return succeeded
}

func (e *earlyPolls) request(issuerIDs []string) (polls []*earlyPoll) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, id := range issuerIDs {
		if e.next[id] == nil {
			e.next[id] = &earlyPoll{done: make(chan struct{})}
			wait.Signal(e.wake)
		}
		polls = append(polls, e.next[id])
	}
	return polls
}

// run starts the requested polls as soon as they are permitted, until ctx is done.
func (e *earlyPolls) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.wake:
		}
		e.mu.Lock()
		for id, poll := range e.next {
			if !e.isBusy[id] {
				e.isBusy[id] = true
				delete(e.next, id)
				running.Go(func() { e.pollAndPause(ctx, id, poll) })
			}
		}
		e.mu.Unlock()
	}
}

func (e *earlyPolls) pollAndPause(ctx context.Context, issuerID string, poll *earlyPoll) {
	pause := time.After(minPause)
	poll.succeeded = e.poll(ctx, issuerID)
	close(poll.done)
	select {
	case <-pause:
	case <-ctx.Done():
	}
	e.mu.Lock()
	delete(e.isBusy, issuerID)
	e.mu.Unlock()
	wait.Signal(e.wake)
}
