//go:build faults

package keyring

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// The keyring is stored wrapped under a separate key for each node. Concurrent changes to that set of node keys must
// not undo each other. First, one host joins while another is removed. Then two nodes each propose a new node key for
// the same version of the keyring.
//
// The test kills a node (the leader or a follower) three times: when the join or the removal first changes the keyring,
// when both have finished, and while the two proposals are in flight.
func TestRacingChanges(t *testing.T) {
	for _, role := range []string{leader, follower} {
		t.Run(role, func(t *testing.T) {
			r := startRegion(t)
			token := r.Token()
			leaver := r.Join(token, "--non-voter")
			// Steal the node key of the host that will be removed. The test creates one KMS key before the removal and one
			// after it, and keeps a ciphertext under each (the variables earlier and later).
			stolenKey := r.Providers[leaver].CurrentKey()
			earlier := r.encryptWithNewKey()
			before := r.keyring()
			r.Region.Nodes = harness.Others(r.Region, leaver)

			joiner := r.joinDuringRemoval(role, token, leaver)
			later := r.encryptWithNewKey()
			r.raceNodeKeys(role, joiner)
			r.waitForRotation(before)
			r.waitForBackup()

			// Only the recovery key and the current members' keys may unwrap the keyring. The removed host's key must be
			// listed among the keys that could unwrap it in the past (FormerHolders).
			want := []string{"recovery"}
			for _, n := range r.Region.Nodes {
				want = append(want, "node/"+n.ID)
			}
			k := r.keyring()
			wantHolders(t, "holders", k.Holders, want...)
			wantHolders(t, "former holders", k.FormerHolders, "node/"+leaver.ID)
			// Try to recover both KMS keys from all data and backup files, using the stolen node key. The key from before the
			// removal must be found, which shows that the search works. The key from after it must not.
			files := newSearch(t, r.Region.ID, r.status(joiner).ClusterID)
			files.addFiles(r.Dir)
			files.addFiles(r.backups)
			if len(files.recover(stolenKey, earlier)) == 0 {
				t.Error("the search does not find a key from the time when the host was a member")
			}
			if found := files.recover(stolenKey, later); len(found) > 0 {
				t.Errorf("the removed host's key recovers a later key from %v", found)
			}
			r.finish()
		})
	}
}

func wantHolders(t testing.TB, what string, holders []protocol.KeyHolder, want ...string) {
	t.Helper()
	var names []string
	for _, h := range holders {
		names = append(names, h.Name)
	}
	slices.Sort(names)
	slices.Sort(want)
	if !slices.Equal(names, want) {
		t.Errorf("the %s are %q, want %q", what, names, want)
	}
}

// joinDuringRemoval runs a join and a removal concurrently. It kills and restarts a node with the given role twice:
// during the two operations, and after them. It does not start the node that has joined.
func (r *region) joinDuringRemoval(role, token string, leaver *devregion.Node) (joiner *devregion.Node) {
	r.T.Helper()
	victim, others := r.pick(role)
	joiner, flags := r.TakeSpare()
	p := r.Providers[joiner]
	// Make the joining host hang after it has written its node key. The join is then still running when the test first
	// kills a node, and when the removal finishes.
	p.HoldWhile(p.NodeKey)
	generation := r.keyring().Generation
	var errJoin, errRemove error
	var join, removal sync.WaitGroup
	args := append([]string{"join", token, "--non-voter", "--via", others[1].Cluster}, flags...)
	join.Go(func() { _, errJoin = r.Run(joiner, args...) })
	removal.Go(func() { _, errRemove = r.Run(others[0], "cluster", "remove", leaver.ID, "--yes", "--reason", "test") })
	if !clitest.Eventually(func() bool { return r.status(victim).Keyring.Generation > generation }) {
		r.T.Fatal("neither the join nor the removal changes the keyring")
	}
	r.kill(victim)
	removal.Wait()
	must.OK(r.T, errRemove)
	p.WaitHeld()
	p.Repair()
	join.Wait()
	must.OK(r.T, errJoin)
	r.restartKilled(victim)

	victim, _ = r.pick(role)
	r.kill(victim)
	if k := r.keyring(); nodeKeyID(k, joiner) == "" || nodeKeyID(k, leaver) != "" {
		r.T.Fatalf("after the admission and the removal, the holders are %+v; want the new node and not the removed one", k.Holders)
	}
	r.restartKilled(victim)
	return joiner
}

// raceNodeKeys makes two followers propose conflicting changes of the keyring. On entry, a rotation of the keyring must
// be waiting for the joining node, which this function starts. In the rotation's last step, every node replaces its
// node key. The function pauses the leader at that step, until both followers have proposed their new keys for the same
// version of the keyring. It then kills and restarts a node with the given role.
func (r *region) raceNodeKeys(role string, joiner *devregion.Node) {
	r.T.Helper()
	waitFor := func(step protocol.RotationStep, nodes ...*devregion.Node) protocol.Keyring {
		return r.waitForKeyring("the rotation waits only for the held nodes", func(k protocol.Keyring) bool {
			isLate := func(n *devregion.Node) bool {
				status := nodeReport(k, n).Status
				return status == nil || status.NodeKeyID != nodeKeyID(k, n)
			}
			isDone := func(n *devregion.Node) bool { return !isWaitingFor(k, step, n) }
			return !slices.ContainsFunc(r.Region.Nodes, isLate) &&
				!slices.ContainsFunc(nodes, isDone) && len(k.Rotation.WaitingFor) == len(nodes)
		})
	}
	waitFor(protocol.StepReplaceNodeKeys, joiner)
	paused, racers := r.pick(leader)
	for _, n := range racers {
		r.holdNextKey(n)
	}
	r.StartMember(joiner)
	next := waitFor(protocol.StepReplaceNodeKeysAgain, racers...).Generation + 1
	for _, n := range racers {
		r.Providers[n].WaitHeld()
	}
	if r.Leader(r.Region) != paused {
		r.T.Fatalf("%s is no longer the leader", paused.ID)
	}

	r.load.exclude(paused)
	r.Running[paused].Signal(syscall.SIGSTOP)
	for _, n := range racers {
		r.Providers[n].Repair()
	}
	for _, n := range racers {
		harness.Retry(r.T, "waiting for the proposal of "+n.ID, func() error { return findProposal(n, next) })
	}
	victim := paused
	if role == follower {
		victim = racers[0]
	}
	r.kill(victim)
	r.Running[paused].Signal(syscall.SIGCONT)
	r.load.waitForProgress(r.T)
	r.restartKilled(victim)
	r.WaitReady(paused)
	r.load.include(paused)
}

// findProposal returns an error unless the node's audit log shows that it has proposed adding its node key in the given
// version (generation) of the keyring.
func findProposal(n *devregion.Node, generation uint64) error {
	record := regexp.MustCompile(fmt.Sprintf(`"Generation":"%d".*add holder node/%s `, generation, n.ID))
	paths, err := filepath.Glob(filepath.Join(n.DataDir, "audit", "*", "changes-*.jsonl"))
	for _, path := range paths {
		text, errRead := os.ReadFile(path)
		if record.Match(text) {
			return nil
		}
		err = errors.Join(err, errRead)
	}
	return errors.Join(fmt.Errorf("no audit record matches %s", record), err)
}
