package store

import (
	"math"
	"slices"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// Deleted access keys normally leave no tombstone, because automated jobs can create millions of them. A restore
// detects a deletion by the id's absence from a newer list of UserStatus values. That works because the ids of users
// and access keys are never reused.

// UserStatus records whether a user is disabled, and the ids of the user's active and inactive access keys.
type Standing struct {
	ID       string   `json:"id"`
	Disabled bool     `json:"disabled,omitempty"`
	Active   []string `json:"active,omitempty"`
	Inactive []string `json:"inactive,omitempty"`
}

// UserStatuses returns the status of every user. The result is nil only if the region has never had a user or a named
// policy.
func (v *View) Standings() ([]Standing, error) {
	if v.AccessIndex() == 0 {
		return nil, nil
	}
	users, err := v.Users("", math.MaxInt)
	all := make([]Standing, len(users))
	for i, u := range users {
		s := &all[i]
		s.ID = u.Id
		s.Disabled = u.Disabled
		for _, k := range u.AccessKeys {
			if k.Inactive {
				s.Inactive = append(s.Inactive, k.Id)
			} else {
				s.Active = append(s.Active, k.Id)
			}
		}
	}
	return all, err
}

// AccessChangedSince reports whether this store has applied an entry at or after the index from that changed a user, an
// access key or a named policy.
func (s *Store) ChangedAccess(from uint64) bool { return s.accessIndex.Load() >= from }

// UserRevocation describes the access that ForceNewCluster revokes from a user, because it was revoked after the backup
// was taken.
type Lockout struct {
	User       string      `json:"user"`
	Fate       string      `json:"fate,omitempty"` // StatusDeleted, StatusDisabled, or empty if the user is unchanged
	AccessKeys []LockedKey `json:"access_keys,omitempty"`
}

// AccessKeyRevocation describes one access key in a UserRevocation.
type LockedKey struct {
	ID string `json:"id"`
	// Fate is StatusDeleted, StatusDisabled or empty. If it is empty, the access key is unchanged and works again once
	// its user is enabled.
	Fate string `json:"fate,omitempty"`
}

// The values of the Fate fields.
const (
	FateDeleted  = "deleted"
	FateDisabled = "disabled"
)

// applyUserRevocation disables or deletes a user and its access keys as the revocation specifies.
func (a *applier) applyUserRevocation(revocation Lockout) {
	old := a.findUser(revocation.User)
	u := a.findUser(revocation.User)
	if u == nil {
		a.fail(corruptf("user %s is missing", revocation.User))
		return
	}
	u.Disabled = u.Disabled || revocation.Fate == FateDisabled
	for _, revoked := range revocation.AccessKeys {
		if k := u.AccessKey(revoked.ID); k != nil && revoked.Fate == FateDisabled {
			k.Inactive = true
		}
	}
	u.AccessKeys = slices.DeleteFunc(u.AccessKeys, func(k *storepb.AccessKey) bool {
		return slices.Contains(revocation.AccessKeys, LockedKey{k.Id, FateDeleted})
	})
	if revocation.Fate == FateDeleted {
		u = nil
	}
	a.putUser(old, u)
	for _, revoked := range revocation.AccessKeys {
		if revoked.Fate == FateDeleted { // leave a tombstone: the key may have been exported after the backup
			a.put(record.Region, record.OwnerKey(revoked.ID), new(storepb.AccessKeyOwner))
		}
	}
}
