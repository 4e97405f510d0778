//go:build faults

package failover

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

// operation is a call on a multi-region key. It is made in the primary region, which then contacts the replica's
// region.
type operation struct {
	name     string
	messages int // the minimum number of requests and responses that it takes
	newKey   func(*pair) *key
	call     func(*pair, *client.Client, *key) error
}

var operations = []operation{
	{"add", 6, (*pair).addKey, func(p *pair, c *client.Client, k *key) error { return p.replicate(c, k, p.b) }},
	{"rotate", 6, (*pair).addReplicatedKey, (*pair).rotate},
	{"disable", 2, (*pair).addReplicatedKey, (*pair).disable},
	{"enable", 2, (*pair).addDisabledKey, (*pair).enable},
	{"delete", 2, (*pair).addReplicatedKey, (*pair).delete},
}

// Each operation on a multi-region key can be completed by repeating it after a leader is killed. The leader of either
// region is killed at the operation's first message between the regions, then at the second in a new run, and so on.
func TestKillAtEachStep(t *testing.T) {
	withEachSize(t, func(t *testing.T, nodes int) {
		for _, o := range operations {
			t.Run(o.name, func(t *testing.T) {
				p := startPair(t, nodes)
				p.addReplicatedKey()
				for _, victim := range []*site{p.a, p.b} {
					// The leader's background requests also count as steps, so the number of steps varies between runs.
					step := 1
					for p.killAtStep(o, victim, step) {
						step++
					}
					if step <= o.messages {
						t.Errorf("the operation has ended after %d messages, want at least %d", step-1, o.messages)
					}
				}
				p.finish(p.a)
			})
		}
	})
}

// killAtStep runs an operation on a new key, and kills the leader of the victim region during it. The parameter step
// says at which message between the regions the kill happens. If the operation fails, killAtStep repeats it. It then
// checks the result in both regions. It returns false if the operation ended before that message, so that nothing was
// killed.
func (p *pair) killAtStep(o operation, victim *site, step int) (killed bool) {
	began := time.Now()
	k := o.newKey(p)
	caller := p.a.clients[slices.Index(p.a.Nodes, p.Leader(p.a.Region))]
	node := p.Leader(victim.Region)
	trap := &trap{process: p.Running[node], replica: p.b.ID, step: int64(step), killed: make(chan struct{})}
	p.setFilter(trap.filter)
	err := o.call(p, caller, k)
	p.filter.Store(nil)
	killed = trap.disarm()
	if killed {
		p.Start(node)
		p.WaitReady(node)
	}
	if err != nil {
		what := fmt.Sprintf("repeating the call after %s was killed at step %d (%v)", node.ID, step, err)
		harness.Retry(p.T, what, func() error { return o.call(p, p.a.clients[0], k) })
	}
	if k.lastChange != nil {
		p.wantChangeInForce(p.a, k)
		p.wantChangeInForce(p.b, k)
	} else {
		p.waitForVersion(p.b, k, p.versionInUse(p.a, k))
	}
	p.load.waitForProgress()
	p.T.Logf("%s, step %d: killed: %t, %.1f s, first call: %v", node.ID, step, killed, time.Since(began).Seconds(), err)
	return killed
}

// trap counts the messages to and from the region that has the key's replica. When the count reaches the field step, it
// kills a process. That message is still delivered.
type trap struct {
	process *devregion.Process
	replica string
	step    int64
	seen    atomic.Int64
	killed  chan struct{} // closed once the process is dead
}

func (t *trap) filter(_ context.Context, m harness.Message) bool {
	if m.Node.Region != t.replica || t.seen.Add(1) != t.step {
		return true
	}
	kill := func() {
		t.process.Kill()
		close(t.killed)
	}
	if !m.IsResponse && t.process.Node.Region == t.replica {
		// The replica's region makes up to two Raft writes for a request. A random delay lets the kill fall before,
		// between or after those writes.
		time.AfterFunc(rand.N(10*time.Millisecond), kill)
	} else {
		kill()
	}
	return true
}

// disarm prevents a later kill, and reports whether there has been one.
func (t *trap) disarm() bool {
	if t.seen.Swap(t.step) < t.step {
		return false
	}
	<-t.killed
	return true
}
