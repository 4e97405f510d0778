package backup

import (
	"cmp"
	"slices"

	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// Person is the subject or the name that a lock-out applies to.
type Person struct {
	Issuer string `json:"issuer"` // the issuer's name
	Person string `json:"person"`
}

// UserGrant is one grant of a user.
type UserGrant struct {
	User  string `json:"user"`
	Grant string `json:"grant"`
}

// addGrants adds the grants of u that any later list lacks.
func (c *Changes) addGrants(u *storepb.User, later *Revocations) {
	for _, grant := range u.Grants {
		lacksGrant := func(note *store.TrustNote) bool { return !slices.Contains(note.Grants[u.Id], grant) }
		if slices.ContainsFunc(later.Trusts, lacksGrant) {
			c.WithdrawnGrants = append(c.WithdrawnGrants, UserGrant{u.Name, grant.Name()})
		}
	}
}

// addIssuers adds the changes to the issuers and lock-outs of a state. state may be nil.
func (c *Changes) addIssuers(state *store.TrustNote, later *Revocations) {
	state = cmp.Or(state, new(store.TrustNote))
	issuers := later.mergeIssuers(state)
	isInState := map[string]bool{}
	for _, issuer := range state.Issuers {
		isInState[issuer.Id] = true
		if !issuer.Removed && issuers[issuer.Id].Removed {
			c.RemovedIssuers = append(c.RemovedIssuers, issuer.Name)
		}
	}
	for _, l := range later.mergeLockOuts(state.LockOuts) {
		issuer := issuers[l.newest.IssuerId]
		if issuer == nil || issuer.Removed || !storepb.IsRevoked(l.restored) {
			continue
		}
		person := Person{issuer.Name, l.newest.Person}
		switch {
		case !isInState[issuer.Id]:
			c.PeopleOfLostIssuers = append(c.PeopleOfLostIssuers, person)
		case !storepb.IsRevoked(l.newest.Revocations):
			c.PeopleLockedOutAgain = append(c.PeopleLockedOutAgain, person)
		case !l.wasInForce:
			c.PeopleLockedOut = append(c.PeopleLockedOut, person)
		}
	}
	slices.Sort(c.RemovedIssuers)
	slices.SortFunc(c.PeopleOfLostIssuers, comparePeople)
	slices.SortFunc(c.PeopleLockedOut, comparePeople)
	slices.SortFunc(c.PeopleLockedOutAgain, comparePeople)
}

func comparePeople(a, b Person) int {
	return cmp.Or(cmp.Compare(a.Issuer, b.Issuer), cmp.Compare(a.Person, b.Person))
}

// mergeIssuers returns the issuers of a state and of the lists, by id. A removal in any of them counts.
func (s *Revocations) mergeIssuers(state *store.TrustNote) map[string]*storepb.Issuer {
	all := map[string]*storepb.Issuer{}
	for _, note := range append([]*store.TrustNote{state}, s.Trusts...) {
		for _, issuer := range note.Issuers {
			if !all[issuer.Id].GetRemoved() {
				all[issuer.Id] = issuer
			}
		}
	}
	return all
}

// mergedLockOut is one lock-out across a state and the later lists.
type mergedLockOut struct {
	wasInForce bool             // in the state
	newest     *storepb.LockOut // from the newest list that has it, or else from the state
	restored   pair.Revocations
}

// mergeLockOuts merges the lock-outs of the lists into those of a state, by id. Like the restore, it applies no lift.
func (s *Revocations) mergeLockOuts(state []*storepb.LockOut) map[string]mergedLockOut {
	all := map[string]mergedLockOut{}
	for _, l := range state {
		all[workload.LockOutID(l.IssuerId, l.Person)] = mergedLockOut{storepb.IsRevoked(l.Revocations), l, l.Revocations}
	}
	for _, note := range s.Trusts {
		for _, l := range note.LockOuts {
			id := workload.LockOutID(l.IssuerId, l.Person)
			merged := all[id]
			merged.newest = l
			merged.restored = pair.Merge(merged.restored, pair.Active(l.Revocations))
			all[id] = merged
		}
	}
	return all
}
