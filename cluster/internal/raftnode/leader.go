package raftnode

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// knownLeader is the node that is known here as the leader, for as long as it is.
// Its context ends when another leader, or none, is known: calls that wait for a
// leader which is gone end with it.
type Leader struct {
	ID     string // empty: no leader is known
	Ctx    context.Context
	cancel context.CancelFunc
}

// leaderWatch follows who leads.
type leaderWatch struct {
	base     context.Context
	query    func() (raft.ServerAddress, raft.ServerID)
	onChange func() // called after a change

	mu     sync.Mutex
	leader *Leader
}

func newLeaderWatch(base context.Context, query func() (raft.ServerAddress, raft.ServerID), onChange func()) *leaderWatch {
	w := &leaderWatch{base: base, query: query, onChange: onChange}
	w.leader = w.newLeader("")
	return w
}

func (w *leaderWatch) newLeader(id string) *Leader {
	ctx, end := context.WithCancel(w.base)
	return &Leader{ID: id, Ctx: ctx, cancel: end}
}

// current asks Raft who leads, and ends what was known if that has changed.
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

// Bind returns ctx, ended also when the node is not known as the leader any more.
func (l *Leader) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(l.Ctx, cancel)
	return ctx, func() { stop(); cancel() }
}
