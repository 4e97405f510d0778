//go:build faults

package keyring

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/backup"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store/storetest/must"
)

// The recovery key is replaced while a node is down, and then all hosts are lost. The new key restores the newest
// backup. An older backup needs the old key, but that key must not be able to unlock the restored region's keyring.
// Each restore is killed at each of its steps, and then run again.
func TestAllHostsLostAfterNewRecoveryKey(t *testing.T) {
	r := startRegion(t)
	r.load.waitForProgress(t)
	// Save the old backup under the first recovery key.
	inOldBackup := r.load.resultsSoFar()
	oldBackup := filepath.Join(t.TempDir(), "old.backup")
	r.MustRun(r.Region.Nodes[0], "backup", "save", oldBackup)
	// With a follower down, replace the recovery key, and wait for a scheduled backup under the new key.
	away, _ := r.pick(follower)
	r.kill(away)
	r.load.waitForProgress(t)
	inNewBackup := r.load.resultsSoFar()
	oldKey := r.replaceRecoveryKey("next")
	r.waitForBackup()
	r.waitForListedRemoval("recovery")
	r.load.waitForProgress(t)
	// Lose all hosts. Only the backup directory remains. Its revocation list records the removal of the old key.
	r.kill(r.Region.Nodes...)
	r.load.Stop()
	for _, n := range r.Region.Nodes {
		must.OK(t, os.RemoveAll(harness.HostDir(n)))
	}
	list := filepath.Join(t.TempDir(), "list.destroyed")
	must.OK(t, os.Link(filepath.Join(r.backups, r.Region.ID+".destroyed"), list))
	backups := r.scheduledBackups()
	newBackup := backups[len(backups)-1]

	t.Run("new-backup", func(t *testing.T) {
		n, flags := r.on(t).TakeSpare()
		if _, err := r.Run(n, "backup", "check", newBackup, "--root-key", oldKey); err == nil {
			t.Error("the removed key opens a backup from after its removal")
		}
		args := append([]string{"backup", "restore", newBackup, "--destroyed", list}, flags...)
		args = append(args, "--root-key", r.recoveryKey)
		restore{region: r, host: n, args: args, removedKey: oldKey, contents: inNewBackup}.killAtEachStep()
	})
	t.Run("old-backup", func(t *testing.T) {
		n, flags := r.on(t).TakeSpare()
		args := append([]string{"backup", "restore", oldBackup, "--destroyed", list, "--root-key", oldKey}, flags...)
		if _, err := r.Run(n, args...); err == nil || !strings.Contains(err.Error(), "--recovery-key") {
			t.Fatalf(`a restore with only a removed key returns %v; want an error that contains "--recovery-key"`, err)
		}
		args = append(args, "--recovery-key", r.recoveryKey)
		restore{region: r, host: n, args: args, removedKey: oldKey, contents: inOldBackup}.killAtEachStep()
	})
}

// waitForListedRemoval waits until the revocation list in the backup directory records that the named recovery key was
// removed. The list may be written a few seconds after a backup.
func (r *region) waitForListedRemoval(holder string) {
	harness.Retry(r.T, "reading the revocation list", func() error {
		text, err := os.ReadFile(backup.Dir(r.backups).ListPath(r.Region.ID))
		if err != nil {
			return err
		}
		var header backup.RevocationList
		must.OK(r.T, json.NewDecoder(bytes.NewReader(text)).Decode(&header))
		isRemoved := func(h protocol.KeyHolder) bool { return h.Name == holder && h.WasRemoved() }
		if !slices.ContainsFunc(header.KeyHolders, isRemoved) {
			return fmt.Errorf("the holders are %+v, want %s as a removed one", header.KeyHolders, holder)
		}
		return nil
	})
}

// restore is a `backup restore` on an empty host.
type restore struct {
	*region
	host       *devregion.Node
	args       []string
	removedKey string // the path of the former recovery key
	contents   *load  // the ciphertexts and access keys that the backup must bring back
}

// replacedTLSKey matches the copy that a restore keeps of each TLS key that it overwrites.
var replacedTLSKey = regexp.MustCompile(`-(api|node)\.key\.before-`)

// killAtEachStep kills the restore at each step that changes a file, and then runs it again, which must succeed. The
// second run may reuse files that the killed one left, and the results differ only in that. So the restored node is
// started and checked only once for each distinct set of reused files.
func (r restore) killAtEachStep() {
	points := r.trace()
	uninterrupted := r.readFiles()
	r.checkNode()
	started := map[string]bool{"": true}
	for _, p := range points {
		r.emptyHost()
		_, err := r.RunBelow(p.Strace(harness.HostDir(r.host), "KILL"), r.host, r.args...)
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.String() != "signal: killed" {
			r.T.Fatalf("the restore is not killed at %v: %v", p, err)
		}
		interrupted := r.readFiles()
		if _, err := r.Run(r.host, r.args...); err != nil {
			r.T.Fatalf("after a kill at %v: %v", p, err)
		}
		repeated := r.readFiles()
		maps.DeleteFunc(repeated, func(name, _ string) bool { return replacedTLSKey.MatchString(name) })
		if !slices.Equal(repeated.names(), uninterrupted.names()) {
			r.T.Errorf("after a kill at %v, the host has %q, want %q", p, repeated.names(), uninterrupted.names())
		}
		takenOver := slices.DeleteFunc(repeated.names(), func(name string) bool {
			return repeated[name] == uninterrupted[name] || !interrupted.hasContent(repeated[name])
		})
		state := strings.Join(takenOver, ", ")
		if !started[state] {
			started[state] = true
			r.T.Logf("after a kill at %v, the restore takes over %s", p, state)
			r.checkNode()
		}
	}
	r.T.Logf("%d kills lead to %d states", len(points), len(started))
}

// trace runs the whole restore under strace. It returns the system calls that change files, as points at which the test
// can kill a later restore.
func (r restore) trace() []harness.KillPoint {
	r.emptyHost()
	path := filepath.Join(r.T.TempDir(), "trace")
	_, err := r.RunBelow(harness.TraceChanges(path), r.host, r.args...)
	must.OK(r.T, err)
	trace, err := os.ReadFile(path)
	must.OK(r.T, err)
	return harness.KillPoints(r.T, string(trace), harness.HostDir(r.host))
}

func (r restore) emptyHost() {
	must.OK(r.T, os.RemoveAll(harness.HostDir(r.host)))
	must.OK(r.T, os.Mkdir(harness.HostDir(r.host), 0o700))
}

// startRestored starts a restored node, waits for the keyring rotation that follows a restore, and restarts the node.
func (r *region) startRestored(n *devregion.Node) {
	r.T.Helper()
	r.Region.Nodes = nil
	r.StartMember(n)
	r.waitForKeyring("the restored region has rotated", func(k protocol.Keyring) bool { return k.Rotation == nil })
	r.restartAll()
}

// checkNode starts the restored node, checks its data and which keys can unlock its keyring, and kills it.
func (r restore) checkNode() {
	r.startRestored(r.host)
	r.contents.verify(r.T, r.Region.Nodes)
	var holders []string
	for _, h := range r.keyring().Holders {
		holders = append(holders, h.Name)
	}
	slices.Sort(holders)
	if want := []string{"next", "node/" + r.host.ID}; !slices.Equal(holders, want) {
		r.T.Errorf("the holders are %q, want %q", holders, want)
	}
	later := filepath.Join(r.T.TempDir(), "later.backup")
	r.MustRun(r.host, "backup", "save", later)
	r.checkBackups(r.recoveryKey, later)
	if _, err := r.Run(r.host, "backup", "check", later, "--root-key", r.removedKey); err == nil {
		r.T.Error("the removed key opens a backup of the restored region")
	}
	r.kill(r.host)
	r.readFiles()
}

// files is the contents of a host's files, by their relative paths.
type files map[string]string

func (f files) names() []string { return slices.Sorted(maps.Keys(f)) }

func (f files) hasContent(text string) bool {
	return slices.Contains(slices.Collect(maps.Values(f)), text)
}

// snapshotID matches the directory of a snapshot, whose name differs in each run.
var snapshotID = regexp.MustCompile(`snapshots/[^/]+`)

// readFiles returns the host's files. It fails the test if one of them contains a recovery key, or if the host has
// passed a recovery key to its external key provider for encryption.
func (r restore) readFiles() files {
	found := files{}
	host := os.DirFS(harness.HostDir(r.host))
	must.OK(r.T, fs.WalkDir(host, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := fs.ReadFile(host, path)
		name := snapshotID.ReplaceAllString(path, "snapshots/ID")
		if _, exists := found[name]; exists { // Only the first snapshot gets the fixed name.
			name = path
		}
		found[name] = string(text)
		return err
	}))
	for _, path := range []string{r.recoveryKey, r.removedKey} {
		key := readRawKey(r.T, path)
		if slices.ContainsFunc(r.Providers[r.host].Keys(), func(k []byte) bool { return bytes.Equal(k, key) }) {
			r.T.Fatalf("the host has stored %s as a node key", path)
		}
		for _, form := range []string{string(key), hex.EncodeToString(key), base64.RawStdEncoding.EncodeToString(key)} {
			for name, text := range found {
				if strings.Contains(text, form) {
					r.T.Fatalf("the host has the key of %s in %s", path, name)
				}
			}
		}
	}
	return found
}

// readRawKey returns the bytes of the key in a key file.
func readRawKey(t testing.TB, path string) []byte {
	text, err := os.ReadFile(path)
	must.OK(t, err)
	_, encoded, _ := strings.Cut(string(text), "\nkey: ")
	key, err := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded))
	if err != nil || len(key) != crypto.KeyBytes {
		t.Fatalf("%s has a key of %d bytes: %v; want %d bytes and no error", path, len(key), err, crypto.KeyBytes)
	}
	return key
}
