package backup

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// Revocations is what the revocation lists say about the time after a given state. The zero value means that nothing is
// known.
type Revocations struct {
	Index    uint64          // the highest index that the region is known to have reached
	Known    time.Time       // time of the last list of the state's own data epoch
	Restored time.Time       // when a later data epoch began, if any did
	Members  []protocol.Peer // the members named by any of the lists
	// KeyHolders are the current and former holders of the keyring that any of the lists names.
	KeyHolders []protocol.KeyHolder
	// Pair is the region's pair according to the newest list that has one.
	Pair *store.PairNote
	// Trusts has the issuers and the restricted trusts of each list that has any.
	Trusts []*store.TrustNote

	keys             map[crypto.KeyID]store.KeyRevocation
	omitted          []omittedKeys // from the lists that omit keys
	listCount        int
	pendingDeletions map[scheduledDeletion]int // the number of lists that have each pending deletion
	userLists        []userList                // from the lists that include users, oldest first
	inventory        Inventory                 // from the newest list
}

// omittedKeys describes the paired keys in use that a list does not name.
type omittedKeys struct {
	regions string                // as in store.KeyRevocation
	except  map[crypto.KeyID]bool // the local keys, and the keys that the list names
	// If until is set, a restore has lost the keys that the state created after that time, so the list is not about
	// them.
	until time.Time
}

func (o omittedKeys) includes(k *store.Key) bool {
	return !o.except[k.ID] && (o.until.IsZero() || !k.Created.After(o.until))
}

func omittedKeysOf(l *RevocationList, state Origin) omittedKeys {
	o := omittedKeys{regions: l.Pair.KeyRegions, except: map[crypto.KeyID]bool{}}
	for _, restore := range l.Pair.Restores {
		if restore.At.After(state.Began) {
			o.until = restore.From
			break
		}
	}
	for _, id := range l.Pair.LocalKeys {
		o.except[id] = true
	}
	for _, w := range l.KeyRevocations {
		o.except[w.Key] = true
	}
	return o
}

// scheduledDeletion identifies one scheduling of a key's deletion, by the key and the time of the request.
type scheduledDeletion struct {
	key    crypto.KeyID
	unixMs int64
}

// RevocationsSince authenticates the lists of the state's cluster, and merges those that are not older than the state.
// Older lists are ignored, because their keys may be in use again. It fails if no list is of that cluster. f may be
// nil.
func (f *RevocationFile) RevocationsSince(state Origin, ring keys.Ring) (s Revocations, err error) {
	if f == nil {
		return s, nil
	}
	// Any list of the right cluster overwrites this error.
	err = clusterMismatchError(f.lists[0].Origin, "the data", state)
	for _, l := range slices.Backward(f.lists) {
		if l.ClusterID != state.ClusterID {
			continue
		}
		if err = l.verify(ring); err != nil {
			break
		}
		if !l.Before(state) {
			s.add(l, state)
		}
	}
	return s, WithFileName(f.name, err)
}

// IsAheadOf reports whether the file has an authentic list of the same cluster that is later than state.
func (f *RevocationFile) IsAheadOf(state Origin, ring keys.Ring) bool {
	return slices.ContainsFunc(f.lists, func(l *RevocationList) bool {
		return l.ClusterID == state.ClusterID && state.Before(l.Origin) && l.verify(ring) == nil
	})
}

// add merges a list into s. Lists must be added oldest first. A later list cannot undo the destruction of a key or the
// loss of its material.
func (s *Revocations) add(l *RevocationList, state Origin) {
	s.Index = max(s.Index, l.Index)
	s.Members = append(s.Members, l.Members...)
	if l.DataEpoch == state.DataEpoch {
		s.Known = l.Time
	} else {
		s.Restored = l.Began
	}
	for _, h := range l.KeyHolders {
		s.addKeyHolder(h)
	}
	s.inventory = l.Inventory
	s.Pair = mergePairNotes(s.Pair, l.Pair)
	if l.omitsKeys() {
		s.omitted = append(s.omitted, omittedKeysOf(l, state))
	}
	if l.Trust != nil {
		s.Trusts = append(s.Trusts, l.Trust)
	}
	if l.Users != nil {
		s.userLists = append(s.userLists, newUserList(l, state))
	}
	if s.keys == nil {
		s.keys = make(map[crypto.KeyID]store.KeyRevocation, len(l.KeyRevocations))
		s.pendingDeletions = make(map[scheduledDeletion]int)
	}
	for id, w := range s.keys {
		if w.Deletes() { // the key may have been undeleted, unless this list has it as deleted too
			w.State = store.Disabled.String()
			s.keys[id] = w
		}
	}
	for _, w := range l.KeyRevocations {
		s.keys[w.Key] = mergeEntries(s.keys[w.Key], w)
		if w.State == store.PendingDeletion.String() {
			s.pendingDeletions[scheduledDeletion{w.Key, w.Since.UnixMilli()}]++
		}
	}
	s.listCount++
}

// mergePairNotes returns the later of two notes, with the revocations of both. Either may be nil.
func mergePairNotes(earlier, later *store.PairNote) *store.PairNote {
	if earlier == nil || later == nil {
		return cmp.Or(later, earlier)
	}
	merged := *later
	merged.Revoked = map[string]string{}
	maps.Copy(merged.Revoked, later.Revoked)
	for id, revoked := range earlier.Revoked { // a restore takes the latest time of each region
		merged.Revoked[id] = strings.TrimSuffix(revoked+","+later.Revoked[id], ",")
	}
	return &merged
}

// addKeyHolder merges a list's entry for a holder. A later list cannot undo a removal, or the holder's access to a KEK.
func (s *Revocations) addKeyHolder(h protocol.KeyHolder) {
	i := slices.IndexFunc(s.KeyHolders, func(other protocol.KeyHolder) bool { return other.KeyID == h.KeyID })
	if i < 0 {
		s.KeyHolders = append(s.KeyHolders, h)
		return
	}
	earlier := s.KeyHolders[i]
	if earlier.WasRemoved() {
		h.Removed = earlier.Removed
		h.LeftOut = false
	}
	if earlier.ErasedUntilIndex < h.ErasedUntilIndex {
		h.ErasedUntil = earlier.ErasedUntil
		h.ErasedUntilIndex = earlier.ErasedUntilIndex
	}
	s.KeyHolders[i] = h
}

// mergeEntries combines the entries of two lists for one key. earlier may be the zero value. An entry without a state
// only names the key's regions, so it lifts no revocation, just like the absence of an entry.
func mergeEntries(earlier, later store.KeyRevocation) store.KeyRevocation {
	if earlier.State == store.Destroyed {
		return earlier
	}
	merged := later
	merged.NoMaterial = later.NoMaterial || earlier.NoMaterial
	if later.State == "" {
		merged.State = earlier.State
		merged.Since = earlier.Since
		merged.Revoked = earlier.Revoked
		merged.PairWide = earlier.PairWide
	}
	if earlier.Regions != "" && later.State != store.Destroyed {
		regions := append(earlier.RegionIDs(), later.RegionIDs()...)
		slices.Sort(regions)
		merged.Regions = strings.Join(slices.Compact(regions), ",")
	}
	return merged
}

// resolve returns the entry for a key of the restored state, including the regions that the lists imply without naming
// the key. If the key's own record lacks one of those regions, resolve also adds the entry to those of Keys.
func (s *Revocations) resolve(k *store.Key) store.KeyRevocation {
	for _, o := range s.omitted {
		implied := store.KeyRevocation{Key: k.ID, Regions: o.regions}
		isNew := func(region string) bool { return !slices.Contains(k.Replication.GetRegions(), region) }
		if o.includes(k) && slices.ContainsFunc(implied.RegionIDs(), isNew) {
			s.keys[k.ID] = mergeEntries(s.keys[k.ID], implied)
		}
	}
	return s.keys[k.ID]
}

// Keys returns the keys that any of the lists has out of use or replicated, sorted by id. The entry of a replicated key
// that is in use has no State. The keys that a list omits are included only after [Check] or [ChangesOf] has compared
// the lists with the restored state, and only if that state lacks one of their regions.
func (s *Revocations) Keys() []store.KeyRevocation {
	return slices.SortedFunc(maps.Values(s.keys), func(a, b store.KeyRevocation) int {
		return bytes.Compare(a.Key[:], b.Key[:])
	})
}

// wasDeletionCancelled reports whether k's pending deletion was cancelled later, which shows as its absence from a
// list. That includes a deletion that was cancelled and then scheduled again.
func (s *Revocations) wasDeletionCancelled(k *store.Key) bool {
	return s.pendingDeletions[scheduledDeletion{k.ID, k.StateChanged.UnixMilli()}] < s.listCount
}

func clusterMismatchError(file Origin, otherName string, other Origin) error {
	return InvalidFileError(fmt.Sprintf("belongs to region %s, cluster %s; %s belongs to region %s, cluster %s",
		file.Region, file.ClusterID, otherName, other.Region, other.ClusterID))
}
