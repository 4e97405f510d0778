package raftnode

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"
)

// knownLeader is the node that is known here as the leader, for as long as it is.
// Its context ends when another leader, or none, is known: calls that wait for a
// leader which is gone end with it.
type KnownLeader struct {
	Id  string // empty: no leader is known
	Ctx context.Context
	end context.CancelFunc
}

// leaderWatch follows who leads.
type leaderWatch struct {
	base context.Context
	ask  func() (raft.ServerAddress, raft.ServerID)
	told func() // called after a change

	mu  sync.Mutex
	now *KnownLeader
}

func newLeaderWatch(base context.Context, ask func() (raft.ServerAddress, raft.ServerID), told func()) *leaderWatch {
	w := &leaderWatch{base: base, ask: ask, told: told}
	w.now = w.begin("")
	return w
}

func (w *leaderWatch) begin(id string) *KnownLeader {
	ctx, end := context.WithCancel(w.base)
	return &KnownLeader{Id: id, Ctx: ctx, end: end}
}

// current asks Raft who leads, and ends what was known if that has changed.
func (w *leaderWatch) current() *KnownLeader {
	_, id := w.ask()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.now.Id != string(id) {
		w.now.end()
		w.now = w.begin(string(id))
		w.told()
	}
	return w.now
}

// Bind returns ctx, ended also when the node is not known as the leader any more.
func (l *KnownLeader) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(l.Ctx, cancel)
	return ctx, func() { stop(); cancel() }
}
