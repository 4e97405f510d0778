package store

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// setLockOuts locks people out, or lifts their lock-outs. It skips the lift of a person who has none.
func (a *applier) setLockOuts(c *storepb.SetLockOuts) (*storepb.Result, error) {
	isInvalid := func(person string) bool {
		stored := a.findLockOut(workload.LockOutID(c.IssuerId, person))
		return workload.CheckPerson(person) != nil || !workload.CanLockOut(person, stored)
	}
	if a.findIssuer(c.IssuerId) == nil || len(c.People) > workload.MaxPeoplePerCall ||
		slices.ContainsFunc(c.People, isInvalid) {
		return nil, rejectInvalid("malformed lock-outs")
	}
	added := map[string]bool{}
	for _, person := range c.People {
		if id := workload.LockOutID(c.IssuerId, person); !c.Lift && a.findLockOut(id) == nil {
			added[id] = true
		}
	}
	if len(added) > 0 && a.countRegionRecords(record.LockOutKey(c.IssuerId))+uint64(len(added)) > c.Limit {
		return nil, rejectLimit("lock-outs of an issuer", c.Limit)
	}
	for _, person := range c.People {
		old := a.findLockOut(workload.LockOutID(c.IssuerId, person)).GetRevocations()
		l := &storepb.LockOut{IssuerId: c.IssuerId, Person: person}
		switch {
		case !c.Lift:
			a.mergeLockOut(l, pair.Revoke(old, a.replicaEnv()))
		case storepb.IsRevoked(old):
			l.LiftedMs = a.timestamp
			a.mergeLockOut(l, pair.Lift(old))
		}
	}
	return okResult(), nil
}

// mergeLockOut merges revocations and l.LiftedMs into the stored lock-out for the issuer and person of l, and reports
// whether that has revoked anything. The issuer may not have arrived from the partner yet.
func (a *applier) mergeLockOut(l *storepb.LockOut, revocations pair.Revocations) (revokes bool) {
	id := workload.LockOutID(l.IssuerId, l.Person)
	old := a.findLockOut(id)
	merged := proto.CloneOf(old)
	if old == nil {
		merged = &storepb.LockOut{IssuerId: l.IssuerId, Person: l.Person}
	}
	merged.Revocations = pair.Merge(merged.Revocations, revocations)
	merged.LiftedMs = max(merged.LiftedMs, l.LiftedMs)
	if proto.Equal(old, merged) {
		return false
	}
	a.state.AccessIndex = a.index
	a.put(record.Region, record.LockOutKey(id), merged)
	revokes = addsRevocation(old.GetRevocations(), merged.Revocations)
	// The new revision voids the writes that the issuer's sessions have in progress.
	if issuer := a.findIssuer(l.IssuerId); revokes && issuer != nil && issuer.Revision != a.index {
		a.storeIssuer(issuer)
	}
	if !a.pairing.isQuiet {
		a.enqueue(lockOutItem(id), outboxChange{revocation: revokes})
	}
	return revokes
}

func (a *applier) findLockOut(id string) *storepb.LockOut {
	if l := new(storepb.LockOut); a.load(record.Region, record.LockOutKey(id), l) {
		return l
	}
	return nil
}

// LockOut returns the lock-out with an id of [workload.LockOutID], which may be lifted, or nil.
func (v *View) LockOut(id string) (*storepb.LockOut, error) {
	return loadRegionRecord[storepb.LockOut](v, record.LockOutKey(id))
}

// IsLockedOut reports whether a lock-out rejects a person's token or session that was issued at a time.
func (v *View) IsLockedOut(p *storepb.Person, issued time.Time) (bool, error) {
	for _, id := range workload.LockOutIDs(p) {
		if l, err := v.LockOut(id); err != nil || workload.Rejects(l, issued) {
			return true, err
		}
	}
	return false, nil
}

// LockOuts returns up to limit lock-outs of an issuer that are in force, in the order of their ids. It starts at the id
// from, which may be empty.
func (v *View) LockOuts(issuerID, from string, limit int) ([]*storepb.LockOut, error) {
	return readGuarded(func() (all []*storepb.LockOut, err error) {
		t, err := v.table(record.Region)
		if err != nil {
			return nil, err
		}
		start := record.LockOutKey(max(issuerID, from))
		err = t.scanFrom(start, record.LockOutKey(issuerID), func(key, message []byte) (bool, error) {
			l := new(storepb.LockOut)
			err := t.decode(key, message, l)
			if storepb.IsRevoked(l.Revocations) {
				all = append(all, l)
			}
			return len(all) < limit, err
		})
		return all, err
	})
}
