//go:build faults

package keyring

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
	"meridian/store/seal"
	"meridian/store/storetest/must"
)

// erasure is a test region in which one KMS key has been destroyed. Like an attacker, the fixture keeps a copy of all
// wrapped key material that it has ever seen in the region's files.
type erasure struct {
	*harness.Regions
	region      *devregion.Region
	hosts       *harness.Hosts // nil unless the nodes use external key providers, such as Vault
	client      *client.Client
	backups     string
	copies      *search
	keyFiles    map[string]string // the paths of the root key and the recovery keys, by their names in the keyring
	destroyedID string
	destroyed   harness.Ciphertext
	deletedID   string
	deleted     harness.Ciphertext // a ciphertext of the key that is deleted, but can still be undeleted
	live        harness.Ciphertext
}

// A KMS key is destroyed, but an attacker has earlier copies of the region's files. They hold the key's material,
// wrapped under a KEK from the region's keyring. So any key that unlocks that old keyring (the root key, a recovery key
// or a node's own key) can still recover the material. The test rotates the keyring, and adds and removes recovery
// keys. After each step, it checks which keys recover the material, and that DescribeKeyring names exactly those.
func TestErasure(t *testing.T) {
	e := prepareDestroyedKey(t)
	e.start()
	rootKey := filepath.Join(e.region.Dir, "root.key")
	// The arguments are a name for this step, whether DescribeKeyring must ask for a keyring rotation, and the keys
	// that must recover the destroyed material. Here that is only the root key.
	e.wantOpenedBy("in the first keyring", true, "root")

	// Add a recovery key named "early", which unlocks the region's keyring as the root key does. Each node then also
	// gets such a key of its own. All of these keys give access to the KEK that wrapped the destroyed material.
	e.addHolder("early", "root")
	e.waitForNodeKeys()
	everyHolder := []string{"early", "root"}
	for _, n := range e.region.Nodes {
		everyHolder = append(everyHolder, "node/"+n.ID)
	}
	e.wantOpenedBy("before the rotation", true, everyHolder...)
	must.OK(t, checkEveryPlace(e.copies.recover(e.hostKeys(e.region.Nodes[0])[0], e.destroyed)))

	// Rotating the keyring replaces the nodes' own keys, but not the root key or the recovery key named "early". So
	// only those two can still recover the destroyed material from the old files.
	e.run("seal", "rotate")
	e.wantOpenedBy("after the rotation", false, "early", "root")

	// A recovery key that is added after the rotation gives no access to the KEK from before it.
	e.addHolder("late", "early")
	e.wantOpenedBy("with a new recovery key", false, "early", "root")
	// A root or recovery key that is removed from the keyring still decrypts old copies of the region's files. So
	// DescribeKeyring keeps listing it, as a former key.
	e.removeHolder("root", "late")
	e.wantOpenedBy("without the root key", false, "early", "former root")
	e.removeHolder("early", "late")
	e.wantOpenedBy("without the first recovery key", false, "former early", "former root")

	// The nodes restart without the root key, and the other KMS keys still work.
	must.OK(t, os.Remove(rootKey))
	e.Kill(e.region.Nodes...)
	e.Start(e.region.Nodes...)
	e.WaitReady(e.region.Nodes...)
	e.checkOtherKeys(t)
}

func (e *erasure) waitForNodeKeys() {
	e.T.Helper()
	e.waitFor("each node has a key", func(k protocol.Keyring) bool {
		return !slices.ContainsFunc(k.Nodes, func(n protocol.NodeKeyReport) bool {
			return n.Status == nil || n.Status.NodeKeyID == ""
		})
	})
}

// checkOtherKeys checks that the two KMS keys that were not destroyed still decrypt. One of them is soft-deleted, so it
// is undeleted first.
func (e *erasure) checkOtherKeys(t *testing.T) {
	must.OK(t, e.live.Decrypt(t.Context(), e.client))
	harness.MustMeridian[struct{}](t, e.client, protocol.ActionUndeleteKey, params{"KeyId": e.deletedID})
	harness.Must[struct{}](t, e.client, protocol.ActionEnableKey, params{"KeyId": e.deletedID})
	if err := e.deleted.Decrypt(t.Context(), e.client); err != nil {
		t.Errorf("a key that was deleted before the rotations does not decrypt after it is undeleted: %v", err)
	}
}

// prepareDestroyedKey returns a stopped region with three keys: one destroyed, one deleted but still recoverable, and
// one live. Before the destruction, it copies the wrapped material from the region's files and backups, as an attacker
// might have. The last arguments are extra settings, in the form PATH=VALUE.
func prepareDestroyedKey(t *testing.T, set ...string) *erasure {
	e := &erasure{backups: t.TempDir()}
	own := []string{"backups.to=" + e.backups, "raft.hold=30s", "disk.reserve=0"}
	e.Regions = harness.PrepareRegions(t, 1, 3, append(own, set...)...)
	e.region = e.Layout.Regions[0]
	e.keyFiles = map[string]string{"root": filepath.Join(e.region.Dir, "root.key")}

	p := startInThePast(t, e.region, 11*day, e.backups)
	// The region's clock starts 11 days in the past. Two keys are scheduled for deletion, on day 7 and on day 9, and
	// each is destroyed three days after its deletion. The three calls of p.advance move the clock to just after day 7,
	// just after day 9, and just before day 11. Their first argument is how far in the past the clock then still is.
	destroyedID, destroyed := p.createKey(7)
	deletedID, deleted := p.createKey(9)
	_, e.live = p.createKey(0)
	p.advance(4*day-time.Hour, "the first key is deleted", isDeleted(destroyedID))
	e.copies = newSearch(t, e.region.ID, p.nodes[0].Status().ClusterID)
	harness.Retry(t, "copying a snapshot and a backup that have the key", func() error {
		e.copies.addFiles(e.Layout.Dir)
		e.copies.addFiles(e.backups)
		return checkEveryPlace(e.copies.recover(seal.Path(filepath.Join(e.region.Dir, "root.key")), destroyed))
	})
	p.advance(2*day-time.Hour, "the second key is deleted", isDeleted(deletedID))
	p.advance(time.Hour, "the first key is destroyed", isDestroyed(destroyedID))
	p.stop()
	e.destroyedID = destroyedID.String()
	e.destroyed = destroyed
	e.deletedID = deletedID.String()
	e.deleted = deleted
	return e
}

func (e *erasure) start() {
	e.Start(e.region.Nodes...)
	e.WaitReady(e.region.Nodes...)
	e.client = e.Client(e.region)
	if err := e.destroyed.Decrypt(e.T.Context(), e.client); err == nil {
		e.T.Fatal("the destroyed key still decrypts")
	}
}

// checkEveryPlace returns an error unless the files include a Raft log, a state file, a snapshot and a backup.
func checkEveryPlace(files []string) error {
	for _, place := range []string{"raft.db", "state.db", "snapshots", ".backup"} {
		if !slices.ContainsFunc(files, func(path string) bool { return strings.Contains(path, place) }) {
			return fmt.Errorf("the search does not find the material in %s, but only in %v", place, files)
		}
	}
	return nil
}

func (e *erasure) run(args ...string) {
	e.T.Helper()
	e.MustRun(e.region.Nodes[0], append(args, e.connection()...)...)
}

func (e *erasure) connection() []string {
	return []string{"--regions", e.RegionsFile(), "--region", e.region.ID, "--timeout", "60s"}
}

func (e *erasure) waitFor(what string, condition func(protocol.Keyring) bool) {
	e.T.Helper()
	waitForKeyring(e.T, e.client, what, condition)
}

func (e *erasure) addHolder(name, by string) {
	e.T.Helper()
	e.keyFiles[name] = generateKey(e.T)
	e.run("seal", "add", name, e.keyFiles[name], "--holder", e.keyFiles[by])
}

func (e *erasure) removeHolder(name, kept string) {
	e.T.Helper()
	e.run(removeHolderArgs(name, e.keyFiles[kept])...)
	e.waitFor("the rotation has ended", func(k protocol.Keyring) bool { return k.Rotation == nil })
}

// hostKeys returns the keys in a node's key file, and in any file beside it that has a similar name.
func (e *erasure) hostKeys(n *devregion.Node) (keys []seal.Provider) {
	if e.hosts != nil {
		return []seal.Provider{e.hosts.Providers[n].CurrentKey()}
	}
	paths, err := filepath.Glob(loadConfig(e.T, n).Seal.NewNodeKey().Path() + "*")
	must.OK(e.T, err)
	for _, path := range paths {
		keys = append(keys, openKey(e.T, path))
	}
	return keys
}

func openKey(t testing.TB, path string) seal.Provider {
	key, err := seal.OpenFile(path)
	must.OK(t, err)
	t.Cleanup(func() { must.OK(t, key.Close()) })
	return key
}

// openedBy finds out which root, recovery and node keys can still recover the destroyed material. It adds the region's
// current files to the attacker's copies, and tries each current or former key on all copies. It returns the names of
// the keys that succeed, and then the names that DescribeKeyring reports. To show that the search works, each key must
// also recover the material of a KMS key that still exists.
func (e *erasure) openedBy(stage string) (found, named []string, needsRotation bool) {
	e.T.Helper()
	keyring, keyStatus, err := harness.DescribeKeyring(e.T.Context(), e.client, e.destroyedID)
	must.OK(e.T, err)
	if keyStatus.Erasure == nil {
		e.T.Fatalf("%s, the destroyed key is reported as %s without an erasure report; want one", stage, keyStatus.Stage)
	}
	for _, h := range keyStatus.Erasure.Holders {
		named = append(named, h.Name)
	}
	for _, h := range keyStatus.Erasure.FormerHolders {
		named = append(named, "former "+h.Name)
	}

	keys := map[string][]seal.Provider{}
	for name, path := range e.keyFiles {
		if holderKeyID(keyring, name) == "" {
			name = "former " + name
		}
		keys[name] = []seal.Provider{openKey(e.T, path)}
	}
	for _, n := range e.region.Nodes {
		keys["node/"+n.ID] = e.hostKeys(n)
	}
	e.copies.addFiles(e.Layout.Dir)
	e.copies.addFiles(e.backups)
	for name, files := range keys {
		for _, key := range files {
			if len(e.copies.recover(key, e.destroyed)) > 0 {
				found = append(found, name)
			}
			if len(e.copies.recover(key, e.live)) == 0 {
				e.T.Errorf("%s, the search with the key of %s does not find the live key, so the search itself is broken", stage, name)
			}
		}
	}

	slices.Sort(named)
	slices.Sort(found)
	return found, named, keyStatus.Erasure.NeedsRotation
}

// wantOpenedBy requires that exactly the named root, recovery and node keys can recover the destroyed material from
// copies of the region's files. DescribeKeyring must report the same keys.
func (e *erasure) wantOpenedBy(stage string, needsRotation bool, want ...string) {
	e.T.Helper()
	found, named, reportsRotation := e.openedBy(stage)
	slices.Sort(want)
	if !slices.Equal(found, want) {
		e.T.Fatalf("%s, the destroyed key is recovered with the keys of %q, want %q", stage, found, want)
	}
	if !slices.Equal(named, want) || reportsRotation != needsRotation {
		e.T.Fatalf("%s, DescribeKeyring names %q and has needs_rotation=%v, want %q and %v",
			stage, named, reportsRotation, want, needsRotation)
	}
}
