package region

import (
	"maps"
	"slices"
	"strings"
)

// noteConflicts takes the region below full strength if it answers, but not as one: a second region has its name, its
// data has gone back, or its nodes accept different secrets for root.
func (r *regionStatus) noteConflicts(members []*member) {
	conflict := false
	byRootKeys := map[string][]string{}
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		conflict = conflict || m.Status.Backups.Conflict
		for _, stray := range m.Status.Strays {
			conflict = conflict || stray.Foreign
		}
		if keys := m.Status.RootKeys; keys != "" {
			byRootKeys[keys] = append(byRootKeys[keys], m.ID)
		}
	}
	if len(byRootKeys) > 1 {
		var groups []string
		for ids := range maps.Values(byRootKeys) {
			groups = append(groups, strings.Join(ids, ", "))
		}
		slices.Sort(groups)
		conflict = true
		r.Problems = append(r.Problems, "the nodes accept different secrets for root's access key ("+strings.Join(groups, " versus ")+
			"), so a retired secret may still work. Make access.root the same on every host, and reload the nodes")
	}
	if conflict && r.State == stateOK {
		r.State = stateReduced
	}
}
