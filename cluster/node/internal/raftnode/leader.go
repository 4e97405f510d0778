package raftnode

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Leader is the leader as this node knows it. Ctx is cancelled as soon as a different leader, or none, is known, which
// ends the calls that wait for the old one.
type Leader struct {
	ID     string // empty if no leader is known
	Ctx    context.Context
	cancel context.CancelFunc

	lastContact atomic.Pointer[time.Time] // when it became known, or has last responded to a lease renewal
}

// RecordContact records a sign of life that Raft does not count as contact.
func (l *Leader) RecordContact() { l.lastContact.Store(new(time.Now())) }

// leaderWatch turns Raft's current leader into a Leader value that stays the same until the leader changes.
type leaderWatch struct {
	base     context.Context
	query    func() (raft.ServerAddress, raft.ServerID)
	onChange func() // called after a change

	mu     sync.Mutex
	leader *Leader
}

func newLeaderWatch(
	base context.Context, query func() (raft.ServerAddress, raft.ServerID), onChange func(),
) *leaderWatch {
	w := &leaderWatch{base: base, query: query, onChange: onChange}
	w.leader = w.newLeader("")
	return w
}

func (w *leaderWatch) newLeader(id string) *Leader {
	ctx, end := context.WithCancel(w.base)
	leader := &Leader{ID: id, Ctx: ctx, cancel: end}
	leader.RecordContact()
	return leader
}

// current asks Raft for the leader. If it has changed, current cancels the previous Leader and calls onChange.
func (w *leaderWatch) current() *Leader {
	_, id := w.query()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.leader.ID != string(id) {
		w.leader.cancel()
		w.leader = w.newLeader(string(id))
		w.onChange()
	}
	return w.leader
}

// Bind returns a child of ctx that is also cancelled when l is no longer the known leader.
func (l *Leader) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(l.Ctx, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}
