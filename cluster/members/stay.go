package members

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"meridian/cluster/api/protocol"
	"meridian/cluster/wait"
)

// greetAgain is the time between the greetings of a node that takes part, in heartbeat timeouts.
const greetAgain = 4

// Stay goes on after Enter, until ctx ends. It greets the members that have not noted this run, and all of them while no leader is
// heard: they may be calling another process, or another address. A leader also greets those that ask it for no lease: their
// disks may not know of it. Errors: ErrCopy, ErrRemoved.
func (g *Gate) Stay(ctx context.Context) error {
	for leaderless := false; ; leaderless = g.cfg.Leader().ID == "" {
		replies, err := g.greetAll(ctx, slices.DeleteFunc(g.cfg.Book.Others(g.cfg.Self), func(m protocol.Peer) bool {
			_, told := g.told.Load(m.ID)
			if _, heard := g.heard.LoadAndDelete(m.ID); !heard && g.cfg.Leader().ID == g.cfg.Self {
				return false
			}
			return told && !leaderless && !g.cfg.Book.Removed(g.cfg.Self)
		}))
		if err != nil {
			return err
		}
		if leaderless {
			g.report(cmp.Or(g.unreached(replies), g.awaitNewest(replies)))
		} else {
			g.report(nil)
		}
		if wait.Sleep(ctx, greetAgain*g.cfg.Heartbeat, nil) != nil {
			return nil
		}
	}
}

// greetAll tells members of this run, all at once. Errors: ErrCopy, ErrRemoved.
func (g *Gate) greetAll(ctx context.Context, members []protocol.Peer) ([]reply, error) {
	replies := make([]reply, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { replies[i] = g.greet(ctx, m) })
	}
	wg.Wait()
	for _, r := range replies {
		if err := g.ends(r); err != nil {
			return nil, err
		}
		// An older build learns of the run when it is upgraded, from the answer to its own greeting.
		if g.run.Load().is(runOf(r.GetRemembered())) || knowsNoGreetings(r.err) {
			g.told.Store(r.from, true)
		}
	}
	return replies, nil
}

// unreached says who does not reach this node, if anybody has told.
func (g *Gate) unreached(replies []reply) *Obstacle {
	for _, r := range replies {
		switch {
		case r.GetMoved():
			return &Obstacle{Unreachable, r.stray(&g.cfg).String()}
		case r.GetUnreached() != "":
			return &Obstacle{Unreachable, fmt.Sprintf("%s does not reach it at %s (%s). Check the firewall before that port, and cluster.dial of %[1]s", r.from, r.Called, r.Unreached)}
		}
	}
	return nil
}

// awaitNewest says for whom the node keeps its vote, if it does. The time for that does not run while that member heals.
func (g *Gate) awaitNewest(replies []reply) *Obstacle {
	f := g.floor.Load()
	// The log has no end for a moment while a leader cuts it back; its other errors end the process.
	if end, err := g.cfg.Log.End(); err != nil || !end.Before(f.end) {
		return nil
	}
	if f.until.IsZero() {
		return &Obstacle{OldDisk, oldDiskAdvice(f.at)}
	}
	for _, r := range replies {
		if r.GetHealing() && !r.end().Before(f.end) {
			g.prefer(f.end)
			return &Obstacle{Waiting, r.from + " has the newest log, and leads once it has rebuilt its state. To go on without what only it has, stop it"}
		}
	}
	return nil
}
