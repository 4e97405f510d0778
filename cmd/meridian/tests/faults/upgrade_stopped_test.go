//go:build faults && upgrade

package faults

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"meridian/cmd/meridian/tests/harness"
	"meridian/store"
)

// A region of any release is stopped, and started on this build. One node has lagged, and another has lost its state,
// so this build applies entries that the release wrote. All nodes must reach the state that the release computed.
func TestStoppedRegionStartsOnThisBuild(t *testing.T) {
	if *earlier == "" {
		t.Fatal("-upgrade.from has to name the binary of a release")
	}
	t.Parallel()
	t.Run("with the whole log", func(t *testing.T) {
		t.Parallel()
		stopAndStart(newIdleUpgrade(t), func(*host) {})
	})
	t.Run("with a compacted log", func(t *testing.T) {
		t.Parallel()
		u := newIdleUpgrade(t, frequentSnapshots...)
		stopAndStart(u, u.outrun)
	})
}

// newIdleUpgrade starts a region of the earlier release, without a background load.
func newIdleUpgrade(t *testing.T, set ...string) *upgrade {
	dir := t.TempDir()
	set = append([]string{frequentStateChecks, "limits.version_interval=0s"}, set...)
	region := layOut(t, dir, filepath.Join(dir, "data"), 3, 0, set...)
	r := &run{TB: t, region: region, load: newLoad(t, region, *seed), rand: rand.New(rand.NewPCG(*seed, 0))}
	r.startRelease(*earlier)
	r.load.begin(sizes{})
	return &upgrade{run: r}
}

// stopAndStart fills a region, damages two of its nodes, and upgrades all nodes at once. It calls whileLagging while
// only the lagging node is down.
func stopAndStart(u *upgrade, whileLagging func(*host)) {
	all := u.region.nodes
	intact := u.region.leader()
	followers := u.region.without(intact)
	lagging := followers[0]
	stateless := followers[1]
	hasUsers := u.status(intact).BuildLevel > 0 // Only the first release has none, and it reports no level.
	var promised string
	if hasUsers {
		u.createUser()
	} else {
		promised = u.promiseKey()
	}
	u.encryptUnderNewKeys(all...)

	u.region.stop(lagging)
	u.encryptUnderNewKeys(intact, stateless)
	whileLagging(lagging)
	u.encryptUnderNewKeys(intact, stateless)
	u.region.stop(stateless, intact)
	u.must(os.Remove(inData(stateless, "state.db")))
	u.must(os.RemoveAll(inData(stateless, "snapshots")))

	u.install(harness.Binary, all...)
	u.region.start(all...)
	u.region.waitReady(all...)
	u.awaitLevel(store.FloorLevel)
	for _, n := range all {
		u.waitUsable(n)
	}
	u.checkCiphertexts()
	u.sameState()

	u.encryptUnderNewKeys(all...)
	if !hasUsers {
		u.createUser()
		u.activatePolicy(promised)
	}
	u.checkCiphertexts()
	u.sameState()
}

// encryptUnderNewKeys creates and rotates a key on each of the given nodes, and keeps a ciphertext of each version.
func (u *upgrade) encryptUnderNewKeys(nodes ...*host) {
	u.Helper()
	for _, n := range nodes {
		call := func(action string, params map[string]string) (out response) {
			u.Helper()
			u.administer([]*host{n}, op{Action: action}, params, &out)
			return out
		}
		key := call("CreateKey", nil).KeyMetadata.KeyId
		encrypt := map[string]string{"KeyId": key, "Plaintext": plaintext}
		u.sealed = append(u.sealed, call("Encrypt", encrypt).CiphertextBlob)
		call("CreateKeyVersion", map[string]string{"KeyId": key})
		u.sealed = append(u.sealed, call("Encrypt", encrypt).CiphertextBlob)
	}
}
