//go:build faults

package keyring

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/storetest/must"
)

// interrupt runs a subcommand against a follower, and kills a node when the command sends the given API action. It
// returns the killed node.
//   - If role is leader, the leader is killed as the request arrives. The command must still succeed.
//   - If role is follower, the follower is killed after it has served the request, and the response is lost. The command
//     must fail, and then succeed when it is repeated on another node.
func (r *region) interrupt(role, action string, args ...string) (victim *devregion.Node) {
	r.T.Helper()
	victim, others := r.pick(role)
	var requested, killed atomic.Bool
	route := r.ProxyRoute(r.Region, func(_ context.Context, m harness.Message) bool {
		isDryRun := bytes.Contains(m.Text, []byte("DryRun=true"))
		if !m.IsResponse && !isDryRun && bytes.Contains(m.Text, []byte(action)) {
			requested.Store(true)
		}
		if requested.Load() && m.IsResponse == (role == follower) && !killed.Swap(true) {
			r.kill(victim)
			return role == leader
		}
		return true
	})
	target := victim
	if role == leader {
		target = others[0]
	}
	dir := r.T.TempDir()
	must.OK(r.T, os.WriteFile(filepath.Join(dir, "ca.crt"), route.CA, 0o600))
	connection := []string{
		"--endpoint", route.Endpoints[slices.Index(r.Region.Nodes, target)],
		"--ca", filepath.Join(dir, "ca.crt"),
		"--access-key-id", devregion.AccessKeyID,
		"--access-key-secret-file", filepath.Join(r.Region.Dir, "root.secret"),
		"--timeout", "60s",
	}
	_, err := r.Run(target, slices.Concat(args, connection)...)
	switch {
	case !killed.Load():
		r.T.Fatalf("the command has ended without calling %s: %v", action, err)
	case role == leader:
		must.OK(r.T, err)
	case err == nil:
		r.T.Fatalf("%q succeeds without a response", args)
	default:
		r.T.Logf("repeating after: %v", err)
		r.retry(others[0], args...)
	}
	r.load.waitForProgress(r.T)
	return victim
}

func (r *region) waitForBackup() {
	r.T.Helper()
	r.waitForKeyring("a backup follows the last change", func(k protocol.Keyring) bool { return !k.BackupPending })
}

// Three commands must each survive a kill of the leader or of a follower: adding a recovery key, removing the previous
// recovery key, and saving a backup while the region rotates its keyring.
func TestKillDuringCommands(t *testing.T) {
	r := startRegion(t)
	name := "recovery"
	for _, role := range []string{leader, follower} {
		// Add a recovery key named "leader" or "follower", while a node of that role is killed.
		key := generateKey(t)
		r.restartKilled(r.interrupt(role, protocol.ActionAddKeyHolder, "seal", "add", role, key, "--holder", r.recoveryKey))

		// Remove the previous recovery key, which starts a rotation of the region's keyring.
		before := r.keyring()
		r.restartKilled(r.interrupt(role, protocol.ActionRemoveKeyHolder, removeHolderArgs(name, key)...))
		r.waitForRotation(before)
		if holderKeyID(r.keyring(), name) != "" {
			t.Errorf("%s is still a holder", name)
		}
		name = role
		r.recoveryKey = key

		// Save a backup in the middle of a rotation of the region's keyring. The new recovery key must open the backup.
		backup := filepath.Join(t.TempDir(), "saved.backup")
		rotation := r.startHeldRotation(role)
		rotation.reachNewKEK()
		r.restartKilled(r.interrupt(role, protocol.ActionSaveBackup, "backup", "save", backup))
		r.Providers[rotation.victim].Repair()
		r.waitForRotation(rotation.before)
		r.checkBackups(key, backup)
	}
	r.finish()
}

// A host joins and is later removed. Both commands must survive a kill of the leader or of a follower. The removed host
// still has its node key, with which it could unseal. That key must not decrypt any KMS key that is created after the
// removal.
func TestKillDuringJoinAndRemoval(t *testing.T) {
	r := startRegion(t)
	for _, role := range []string{leader, follower} {
		joiner := r.joinAcrossKill(role)
		// Steal the host's node key, and create one KMS key before the host's removal and one after it.
		stolen := newSearch(t, r.Region.ID, r.status(joiner).ClusterID)
		stolenKey := r.Providers[joiner].CurrentKey()
		earlier := r.encryptWithNewKey()

		before := r.keyring()
		r.Region.Nodes = harness.Others(r.Region, joiner)
		victim := r.interrupt(role, protocol.ActionSetNodeRole, "cluster", "remove", joiner.ID, "--yes", "--reason", "test")
		if id := nodeKeyID(r.keyring(), joiner); id != "" {
			t.Fatalf("the removal has succeeded, but %s still holds the keyring with %s", joiner.ID, id)
		}
		later := r.encryptWithNewKey()
		r.restartKilled(victim)
		r.waitForRotation(before)
		r.waitForBackup()

		// Use the stolen node key to try to decrypt each of the two KMS keys from all files and backups. That must fail for
		// the key that was created after the removal. It must succeed for the earlier key, to show that the method works.
		stolen.addFiles(r.Dir)
		stolen.addFiles(r.backups)
		if len(stolen.recover(stolenKey, earlier)) == 0 {
			t.Error("the search does not find a key from the time when the host was a member")
		}
		if files := stolen.recover(stolenKey, later); len(files) > 0 {
			t.Errorf("the removed host's key recovers a later key from %v", files)
		}
	}
	r.finish()
}

func (r *region) encryptWithNewKey() harness.Ciphertext {
	r.T.Helper()
	c := r.at(r.RunningMembers()[0])
	made, err := harness.Encrypt(r.T.Context(), c, harness.CreateKey(r.T, c))
	must.OK(r.T, err)
	return made
}

// joinAcrossKill joins a new non-voter, and meanwhile kills a node with the given role (leader or follower). The kill
// comes after the region has admitted the new node, but before the new node has its node key.
func (r *region) joinAcrossKill(role string) *devregion.Node {
	r.T.Helper()
	token := r.Token()
	victim, _ := r.pick(role)
	joiner, flags := r.TakeSpare()
	p := r.Providers[joiner]
	p.HoldWhile(p.NodeKey)
	joined := make(chan error, 1)
	go func() {
		_, err := r.Run(joiner, append([]string{"join", token, "--non-voter"}, flags...)...)
		joined <- err
	}()
	p.WaitHeld()
	r.kill(victim)
	p.Repair()
	must.OK(r.T, <-joined)
	if nodeKeyID(r.keyring(), joiner) == "" {
		r.T.Fatal("the kill came before the region had admitted the host")
	}
	r.StartMember(joiner)
	r.restartKilled(victim)
	return joiner
}
