package protocol

import (
	"cmp"
	"slices"
	"time"
)

const (
	// CalledKeyWindow is how long a node reports a CalledKey after the last call.
	CalledKeyWindow = 24 * time.Hour
	// MaxCalledKeys is how many of them a node remembers. It keeps those that are purged first.
	MaxCalledKeys = 256
)

// CalledKey is a key that is pending deletion, or deleted but not yet purged, and for which a permitted caller's
// cryptographic calls have been rejected. It has no alias and no caller, because the status needs no credentials.
type CalledKey struct {
	KeyID    string    `json:"key_id"`
	Region   string    `json:"region"` // that has rejected the calls
	Calls    int64     `json:"calls"`  // each item or row of a batch counts as a call
	LastCall time.Time `json:"last_call"`
	PurgeAt  time.Time `json:"purge_at"`          // at the earliest
	Deleted  bool      `json:"deleted,omitempty"` // the waiting period has ended
	// Scope is empty unless the key is in several regions.
	Scope DeletionScope `json:"scope,omitempty"`
	// PrimaryRegion undoes a deletion with the scope DeletedInPair or DeletedEverywhere.
	PrimaryRegion string `json:"primary_region,omitempty"`
}

// DeletionScope says which copies of a replicated or paired key a deletion affects.
type DeletionScope string

// The values of CalledKey.Scope.
const (
	DeletedHere       DeletionScope = "here"
	DeletedInPair     DeletionScope = "pair"
	DeletedEverywhere DeletionScope = "everywhere"
)

// CalledKeysOf adds up the reports of a region's members, and sorts the keys by PurgeAt. It skips members that have not
// responded.
func CalledKeysOf(members []MemberStatus) (keys []CalledKey) {
	positions := map[string]int{}
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		for _, k := range m.Status.CalledKeys {
			at, isKnown := positions[k.KeyID]
			if !isKnown {
				positions[k.KeyID] = len(keys)
				keys = append(keys, k)
				continue
			}
			keys[at].Calls += k.Calls
			if k.LastCall.After(keys[at].LastCall) {
				keys[at].LastCall = k.LastCall
			}
		}
	}
	slices.SortFunc(keys, func(a, b CalledKey) int {
		return cmp.Or(a.PurgeAt.Compare(b.PurgeAt), cmp.Compare(a.KeyID, b.KeyID))
	})
	return keys
}

// FindCalledKey is like CalledKeysOf for one key. It returns nil if no member reports the key.
func FindCalledKey(members []MemberStatus, id string) *CalledKey {
	for _, k := range CalledKeysOf(members) {
		if k.KeyID == id {
			return &k
		}
	}
	return nil
}
