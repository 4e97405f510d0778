package quorum

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/internal/lifecycle"
	"meridian/cluster/internal/peers"
	"meridian/cluster/members"
	"meridian/cluster/wait"
)

// confirmer proves that a leader still led at some moment: a quorum of the
// voters, asked after that moment, had not gone beyond the leader's term. A
// voter stores a new term before it answers a vote, so no later leader can have
// been elected by then.
//
// Raft's own VerifyLeader counts answers to heartbeats that were sent before it
// was called. After a pause of the process such an answer may be old, and the
// proof with it.
type Confirmer struct {
	voters       func() []raft.Server // the others, now
	startPolling func(raft.ServerID)  // to ask one, for as long as the term is open

	mu           sync.Mutex
	round        uint64        // newest round asked for
	roundStarted chan struct{} // closed when round rises
	responded    chan struct{} // closed when a voter confirmed
	latest       map[raft.ServerID]confirmation
}

// confirmation is the newest round that a voter has confirmed, and its clock then.
type confirmation struct {
	round uint64
	clock clockReading
}

// clockReading is how far a voter's wall clock was from this node's.
type clockReading struct {
	known  bool
	offset time.Duration
}

var (
	errTermClosed   = errors.New("cluster: the term ended")
	errClocksDiffer = errors.New("cluster: the voters' clocks are not close to the leader's")
)

func newConfirmer(voters func() []raft.Server, startPolling func(raft.ServerID)) *Confirmer {
	return &Confirmer{voters: voters, startPolling: startPolling, roundStarted: make(chan struct{}), responded: make(chan struct{}), latest: make(map[raft.ServerID]confirmation)}
}

// isMajorityWithLeader reports whether so many of the other voters are a majority with the leader.
func isMajorityWithLeader(some, others int) bool { return some >= (others+1)/2 }

// Confirm returns nil once a quorum has confirmed the term, having been asked
// after the call began. It ends with either context.
func (c *Confirmer) Confirm(ctx, term context.Context) error {
	return c.runRound(ctx, term, func(clocks []clockReading, others int) (bool, error) {
		return isMajorityWithLeader(len(clocks), others), nil
	})
}

// ConfirmClocks returns nil once a quorum of the voters, this node included, has
// shown a wall clock within limit of this node's, having been asked after the
// call began. What they showed before says nothing: this node's clock may have
// jumped since. It ends with either context, and when every voter has answered.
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

// runRound begins a round and waits until enough, called with the lock held, is
// content with the answers to it or fails.
func (c *Confirmer) runRound(ctx, term context.Context, enough func(clocks []clockReading, others int) (bool, error)) error {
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

// responses are those to a round, of the voters that there are now. The caller holds the lock.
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

// nextRound waits until a voter has to be asked, and returns the round.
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

func (c *Confirmer) record(id raft.ServerID, round uint64, clock clockReading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest[id] = confirmation{round, clock}
	close(c.responded)
	c.responded = make(chan struct{})
}

// poll asks one voter for as long as the term is open: at most one
// question is under way, and it carries all rounds that began before it.
func (p *poller) poll(ctx context.Context, id raft.ServerID) {
	var lastRound uint64
	retry := wait.Backoff{Least: 2 * time.Millisecond, Most: 50 * time.Millisecond}
	for {
		round, ok := p.confirmer.nextRound(ctx, lastRound)
		if !ok || p.cfg.Members.Removed(string(id)) {
			return
		}
		voterTerm, clock, err := p.fetchTerm(ctx, id)
		switch {
		case err != nil: // the round stays open: ask again
			if !retry.Wait(ctx) {
				return
			}
		case voterTerm > p.term: // deposed: Raft will say so
			lastRound = round
		default:
			lastRound = round
			retry.Reset()
			p.confirmer.record(id, round, clock)
		}
	}
}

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

type poller struct {
	cfg       Config
	term      uint64
	confirmer *Confirmer
}

type Config struct {
	OtherVoters func() []raft.Server // of the latest Raft configuration
	Heartbeat   time.Duration        // timeout of one Confirm RPC
	Now         func() time.Time
	Life        *lifecycle.State
	Members     *members.Book
	Peers       *peers.Clients
}

// ForTerm returns the Confirmer for a term that this node leads. Its goroutines run until ctx, the term's context, is done.
func ForTerm(ctx context.Context, term uint64, cfg Config) *Confirmer {
	p := &poller{cfg: cfg, term: term}
	p.confirmer = newConfirmer(cfg.OtherVoters, func(id raft.ServerID) {
		cfg.Life.Go(func() { p.poll(ctx, id) })
	})
	return p.confirmer
}
