//go:build faults

package failover

import (
	"testing"

	"meridian/cmd/meridian/internal/cli/clitest"
)

// During a partition between the regions, a key rotation stays pending and a global disable does not report success.
// Both complete automatically afterwards, even though the leader that began them has been killed.
func TestPartition(t *testing.T) {
	withEachSize(t, func(t *testing.T, nodes int) {
		p := startPair(t, nodes)
		rotated := p.addReplicatedKey()
		disabled := p.addReplicatedKey()
		old := rotated.first.Version

		heal := p.partition()
		p.wantPendingRotation(rotated)
		if err := p.disable(p.a.clients[0], disabled); err == nil {
			t.Fatal("a global disable succeeded during the partition")
		}
		leader := p.Leader(p.a.Region)
		p.Kill(leader)
		p.Start(leader)
		p.WaitReady(leader)
		p.load.waitForProgress()
		for _, s := range []*site{p.a, p.b} {
			if version := p.versionInUse(s, rotated); version != old {
				t.Errorf("%s encrypts under the pending version %s; want %s", s.ID, version, old)
			}
		}

		heal()
		if !clitest.Eventually(func() bool { return p.versionInUse(p.a, rotated) != old }) {
			t.Fatal("the rotation does not finish after the partition")
		}
		p.waitForVersion(p.b, rotated, p.versionInUse(p.a, rotated))
		p.waitForChange(p.b, disabled)
		p.finish(p.a)
	})
}
