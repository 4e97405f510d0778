package custody

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
)

// ErrNoHolder means that a restored or recovered region would have no key besides its node's own.
var ErrNoHolder = errors.New("every shared and recovery key of this data has been removed from the region since: " +
	"pass --recovery-key FILE with a current recovery key, or with a new one from meridian seal keygen")

// Reset describes the keyring of a region that is restored or recovered. Such a region keeps only the shared and
// recovery keys that are not known to have been removed, and gets a new node key and a new KEK.
type Reset struct {
	Keyring *keys.Keyring // that of the data; it is not changed
	Region  store.Region
	NodeID  string
	Host    keys.HostKeys
	// Listed are the current and former holders according to a list of destroyed keys that is newer than the data.
	Listed []protocol.KeyHolder
	// RecoveryKey, if not nil, becomes a holder too.
	RecoveryKey seal.Provider
}

// IsNeeded reports whether the keyring has to change. A region that has never had holders keeps its root key.
func (r *Reset) IsNeeded() bool {
	return r.Keyring.Generation > 0 || len(r.Listed) > 0 || r.RecoveryKey != nil
}

// Holders returns the shared and recovery keys that the region will have, or ErrNoHolder. It also returns those that
// the region had later, and that it loses although no operator has removed them. It writes nothing.
func (r *Reset) Holders(now time.Time) (kept, leftOut []protocol.KeyHolder, err error) {
	d, err := r.draft(now)
	if err != nil {
		return nil, nil, err
	}
	defer d.Close()
	leftOut = slices.DeleteFunc(describeHolders(d.Content, d.Content.FormerHolders), func(h protocol.KeyHolder) bool {
		return !h.LeftOut || r.findListed(h.KeyID) == nil
	})
	return describeHolders(d.Content, d.operatorKeys()), leftOut, nil
}

// Command writes the next node key, and returns the new keyring. The node adopts that key at its start. index is the
// log index of the new region's first state.
func (r *Reset) Command(ctx context.Context, index uint64, now time.Time) (*storepb.SetKeyring, error) {
	if r.Host.NodeKey != nil {
		_ = r.Host.NodeKey.Load(ctx) // a key that does not load counts as lost, and Prepare replaces it
	}
	d, err := r.draft(now)
	if err != nil {
		return nil, err
	}
	defer func() { d.Close() }()
	d.at = &storepb.StatePosition{Index: index, TimeMs: now.UnixMilli()}
	d.needsBackup = true
	d.startRotation()
	if r.Host.NodeKey != nil {
		key, err := r.Host.NodeKey.Prepare(ctx)
		if err == nil {
			err = d.setNodeKey(newNodeKey{Holder: key, node: r.NodeID})
		}
		if err != nil {
			return nil, err
		}
	}
	if err := d.beginRewrap(); err != nil {
		return nil, err
	}
	return d.command(ctx, r.Host)
}

// draft returns a copy of the keyring with the holders that stay.
func (r *Reset) draft(now time.Time) (*draft, error) {
	k, err := r.Keyring.Clone()
	if err != nil {
		return nil, err
	}
	d := &draft{Keyring: k, region: r.Region, now: now, members: []string{r.NodeID}}
	if err := r.selectHolders(d); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

func (r *Reset) selectHolders(d *draft) error {
	if err := d.adoptRootKey(r.Host.Seal); err != nil {
		return err
	}
	for _, h := range slices.Clone(d.Content.Holders) {
		switch {
		case r.isOwn(h.KeyId):
			d.drop(h)
		case isNodeKey(h), len(r.Listed) > 0 && r.findListed(h.KeyId) == nil:
			d.remove(h)
		}
	}
	if r.RecoveryKey != nil {
		if err := r.addRecoveryKey(d); err != nil {
			return err
		}
	}
	for _, listed := range r.Listed {
		h := formerHolder(listed)
		known := findByKey(slices.Concat(d.Content.Holders, d.Content.FormerHolders), h.KeyId)
		switch {
		case known != nil: // another restore may have given it an older KEK
			known.OpensFrom = earlier(known.OpensFrom, h.OpensFrom)
			known.LeftOut = known.LeftOut && h.LeftOut
		case !r.isOwn(h.KeyId): // it came after the data, and still opens the backups of its time
			d.addFormer(h)
		}
	}
	if len(d.operatorKeys()) == 0 {
		return ErrNoHolder
	}
	return nil
}

// isOwn reports whether a key is in one of this host's node key files, which the node replaces and deletes.
func (r *Reset) isOwn(keyID string) bool {
	if r.Host.NodeKey == nil {
		return false
	}
	_, pending := r.Host.NodeKey.Loaded()
	return keyID != "" && keyID == pending.ID || r.Host.NodeKey.IsOnDisk(keyID)
}

// findListed returns the holder that the list has for a key, or nil if it has none or the holder has been removed.
func (r *Reset) findListed(keyID string) *protocol.KeyHolder {
	i := slices.IndexFunc(r.Listed, func(h protocol.KeyHolder) bool { return h.KeyID == keyID && !h.WasRemoved() })
	if i < 0 {
		return nil
	}
	return &r.Listed[i]
}

// addRecoveryKey adds the given key under the name that it has in the list, or under a free one.
func (r *Reset) addRecoveryKey(d *draft) error {
	key, err := seal.HolderOf(r.RecoveryKey)
	if err != nil || findByKey(d.Content.Holders, key.KeyID) != nil {
		return err
	}
	if err := seal.CheckNewHolder(r.RecoveryKey); err != nil {
		return reject("--recovery-key: %v", err)
	}
	stem := defaultRecoveryName
	if listed := r.findListed(key.KeyID); listed != nil && listed.Kind != protocol.HolderNode {
		stem = listed.Name
	} else if slices.ContainsFunc(r.Listed, func(h protocol.KeyHolder) bool { return h.KeyID == key.KeyID }) {
		return reject("--recovery-key is a node key, or has been removed from the region: pass a current recovery " +
			"key, or a new one from meridian seal keygen")
	}
	name := stem
	for n := 2; findByName(d.Content.Holders, name) != nil; n++ {
		name = fmt.Sprintf("%s-%d", stem, n)
	}
	_, err = d.add(name, storepb.KeyHolder_RECOVERY, key)
	return err
}

func formerHolder(h protocol.KeyHolder) *storepb.KeyHolder {
	unixMs := func(t time.Time) int64 { return max(t.UnixMilli(), 0) }
	return &storepb.KeyHolder{
		Name:      h.Name,
		Kind:      cmp.Or(operatorKinds[h.Kind], storepb.KeyHolder_NODE),
		KeyId:     h.KeyID,
		OpensFrom: &storepb.StatePosition{Index: h.ErasedUntilIndex, TimeMs: unixMs(h.ErasedUntil)},
		AddedMs:   unixMs(h.Added),
		RemovedMs: unixMs(h.Removed),
		LeftOut:   h.Kind != protocol.HolderNode && !h.WasRemoved(),
	}
}
