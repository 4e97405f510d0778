package raftnode

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Announcer tells followers at once what is committed. Raft tells them with the
// next entries, or after one or two CommitTimeouts; a write is answered when all
// have applied it, so each lone write would wait for that, and a CommitTimeout
// that is short enough has idle nodes send a hundred messages a second.
//
// What it sends is what Raft would: an AppendEntries without entries, of the term
// that this node leads, which names the committed entry as the previous one. A
// follower that has another entry there, or a newer term, refuses it. One that is
// lost is made up for by the CommitTimeout.
type Announcer struct {
	raft *Replica

	mu     sync.Mutex
	newest commit
	peers  map[raft.ServerID]*followerState
}

// commit is a committed entry.
type commit struct{ index, term uint64 }

// followerState is what one follower is being told.
type followerState struct {
	due     bool // something newer than what is under way
	sending bool
}

func NewAnnouncer(r *Replica) *Announcer {
	return &Announcer{raft: r, peers: map[raft.ServerID]*followerState{}}
}

// Committed is called with an entry that this node is about to apply; where the
// node does not lead, others tell. It does not block.
func (a *Announcer) Committed(index, term uint64) {
	if !a.raft.cfg.Life.Running.Load() || a.raft.State() != raft.Leader {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.newest = commit{index, term}
	for _, s := range a.raft.Servers() {
		if string(s.ID) == a.raft.cfg.NodeID {
			continue
		}
		p := a.peers[s.ID]
		if p == nil {
			p = new(followerState)
			a.peers[s.ID] = p
		}
		p.due = true
		if !p.sending {
			p.sending = a.raft.cfg.Life.Go(func() { a.sendUntilCurrent(s, p) })
		}
	}
}

// sendUntilCurrent sends the newest commit until the follower has been told of it.
func (a *Announcer) sendUntilCurrent(s raft.Server, p *followerState) {
	for {
		a.mu.Lock()
		c := a.newest
		due := p.due
		p.due, p.sending = false, due
		a.mu.Unlock()
		if !due {
			return
		}
		a.send(s, c)
	}
}

func (a *Announcer) send(s raft.Server, c commit) {
	term := a.raft.CurrentTerm()
	if !a.raft.Leads(term) {
		return
	}
	self := a.raft.Net.EncodePeer(raft.ServerID(a.raft.cfg.NodeID), a.raft.Net.LocalAddr())
	request := &raft.AppendEntriesRequest{
		RPCHeader:         raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(a.raft.cfg.NodeID), Addr: self},
		Term:              term,
		PrevLogEntry:      c.index,
		PrevLogTerm:       c.term,
		LeaderCommitIndex: c.index,
	}
	// Nobody waits for the answer, and Raft hears of a newer term by itself.
	_ = a.raft.Net.AppendEntries(s.ID, s.Address, request, new(raft.AppendEntriesResponse))
}
