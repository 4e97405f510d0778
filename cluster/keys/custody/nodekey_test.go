package custody

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// A node's new unlock key (its node key) is already in the keyring. But the node cannot rename the key's file into
// place, because a directory is in the way. The node must report the error, keep the new key, and use it once the
// directory is gone.
func TestNodeKeyThatCannotBeCommittedIsReportedAndKept(t *testing.T) {
	r := newRegion(t)
	next := must.Get(r.nodeKey.Prepare(t.Context()))
	if err := r.AddNodeKey(t.Context(), "n1", next); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(r.nodeKey.Path(), 0o700); err != nil {
		t.Fatal(err)
	}
	keeper := &nodeKeyKeeper{Custody: r.Custody, key: r.nodeKey}
	before := r.index
	if keeper.runOnce(t.Context()) {
		t.Error("the node has nothing left to do, want a retry")
	}
	if got, want := r.Status().NodeKeyError, "node key "+r.nodeKey.Path()+": "; !strings.HasPrefix(got, want) {
		t.Errorf("the status has the error %q, want one that starts with %q", got, want)
	}
	if r.index != before {
		t.Errorf("the node has proposed %d commands, want none", r.index-before)
	}

	if err := os.Remove(r.nodeKey.Path()); err != nil {
		t.Fatal(err)
	}
	if !keeper.runOnce(t.Context()) {
		t.Errorf("without the directory, the node still fails: %s", r.Status().NodeKeyError)
	}
	if got := r.Status().NodeKeyID; got != next.KeyID {
		t.Errorf("the node uses the key %q, want %s", got, next.KeyID)
	}
}

// A node checks whether the key file at seal.path holds a key that was removed from the keyring. The keyring lists
// removed keys by id, but merges the oldest into one entry with an empty id. A host without that file has an empty key
// id too, which must not count as a match.
func TestHostWithoutAKeyAtSealPathHasNoMisplacedKey(t *testing.T) {
	r := newRegion(t)
	removed := newHolder(t)
	r.mustEdit(t, func(d *draft) error {
		d.addFormer(&storepb.KeyHolder{Name: mergedHolders, Kind: storepb.KeyHolder_SHARED})
		d.addFormer(&storepb.KeyHolder{Name: "old", Kind: storepb.KeyHolder_SHARED, KeyId: removed.KeyID})
		d.note("add two former holders")
		return nil
	})
	keeper := &nodeKeyKeeper{Custody: r.Custody, key: r.nodeKey}
	for keyID, want := range map[string]bool{"": false, removed.KeyID: true} {
		r.host.Store(&hostStatus{pathKeyID: keyID})
		if got := keeper.hasMisplacedKey(); got != want {
			t.Errorf("with the key id %q at seal.path, hasMisplacedKey returned %t, want %t", keyID, got, want)
		}
	}
}

// The node's key file disappears. The node must notice that at its daily check, or immediately if the operator asks.
// The file may be anywhere now, so the node must have its key listed as removed, and must get a new one.
func TestLostNodeKeyIsReplacedAtTheNextCheck(t *testing.T) {
	tier.Slow(t)
	for name, check := range map[string]func(*testRegion){
		"daily":      func(*testRegion) { time.Sleep(VerifyInterval) },
		"on request": (*testRegion).Recheck,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, _ := newRegionWithNodeKey(t)
				defer runInBackground(t, r.KeepNodeKey)()
				lost := r.Status().NodeKeyID
				must.Get(0, os.Remove(r.nodeKey.Path()))
				check(r)
				synctest.Wait()
				d := r.currentDraft(t)
				if findByKey(d.Content.FormerHolders, lost) == nil {
					t.Error("the lost key is not a former holder")
				}
				if _, current := d.Epochs(); current != 2 {
					t.Errorf("the current KEK is %d, want a new one", current)
				}
				r.wantRestartable(t)
			})
		})
	}
}

// A probe fails, because a directory has the name of its file. The node must show the error, and must clear it by
// itself once the directory is gone.
func TestFailedProbeIsRepeatedUntilItPasses(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRegionWithNodeKey(t)
		defer runInBackground(t, r.KeepNodeKey)()
		blockingDir := r.nodeKey.Path() + ".probe"
		must.Get(0, os.MkdirAll(filepath.Join(blockingDir, "child"), 0o700))
		must.Get(r.ServeProbe(t.Context(), nil))
		synctest.Wait()
		if r.Status().NodeKeyError == "" {
			t.Error("the status has no error after the failed probe")
		}
		must.Get(0, os.RemoveAll(blockingDir))
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := r.Status().NodeKeyError; got != "" {
			t.Errorf("the status still has the error %q", got)
		}
	})
}

// An earlier process has left the file of a next key, which may have leaked before the rotation began. The node
// proposes that key, but the rotation must ask for another one.
func TestKeyFileFromBeforeARotationDoesNotCountAsANewKey(t *testing.T) {
	tier.Slow(t)
	r, keeper := newRegionWithNodeKey(t)
	earlierProcess := seal.NewNodeKey(r.nodeKey.Path(), nil)
	defer earlierProcess.Close()
	left := must.Get(earlierProcess.Prepare(t.Context()))
	must.Get(r.Rotate(t.Context(), false, false))
	keeper.runOnce(t.Context())
	if h := r.currentDraft(t).nodeKey("n1"); h.KeyId != left.KeyID || !h.Stale {
		t.Errorf("the keyring lists %s, stale: %t; want %s as a stale key", h.KeyId, h.Stale, left.KeyID)
	}
}
