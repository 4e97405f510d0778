package custody

import (
	"errors"
	"testing"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// newReset returns the input from which a restore builds its keyring, for a host that has no node key of its own. Only
// the root key can decrypt the backup's keyring. The field Listed says which keys could decrypt it later, when the
// revocation list was written. That too is only the root key.
func newReset(t *testing.T) *Reset {
	r := newRegion(t)
	d := r.currentDraft(t)
	return &Reset{
		Keyring: d.Keyring,
		Region:  d.region,
		NodeID:  "n1",
		Host:    keys.HostKeys{Seal: r.root},
		Listed:  []protocol.KeyHolder{{Name: RootHolder, Kind: protocol.HolderShared, KeyID: r.root.ID()}},
	}
}

// wantHolders checks how many root keys and recovery keys could decrypt the restored region's keyring.
func wantHolders(t *testing.T, reset *Reset, want int) {
	t.Helper()
	if kept, _, err := reset.Holders(time.Now()); len(kept) != want || err != nil {
		t.Errorf("got the holders %v and the error %v, want %d holders", kept, err, want)
	}
}

// The root key is the only key that can decrypt the backup's keyring. The revocation list shows that this key was
// removed after the backup, so the restore removes it again. No key would be left to decrypt the restored keyring, so
// the restore must fail unless the operator supplies a recovery key.
func TestRestoreNeedsAHolderThatHasNotBeenRemoved(t *testing.T) {
	reset := newReset(t)
	wantHolders(t, reset, 1)

	reset.Listed[0].Removed = time.Now()
	if command, err := reset.Command(t.Context(), 1, time.Now()); command != nil || !errors.Is(err, ErrNoHolder) {
		t.Errorf("after the removal of the only holder, got the error %v, want only ErrNoHolder", err)
	}
	if n := len(reset.Keyring.Content.Holders); n != 1 {
		t.Errorf("the keyring of the data has %d holders, want still 1", n)
	}

	reset.RecoveryKey = newKey(t)
	wantHolders(t, reset, 1)
}

// The operator passes a --recovery-key that is not in the backup. The revocation list, a file that is newer than the
// backup, does name the key. The restore must reject the key if the list shows that it is a node's own key, or that it
// was removed. It must accept the key if the list shows it as a current recovery key.
func TestRestoreRejectsANodeKeyOrRemovedKeyAsRecoveryKey(t *testing.T) {
	for name, listed := range map[string]protocol.KeyHolder{
		"a node key":    {Name: "node/n2", Kind: protocol.HolderNode},
		"a removed key": {Name: "spare", Kind: protocol.HolderRecovery, Removed: time.Now()},
	} {
		t.Run(name, func(t *testing.T) {
			reset := newReset(t)
			key := newKey(t)
			listed.KeyID = key.ID()
			reset.RecoveryKey = key
			reset.Listed = append(reset.Listed, listed)
			_, _, err := reset.Holders(time.Now())
			wantRejected(t, err, "--recovery-key is a node key, or has been removed from the region: "+
				"pass a current recovery key, or a new one from meridian seal keygen")

			reset.Listed[1] = protocol.KeyHolder{Name: "spare", Kind: protocol.HolderRecovery, KeyID: key.ID()}
			wantHolders(t, reset, 2)
		})
	}
}

// The revocation list is newer than the backup, and knows more about two holders. Another restore has given the root
// key older KEKs, and an operator has removed a key that the backup has as left out. The restore must keep both facts.
func TestRestoreKeepsWhatTheListKnowsAboutAHolder(t *testing.T) {
	tier.Slow(t)
	reset := newReset(t)
	content := reset.Keyring.Content
	content.Holders[0].OpensFrom = &storepb.StatePosition{Index: 100}
	content.FormerHolders = []*storepb.KeyHolder{{KeyId: "spare", LeftOut: true, RemovedMs: 1}}
	reset.Listed[0].ErasedUntilIndex = 5
	removed := protocol.KeyHolder{Kind: protocol.HolderRecovery, KeyID: "spare", Removed: time.Now()}
	reset.Listed = append(reset.Listed, removed)
	d := must.Get(reset.draft(time.Now()))
	defer d.Close()
	if got := d.Content.Holders[0].OpensFrom.GetIndex(); got != 5 {
		t.Errorf("the root key opens the KEKs from index %d on, want 5", got)
	}
	if d.Content.FormerHolders[0].LeftOut {
		t.Error("the removed key could be added again")
	}
}

// A restored region gets a new KEK that dates from its first state, rewraps its secrets, and asks for a backup.
func TestRestoreStartsARewrapUnderANewKEK(t *testing.T) {
	tier.Slow(t)
	reset := newReset(t)
	now := time.Now()
	command := must.Get(reset.Command(t.Context(), 77, now))
	if !command.NeedsBackup {
		t.Error("the restore asks for no backup")
	}
	restored := must.Get(reset.Host.Open(t.Context(), reset.Region.WithKeyring(command)))
	defer restored.Close()
	if got := restored.Content.CurrentKek; got.GetIndex() != 77 || got.GetTimeMs() != now.UnixMilli() {
		t.Errorf("the current KEK dates from %v, want index 77 at %d", got, now.UnixMilli())
	}
	if got := restored.Content.Rotation.GetStep(); got != storepb.KeyringRotation_REWRAP {
		t.Errorf("the rotation is at the step %v, want REWRAP", got)
	}
}
