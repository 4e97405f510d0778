//go:build faults

package keyring

import (
	"errors"
	"os"
	"slices"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// killPoint is a step of a keyring rotation at which a node is killed. Its function reach advances a rotation from the
// start to that step. Its function isHit checks, from the keyring's status, that the kill happened before the rotation
// moved on.
type killPoint struct {
	name  string
	reach func(*rotation)
	isHit func(*rotation, protocol.Keyring) bool
}

var killPoints = []killPoint{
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

// At each step of a keyring rotation, the test kills the leader, and in another rotation a follower. The other nodes
// must keep serving, and the rotation must finish once the node is back. While the node is down, the test delivers a
// delayed write from it, and checks that forged keyrings and backups are rejected. Imports, joins and other work that
// began before all these rotations must still succeed after them.
func TestKillAtEachStep(t *testing.T) {
	r := startRegion(t)
	continueFeatures := r.beginFeatures()
	r.createKeys(3000)
	spare, restoreFlags := r.TakeSpare()
	for _, point := range killPoints {
		for _, role := range []string{leader, follower} {
			passed := t.Run(point.name+"-"+role, func(t *testing.T) {
				saved := r.on(t).saveBackup()
				rotation := r.killAt(point, role)
				// Send a write that was prepared before the rotation. The old key-encryption key for it comes from the
				// backup.
				rotation.sendSlowWrite(saved)
				r.rejectForgedKeyrings(rotation.victim)
				r.rejectForgedBackups(r.saveBackup(), spare, restoreFlags)
				rotation.finish()
			})
			if !passed {
				t.FailNow()
			}
		}
	}
	r.finish()
	r.checkBackups(r.recoveryKey, r.scheduledBackups()...)
	continueFeatures(t)
}

// killAt starts a rotation, advances it to the given step, and kills a node with the given role: the leader or a
// follower.
func (r *region) killAt(point killPoint, role string) *rotation {
	r.T.Helper()
	rotation := r.startHeldRotation(role)
	point.reach(rotation)
	if isLeader := r.Leader(r.Region) == rotation.victim; isLeader != (role == leader) {
		r.T.Fatalf("%s is no longer a %s", rotation.victim.ID, role)
	}
	r.kill(rotation.victim)
	if k := r.keyring(); !point.isHit(rotation, k) {
		r.T.Fatalf("the kill came at the wrong step: the rotation is at %+v", k.Rotation)
	}
	return rotation
}

// sendSlowWrite simulates a CreateKey that the dead node sent before the rotation, and that arrives late. Its material
// is wrapped with the old key-encryption key (KEK), which is taken from the given backup file. The region must accept
// the write only while that KEK is still current, and an accepted key must survive the rotation.
func (r *rotation) sendSlowWrite(before string) {
	r.T.Helper()
	keyring, err := readManifest(r.T, before).OpenKeyring(r.T.Context(), openKey(r.T, r.recoveryKey))
	must.OK(r.T, err)
	defer keyring.Close()
	create, made := newKey(r.T, r.Region.ID, keyring.Wrap)
	k := r.keyring()
	if isWaitingFor(k, protocol.StepReplaceNodeKeysAgain, r.victim) && k.OldestKEK <= r.before.CurrentKEK {
		r.T.Fatalf("the KEK of the write has not been retired: the oldest is %d", k.OldestKEK)
	}
	var result *storepb.Result
	harness.Retry(r.T, "delivering the write", func() (err error) {
		result, err = r.peer(r.victim).Forward(r.T.Context(), voter(r.Leader(r.Region)), create)
		return err
	})
	id := crypto.KeyID(create.GetCreateKey().KeyId)
	_, keyStatus, err := harness.DescribeKeyring(r.T.Context(), r.at(r.other), id.String())
	must.OK(r.T, err)
	switch isCurrent := k.CurrentKEK == r.before.CurrentKEK; {
	case isCurrent && result.Code == storepb.Code_OK:
		r.load.ciphertexts.Add(made)
	case !isCurrent && result.Code == storepb.Code_OLD_KEK && keyStatus.Stage == protocol.KeyUnknown:
	default:
		r.T.Fatalf("a write under KEK %d returns %s while KEK %d is current, and its key has the stage %s",
			r.before.CurrentKEK, result.Code, k.CurrentKEK, keyStatus.Stage)
	}
}

// rotation is a keyring rotation that a test advances step by step. To pause it, the test blocks the external key
// providers (such as Vault) of two nodes. The node in the field victim will be killed, and the one in the field other
// keeps running.
type rotation struct {
	*region
	before      protocol.Keyring
	victim      *devregion.Node
	other       *devregion.Node
	leaderLog   func(text string) bool
	restoreFile func() // puts back the node key file that reachUnrenamedKey has moved aside
}

// startHeldRotation starts a keyring rotation, in which each node replaces its own unlock key (its node key), and
// pauses the rotation on two nodes. It returns once both have written their new key to disk, but have not yet proposed
// it through Raft.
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

// reachUnrenamedKey stops the node that will be killed between two steps: it has proposed its new node key, but has not
// yet renamed the new key file over the old one. The test blocks that rename by putting a directory at the old file's
// path. After the kill, restoreFile puts the old file back, so that the files look as after a crash between the two
// steps.
func (r *rotation) reachUnrenamedKey() {
	p := r.Providers[r.victim]
	must.OK(r.T, os.Rename(p.NodeKey, p.NodeKey+".aside"))
	must.OK(r.T, os.Mkdir(p.NodeKey, 0o700))
	r.restoreFile = func() {
		must.OK(r.T, errors.Join(os.Remove(p.NodeKey), os.Rename(p.NodeKey+".aside", p.NodeKey)))
		_, err := os.Stat(p.NodeKey + seal.PendingSuffix)
		must.OK(r.T, err)
	}
	old := nodeKeyID(r.keyring(), r.victim)
	p.Repair()
	r.waitForKeyring("the keyring lists the next key", func(k protocol.Keyring) bool {
		return nodeKeyID(k, r.victim) != old
	})
}

// reachNewKEK unblocks the two paused nodes, so that they replace their node keys, and waits until the leader has added
// the new key-encryption key (KEK). It also arranges that the node that will be killed blocks again in the rotation's
// last step.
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

// continueWithoutVictim lets the other nodes get as far as they can.
func (r *rotation) continueWithoutVictim() {
	r.Providers[r.other].Repair()
	r.waitForKeyring("the rotation waits only for the dead node", func(k protocol.Keyring) bool {
		return k.Rotation != nil && slices.Equal(k.Rotation.WaitingFor, []string{r.victim.ID})
	})
}

// finish lets the rotation proceed until it waits only for the killed node. It then restarts that node, and waits for
// the rotation to end.
func (r *rotation) finish() {
	r.continueWithoutVictim()
	r.load.waitForProgress(r.T)
	r.restoreFile()
	r.restartKilled(r.victim)
	r.waitForRotation(r.before)
}

func nodeReport(k protocol.Keyring, n *devregion.Node) protocol.NodeKeyReport {
	if i := slices.IndexFunc(k.Nodes, func(r protocol.NodeKeyReport) bool { return r.NodeID == n.ID }); i >= 0 {
		return k.Nodes[i]
	}
	return protocol.NodeKeyReport{}
}
