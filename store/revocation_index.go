package store

import (
	"bytes"
	"maps"
	"slices"
	"sync"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// This file makes the cost of the revocation list follow the number of revocations, and not that of keys.

// listScope holds the properties of a region that decide which keys have an entry in its revocation list.
type listScope struct {
	region  string
	partner string // if set, the list omits the keys in use that only this region and the partner hold
}

func newListScope(region string, level uint32, p *storepb.Pair) listScope {
	if level < CompactListLevel || !p.Exists() {
		return listScope{region: region}
	}
	return listScope{region, p.Partner}
}

func (v *View) listScope() (listScope, error) {
	p, err := v.Pair()
	region, _ := v.Region()
	return newListScope(region.Region, region.FeatureLevel, p), err
}

// entry returns the list's entry for a live key, or false if the key has none.
func (s listScope) entry(id crypto.KeyID, k *storepb.KeyRecord) (KeyRevocation, bool) {
	r := liveKeyRevocation(id, k)
	isImplied := s.partner != "" && k.Pairing.IsPaired() &&
		!pair.HasThirdRegion(k.Replication, &storepb.Pair{Partner: s.partner}, s.region)
	if r.State == "" && (r.Regions == "" || isImplied) {
		return KeyRevocation{}, false
	}
	return r, true
}

// listedKeys caches the entries of the live keys as of one log index.
type listedKeys struct {
	mu      sync.Mutex
	index   uint64
	entries map[crypto.KeyID]KeyRevocation // nil until a scan has succeeded
}

// ListedKeyRevocations is like [View.KeyRevocations], but omits the keys in use that [PairNote.KeyRegions] describes.
// The first call scans all keys. Later calls normally read only the keys whose entry has changed.
func (v *View) ListedKeyRevocations() ([]KeyRevocation, error) {
	scope, err := v.listScope()
	if err != nil {
		return nil, err
	}
	listed := &v.caches.listedKeys
	listed.mu.Lock()
	defer listed.mu.Unlock()
	if err := listed.update(v, scope); err != nil {
		listed.entries = nil
		return nil, err
	}
	live := slices.SortedFunc(maps.Values(listed.entries), func(a, b KeyRevocation) int {
		return bytes.Compare(a.Key[:], b.Key[:])
	})
	return v.withRemovedKeys(live)
}

// update brings the entries to the state of a view, which may be older or newer.
func (l *listedKeys) update(v *View, scope listScope) error {
	changes, isComplete := v.caches.revocationChanges.between(l.index, v.Index())
	needsScan := l.entries == nil || !isComplete ||
		slices.ContainsFunc(changes, func(c rowChange) bool { return c.bucket == record.Region })
	l.index = v.Index()
	var k storepb.KeyRecord
	add := func(id crypto.KeyID) {
		v.caches.rowsListed.Add(1)
		if r, isListed := scope.entry(id, &k); isListed {
			l.entries[id] = r
		}
	}
	if needsScan {
		l.entries = map[crypto.KeyID]KeyRevocation{}
		return v.forEachKeyRecord(record.Keys, &k, add)
	}
	for _, c := range changes {
		id := crypto.KeyID(c.row)
		delete(l.entries, id)
		found, err := v.loadRecord(record.Keys, id[:], &k)
		if err != nil {
			return err
		}
		if found {
			add(id)
		}
	}
	return nil
}

func (a *applier) listScope() listScope {
	return newListScope(a.regionID(), a.featureLevel(), a.pair())
}

// logKeyRevocation logs a change of a live key's record if that changes the key's entry. Either record may be nil.
func (a *applier) logKeyRevocation(id crypto.KeyID, old, k *storepb.KeyRecord) {
	scope := a.listScope()
	var before, after KeyRevocation
	if old != nil {
		before, _ = scope.entry(id, old)
	}
	if k != nil {
		after, _ = scope.entry(id, k)
	}
	if before != after {
		a.caches.revocationChanges.add(rowChange{index: a.index, bucket: record.Keys, row: id[:]})
		a.changesList = true
	}
}

// logListScope logs a change of the list's scope, after which any key's entry may differ.
func (a *applier) logListScope(before listScope) {
	if before != a.listScope() {
		a.caches.revocationChanges.add(rowChange{index: a.index, bucket: record.Region})
		a.changesList = true
	}
}

// changesListedRecord reports whether the revocation list must follow a write to the Region bucket, as far as keys are
// concerned. value is nil for a removal. A new local key is in no earlier backup, so it needs no new list.
func changesListedRecord(key, value []byte) bool {
	return bytes.HasPrefix(key, softDeletedKeyPrefix) || bytes.HasPrefix(key, awaitedKeyPrefix) ||
		value == nil && bytes.HasPrefix(key, localPrefix)
}

var (
	softDeletedKeyPrefix = record.SoftDeletedKey(record.Keys, nil)
	awaitedKeyPrefix     = record.AwaitedKey(nil)
	localPrefix          = record.LocalKey(nil)
)

// KeyRevocationsChangedSince reports whether an entry with an index of at least from may have changed the result of
// [View.ListedKeyRevocations] or a key's policy, or has adopted a local object. It knows only the entries that were
// applied since Open.
func (s *Store) KeyRevocationsChangedSince(from uint64) bool { return s.listIndex.Load() >= from }
