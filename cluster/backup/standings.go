package backup

import (
	"cmp"
	"slices"
	"time"

	"meridian/store"
	"meridian/store/storepb"
)

// standings are the users of one List, by their ids.
type standings struct {
	byID map[string]store.Standing
	time time.Time
	// lacking is the fate of what it does not name. A later data epoch may come of an older backup, and never have had it.
	lacking string
}

func standingsOf(l *List, state Origin) standings {
	s := standings{make(map[string]store.Standing, len(l.Users)), l.Time, store.FateDisabled}
	if l.DataEpoch == state.DataEpoch {
		s.lacking = store.FateDeleted
	}
	for _, u := range l.Users {
		s.byID[u.ID] = u
	}
	return s
}

func (s standings) ofUser(u *storepb.User) (fate string) {
	switch later, has := s.byID[u.Id]; {
	case !has:
		return s.lacking
	case later.Disabled:
		return store.FateDisabled
	}
	return ""
}

func (s standings) ofAccessKey(u *storepb.User, k *storepb.AccessKey) (fate string) {
	switch later := s.byID[u.Id]; {
	case slices.Contains(later.Active, k.Id):
		return ""
	case slices.Contains(later.Inactive, k.Id):
		return store.FateDisabled
	}
	return s.lacking
}

// fate is the first that a list has, unless that is how things are. The oldest list comes first, and no other deletes.
func (s *Sequel) fate(disabled bool, of func(standings) string) (fate string) {
	for _, list := range s.standings {
		fate = cmp.Or(fate, of(list))
	}
	if disabled && fate == store.FateDisabled {
		return ""
	}
	return fate
}

// ended reports whether an access key is known to have ended by itself.
func (s *Sequel) ended(k *storepb.AccessKey) bool {
	return slices.ContainsFunc(s.standings, func(list standings) bool { return k.Ended(list.time) })
}

// noteUser notes what a user has lost since.
func (c *Changes) noteUser(u *storepb.User, later *Sequel) {
	l := store.Lockout{User: u.Name, Fate: later.fate(u.Disabled, func(s standings) string { return s.ofUser(u) })}
	for _, k := range u.AccessKeys {
		fate := later.fate(k.Inactive, func(s standings) string { return s.ofAccessKey(u, k) })
		if (fate != "" || l.Fate != "" && !k.Inactive) && !later.ended(k) {
			l.AccessKeys = append(l.AccessKeys, store.LockedKey{ID: k.Id, Fate: fate})
		}
	}
	if l.Fate != "" || len(l.AccessKeys) > 0 {
		c.Lockouts = append(c.Lockouts, l)
	}
}
