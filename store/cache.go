package store

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"meridian/crypto"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// recordCaches holds the decoded records that all views of one state file share. A restored file gets new caches.
type recordCaches struct {
	keys     recordCache[crypto.KeyID, *Key]
	versions recordCache[versionRef, *Version]
	aliases  recordCache[string, crypto.KeyID]
	region   recordCache[struct{}, *Region]
	// transport caches the key pairs that receive data keys from other regions.
	transport  recordCache[struct{}, []*TransportKey]
	membership recordCache[struct{}, *storepb.Roster]
	trusted    recordCache[struct{}, []*storepb.TrustedRegion]
	pair       recordCache[struct{}, *storepb.Pair]
	attributes recordCache[crypto.KeyID, KeyAttributes]
	policies   recordCache[string, *policy.Policy]
	issuers    recordCache[string, *storepb.Issuer]

	accessTotals recordCache[uint64, AccessTotals] // by the state's AccessIndex, so it needs no invalidation

	nonces *nonceIndex // used only by the store's writer; nil until it needs the index

	// The following fields let a page of a list resume where the previous page ended.
	versionLists recordCache[crypto.KeyID, []ListedVersion]
	cursors      cursorCache
	changes      changeLog
	rowsListed   atomic.Uint64 // number of rows that listings have read, a measure of their cost

	// The following fields let the scheduler of backups follow the changes without reading all keys.
	listedKeys        listedKeys
	revocationChanges changeLog
	newVersions       newVersions
	versionChanges    changeLog
}

// versionRef identifies a key version.
type versionRef struct {
	key     crypto.KeyID
	version crypto.VersionID
}

// cacheSlots is the capacity of each cache that holds many records.
const cacheSlots = 4096

func newRecordCaches() *recordCaches {
	return &recordCaches{
		keys:       newRecordCache[crypto.KeyID, *Key](cacheSlots),
		versions:   newRecordCache[versionRef, *Version](cacheSlots),
		aliases:    newRecordCache[string, crypto.KeyID](cacheSlots),
		region:     newRecordCache[struct{}, *Region](1),
		transport:  newRecordCache[struct{}, []*TransportKey](1),
		membership: newRecordCache[struct{}, *storepb.Roster](1),
		trusted:    newRecordCache[struct{}, []*storepb.TrustedRegion](1),
		pair:       newRecordCache[struct{}, *storepb.Pair](1),
		attributes: newRecordCache[crypto.KeyID, KeyAttributes](cacheSlots),
		policies:   newRecordCache[string, *policy.Policy](cacheSlots),
		issuers:    newRecordCache[string, *storepb.Issuer](cacheSlots),

		accessTotals: newRecordCache[uint64, AccessTotals](1),
		versionLists: newRecordCache[crypto.KeyID, []ListedVersion](versionListCacheSlots),
	}
}

// PinCachedKeys keeps the key records that are cached now from being evicted, until each one changes or the store is
// closed. If the file is damaged, the cache may hold the last intact copy of a key. Only the first call has an effect.
func (s *Store) PinCachedKeys() {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	s.caches.keys.pin()
	s.caches.versions.pin()
	s.caches.attributes.pin()
}

// EvictCachedKey removes a key's record from the cache, even if it is pinned. Views then read it from the file, so a key
// whose record is corrupt is no longer usable.
func (s *Store) EvictCachedKey(id crypto.KeyID) {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	applied, _ := s.Applied()
	s.caches.keys.invalidate(id, applied)
}

// recordCache is a slotCache. With fields of that type, each importer of this package would compile all its instances
// again.
type recordCache[K comparable, V any] interface {
	get(key K, index uint64) (V, bool)
	put(key K, index uint64, value V)
	invalidate(key K, index uint64)
	lastInvalidation(key K) uint64
	pin()
}

// A slotCache is a lock-free, direct-mapped cache of decoded records of one type, shared by views at different log
// indexes. Each slot holds at most one record with the index of the view that decoded it, and the index of the last
// entry that invalidated any key that maps to the slot.
//
// A record decoded at index i is valid at index j if no entry after min(i, j) invalidated its slot. The applier calls
// invalidate before it commits an entry, so once a view at index j exists, invalidatedAt reflects every entry up to j.
type slotCache[K comparable, V any] struct {
	seed   maphash.Seed
	slots  []cacheSlot[K, V]
	pinned atomic.Pointer[sync.Map] // nil until pin; maps K to a *cacheEntry that is valid from its index on
}

type cacheSlot[K comparable, V any] struct {
	entry         atomic.Pointer[cacheEntry[K, V]]
	invalidatedAt atomic.Uint64
}

type cacheEntry[K comparable, V any] struct {
	key   K
	index uint64
	value V
}

func newRecordCache[K comparable, V any](slots int) recordCache[K, V] {
	return &slotCache[K, V]{seed: maphash.MakeSeed(), slots: make([]cacheSlot[K, V], slots)}
}

func (m *slotCache[K, V]) slot(key K) *cacheSlot[K, V] {
	return &m.slots[maphash.Comparable(m.seed, key)%uint64(len(m.slots))]
}

// get returns the cached record for key if it is valid for a view at index.
func (m *slotCache[K, V]) get(key K, index uint64) (value V, ok bool) {
	slot := m.slot(key)
	e := slot.entry.Load()
	if e == nil || e.key != key {
		return m.getPinned(key, index)
	}
	invalidatedAt := slot.invalidatedAt.Load() // must be loaded after the entry; see slotCache
	if e.index < invalidatedAt || index < invalidatedAt {
		return m.getPinned(key, index)
	}
	return e.value, true
}

// getPinned returns the pinned record for key if it is valid for a view at index.
func (m *slotCache[K, V]) getPinned(key K, index uint64) (value V, ok bool) {
	pinned := m.pinned.Load()
	if pinned == nil {
		return value, false
	}
	stored, _ := pinned.Load(key)
	e, ok := stored.(*cacheEntry[K, V])
	if !ok || index < e.index {
		return value, false
	}
	return e.value, true
}

// pin copies the valid records to a map in which no other key displaces them. The caller must exclude the writer.
func (m *slotCache[K, V]) pin() {
	pinned := new(sync.Map)
	for i := range m.slots {
		e := m.slots[i].entry.Load()
		invalidatedAt := m.slots[i].invalidatedAt.Load()
		if e != nil && e.index >= invalidatedAt {
			pinned.Store(e.key, &cacheEntry[K, V]{e.key, invalidatedAt, e.value})
		}
	}
	m.pinned.CompareAndSwap(nil, pinned)
}

// put caches a record that a view at index has read, unless a later entry has invalidated the slot.
func (m *slotCache[K, V]) put(key K, index uint64, value V) {
	slot := m.slot(key)
	if index >= slot.invalidatedAt.Load() {
		slot.entry.Store(&cacheEntry[K, V]{key, index, value})
	}
}

// readCached returns the cached value for key if it is valid for the view. Otherwise it calls f and caches a successful
// result.
func readCached[K comparable, V any](v *View, m recordCache[K, V], key K, f func() (V, error)) (V, error) {
	if value, ok := m.get(key, v.state.AppliedIndex); ok {
		return value, nil
	}
	value, err := readGuarded(f)
	if err == nil {
		m.put(key, v.state.AppliedIndex, value)
	}
	return value, err
}

// invalidate records that the entry at index changes key, and evicts the slot's record. Only the store's single writer
// may call it.
func (m *slotCache[K, V]) invalidate(key K, index uint64) {
	slot := m.slot(key)
	slot.invalidatedAt.Store(index)
	slot.entry.Store(nil)
	if pinned := m.pinned.Load(); pinned != nil {
		pinned.Delete(key)
	}
}

// lastInvalidation returns the index of the last entry that invalidated the slot of key.
func (m *slotCache[K, V]) lastInvalidation(key K) uint64 { return m.slot(key).invalidatedAt.Load() }
