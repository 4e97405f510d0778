package custody

import (
	"context"
	"slices"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

var holderKinds = map[storepb.KeyHolder_Kind]protocol.HolderKind{
	storepb.KeyHolder_NODE:     protocol.HolderNode,
	storepb.KeyHolder_SHARED:   protocol.HolderShared,
	storepb.KeyHolder_RECOVERY: protocol.HolderRecovery,
}

var rotationSteps = map[storepb.KeyringRotation_Step]protocol.RotationStep{
	storepb.KeyringRotation_REPLACE_NODE_KEYS:       protocol.StepReplaceNodeKeys,
	storepb.KeyringRotation_REWRAP:                  protocol.StepRewrap,
	storepb.KeyringRotation_REPLACE_NODE_KEYS_AGAIN: protocol.StepReplaceNodeKeysAgain,
}

func timeOf(unixMs int64) time.Time {
	if unixMs <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(unixMs).UTC()
}

// describeHolders describes some of a keyring's current or former holders.
func describeHolders(content *storepb.KeyringContent, holders []*storepb.KeyHolder) []protocol.KeyHolder {
	described := make([]protocol.KeyHolder, len(holders))
	for i, h := range holders {
		erasedUntil := h.OpensFrom
		if h.RemovedMs == 0 {
			erasedUntil = opensFrom(content, h)
		}
		described[i] = protocol.KeyHolder{
			Name:             h.Name,
			Kind:             holderKinds[h.Kind],
			KeyID:            h.KeyId,
			ErasedUntil:      timeOf(erasedUntil.GetTimeMs()),
			ErasedUntilIndex: erasedUntil.GetIndex(),
			Added:            timeOf(h.AddedMs),
			Proved:           timeOf(h.ProvedMs),
			Removed:          timeOf(h.RemovedMs),
			LeftOut:          h.LeftOut,
		}
	}
	return described
}

// DescribeHolders returns the current holders of a keyring, followed by the former ones.
func DescribeHolders(content *storepb.KeyringContent) []protocol.KeyHolder {
	return describeHolders(content, slices.Concat(content.Holders, content.FormerHolders))
}

// currentHolders returns the holders, or the root key if the keyring has format 1.
func (d *draft) currentHolders() []protocol.KeyHolder {
	if d.Generation == 0 {
		root := protocol.KeyHolder{Name: RootHolder, Kind: protocol.HolderShared, KeyID: d.OpenedBy.KeyID}
		root.Added = d.region.Created
		return []protocol.KeyHolder{root}
	}
	holders := describeHolders(d.Content, d.Content.Holders)
	slices.SortFunc(holders, func(a, b protocol.KeyHolder) int { return strings.Compare(a.Name, b.Name) })
	return holders
}

func describeRotation(content *storepb.KeyringContent, members []string) *protocol.KeyringRotation {
	rotation := content.Rotation
	if rotation == nil {
		return nil
	}
	described := &protocol.KeyringRotation{Step: rotationSteps[rotation.Step], Started: timeOf(rotation.StartedMs)}
	described.GiveUpDamaged = rotation.GiveUpDamaged
	if rotation.Step != storepb.KeyringRotation_REWRAP {
		described.WaitingFor = withoutNewKey(content, members)
	}
	return described
}

// statusOf returns the status of a member, or nil if it has not responded.
func statusOf(statuses []protocol.MemberStatus, id string) *protocol.NodeStatus {
	if i := slices.IndexFunc(statuses, func(m protocol.MemberStatus) bool { return m.ID == id }); i >= 0 {
		return statuses[i].Status
	}
	return nil
}

// backupState reports whether a member makes scheduled backups, and whether the keyring waits for the next one.
func (d *draft) backupState(statuses []protocol.MemberStatus) (scheduled, pending bool) {
	var newest uint64
	for _, m := range statuses {
		if m.Status != nil {
			scheduled = scheduled || m.Status.Backups.Every > 0
			newest = max(newest, m.Status.Backups.Newest.Index)
		}
	}
	return scheduled, scheduled && newest < d.region.BackupNeededIndex
}

// Describe returns the holders of the keyring, the progress of a rotation, and each member's report.
func (c *Custody) Describe(ctx context.Context) (*protocol.Keyring, error) {
	d, err := c.read(ctx)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	statuses, err := c.cfg.Statuses(ctx)
	if err != nil {
		return nil, err
	}
	k := &protocol.Keyring{
		Generation:    d.Generation,
		Holders:       d.currentHolders(),
		FormerHolders: describeHolders(d.Content, d.Content.FormerHolders),
		Rotation:      describeRotation(d.Content, d.members),
		Rotated:       timeOf(d.Content.RotatedMs),
	}
	k.OldestKEK, k.CurrentKEK = d.Epochs()
	k.BackupsScheduled, k.BackupPending = d.backupState(statuses)
	if k.Rotation != nil && k.Rotation.Step == protocol.StepReplaceNodeKeysAgain {
		k.Rotation.WaitingFor = d.withOldKeyFile(statuses)
	}
	for _, id := range d.members {
		report := protocol.NodeKeyReport{NodeID: id}
		if s := statusOf(statuses, id); s != nil {
			report = protocol.NodeKeyReport{NodeID: id, Responded: true, SealError: s.SealError, Status: s.Keyring}
			if s.Backups.Error != "" {
				k.BackupError = id + ": " + s.Backups.Error
			}
			if s.Leading != nil && k.Rotation != nil {
				k.Rotation.RewrapProgress = leaderProgress(s)
			}
		}
		k.Nodes = append(k.Nodes, report)
	}
	return k, nil
}

func leaderProgress(leader *protocol.NodeStatus) protocol.RewrapProgress {
	switch {
	case leader.Keyring == nil:
		return protocol.RewrapProgress{Error: "the leader " + leader.NodeID + " is sealed"}
	case leader.Keyring.Rotation == nil:
		return protocol.RewrapProgress{}
	}
	return leader.Keyring.Rotation.RewrapProgress
}

// Erasure returns the holders that can still open a destroyed key. It returns nil if the key has not been destroyed.
func (c *Custody) Erasure(ctx context.Context, id crypto.KeyID) (*protocol.Erasure, error) {
	var destroyed *store.Destruction
	err := c.cfg.Read(ctx, func(v *store.View) (err error) {
		destroyed, err = v.Destruction(id)
		return err
	})
	if err != nil || destroyed == nil {
		return nil, err
	}
	d, err := c.read(ctx)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.erasure(destroyed), nil
}

func (d *draft) erasure(destroyed *store.Destruction) *protocol.Erasure {
	isErasedFor := func(h protocol.KeyHolder) bool { return h.ErasedUntilIndex >= destroyed.Index }
	oldestKEK := d.Content.OldestKek
	if rotation := d.Content.Rotation; rotation != nil {
		oldestKEK = rotation.OldestKek
	}
	return &protocol.Erasure{
		Destroyed:     destroyed.Time,
		Holders:       slices.DeleteFunc(d.currentHolders(), isErasedFor),
		FormerHolders: slices.DeleteFunc(describeHolders(d.Content, d.Content.FormerHolders), isErasedFor),
		NeedsRotation: oldestKEK.GetIndex() < destroyed.Index,
	}
}
