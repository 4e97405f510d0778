package custody

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

func newHolder(t testing.TB) seal.Holder {
	t.Helper()
	key, err := seal.GenerateKey()
	if err != nil {
		t.Fatal(err)
	}
	defer key.Close()
	h, err := key.Holder()
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// newDraft returns an editable keyring without KEKs. That suffices to test the rules for its list of holders, which are
// the keys that can decrypt the keyring.
func newDraft() *draft {
	return &draft{
		Keyring: &keys.Keyring{Content: new(storepb.KeyringContent), Generation: 1},
		region:  store.Region{Region: "r1"},
		members: []string{"n1"},
		now:     time.Now(),
	}
}

// A holder is a key that can decrypt the keyring, such as a node's own key. When a KMS key is destroyed, its erasure
// report names the former holders that could still recover it. The keyring lists at most maxFormerHolders of them, and
// merges the oldest into one entry.
//
// Here one of the merged holders had access from log index 5 on, and the KMS key was destroyed at index 50. So the
// report must name the merged entry.
func TestMergedFormerHoldersStillCountAgainstErasure(t *testing.T) {
	d := newDraft()
	for i := range maxFormerHolders + 2 {
		opensFrom := &storepb.StatePosition{Index: 100}
		if i == 1 {
			opensFrom.Index = 5
		}
		d.addFormer(&storepb.KeyHolder{Name: fmt.Sprint(i), OpensFrom: opensFrom})
	}
	former := d.erasure(&store.Destruction{Index: 50}).FormerHolders
	if got := len(d.Content.FormerHolders); got != maxFormerHolders {
		t.Errorf("the keyring lists %d former holders, want %d", got, maxFormerHolders)
	}
	if len(former) != 1 || former[0].Name != mergedHolders {
		t.Errorf("the former holders %v can decrypt the key, want only %q", former, mergedHolders)
	}
}

// Each node decrypts the keyring with a key of its own, its node key. A keyring rotation has retired the key-encryption
// keys (KEKs) from before log index 100. In version 7 of the keyring ("generation 7"), it has then asked every node for
// a new node key. A key that was created in generation 6 must count as stale, and be replaced again.
//
// The reason is that the Raft log may hold an earlier, failed attempt to add that key. With that log entry, the key
// could decrypt a retired KEK.
func TestNodeKeyFromBeforeARetirementIsReplacedAgain(t *testing.T) {
	d := newDraft()
	d.Content.OldestKek = &storepb.StatePosition{Index: 100}
	d.Content.Rotation = &storepb.KeyringRotation{Step: storepb.KeyringRotation_REPLACE_NODE_KEYS_AGAIN, AskedAt: 7}
	first := newHolder(t)
	if err := d.setNodeKey(newNodeKey{Holder: first, node: "n1", notBefore: 6}); err != nil {
		t.Fatal(err)
	}
	if h := d.nodeKey("n1"); !h.Stale || h.OpensFrom.GetIndex() != 0 {
		t.Errorf("the first key is stale: %v, and decrypts from %v; want stale, from index 0", h.Stale, h.OpensFrom)
	}

	// A node key that was created in version 7 of the keyring replaces the stale one. It can decrypt only the current
	// key-encryption keys.
	if err := d.setNodeKey(newNodeKey{newHolder(t), "n1", 7, first.KeyID}); err != nil {
		t.Fatal(err)
	}
	if h := d.nodeKey("n1"); h.Stale || h.OpensFrom.GetIndex() != 100 {
		t.Errorf("the second key is stale: %v, and decrypts from %v; want not stale, from index 100", h.Stale, h.OpensFrom)
	}
	if len(d.Content.FormerHolders) > 0 {
		t.Errorf("the keyring lists the former holders %v, want none", d.Content.FormerHolders)
	}

	// The node may not have deleted its first node key yet, and that key could recover material that was destroyed at
	// log index 50. The report on who can still recover that material must therefore name the node.
	if e := d.erasure(&store.Destruction{Index: 50}); len(e.Holders) != 1 || !e.NeedsRotation {
		t.Errorf("before the node is known to have deleted its old key, the erasure is %+v; "+
			"want one holder, and a rotation to be needed", e)
	}
	d.remove(d.nodeKey("n1"))
	d.finishRotation()
	if e := d.erasure(&store.Destruction{Index: 50}); len(e.FormerHolders) != 1 {
		t.Errorf("after the node was removed with its old key, the erasure is %+v; want one former holder", e)
	}
}

// FuzzAddRequest fuzzes the request that adds a holder, which is a further key that can decrypt the keyring. The
// request is correctly encrypted, but has arbitrary content. If it is rejected, the holders must not change. If it is
// accepted, the new holder must be usable, and must not pose as one of the nodes' own keys.
func FuzzAddRequest(f *testing.F) {
	current := newHolder(f)
	valid, err := json.Marshal(addition{"recovery", protocol.HolderRecovery, newHolder(f)})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(valid)
	f.Add([]byte(`{"name":"a","kind":"node","holder":{"key_id":"00"}}`))
	f.Fuzz(func(t *testing.T, content []byte) {
		d := newDraft()
		_, errAdd := d.add(RootHolder, storepb.KeyHolder_SHARED, current)
		sealed, errSeal := current.SealRequest(content, []byte(purposeAdd+"r1"))
		if err := errors.Join(errAdd, errSeal); err != nil {
			t.Fatal(err)
		}
		if _, err := openRequest[addition](d, purposeAdd, Request{current.KeyID, content}); err == nil {
			t.Fatal("an unencrypted request was accepted")
		}
		a, err := openRequest[addition](d, purposeAdd, Request{current.KeyID, sealed})
		if err == nil {
			err = d.addOperatorKey(a)
		}
		if err != nil && (!errors.As(err, new(*RejectedError)) || len(d.Content.Holders) != 1) {
			t.Fatalf("the error %v is not a rejection, or the holders have changed", err)
		}
		for _, h := range d.Content.Holders {
			if _, err := keys.HolderKeys(h).Wrap(make([]byte, 32), nil); err != nil || isNodeKey(h) {
				t.Fatalf("the holder %s cannot be given a generation key, or is a node key: %v", h.Name, err)
			}
		}
	})
}

// If backups are scheduled, a recovery key can be removed only once a recent enough backup exists. Here that means a
// backup at log index 10 or later (BackupNeededIndex).
func TestRemovalWaitsForAScheduledBackup(t *testing.T) {
	d := newDraft()
	d.region.BackupNeededIndex = 10
	removed := &storepb.KeyHolder{Name: "old", Kind: storepb.KeyHolder_RECOVERY}
	kept := &storepb.KeyHolder{Name: "new", Kind: storepb.KeyHolder_RECOVERY}
	for _, c := range []struct {
		every   time.Duration // 0 if no backups are scheduled
		newest  uint64        // the index of the newest backup
		allowed bool
	}{
		{every: time.Hour, newest: 9, allowed: false},
		{every: time.Hour, newest: 10, allowed: true},
		{every: 0, newest: 9, allowed: true},
	} {
		status := new(protocol.NodeStatus)
		status.Backups.Every = c.every
		status.Backups.Newest.Index = c.newest
		err := d.checkRemovable(removed, kept, []protocol.MemberStatus{{Status: status}})
		if (err == nil) != c.allowed {
			t.Errorf("with backups every %v, the newest at index %d: got the error %v, want allowed: %t",
				c.every, c.newest, err, c.allowed)
		}
	}
}

// A key is added during a rotation that has already retired the KEKs from before index 100. An earlier attempt to add
// it may have given it those KEKs, so its record must say that it opens everything from the rotation's start on.
func TestRecordOfAHolderFromItsAdditionToItsRemoval(t *testing.T) {
	d := newDraft()
	d.Content.OldestKek = &storepb.StatePosition{Index: 100}
	d.Content.Rotation = &storepb.KeyringRotation{OldestKek: &storepb.StatePosition{Index: 40}}
	key := newHolder(t)
	h := must.Get(d.add("spare", storepb.KeyHolder_RECOVERY, key))
	want := &storepb.KeyHolder{
		Name:      "spare",
		Kind:      storepb.KeyHolder_RECOVERY,
		KeyId:     key.KeyID,
		PublicKey: key.PublicKey,
		AuthKey:   key.AuthKey,
		OpensFrom: &storepb.StatePosition{Index: 40},
		AddedMs:   d.now.UnixMilli(),
		ProvedMs:  d.now.UnixMilli(),
	}
	wantRecords(t, "the holders", d.Content.Holders, want)
	if !d.needsBackup {
		t.Error("the addition asks for no backup, so the new key would open none")
	}

	d.now = d.now.Add(time.Hour)
	d.markProved(h)
	want.ProvedMs = d.now.UnixMilli()
	wantRecords(t, "after a proof, the holders", d.Content.Holders, want)

	d.remove(h)
	want.PublicKey = nil
	want.AuthKey = nil
	want.RemovedMs = d.now.UnixMilli()
	wantRecords(t, "after the removal, the holders", d.Content.Holders)
	wantRecords(t, "the former holders", d.Content.FormerHolders, want)
}

func wantRecords(t *testing.T, subject string, got []*storepb.KeyHolder, want ...*storepb.KeyHolder) {
	t.Helper()
	if !slices.EqualFunc(got, want, func(a, b *storepb.KeyHolder) bool { return proto.Equal(a, b) }) {
		t.Errorf("%s are\n%v\nwant\n%v", subject, got, want)
	}
}

// A restore has left out a key that opens the KEKs from index 5 on. When the key is added again, it must no longer be
// a former holder, and must still count as opening those KEKs.
func TestHolderThatReturnsKeepsItsEarlierAccess(t *testing.T) {
	d := newDraft()
	d.Content.OldestKek = &storepb.StatePosition{Index: 100}
	key := newHolder(t)
	d.addFormer(&storepb.KeyHolder{KeyId: key.KeyID, LeftOut: true, OpensFrom: &storepb.StatePosition{Index: 5}})
	if got := must.Get(d.add("spare", storepb.KeyHolder_RECOVERY, key)).OpensFrom.GetIndex(); got != 5 {
		t.Errorf("the holder opens the KEKs from index %d on, want 5", got)
	}
	wantRecords(t, "the former holders", d.Content.FormerHolders)
}

// A node leaves the region. The same change must remove its key, add a KEK, start a rotation and ask for a backup.
func TestRemovedNodeLosesItsAccessInOneChange(t *testing.T) {
	d := newRegion(t).currentDraft(t)
	defer func() { d.Close() }()
	oldest := &storepb.StatePosition{Index: 1}
	d.Content.OldestKek = oldest
	must.Get(0, d.setNodeKey(newNodeKey{Holder: newHolder(t), node: "n1"}))
	d.removed = []string{"n1"}
	must.Get(0, d.dropRemovedNodes())
	if d.nodeKey("n1") != nil {
		t.Error("the node's key is still a holder")
	}
	if !proto.Equal(d.Content.CurrentKek, d.at) {
		t.Errorf("the current KEK dates from %v, want %v", d.Content.CurrentKek, d.at)
	}
	want := &storepb.KeyringRotation{
		Step:      storepb.KeyringRotation_REPLACE_NODE_KEYS,
		StartedMs: d.now.UnixMilli(),
		OldestKek: oldest,
		AskedAt:   d.Generation + 1,
	}
	if !proto.Equal(d.Content.Rotation, want) {
		t.Errorf("the rotation is %v, want %v", d.Content.Rotation, want)
	}
	if !d.needsBackup {
		t.Error("the change asks for no backup")
	}
}
