package store

import (
	"cmp"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// A paired region stores a problem for each object that it has not accepted from its partner or does not serve, and an
// index of its local objects. Together with the outbox, these answer what either region would lack.

func newProblem(kind storepb.PairProblem_Kind, detail string) *storepb.PairProblem {
	return &storepb.PairProblem{Kind: kind, Detail: detail}
}

// IsOwnProblem reports whether a problem follows from the region's own record of the object. Sending the object again
// does not solve such a problem.
func IsOwnProblem(kind storepb.PairProblem_Kind) bool {
	return kind == storepb.PairProblem_UNUSABLE_POLICY || kind == storepb.PairProblem_OUT_OF_USE_HERE
}

// ownProblem returns the problem that follows from a key's record, or nil. k may be nil.
func ownProblem(k *storepb.KeyRecord) *storepb.PairProblem {
	if !k.GetPairing().IsPaired() {
		return nil
	}
	// A revoked key serves in neither region, but its home can enable it again, so a copy must not be deleted alone.
	losesCopy := isDeletedHere(k) && k.Replication.GetOrder().GetKind() != storepb.Order_DELETE
	switch {
	case storepb.IsRevoked(k.Pairing.Revocations) && !losesCopy:
	case k.Pairing.Unusable:
		return newProblem(storepb.PairProblem_UNUSABLE_POLICY, "")
	case isOutOfUseHere(k):
		return newProblem(storepb.PairProblem_OUT_OF_USE_HERE, KeyState(replica.State(k)).String())
	}
	return nil
}

// isOutOfUseHere reports whether a key was disabled or scheduled for deletion in this region alone.
func isOutOfUseHere(k *storepb.KeyRecord) bool {
	return isDeletedHere(k) || cmp.Or(k.Replication.GetStateBeforeOrder(), k.State) == storepb.KeyState_DISABLED
}

// isDeletedHere reports whether a key is pending a deletion that was scheduled in this region alone.
func isDeletedHere(k *storepb.KeyRecord) bool {
	return k.State == storepb.KeyState_PENDING_DELETION && !replica.IsPendingGlobalDeletion(k)
}

// hiddenDeletion returns a problem for a copy that is being deleted alone, although its last global change is a
// deletion too. An undelete leaves that change in place, so only the home can say whether it keeps the key.
func (a *applier) hiddenDeletion(k *storepb.KeyRecord) *storepb.PairProblem {
	isHidden := isDeletedHere(k) && k.Replication.GetOrder().GetKind() == storepb.Order_DELETE
	if isHidden && k.Replication.PrimaryRegion == a.pair().GetPartner() && a.featureLevel() >= safeRejoinLevel {
		return newProblem(storepb.PairProblem_DELETED_HERE, "")
	}
	return nil
}

// wasDeletedHere reports whether a key's problem is its deletion in this region alone. Undoing that deletion must not
// undo one of the key's home.
func (a *applier) wasDeletedHere(item *storepb.PairItem) bool {
	return a.findProblem(item).GetKind() == storepb.PairProblem_DELETED_HERE && a.featureLevel() >= safeRejoinLevel
}

// isPurgedKey reports whether a key for which wasDeletedHere holds has been purged since.
func (a *applier) isPurgedKey(item *storepb.PairItem) bool {
	if !a.wasDeletedHere(item) {
		return false
	}
	id := crypto.KeyID(item.Name)
	return a.findLiveKey(id) == nil && a.findDeletedKey(id) == nil
}

// ownPolicyProblem is ownProblem for a named policy.
func ownPolicyProblem(p *storepb.NamedPolicy) *storepb.PairProblem {
	if p.GetPairing().IsPaired() && p.Pairing.Unusable {
		return newProblem(storepb.PairProblem_UNUSABLE_POLICY, "")
	}
	return nil
}

func (a *applier) findProblem(item *storepb.PairItem) *storepb.PairProblem {
	if p := new(storepb.PairProblem); a.load(record.Region, record.PairProblemKey(itemBytes(item)), p) {
		return p
	}
	return nil
}

// setProblem replaces an object's problem, or removes it if p is nil.
func (a *applier) setProblem(item *storepb.PairItem, p *storepb.PairProblem) {
	old := a.findProblem(item)
	if p == nil {
		if old != nil {
			a.dropProblem(itemBytes(item))
		}
		return
	}
	p.Item = item
	p.SinceMs = cmp.Or(old.GetSinceMs(), a.timestamp)
	if !proto.Equal(p, old) {
		a.put(record.Region, record.PairProblemKey(itemBytes(item)), p)
	}
}

// setOwnProblem is like setProblem, but keeps a problem that only the partner can solve by sending the object again.
func (a *applier) setOwnProblem(item *storepb.PairItem, p *storepb.PairProblem) {
	if old := a.findProblem(item); old == nil || IsOwnProblem(old.Kind) {
		a.setProblem(item, p)
	}
}

// PairProblem returns the problem of an object, or nil.
func (v *View) PairProblem(item *storepb.PairItem) (*storepb.PairProblem, error) {
	return loadRegionRecord[storepb.PairProblem](v, record.PairProblemKey(itemBytes(item)))
}

// PairProblems returns up to limit problems, starting at an object, or at the first if from is nil. It also returns the
// number of all problems.
func (v *View) PairProblems(from *storepb.PairItem, limit int) (page []*storepb.PairProblem, total uint64, _ error) {
	keyOf := func(item string) []byte { return record.PairProblemKey([]byte(item)) }
	page, errPage := listRegionRecords[storepb.PairProblem](v, keyOf, string(itemBytes(from)), limit)
	total, errCount := v.countRegionRecords(record.PairProblemKey(nil))
	return page, total, cmp.Or(errPage, errCount)
}

// trackLocal maintains the index of local objects. Either Pairing may be nil.
func (a *applier) trackLocal(item *storepb.PairItem, old, next *storepb.Pairing) {
	switch key := record.LocalKey(itemBytes(item)); {
	case next.GetLocal() && !old.GetLocal():
		a.put(record.Region, key, nil)
	case old.GetLocal() && !next.GetLocal():
		a.remove(record.Region, key)
	}
}

// CountLocal returns the number of local objects of a kind.
func (v *View) CountLocal(kind storepb.PairItem_Kind) (uint64, error) {
	return v.countRegionRecords(record.LocalKey([]byte{byte(kind)}))
}

func (v *View) countRegionRecords(prefix []byte) (uint64, error) {
	return readGuarded(func() (uint64, error) {
		t, err := v.table(record.Region)
		if err != nil {
			return 0, err
		}
		return t.count(prefix)
	})
}
