package peers

import (
	"context"
	"errors"
	"sync"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/protocol"
)

// steadyTime is how long a distrusted link must work without a failure before it counts as up again.
const steadyTime = time.Minute

// Links pings the other members, and keeps the state of this node's link to each. Raft and the leases use only the
// leader's links, so a follower would not know about its others. The zero value is ready to use.
type Links struct {
	mu    sync.Mutex
	links map[string]link
}

type link struct {
	isUp          bool
	distrustUntil time.Time
}

// Run pings the other members until ctx is done. After a failure it pings again sooner, so that a repair shows soon.
func (l *Links) Run(ctx context.Context, clients *Clients, others func() []protocol.Peer, interval time.Duration) {
	for pause := interval / 4; wait.Sleep(ctx, pause, nil) == nil; {
		members := others()
		errs := make([]error, len(members))
		var wg sync.WaitGroup
		for i, m := range members {
			wg.Go(func() { errs[i] = l.ping(ctx, clients, m.ID) })
		}
		wg.Wait()
		pause = interval
		if errors.Join(errs...) != nil {
			pause = interval / 4
		}
	}
}

// ping calls a member with a request that every release serves without its disk, and records the result.
func (l *Links) ping(ctx context.Context, clients *Clients, id string) error {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	_, err := clients.Client(id).Identify(ctx, &clusterpb.IdentifyRequest{})
	l.record(id, err == nil)
	return err
}

// record stores the result of a ping.
func (l *Links) record(id string, isUp bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.links == nil {
		l.links = map[string]link{}
	}
	until := l.links[id].distrustUntil
	if !isUp && time.Now().Before(until) {
		until = time.Now().Add(steadyTime)
	}
	l.links[id] = link{isUp: isUp, distrustUntil: until}
}

// Distrust makes the links to the given members count as unstable until they have worked for steadyTime.
func (l *Links) Distrust(ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		if known, ok := l.links[id]; ok {
			known.distrustUntil = time.Now().Add(steadyTime)
			l.links[id] = known
		}
	}
}

// States returns the state of the link to each of the members that has been pinged.
func (l *Links) States(members []protocol.Peer) map[string]protocol.LinkState {
	l.mu.Lock()
	defer l.mu.Unlock()
	states := map[string]protocol.LinkState{}
	for _, m := range members {
		switch known, ok := l.links[m.ID]; {
		case !ok:
		case !known.isUp:
			states[m.ID] = protocol.LinkLost
		case time.Now().Before(known.distrustUntil):
			states[m.ID] = protocol.LinkUnstable
		default:
			states[m.ID] = protocol.LinkUp
		}
	}
	return states
}
