package raftnode

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Announcer notifies followers of a new commit index immediately. Raft itself sends it with the next entries, or after
// one or two CommitTimeouts. A write is acknowledged only when all followers have applied it, so each lone write would
// wait that long, and a short CommitTimeout would make idle nodes send a hundred messages a second.
//
// The notification is the message that Raft would send: an AppendEntries without entries, in the current term, that
// names the committed entry as the previous one. A follower with a different entry there, or a newer term, rejects it.
// A notification can overtake the entry that it names, so a rejected one is repeated once the follower has received
// more entries. The CommitTimeout makes up for a lost notification.
type Announcer struct {
	raft *Replica

	mu     sync.Mutex
	newest commit
	peers  map[raft.ServerID]*followerState
}

// commit is a committed entry.
type commit struct{ index, term uint64 }

// followerState tracks the notifications to one follower.
type followerState struct {
	due      bool   // there is a newer commit than the one last sent
	sending  bool   // a goroutine is sending to the follower
	rejected bool   // the follower lacked the entry of the last notification
	appends  uint64 // counts the requests with entries that the follower has accepted
}

// NewAnnouncer returns an Announcer that sends through r.
func NewAnnouncer(r *Replica) *Announcer {
	return &Announcer{raft: r, peers: map[raft.ServerID]*followerState{}}
}

// Committed announces an entry that this node is about to apply. It does nothing unless the node leads, and it does not
// block.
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
		a.notify(s, p)
	}
}

// Appended must be called when a follower has accepted entries from this leader. It does not block.
func (a *Announcer) Appended(s raft.Server) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.peers[s.ID]
	if p == nil {
		return
	}
	p.appends++
	if p.rejected {
		a.notify(s, p)
	}
}

// notify has the newest commit sent to a follower. The caller must hold a.mu.
func (a *Announcer) notify(s raft.Server, p *followerState) {
	p.due = true
	if !p.sending {
		p.sending = a.raft.cfg.Life.Go(func() { a.sendUntilCurrent(s, p) })
	}
}

// sendUntilCurrent sends the newest commit to one follower until no newer one is due.
func (a *Announcer) sendUntilCurrent(s raft.Server, p *followerState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for p.due {
		c := a.newest
		appends := p.appends
		p.due = false
		p.rejected = false
		a.mu.Unlock()
		rejected := a.send(s, c)
		a.mu.Lock()
		p.rejected = rejected
		if rejected && p.appends != appends { // the entry may have arrived meanwhile
			p.due = true
		}
	}
	p.sending = false
}

// send tells follower s of the commit index with an AppendEntries request that has no entries. It does nothing unless
// this node is the leader. It reports whether the follower lacks the entry, and ignores other failures.
func (a *Announcer) send(s raft.Server, c commit) (rejected bool) {
	term := a.raft.CurrentTerm()
	if !a.raft.Leads(term) {
		return false
	}
	// Requests would pile up at a follower that is installing a snapshot, or whose disk has stalled.
	if time.Since(a.raft.Progress(s.ID).At) > 4*a.raft.cfg.Heartbeat {
		return true
	}
	request := &raft.AppendEntriesRequest{
		RPCHeader:         a.raft.header(),
		Term:              term,
		PrevLogEntry:      c.index,
		PrevLogTerm:       c.term,
		LeaderCommitIndex: c.index,
	}
	// The term in the response is not needed: Raft learns of a newer one on its own.
	var response raft.AppendEntriesResponse
	err := a.raft.Net.AppendOnce(s.ID, s.Address, request, &response)
	return err == nil && !response.Success
}
