package actions

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"time"

	"meridian/cluster/api/wire"
	"meridian/cluster/share"
)

// How much work waits and runs on a node.
const (
	WaitingAsymmetric = 2048
	WaitingPairs      = 256
	WaitingWrites     = 4096
	WritesAtOnce      = 128 // a follower that takes longer than a renewal to apply them loses its lease
	WaitingSearches   = 64
	SearchesAtOnce    = 4 // each holds what all members have answered
	// Patience lets a write that waits, and is then held for an election, be answered before clients give up, after 15 to 30 s.
	Patience = 6 * time.Second
)

// turns is a queue, and what its refusals call the work.
type turns struct {
	share.Queue
	what string
}

// asymmetricTurns leave one processor, if there are several, to symmetric requests, which are a hundred times as quick.
func asymmetricTurns() *turns {
	return &turns{share.Queue{Slots: max(1, runtime.GOMAXPROCS(0)-1), Places: WaitingAsymmetric, Patience: Patience, Group: 8}, "asymmetric operations"}
}

func writeTurns() *turns {
	return &turns{share.Queue{Slots: WritesAtOnce, Places: WaitingWrites, Patience: Patience}, "writes"}
}

// searchTurns are their own: a search waits for other nodes, and must keep nothing else waiting.
func searchTurns() *turns {
	return &turns{share.Queue{Slots: SearchesAtOnce, Places: WaitingSearches, Patience: Patience}, "searches of the audit trail"}
}

// inTurn does work, maybe in another goroutine, when it is the turn of owner.
func (c *Call) inTurn(ctx context.Context, t *turns, owner share.Owner, work func() error) (failed error) {
	err := t.Do(ctx, owner, func() {
		defer func() {
			if p := recover(); p != nil {
				failed = c.Recovered(p)
			}
		}()
		failed = work()
	})
	if errors.Is(err, share.ErrBusy) {
		return wire.Throttled(t.what+" of "+string(c.Owner())+" come faster than this node does them", time.Second)
	}
	return cmp.Or(err, failed)
}
