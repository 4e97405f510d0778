package store

import (
	"math"
	"slices"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// An access key that is deleted leaves no record, for jobs make them by the million. A later state tells of it by naming all that it
// still has: ids of users and of access keys are never given again.

// Standing is a user with the ids of its access keys.
type Standing struct {
	ID       string   `json:"id"`
	Disabled bool     `json:"disabled,omitempty"`
	Active   []string `json:"active,omitempty"`
	Inactive []string `json:"inactive,omitempty"`
}

// Standings returns those of all users: nil only if the region has never had any.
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

// ChangedAccess reports whether an entry that was applied here, from an index on, has changed users or their policies.
func (s *Store) ChangedAccess(from uint64) bool { return s.accessIndex.Load() >= from }

// Lockout is what a Succession takes away from a user.
type Lockout struct {
	User       string      `json:"user"`
	Fate       string      `json:"fate,omitempty"` // of the user itself
	AccessKeys []LockedKey `json:"access_keys,omitempty"`
}

// LockedKey is an access key of a Lockout.
type LockedKey struct {
	ID   string `json:"id"`
	Fate string `json:"fate,omitempty"` // none: it works again once its user is enabled
}

// The fates.
const (
	FateDeleted  = "deleted"
	FateDisabled = "disabled"
)

func (a *applier) lockOut(l Lockout) {
	old := a.user(l.User)
	u := a.user(l.User)
	if u == nil {
		a.fail(damaged("user %s is missing", l.User))
		return
	}
	u.Disabled = u.Disabled || l.Fate == FateDisabled
	for _, locked := range l.AccessKeys {
		if k := u.AccessKey(locked.ID); k != nil && locked.Fate == FateDisabled {
			k.Inactive = true
		}
	}
	u.AccessKeys = slices.DeleteFunc(u.AccessKeys, func(k *storepb.AccessKey) bool {
		return slices.Contains(l.AccessKeys, LockedKey{k.Id, FateDeleted})
	})
	if l.Fate == FateDeleted {
		u = nil
	}
	a.putUser(old, u)
	for _, locked := range l.AccessKeys {
		if locked.Fate == FateDeleted { // it may have been exported since
			a.put(record.Region, record.OwnerKey(locked.ID), new(storepb.AccessKeyOwner))
		}
	}
}
