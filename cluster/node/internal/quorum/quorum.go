// Package quorum lets a leader prove that it still leads, and compare its clock with those of the other voters.
//
// A [Confirmer] works in rounds. Each call starts a round, and only responses to requests sent after the start of that
// round count for it. Concurrent calls share requests.
package quorum

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/node/internal/admission"
	"meridian/cluster/node/internal/lifecycle"
	"meridian/cluster/node/internal/peers"
)

// Config holds the settings and dependencies of a Confirmer.
type Config struct {
	OtherVoters func() []raft.Server // of the latest Raft configuration
	Heartbeat   time.Duration        // timeout of one Confirm RPC
	Now         func() time.Time
	Life        *lifecycle.State
	Members     *admission.PeerList
	Peers       *peers.Clients
}

// Confirmer proves that a node was still the leader at some moment: a quorum of the voters, asked after that moment,
// had no higher term. A voter stores a new term before it grants a vote, so no later leader can have been elected by
// then.
//
// Raft's VerifyLeader is not enough. It counts responses to heartbeats that were sent before it was called, and after a
// pause of the process such a response may be old.
type Confirmer struct {
	voters       func() []raft.Server // returns the current voters, without this node
	startPolling func(raft.ServerID)  // starts asking one voter until the term closes

	mu           sync.Mutex
	round        uint64        // the newest round
	roundStarted chan struct{} // closed when a new round starts
	responded    chan struct{} // closed when a voter confirms a round
	latest       map[raft.ServerID]confirmation
}

// confirmation is the newest round that a voter has confirmed, with its clock at that time.
type confirmation struct {
	round uint64
	clock clockReading
}

// clockReading is the offset of a voter's wall clock from this node's.
type clockReading struct {
	known  bool
	offset time.Duration
}

var (
	errTermClosed   = errors.New("cluster: the term ended")
	errClocksDiffer = errors.New("cluster: the voters' clocks are not close to the leader's")
)

func newConfirmer(voters func() []raft.Server, startPolling func(raft.ServerID)) *Confirmer {
	return &Confirmer{
		voters:       voters,
		startPolling: startPolling,
		roundStarted: make(chan struct{}),
		responded:    make(chan struct{}),
		latest:       make(map[raft.ServerID]confirmation),
	}
}

// isMajorityWithLeader reports whether some of the other voters form a majority together with the leader.
func isMajorityWithLeader(some, others int) bool { return some >= (others+1)/2 }

// Confirm returns nil once a quorum has confirmed the term in response to requests sent after the call began. It fails
// when ctx or term, the term's context, is done.
func (c *Confirmer) Confirm(ctx, term context.Context) error {
	return c.runRound(ctx, term, func(clocks []clockReading, others int) (bool, error) {
		return isMajorityWithLeader(len(clocks), others), nil
	})
}

// ConfirmClocks returns nil once a quorum of the voters, including this node, has reported a wall clock within limit of
// this node's. Earlier readings do not count, because this node's clock may have jumped since. It fails when either
// context is done, or when all voters have responded and too few agree.
func (c *Confirmer) ConfirmClocks(ctx, term context.Context, limit time.Duration) error {
	return c.runRound(ctx, term, func(clocks []clockReading, others int) (bool, error) {
		agree := 0
		for _, clock := range clocks {
			if clock.known && clock.offset.Abs() <= limit {
				agree++
			}
		}
		if !isMajorityWithLeader(agree, others) && len(clocks) == others {
			return false, errClocksDiffer
		}
		return isMajorityWithLeader(agree, others), nil
	})
}

// runRound starts a round and waits until enough accepts the responses or returns an error. enough is called with the
// lock held, with one clock reading per voter that has confirmed and with the number of other voters.
func (c *Confirmer) runRound(
	ctx, term context.Context, enough func(clocks []clockReading, others int) (bool, error),
) error {
	c.mu.Lock()
	c.round++
	round := c.round
	close(c.roundStarted)
	c.roundStarted = make(chan struct{})
	for {
		ok, err := enough(c.responses(round))
		responded := c.responded
		c.mu.Unlock()
		if ok || err != nil {
			return err
		}
		select {
		case <-responded:
		case <-ctx.Done():
			return ctx.Err()
		case <-term.Done():
			return errTermClosed
		}
		c.mu.Lock()
	}
}

// responses returns the clock readings of the current voters that have confirmed a round, and the number of other
// voters. It starts polling any voter that is new. The caller must hold the lock.
func (c *Confirmer) responses(round uint64) (clocks []clockReading, others int) {
	voters := c.voters()
	for _, v := range voters {
		last, polling := c.latest[v.ID]
		if !polling {
			c.latest[v.ID] = last
			c.startPolling(v.ID)
		}
		if last.round >= round {
			clocks = append(clocks, last.clock)
		}
	}
	return clocks, len(voters)
}

// nextRound waits for a round after lastRound and returns the newest. ok is false if ctx is done.
func (c *Confirmer) nextRound(ctx context.Context, lastRound uint64) (round uint64, ok bool) {
	for {
		c.mu.Lock()
		round := c.round
		roundStarted := c.roundStarted
		c.mu.Unlock()
		if round > lastRound {
			return round, true
		}
		select {
		case <-roundStarted:
		case <-ctx.Done():
			return 0, false
		}
	}
}

// record stores a voter's confirmation of a round and wakes the waiting calls.
func (c *Confirmer) record(id raft.ServerID, round uint64, clock clockReading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest[id] = confirmation{round, clock}
	close(c.responded)
	c.responded = make(chan struct{})
}

// poll asks one voter to confirm each new round, until ctx is done or the voter is removed. At most one request is in
// flight, and it covers all rounds that started before it.
func (p *poller) poll(ctx context.Context, id raft.ServerID) {
	var lastRound uint64
	retry := wait.Backoff{Min: 2 * time.Millisecond, Max: 50 * time.Millisecond}
	for {
		round, ok := p.confirmer.nextRound(ctx, lastRound)
		if !ok || p.cfg.Members.IsRemoved(string(id)) {
			return
		}
		voterTerm, clock, err := p.fetchTerm(ctx, id)
		switch {
		case err != nil: // the round is still unconfirmed, so ask again
			if !retry.Wait(ctx) {
				return
			}
		case voterTerm > p.term: // this node was deposed, which Raft will notice
			lastRound = round
		default:
			lastRound = round
			retry.Reset()
			p.confirmer.record(id, round, clock)
		}
	}
}

// fetchTerm asks a voter for its term and its clock. The offset is measured against the middle of the round trip.
func (p *poller) fetchTerm(ctx context.Context, id raft.ServerID) (uint64, clockReading, error) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Heartbeat)
	defer cancel()
	sent := p.cfg.Now()
	response, err := p.cfg.Peers.Client(string(id)).Confirm(ctx, &clusterpb.ConfirmRequest{})
	if err != nil {
		return 0, clockReading{}, err
	}
	received := p.cfg.Now()
	middle := sent.Add(received.Sub(sent) / 2)
	return response.Term, clockReading{true, time.UnixMilli(response.WallUnixMs).Sub(middle)}, nil
}

// poller sends the Confirm RPCs of one term.
type poller struct {
	cfg       Config
	term      uint64
	confirmer *Confirmer
}

// ForTerm returns the Confirmer for a term that this node leads. Its goroutines run until ctx, the term's context, is
// done.
func ForTerm(ctx context.Context, term uint64, cfg Config) *Confirmer {
	p := &poller{cfg: cfg, term: term}
	p.confirmer = newConfirmer(cfg.OtherVoters, func(id raft.ServerID) {
		cfg.Life.Go(func() { p.poll(ctx, id) })
	})
	return p.confirmer
}
