package backup

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
)

// Sequel is what Lists tell of the time after a state. The zero one tells nothing.
type Sequel struct {
	Index    uint64    // the highest that the region has reached
	Known    time.Time // up to which the state's own data epoch is told of
	Restored time.Time // when a later one began
	Members  []protocol.Peer

	withdrawals map[crypto.KeyID]store.Withdrawal
	lists       int
	waiting     map[deletion]int // in so many of them
	standings   []standings      // of those that tell of users
	inventory   Inventory        // of the newest
}

// deletion is a key, and when that was scheduled.
type deletion struct {
	key    crypto.KeyID
	unixMs int64
}

// After returns the Sequel of a state; f may be nil. Lists that are older than the state do not count: what they name may be in use again.
func (f *Lists) After(state Origin, ring keys.Ring) (s Sequel, err error) {
	if f == nil {
		return s, nil
	}
	err = otherCluster(f.all[0].Origin, "the data", state)
	for _, l := range slices.Backward(f.all) {
		if l.ClusterID != state.ClusterID {
			continue
		}
		if err = authentic(ring, l.binding("list"), l.fingerprint, l.sum()); err != nil {
			break
		}
		if !l.Before(state) {
			s.add(l, state)
		}
	}
	return s, Named(f.name, err)
}

// AheadOf reports whether the region has written one of the lists at a later state than this one.
func (f *Lists) AheadOf(state Origin, ring keys.Ring) bool {
	return slices.ContainsFunc(f.all, func(l *List) bool {
		return l.ClusterID == state.ClusterID && state.Before(l.Origin) && authentic(ring, l.binding("list"), l.fingerprint, l.sum()) == nil
	})
}

func (s *Sequel) add(l *List, state Origin) {
	s.Index, s.Members = max(s.Index, l.Index), append(s.Members, l.Members...)
	if l.DataEpoch == state.DataEpoch {
		s.Known = l.Time
	} else {
		s.Restored = l.Began
	}
	s.inventory = l.Inventory
	if l.Users != nil {
		s.standings = append(s.standings, standingsOf(l, state))
	}
	if s.withdrawals == nil {
		s.withdrawals = make(map[crypto.KeyID]store.Withdrawal, len(l.Withdrawals))
		s.waiting = make(map[deletion]int)
	}
	for id, w := range s.withdrawals {
		if w.Deletes() { // unless this list says so too, it may have been undeleted
			w.State = store.Disabled.String()
			s.withdrawals[id] = w
		}
	}
	for _, w := range l.Withdrawals {
		if earlier := s.withdrawals[w.Key]; earlier.State != store.Destroyed {
			w.NoMaterial = w.NoMaterial || earlier.NoMaterial
			s.withdrawals[w.Key] = w
		}
		if w.State == store.PendingDeletion.String() {
			s.waiting[deletion{w.Key, w.Since.UnixMilli()}]++
		}
	}
	s.lists++
}

// Withdrawals are the keys that any of the lists has out of use.
func (s *Sequel) Withdrawals() []store.Withdrawal {
	return slices.SortedFunc(maps.Values(s.withdrawals), func(a, b store.Withdrawal) int { return bytes.Compare(a.Key[:], b.Key[:]) })
}

// cancels reports whether the deletion for which a key waits was taken back, also if it was scheduled anew.
func (s *Sequel) cancels(k *store.Key) bool {
	return s.waiting[deletion{k.ID, k.StateChanged.UnixMilli()}] < s.lists
}

func otherCluster(own Origin, what string, other Origin) error {
	return Flaw(fmt.Sprintf("is of region %s, cluster %s; %s is of region %s, cluster %s", own.Region, own.ClusterID, what, other.Region, other.ClusterID))
}
