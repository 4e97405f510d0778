//go:build faults

package keyring

import (
	"errors"
	"os"
	"slices"
	"testing"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/crypto/seal"
)

// killPoints are the points of a rotation at which a node is killed. reach takes a rotation that waits for the victim's
// first new key to the point, and isHit says whether the keyring shows that the kill came in time.
var killPoints = []struct {
	name  string
	reach func(*rotation)
	isHit func(*rotation, protocol.Keyring) bool
}{
	{"1-key-written", func(*rotation) {}, func(r *rotation, k protocol.Keyring) bool {
		return isWaitingFor(k, protocol.StepReplaceNodeKeys, r.victim)
	}},
	{"1-key-proposed", (*rotation).reachUnrenamedKey, func(r *rotation, k protocol.Keyring) bool {
		return nodeKeyID(k, r.victim) != nodeKeyID(r.before, r.victim) && k.CurrentKEK == r.before.CurrentKEK
	}},
	{"2-KEK-added", (*rotation).reachNewKEK, (*rotation).isRewrapping},
	{"3-rewrapping", (*rotation).reachMidRewrap, (*rotation).isRewrapping},
	{"4-KEKs-retired", (*rotation).reachRetirement, func(r *rotation, k protocol.Keyring) bool {
		return isWaitingFor(k, protocol.StepReplaceNodeKeysAgain, r.victim)
	}},
	{"5-key-proposed", (*rotation).reachLastUnrenamedKey, func(r *rotation, k protocol.Keyring) bool {
		return isWaitingFor(k, protocol.StepReplaceNodeKeysAgain, r.victim)
	}},
}

// The leader and a follower are killed at each step of a rotation. The others serve, and the rotation ends once the
// node is back.
func TestKillAtEachStep(t *testing.T) {
	r := startRegion(t)
	r.createKeys(3000)
	for _, point := range killPoints {
		for _, role := range []string{leader, follower} {
			passed := t.Run(point.name+"-"+role, func(t *testing.T) {
				rotation := r.on(t).startHeldRotation(role)
				point.reach(rotation)
				if isLeader := r.Leader(r.Region) == rotation.victim; isLeader != (role == leader) {
					t.Fatalf("%s is no longer a %s", rotation.victim.ID, role)
				}
				r.kill(rotation.victim)
				if k := r.keyring(); !point.isHit(rotation, k) {
					t.Fatalf("the kill has missed its step: the rotation is at %+v", k.Rotation)
				}
				rotation.finish()
			})
			if !passed {
				t.FailNow()
			}
		}
	}
	r.finish()
	r.checkBackups(r.recoveryKey, r.scheduledBackups()...)
}

// rotation is a rotation whose progress a test controls through the providers of two nodes.
type rotation struct {
	*region
	before      protocol.Keyring
	victim      *node
	other       *node
	leaderLog   func(text string) bool
	restoreFile func() // undoes reachUnrenamedKey
}

// startHeldRotation starts a rotation, and returns once two nodes have written their next keys without proposing them.
func (r *region) startHeldRotation(victimRole string) *rotation {
	victim, others := r.pick(victimRole)
	held := &rotation{region: r, victim: victim, other: others[0], restoreFile: func() {}}
	held.leaderLog = logSince(r.T, r.Leader(r.Region))
	r.holdNextKey(held.victim)
	r.holdNextKey(held.other)
	held.before = r.startRotation()
	r.Providers[held.victim].WaitHeld()
	r.Providers[held.other].WaitHeld()
	return held
}

// reachUnrenamedKey lets the victim propose its key, but keeps it from moving that key over the old one: a directory is
// in the way until the victim is dead. Its files are then those of a crash just after the proposal.
func (r *rotation) reachUnrenamedKey() {
	p := r.Providers[r.victim]
	must(r.T, os.Rename(p.NodeKey, p.NodeKey+".aside"))
	must(r.T, os.Mkdir(p.NodeKey, 0o700))
	r.restoreFile = func() {
		must(r.T, errors.Join(os.Remove(p.NodeKey), os.Rename(p.NodeKey+".aside", p.NodeKey)))
		_, err := os.Stat(p.NodeKey + seal.PendingSuffix)
		must(r.T, err)
	}
	old := nodeKeyID(r.keyring(), r.victim)
	p.Repair()
	r.waitForKeyring("the keyring lists the next key", func(k protocol.Keyring) bool {
		return nodeKeyID(k, r.victim) != old
	})
}

// reachNewKEK ends the first step, and holds the victim again in the last step.
func (r *rotation) reachNewKEK() {
	r.Providers[r.victim].Repair()
	r.waitForKeyring("the victim uses its next key", func(k protocol.Keyring) bool {
		status := nodeReport(k, r.victim).Status
		return status != nil && status.NodeKeyID != nodeKeyID(r.before, r.victim)
	})
	r.holdNextKey(r.victim)
	r.Providers[r.other].Repair()
	if !clitest.Eventually(func() bool { return r.leaderLog("add KEK") }) {
		r.T.Fatalf("the leader does not add a KEK: the rotation is at %+v", r.keyring().Rotation)
	}
}

func (r *rotation) reachMidRewrap() {
	r.reachNewKEK()
	r.waitForKeyring("some secrets are rewrapped", func(k protocol.Keyring) bool {
		return !r.isRewrapping(k) || k.Rotation.Done >= 500
	})
}

func (r *rotation) reachRetirement() {
	r.reachNewKEK()
	r.waitForKeyring("the old KEKs are retired", func(k protocol.Keyring) bool { return k.OldestKEK == k.CurrentKEK })
}

func (r *rotation) reachLastUnrenamedKey() {
	r.reachRetirement()
	r.Providers[r.victim].WaitHeld()
	r.reachUnrenamedKey()
}

func (r *rotation) isRewrapping(k protocol.Keyring) bool {
	return k.Rotation != nil && k.Rotation.Step == protocol.StepRewrap
}

// finish lets the other nodes get as far as they can without the victim, and then starts the victim.
func (r *rotation) finish() {
	r.Providers[r.other].Repair()
	r.waitForKeyring("the rotation waits only for the dead node", func(k protocol.Keyring) bool {
		return k.Rotation != nil && slices.Equal(k.Rotation.WaitingFor, []string{r.victim.ID})
	})
	r.load.waitForProgress(r.T)
	r.restoreFile()
	r.revive(r.victim)
	r.waitForRotation(r.before)
}

func nodeReport(k protocol.Keyring, n *node) protocol.NodeKeyReport {
	if i := slices.IndexFunc(k.Nodes, func(r protocol.NodeKeyReport) bool { return r.NodeID == n.ID }); i >= 0 {
		return k.Nodes[i]
	}
	return protocol.NodeKeyReport{}
}
