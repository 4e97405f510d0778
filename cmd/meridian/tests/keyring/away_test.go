//go:build faults

package keyring

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"meridian/store/storetest/must"
)

// A KMS key is destroyed, but old copies of the region's files still hold its wrapped material. Each node has a key of
// its own (its node key) that can unwrap those copies, until a keyring rotation replaces that key. Each subtest kills a
// node at one step of the rotation. While the node is down, its node key still recovers the material, and
// DescribeKeyring must say so. Once the node is back and the rotation has ended, no node key may recover the material.
func TestErasureWhileNodeIsAway(t *testing.T) {
	for i, point := range killPoints {
		role := []string{leader, follower}[i%2]
		t.Run(point.name+"-"+role, func(t *testing.T) {
			e, r := startErasureUnderLoad(t)
			// These steps of the rotation come while the leader is rewrapping all KMS keys.
			if strings.HasPrefix(point.name, "2-") || strings.HasPrefix(point.name, "3-") {
				r.createKeys(3000) // so that the kill comes before the rewrapping ends
			}
			rotation := r.killAt(point, role)
			lastSeen := r.keyring().Generation
			rotation.continueWithoutVictim()
			// Add two recovery keys. Each addition makes a new version (generation) of the keyring, so the dead node
			// misses two versions.
			e.addHolder("second", "early")
			e.addHolder("third", "early")
			if generation := r.keyring().Generation; generation < lastSeen+2 {
				t.Fatalf("the keyring went from generation %d to %d; want at least %d", lastSeen, generation, lastSeen+2)
			}

			// The test reads the dead node's key through that node's fake key provider, so undo the faults that paused
			// the rotation.
			r.Providers[rotation.victim].Repair()
			rotation.restoreFile()
			rotation.restoreFile = func() {}
			// Compare the node, root and recovery keys that really recover the destroyed key's material (in the
			// variable found) with those that DescribeKeyring reports (in the variable named).
			found, named, _ := e.openedBy("while the node is away")
			isUnreported := func(name string) bool { return !slices.Contains(named, name) }
			if !slices.Contains(found, "node/"+rotation.victim.ID) || slices.ContainsFunc(found, isUnreported) {
				t.Errorf("while %s is away, the keys of %q recover the destroyed key, and DescribeKeyring names %q; "+
					"want that node's key among the first, and all of the first among the second",
					rotation.victim.ID, found, named)
			}

			rotation.finish()
			// Call the node that reported the end of the rotation, because the others may not have applied it yet.
			e.client = r.at(r.RunningMembers()[0])
			found, named, needsRotation := e.openedBy("after the rotation")
			isNodeKey := func(name string) bool { return strings.Contains(name, "node/") }
			if needsRotation || slices.ContainsFunc(slices.Concat(found, named), isNodeKey) {
				t.Errorf("after the rotation, the keys of %q recover the destroyed key, and DescribeKeyring names %q "+
					"and has needs_rotation=%v; want no node key and false", found, named, needsRotation)
			}
			r.finish()
			// The other KMS keys must be unharmed. The one in use must still decrypt, and it must still be possible to
			// undelete the one that was deleted but not yet destroyed.
			e.checkOtherKeys(t)
		})
	}
}

// startErasureUnderLoad starts a region that has a destroyed KMS key, and clients that keep calling the region. It
// moves the shared root key off the hosts, so that each node depends on its own node key to unseal.
func startErasureUnderLoad(t *testing.T) (*erasure, *region) {
	e := prepareDestroyedKey(t, loadSettings...)
	e.hosts = e.WithProviders(e.region)
	e.start()
	e.addHolder("early", "root")
	e.waitForNodeKeys()
	offline := filepath.Join(t.TempDir(), "root.key")
	must.OK(t, os.Rename(e.keyFiles["root"], offline))
	e.keyFiles["root"] = offline
	return e, &region{Hosts: e.hosts, connection: e.connection(), load: startLoad(t, e.region.Nodes)}
}
