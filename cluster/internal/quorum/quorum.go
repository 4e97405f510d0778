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
	voters func() []raft.Server // the others, now
	begin  func(raft.ServerID)  // to ask one, for as long as the term is open

	mu     sync.Mutex
	round  uint64        // newest round asked for
	wanted chan struct{} // closed when round rises
	moved  chan struct{} // closed when a voter confirmed
	done   map[raft.ServerID]confirmation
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

func newConfirmer(voters func() []raft.Server, begin func(raft.ServerID)) *Confirmer {
	return &Confirmer{voters: voters, begin: begin, wanted: make(chan struct{}), moved: make(chan struct{}), done: make(map[raft.ServerID]confirmation)}
}

// withLeader reports whether so many of the other voters are a majority with the leader.
func withLeader(some, others int) bool { return some >= (others+1)/2 }

// Quorum returns nil once a quorum has confirmed the term, having been asked
// after the call began. It ends with either context.
func (c *Confirmer) Quorum(ctx, term context.Context) error {
	return c.ask(ctx, term, func(answers []clockReading, others int) (bool, error) { return withLeader(len(answers), others), nil })
}

// ClocksAgree returns nil once a quorum of the voters, this node included, has
// shown a wall clock within limit of this node's, having been asked after the
// call began. What they showed before says nothing: this node's clock may have
// jumped since. It ends with either context, and when every voter has answered.
func (c *Confirmer) ClocksAgree(ctx, term context.Context, limit time.Duration) error {
	return c.ask(ctx, term, func(answers []clockReading, others int) (bool, error) {
		agree := 0
		for _, clock := range answers {
			if clock.known && clock.offset.Abs() <= limit {
				agree++
			}
		}
		if !withLeader(agree, others) && len(answers) == others {
			return false, errClocksDiffer
		}
		return withLeader(agree, others), nil
	})
}

// ask begins a round and waits until enough, called with the lock held, is
// content with the answers to it or fails.
func (c *Confirmer) ask(ctx, term context.Context, enough func(answers []clockReading, others int) (bool, error)) error {
	c.mu.Lock()
	c.round++
	round := c.round
	close(c.wanted)
	c.wanted = make(chan struct{})
	for {
		ok, err := enough(c.answers(round))
		moved := c.moved
		c.mu.Unlock()
		if ok || err != nil {
			return err
		}
		select {
		case <-moved:
		case <-ctx.Done():
			return ctx.Err()
		case <-term.Done():
			return errTermClosed
		}
		c.mu.Lock()
	}
}

// answers are those to a round, of the voters that there are now. The caller holds the lock.
func (c *Confirmer) answers(round uint64) (answers []clockReading, others int) {
	voters := c.voters()
	for _, v := range voters {
		last, asked := c.done[v.ID]
		if !asked {
			c.done[v.ID] = last
			c.begin(v.ID)
		}
		if last.round >= round {
			answers = append(answers, last.clock)
		}
	}
	return answers, len(voters)
}

// next waits until a voter has to be asked, and returns the round.
func (c *Confirmer) next(ctx context.Context, asked uint64) (round uint64, ok bool) {
	for {
		c.mu.Lock()
		round := c.round
		wanted := c.wanted
		c.mu.Unlock()
		if round > asked {
			return round, true
		}
		select {
		case <-wanted:
		case <-ctx.Done():
			return 0, false
		}
	}
}

func (c *Confirmer) confirmed(id raft.ServerID, round uint64, clock clockReading) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done[id] = confirmation{round, clock}
	close(c.moved)
	c.moved = make(chan struct{})
}

// confirmWith asks one voter for as long as the term is open: at most one
// question is under way, and it carries all rounds that began before it.
func (p *poller) confirmWith(ctx context.Context, id raft.ServerID) {
	var asked uint64
	retry := wait.Backoff{Least: 2 * time.Millisecond, Most: 50 * time.Millisecond}
	for {
		round, ok := p.confirmer.next(ctx, asked)
		if !ok || p.cfg.Members.Removed(string(id)) {
			return
		}
		answer, clock, err := p.askTerm(ctx, id)
		switch {
		case err != nil: // the round stays open: ask again
			if !retry.Wait(ctx) {
				return
			}
		case answer > p.term: // deposed: Raft will say so
			asked = round
		default:
			asked = round
			retry.Reset()
			p.confirmer.confirmed(id, round, clock)
		}
	}
}

func (p *poller) askTerm(ctx context.Context, id raft.ServerID) (uint64, clockReading, error) {
	ctx, cancel := context.WithTimeout(ctx, p.cfg.Heartbeat)
	defer cancel()
	sent := p.cfg.Now()
	answer, err := p.cfg.Peers.Client(string(id)).Confirm(ctx, &clusterpb.ConfirmRequest{})
	if err != nil {
		return 0, clockReading{}, err
	}
	received := p.cfg.Now()
	middle := sent.Add(received.Sub(sent) / 2)
	return answer.Term, clockReading{true, time.UnixMilli(answer.WallUnixMs).Sub(middle)}, nil
}

type poller struct {
	cfg       PollerConfig
	term      uint64
	confirmer *Confirmer
}

type PollerConfig struct {
	OtherVoters func() []raft.Server // of the latest Raft configuration
	Heartbeat   time.Duration        // timeout of one Confirm RPC
	Now         func() time.Time
	Life        *lifecycle.State
	Members     *members.Book
	Peers       *peers.PeerClients
}

// ForTerm returns the Confirmer for a term that this node leads. Its goroutines run until ctx, the term's context, is done.
func ForTerm(ctx context.Context, term uint64, cfg PollerConfig) *Confirmer {
	p := &poller{cfg: cfg, term: term}
	p.confirmer = newConfirmer(cfg.OtherVoters, func(id raft.ServerID) {
		cfg.Life.Go(func() { p.confirmWith(ctx, id) })
	})
	return p.confirmer
}
