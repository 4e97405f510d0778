//go:build faults

package storage

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// TestSweep applies each disk and network fault to the leader, to both followers, and to all nodes. During the fault it
// kills and restarts the leader. Nodes must report their readiness and status truthfully, lose no acknowledged write,
// and heal without a command once the fault ends. The package comment lists all checks.
func TestSweep(t *testing.T) {
	t.Parallel()
	for _, f := range faults() {
		for _, target := range []string{"leader", "followers", "all"} {
			t.Run(f.name+"/"+target, func(t *testing.T) {
				t.Parallel()
				runCell(t, f, target)
			})
		}
	}
}

// cell holds the observations of one subtest of TestSweep, which applies one fault to one set of nodes.
type cell struct {
	*load
	fault      fault
	victims    []*node
	before     period       // from the fault to the kill
	after      period       // from the kill until the killed node is restarted
	lastStatus regionStatus // just before the kill
}

func runCell(t *testing.T, f fault, target string) {
	r := newRegion(t, "east", f)
	k := r.nodes[0].newKey()
	lasts := max(f.lasts, recoveryLimit)
	disableInterval := 4 * time.Second
	if f.disables {
		disableInterval = 300 * time.Millisecond
	}
	// Create enough keys in advance for each node to disable one per interval until the test ends.
	keys := make(chan key, len(r.nodes)*int((lasts+2*recoveryLimit)/disableInterval))
	for range cap(keys) {
		keys <- r.nodes[0].newKey()
	}
	close(keys)
	status, err := r.status()
	must.OK(t, err)
	leader := r.node(status.Leader)
	if leader == nil {
		t.Fatal("no leader before the fault:", describe(status))
	}
	targets := map[string][]*node{"leader": {leader}, "followers": harness.Without(r.nodes, leader), "all": r.nodes}
	c := cell{load: startLoad(r, k), fault: f, victims: targets[target]}

	// Apply the fault, and let the load run.
	endFault := f.apply(r, c.victims)
	began := time.Now()
	c.disableKeys(keys, disableInterval)
	time.Sleep(lasts)
	c.lastStatus, _ = r.status() // The status is empty if all nodes have exited.
	c.before = since(began)

	// Kill the current leader, or the original one if the region has none.
	killed := cmp.Or(r.node(c.lastStatus.Leader), leader)
	killed.kill()
	time.Sleep(recoveryLimit)
	c.after = since(c.before.end)

	// Restart the killed node, end the fault, and wait for the region to heal.
	killed.start()
	if f.storesVotes {
		c.checkStarts(killed, k)
	}
	endFault()
	ended := time.Now()
	notHealed := eventually(func() error { return c.checkHealed(k) })
	healing := since(ended)
	c.Stop()

	t.Logf("%s led; the fault began at %v until %s was killed; healing began at %v", leader.ID, c.before, killed.ID, healing)
	t.Logf("summary: %s/%s: before the kill: %s; after: %s; healed: %t after %.0fs",
		f.name, target, c.summary(c.before), c.summary(c.after), notHealed == nil, healing.length().Seconds())
	c.checkBeforeKill()
	c.checkAfterKill()
	c.checkReadiness()
	c.checkHealthResponds()
	if notHealed != nil {
		t.Fatal("the region did not heal:", notHealed)
	}
	if took := healing.length(); took > healLimit {
		t.Errorf("the region healed after %v; want at most %v", took, healLimit)
	}
	c.checkNothingLost()
}

func (c *cell) summary(p period) string {
	disables := c.find("DisableKey", p, c.nodes...)
	tried := len(disables)
	done := len(slices.DeleteFunc(disables, failed))
	return fmt.Sprintf("in %.0fs, Decrypt gap %v, write gap %v, %d/%d disables, %d exits",
		p.length().Seconds(), c.longestGap("Decrypt", p), c.longestGap("CreateKey", p), done, tried, c.exits(p))
}

func (c *cell) exits(p period) (count int) {
	for _, n := range c.nodes {
		for _, exit := range n.exits.All() {
			if p.contains(exit) {
				count++
			}
		}
	}
	return count
}

func (c *cell) checkBeforeKill() {
	if c.fault.decrypts {
		if gap := c.longestGap("Decrypt", c.before); gap > gapLimit {
			c.t.Errorf("before the kill, no node decrypted for %v; want at most %v", gap, gapLimit)
		}
		if exits := c.exits(c.before); exits > 0 {
			c.t.Errorf("before the kill, %d processes exited; want none", exits)
		}
	}
	onlyLeader := len(c.victims) == 1
	if (c.fault.writes || onlyLeader) && !c.recovers("CreateKey", c.before.start) {
		c.t.Errorf("writes did not succeed within %v of the fault", recoveryLimit)
	}
	if onlyLeader && !c.fault.writes && c.lastStatus.Leader == c.victims[0].ID {
		c.t.Error("the leader cannot write, but was not replaced")
	}
	if c.fault.disables {
		c.checkDisables(c.before)
	}
	maxTolerance := 0
	if c.fault.storesVotes {
		maxTolerance = 1
	}
	c.checkStatus(c.before, maxTolerance)
}

func (c *cell) checkAfterKill() {
	promised := tolerance(c.lastStatus)
	if (c.fault.storesVotes || promised.Reads > 0) && !c.recovers("Decrypt", c.after.start) {
		c.t.Errorf("no survivor decrypted within %v of the kill; the failure tolerance was %+v", recoveryLimit, promised)
	}
	if promised.Writes > 0 && !c.recovers("CreateKey", c.after.start) {
		c.t.Errorf("no write succeeded within %v of the kill; the failure tolerance was %+v", recoveryLimit, promised)
	}
	c.checkStatus(c.after, 0)
}

// checkStarts checks that the killed node responds on its API again while the fault lasts. An error response counts
// too, because the node may lag behind.
func (c *cell) checkStarts(n *node, k key) {
	err := eventually(func() error {
		if err := n.decrypt(k); harness.ErrorResponse(err).Status == 0 {
			return err
		}
		return nil
	})
	if err != nil {
		c.t.Errorf("%s did not start while the fault lasted: %v", n.ID, err)
	}
}

func (c *cell) checkHealed(k key) error {
	for _, n := range c.nodes {
		if _, err := n.get("/readyz"); err != nil {
			return err
		}
		_, err := n.write()
		if err := errors.Join(err, n.decrypt(k)); err != nil {
			return err
		}
	}
	return c.checkHealthy()
}
