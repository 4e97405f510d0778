package recovery

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
	"meridian/cluster/backup"
	"meridian/cluster/internal/datadir"
	"meridian/cluster/internal/membership"
	"meridian/cluster/keys"
	"meridian/cluster/raftlog"
	"meridian/store"
)

// fill gives an empty state all that the survivor has, and tells the successor about it.
func (s *Survivor) fill(ctx context.Context, state *store.Store, next *successor, lists *backup.Lists) error {
	// Of state file and snapshot either may be damaged: what is missing in the end, replay finds.
	damage := s.copyState(ctx, state)
	if damage != nil && !errors.Is(damage, store.ErrDamaged) {
		return damage
	}
	has, err := s.copySnapshot(state)
	if err == nil {
		err = s.replay(state, has)
	}
	if err != nil {
		return errors.Join(damage, err)
	}
	v, err := state.View()
	if err != nil {
		return err
	}
	defer v.Close()
	if err := s.checkState(v); err != nil {
		return err
	}
	later, err := s.sequel(ctx, v, lists)
	if err != nil {
		return err
	}
	return s.describe(v, next, later)
}

// copyState goes record by record, so that damage to what bbolt keeps for itself does not count.
func (s *Survivor) copyState(ctx context.Context, into *store.Store) error {
	return s.withState(func(old *store.Store) error {
		_, err := store.FromView(old, func(v *store.View) (any, error) { return nil, into.Copy(ctx, v) })
		return err
	})
}

// withState opens the survivor's state file, if it has one.
func (s *Survivor) withState(use func(*store.Store) error) error {
	if !datadir.Present(s.folder.Path(datadir.StateFile)) {
		return nil
	}
	old, err := store.Open(store.Config{Path: s.folder.Path(datadir.StateFile)})
	if err != nil {
		return err
	}
	return cmp.Or(use(old), old.Close())
}

// copySnapshot takes the newest one if the state is behind it, and returns the last entry that the state covers then.
func (s *Survivor) copySnapshot(into *store.Store) (has protocol.LogPosition, err error) {
	has.Index, has.Term = into.Applied()
	meta, inside, unread := s.log.Snapshots.Newest()
	if meta == nil || unread != nil || meta.Index <= has.Index {
		return has, nil
	}
	if inside > has.Index {
		_, content, unread := s.log.Snapshots.Open(meta.ID) // checks all of it
		if unread != nil {
			return has, nil
		}
		defer content.Close()
		err = into.Restore(content)
	}
	return protocol.LogPosition{Term: meta.Term, Index: meta.Index}, err
}

// replay applies the rest of the log. What the node does not know to be committed may have been acknowledged all the same.
func (s *Survivor) replay(into *store.Store, has protocol.LogPosition) error {
	first, errFirst := s.log.FirstIndex()
	floor, errFloor := raftlog.Values{StableStore: s.log}.Number(datadir.IdentityFloor)
	replaced, errReplaced := s.log.Replaced()
	switch err := cmp.Or(errFirst, errFloor, errReplaced); {
	case err != nil:
		return err
	case first > has.Index+1, max(s.end.Index, has.Index) < floor, (first == 0 || replaced) && has.Before(s.end):
		return fmt.Errorf("neither the state of %s nor its snapshot can be used: %s", s.cfg.NodeID, elsewhere)
	case replaced:
		return nil
	}
	var batch []store.Entry
	flush := func() error {
		_, err := into.Apply(batch)
		batch = nil
		return err
	}
	err := s.eachEntry(has.Index+1, func(entry *raft.Log, unread error) error {
		if unread != nil {
			return s.unusableLog(unread)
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

func (s *Survivor) checkState(v *store.View) error {
	region, _ := v.Region()
	bound, err := raftlog.Values{StableStore: s.log}.Bytes(datadir.IdentityCluster)
	if region.Region != s.cfg.Region || bound != nil && !bytes.Equal(bound, region.Identity()) {
		return fmt.Errorf("%w: its state is not of the region of its log; %s", keys.ErrForeign, elsewhere)
	}
	if behind := checkClock(s.cfg.Now(), v.LastStamp()); behind != nil && !s.resetTime {
		return fmt.Errorf("%w. If the clock is right now and was ahead before, add --reset-time", behind)
	}
	return err
}

// sequel is what the others have listed while the survivor was away.
func (s *Survivor) sequel(ctx context.Context, v *store.View, lists *backup.Lists) (backup.Sequel, error) {
	if lists == nil {
		return backup.Sequel{}, nil
	}
	region, _ := v.Region()
	ring, _, err := keys.OpenKeyring(ctx, s.cfg.Seal, region)
	if err != nil {
		return backup.Sequel{}, err
	}
	defer ring.Close()
	state := backup.OriginOf(v, v.LastStamp())
	if datadir.Present(s.cfg.DataDir, datadir.RolledBackMarker) { // writes on the old copy may have taken its index past that of the list
		state.Index = 0
	}
	return lists.After(state, ring)
}

func (s *Survivor) describe(v *store.View, next *successor, later backup.Sequel) error {
	seats, errSeats := v.Roster()
	changes, err := backup.ChangesOf(v, &later)
	if err := cmp.Or(errSeats, err); err != nil {
		return err
	}
	m := backup.ManifestOf(v, v.LastStamp())
	m.Index = max(m.Index, s.end.Index)
	inventory, err := backup.InventoryOf(v)
	if err != nil {
		return err
	}
	next.inherit(m, changes, later)
	next.compare(inventory)
	next.takeOver(formerRegion(seats, slices.Concat(s.members, later.Members)))
	if seats.Nodes == nil || seats.Api == nil {
		next.Warnings = append(next.Warnings, "The region was formed by hand: give the joins ready certificates (--node-cert, --api-cert), "+membership.BringAuthority)
	}
	if seat := next.roster.Seat(s.cfg.NodeID); seat.Key == nil { // a joiner that had not caught up as far as its own seat
		seat.Key = s.book.Key(seat.Id)
	}
	return nil
}

// findRollback is checkRollback for a node that is stopped.
func (s *Survivor) findRollback() {
	s.rolledBack = datadir.Present(s.cfg.DataDir, datadir.RolledBackMarker)
	if s.rolledBack || len(s.members) > 1 {
		return
	}
	_ = s.withState(func(state *store.Store) error { // Recover deals with a state that is damaged
		s.rolledBack = s.cfg.ListIsAhead(context.Background(), state, s.end.Index)
		return nil
	})
}
