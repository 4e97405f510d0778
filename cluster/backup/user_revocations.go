package backup

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"meridian/store"
	"meridian/store/storepb"
)

// userList is the users of one [RevocationList].
type userList struct {
	byID map[string]store.UserStatus
	time time.Time
	// statusIfAbsent applies to a user or access key that the list does not name. Within the state's own data epoch,
	// absence means deletion. A later epoch may come from an older backup that never had it, so then it is only
	// disabled.
	statusIfAbsent string
}

// newUserList indexes the users of l by id. A user that l does not list counts as deleted if l and state have the same
// data epoch, and as disabled otherwise.
func newUserList(l *RevocationList, state Origin) userList {
	s := userList{make(map[string]store.UserStatus, len(l.Users)), l.Time, store.StatusDisabled}
	if l.DataEpoch == state.DataEpoch {
		s.statusIfAbsent = store.StatusDeleted
	}
	for _, u := range l.Users {
		s.byID[u.ID] = u
	}
	return s
}

// userStatus returns the revocation that the list implies for u: disabled, deleted, or "" for none.
func (s userList) userStatus(u *storepb.User) (status string) {
	later, has := s.byID[u.Id]
	switch {
	case !has:
		return s.statusIfAbsent
	case later.Disabled:
		return store.StatusDisabled
	}
	return ""
}

// accessKeyStatus returns the revocation that the list implies for an access key: disabled, deleted, or "" for none.
func (s userList) accessKeyStatus(u *storepb.User, k *storepb.AccessKey) (status string) {
	switch later := s.byID[u.Id]; {
	case slices.Contains(later.Active, k.Id):
		return ""
	case slices.Contains(later.Inactive, k.Id):
		return store.StatusDisabled
	}
	return s.statusIfAbsent
}

// restoredStatus returns the revocation that a restore applies to a user or access key, or "" for none. The oldest list
// with a revocation decides; only that list can be of the state's own epoch and so delete. Disabling is omitted if the
// user or key is already disabled.
func (s *Revocations) restoredStatus(disabled bool, statusIn func(userList) string) (status string) {
	for _, list := range s.userLists {
		status = cmp.Or(status, statusIn(list))
	}
	if disabled && status == store.StatusDisabled {
		return ""
	}
	return status
}

// hasExpired reports whether an access key had expired by the time of any of the lists.
func (s *Revocations) hasExpired(k *storepb.AccessKey) bool {
	return slices.ContainsFunc(s.userLists, func(list userList) bool { return k.Expired(list.time) })
}

// addUser adds the revocations of a user, its access keys and its grants. If the user is revoked, its active access
// keys are listed too. Expired access keys are omitted.
func (c *Changes) addUser(u *storepb.User, later *Revocations) {
	userStatus := later.restoredStatus(u.Disabled, func(s userList) string { return s.userStatus(u) })
	l := store.UserRevocation{User: u.Name, Fate: userStatus}
	for _, k := range u.AccessKeys {
		status := later.restoredStatus(k.Inactive, func(s userList) string { return s.accessKeyStatus(u, k) })
		if (status != "" || l.Fate != "" && !k.Inactive) && !later.hasExpired(k) {
			revoked := store.AccessKeyRevocation{ID: k.Id, Fate: status, Subject: k.Trust.GetSubject()}
			revoked.Claims = strings.Join(k.Trust.GetClaims(), " and ")
			l.AccessKeys = append(l.AccessKeys, revoked)
		}
	}
	if l.Fate != "" || len(l.AccessKeys) > 0 {
		c.Lockouts = append(c.Lockouts, l)
	}
	if l.Fate != store.StatusDeleted {
		c.addGrants(u, later)
	}
}
