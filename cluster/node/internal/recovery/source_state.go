package recovery

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft"

	"meridian/cluster/backup"
	"meridian/cluster/keys"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/internal/membership"
	"meridian/cluster/node/raftlog"
	"meridian/cluster/node/settings"
	"meridian/cluster/protocol"
	"meridian/store"
)

// fill loads all data of this node into an empty state, from its state file, its snapshot and its log, and fills in the
// report of next.
func (s *Source) fill(ctx context.Context, state *store.Store, next *newRegion, lists *backup.RevocationFile) error {
	// Either the state file or the snapshot may be corrupt. replay detects whether anything is missing in the end.
	errCorrupt := s.copyState(ctx, state)
	if errCorrupt != nil && !errors.Is(errCorrupt, store.ErrCorrupt) {
		return errCorrupt
	}
	covered, err := s.copySnapshot(state)
	if err == nil {
		err = s.replay(state, covered)
	}
	if err != nil {
		return errors.Join(errCorrupt, err)
	}
	v, err := state.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if err := s.checkState(v); err != nil {
		return err
	}
	region, _ := v.Region()                                                         // checkState has rejected a state without a region
	if lists == nil && region.Keyring.Generation == 0 && s.cfg.RecoveryKey == nil { // the keyring is not needed
		return s.fillReport(v, next, backup.Revocations{})
	}
	if s.keyring, err = s.openKeyring(ctx, region); err != nil {
		return err
	}
	later, err := s.laterRevocations(v, lists)
	if err != nil {
		return err
	}
	if err := s.fillReport(v, next, later); err != nil {
		return err
	}
	if lists == nil {
		next.Warnings = append(next.Warnings, "No list of destroyed keys was used, so a key holder that was removed "+
			"after this node's last write is a holder again: check meridian seal status")
	}
	return next.planKeyring(s.keyring, region)
}

// openKeyring opens the keyring with the host's keys, or else with the recovery key, if one was given.
func (s *Source) openKeyring(ctx context.Context, region store.Region) (*keys.Keyring, error) {
	k, err := s.cfg.HostKeys.Open(ctx, region)
	if err != nil && s.cfg.RecoveryKey != nil {
		return keys.Open(ctx, region, s.cfg.RecoveryKey)
	}
	return k, err
}

// copyState copies the state record by record, so that corruption of bbolt's own metadata does not matter.
func (s *Source) copyState(ctx context.Context, into *store.Store) error {
	return s.withState(func(old *store.Store) error {
		_, err := store.FromView(old, func(v *store.View) (any, error) { return nil, into.Copy(ctx, v) })
		return err
	})
}

// withState calls use with this node's state. It does nothing if there is no state file.
func (s *Source) withState(use func(*store.Store) error) error {
	if !datadir.Exists(s.lock.Path(settings.StateFile)) {
		return nil
	}
	old, err := store.Open(store.Config{Path: cmp.Or(s.salvaged, s.lock.Path(settings.StateFile))})
	if errors.Is(err, store.ErrCorrupt) && s.salvaged == "" {
		if errSalvage := s.salvageState(); errSalvage == nil {
			return s.withState(use)
		} else if !errors.Is(errSalvage, store.ErrCorrupt) {
			return fmt.Errorf("%w; copying its records: %w", err, errSalvage)
		}
	}
	if err != nil {
		return err
	}
	return cmp.Or(use(old), old.Close())
}

// salvageDir holds the copy of a state whose list of free pages is damaged.
const salvageDir = "state.partial"

// salvageState copies the records of such a state, as a start would. It works on a link to the file, because a
// recovery that is rejected must leave the node's files as they are.
func (s *Source) salvageState() error {
	dir := s.lock.Path(salvageDir)
	path := filepath.Join(dir, settings.StateFile)
	original := s.lock.Path(settings.StateFile)
	if err := cmp.Or(os.RemoveAll(dir), os.Mkdir(dir, 0o700), os.Link(original, path)); err != nil {
		return err
	}
	if err := store.Salvage(context.Background(), path, path+".damaged"); err != nil {
		return err
	}
	s.salvaged = path
	return nil
}

// copySnapshot restores the newest snapshot if it is readable and ahead of the state. It returns the last log entry
// that the state covers afterwards.
func (s *Source) copySnapshot(into *store.Store) (covered protocol.LogPosition, err error) {
	covered.Index, covered.Term = into.Applied()
	meta, applied, errRead := s.log.Snapshots.Newest()
	if meta == nil || errRead != nil || meta.Index <= covered.Index {
		return covered, nil
	}
	if applied > covered.Index {
		_, content, errRead := s.log.Snapshots.Open(meta.ID) // verifies the whole snapshot
		if errRead != nil {
			return covered, nil
		}
		defer content.Close()
		err = into.Restore(content)
	}
	return protocol.LogPosition{Term: meta.Term, Index: meta.Index}, err
}

// replay applies the commands in the log after covered. That includes entries not known to be committed, because the
// leader may have acknowledged them.
func (s *Source) replay(into *store.Store, covered protocol.LogPosition) error {
	first, errFirst := s.log.FirstIndex()
	floor, errFloor := raftlog.Values{StableStore: s.log}.Uint64(datadir.KeySnapshotFloor)
	replaced, errReplaced := s.log.IsSuperseded()
	hasGap := first > covered.Index+1
	isBelowFloor := max(s.end.Index, covered.Index) < floor
	needsLostSnapshot := (first == 0 || replaced) && covered.Before(s.end)
	switch err := cmp.Or(errFirst, errFloor, errReplaced); {
	case err != nil:
		return err
	case hasGap, isBelowFloor, needsLostSnapshot:
		return fmt.Errorf("neither the state of %s nor its snapshot can be used: %s", s.cfg.NodeID, otherOptionsHint)
	case replaced:
		return nil
	}
	var batch []store.Entry
	flush := func() error {
		_, err := into.Apply(batch)
		batch = nil
		return err
	}
	err := s.eachEntry(covered.Index+1, func(entry *raft.Log, errRead error) error {
		if errRead != nil {
			return s.explainLogError(errRead)
		}
		if entry.Type == raft.LogCommand {
			batch = append(batch, store.Entry{Index: entry.Index, Term: entry.Term, Data: entry.Data})
		}
		if len(batch) < 256 {
			return nil
		}
		return flush()
	})
	return cmp.Or(err, flush())
}

// checkState checks that the rebuilt state belongs to the region of the log, and that this host's clock is not far
// behind it.
func (s *Source) checkState(v *store.View) error {
	region, _ := v.Region()
	bound, err := raftlog.Values{StableStore: s.log}.Bytes(datadir.KeyCluster)
	if region.Region != s.cfg.Region || bound != nil && !bytes.Equal(bound, region.Identity()) {
		return fmt.Errorf("%w: its state and its log belong to different regions; %s", keys.ErrForeign, otherOptionsHint)
	}
	if behind := checkClock(s.cfg.Now(), v.LastTimestamp()); behind != nil && !s.resetTime {
		return fmt.Errorf("%w. If the clock is correct now and was ahead before, pass --reset-time", behind)
	}
	return err
}

// laterRevocations returns the revocations that other nodes listed after this node's state.
func (s *Source) laterRevocations(v *store.View, lists *backup.RevocationFile) (backup.Revocations, error) {
	state := backup.OriginOf(v, v.LastTimestamp())
	// Writes to the rolled-back copy may have raised its index above that of the list, so the index is ignored.
	if datadir.Exists(s.cfg.DataDir, datadir.RolledBackMarker) {
		state.Index = 0
	}
	return lists.RevocationsSince(state, s.keyring)
}

// fillReport fills in the report and the desired membership of next from the rebuilt state.
func (s *Source) fillReport(v *store.View, next *newRegion, later backup.Revocations) error {
	desired, errDesired := v.DesiredMembership()
	changes, err := backup.ChangesOf(v, &later)
	if err := cmp.Or(errDesired, err); err != nil {
		return err
	}
	m := backup.ManifestOf(v, v.LastTimestamp())
	m.Index = max(m.Index, s.end.Index)
	inventory, err := backup.InventoryOf(v)
	if err != nil {
		return err
	}
	next.recordSource(m, changes, later)
	next.recordDifferences(inventory)
	next.makeSoleMember(formerMembership(desired, slices.Concat(s.members, later.Members)))
	if desired.Nodes == nil || desired.Api == nil {
		next.Warnings = append(
			next.Warnings,
			"The region was formed manually: pass existing certificates to each join (--node-cert, --api-cert), "+
				membership.ImportCAHint,
		)
	}
	// A node that had just joined may not have applied the entry that pins its own key.
	if spec := next.desired.EnsureSpec(s.cfg.NodeID); spec.Key == nil {
		spec.Key = s.memberStore.Key(spec.Id)
	}
	return nil
}

// keyCheck says which keys open the keyring of a region's only voter. The zero value means that the host's keys do, or
// that the node was not checked.
type keyCheck struct {
	needsRecoveryKey bool  // only the recovery key opens the keyring
	err              error // why no key opens it
}

// examineOnlyVoter looks for reasons why starting the region's only voter would not make it serve. It sets keyCheck
// and lacksState, and sets rolledBack under the same conditions as datadir.Dir.CheckRollback.
func (s *Source) examineOnlyVoter() {
	s.rolledBack = datadir.Exists(s.cfg.DataDir, datadir.RolledBackMarker)
	if slices.ContainsFunc(s.members, func(m protocol.Peer) bool { return m.Voter && m.ID != s.cfg.NodeID }) {
		return
	}
	ctx := context.Background()
	s.lacksState = s.isBeyondRebuild(ctx)
	_ = s.withState(func(state *store.Store) error { // Recover handles a corrupt state
		region, formed, err := state.Region()
		if err != nil || !formed {
			return err
		}
		s.keyCheck = s.checkKeys(ctx, region)
		node := s.cfg.Config
		if s.keyCheck.needsRecoveryKey {
			node.HostKeys = keys.HostKeys{Seal: s.cfg.RecoveryKey}
		}
		s.rolledBack = s.rolledBack || len(s.members) <= 1 && node.IsBehindList(ctx, state, s.end.Index)
		return nil
	})
}

// isBeyondRebuild reports whether the state is missing or has corrupt records, and the node's snapshots and log cannot
// rebuild it.
func (s *Source) isBeyondRebuild(ctx context.Context) bool {
	err := s.withState(func(state *store.Store) error { return state.CheckRecords(ctx) })
	if !errors.Is(err, store.ErrCorrupt) && datadir.Exists(s.lock.Path(settings.StateFile)) {
		return false
	}
	return s.log.CheckSource(ctx, s.end.Index, func() bool { return true }) != nil
}

func (s *Source) checkKeys(ctx context.Context, region store.Region) keyCheck {
	k, err := s.openKeyring(ctx, region)
	if err != nil {
		return keyCheck{err: err}
	}
	defer k.Close()
	if own, err := s.cfg.HostKeys.OpenLoaded(ctx, region); err == nil {
		own.Close()
		return keyCheck{}
	}
	return keyCheck{needsRecoveryKey: true}
}
