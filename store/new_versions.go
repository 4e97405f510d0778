package store

import (
	"cmp"
	"encoding/binary"
	"sync"
	"time"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// This file tells the scheduler of backups which key versions are new, at a cost that follows their number.

// newVersions caches a count of the versions that were added since a time, as of one log index.
type newVersions struct {
	mu      sync.Mutex
	isValid bool
	index   uint64
	sinceMs int64
	count   int
	// hasUnpaired is set if one of the versions belongs to a key that is not paired. It stays set if that key is
	// deleted.
	hasUnpaired bool
}

// addedMs returns when this region created or received a version.
func addedMs(version *storepb.VersionRecord) int64 {
	return cmp.Or(version.ReceivedMs, version.CreatedMs)
}

// CountVersionsSince counts the versions of live keys that this region created or received between since and the
// state's last timestamp, inclusive. It scans all versions if since differs from that of the last call.
func (v *View) CountVersionsSince(since time.Time) (count int, err error) {
	count, _, err = v.countNewVersions(since)
	return count, err
}

func (v *View) countNewVersions(since time.Time) (count int, hasUnpaired bool, err error) {
	n := &v.caches.newVersions
	n.mu.Lock()
	defer n.mu.Unlock()
	err = n.update(v, since.UnixMilli())
	n.isValid = err == nil
	return n.count, n.hasUnpaired, err
}

// update brings the count to the state of a view.
func (n *newVersions) update(v *View, sinceMs int64) error {
	changes, isComplete := v.caches.versionChanges.between(n.index, v.Index())
	needsScan := !n.isValid || !isComplete || n.sinceMs != sinceMs || v.Index() < n.index
	n.index = v.Index()
	n.sinceMs = sinceMs
	var errKey error
	count := func(id crypto.KeyID, addedMs int64, delta int) {
		v.caches.rowsListed.Add(1)
		if addedMs < sinceMs || addedMs > v.state.LastStampMs {
			return
		}
		n.count += delta
		if delta > 0 && !n.hasUnpaired {
			var k storepb.KeyRecord
			found, err := v.loadRecord(record.Keys, id[:], &k)
			errKey = cmp.Or(errKey, err)
			n.hasUnpaired = found && !k.Pairing.IsPaired()
		}
	}
	if !needsScan {
		for _, c := range changes {
			count(crypto.KeyID(c.row), c.addedMs, c.delta)
		}
		return errKey
	}
	n.count = 0
	n.hasUnpaired = false
	var version storepb.VersionRecord
	err := v.forEachKeyRecord(record.Versions, &version, func(id crypto.KeyID) { count(id, addedMs(&version), 1) })
	return cmp.Or(err, errKey)
}

// logVersionChange logs the addition or removal of a version. The arguments are those of logRowChange.
func (a *applier) logVersionChange(key, old, value []byte) {
	change := rowChange{index: a.index, bucket: record.Versions, delta: 1}
	switch {
	case old != nil && value != nil: // the material was rewrapped
		return
	case value == nil:
		value = old
		change.delta = -1
	}
	version := new(storepb.VersionRecord)
	a.fail(a.tables[record.Versions].decode(key, value[:len(value)-record.ChecksumBytes], version))
	id := crypto.KeyID(key)
	change.row = id[:]
	change.addedMs = addedMs(version)
	a.caches.versionChanges.add(change)
}

// PartnerHasVersionsSince reports whether the region's partner is reachable and has confirmed every version that
// [View.CountVersionsSince] counts. The leader records confirmations only periodically, so a change of a key that was
// made after awaitedSince needs none yet.
func (v *View) PartnerHasVersionsSince(since, awaitedSince time.Time) (bool, error) {
	p, err := v.Pair()
	region, _ := v.Region()
	isActive := p.GetState() == storepb.Pair_ACTIVE && p.ConvertFrom == nil
	isHealthy := isActive && p.AwaySinceMs == 0 && !p.PartnerLacksKeys
	if !isHealthy || region.FeatureLevel < confirmedKeysLevel {
		return false, err
	}
	oldest, err := v.readQueue(storepb.PairItem_KEY, p.Acknowledged, 1)
	if err != nil || len(oldest) > 0 && int64(binary.BigEndian.Uint64(oldest[0])) < awaitedSince.UnixMilli() {
		return false, err
	}
	_, hasUnpaired, err := v.countNewVersions(since)
	return !hasUnpaired && err == nil, err
}
