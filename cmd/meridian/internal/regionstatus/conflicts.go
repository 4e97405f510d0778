package regionstatus

import (
	"maps"
	"slices"
	"strings"
)

// addConflicts marks a region as degraded if it serves requests but is inconsistent: a second region has the same name,
// its data was rolled back, or its nodes accept different secrets for root. Only the last case adds a problem here; the
// others are reported with the duplicate nodes and the backups. r.State must already be set.
func (r *Status) addConflicts(members []*member) {
	conflict := false
	byRootKeys := map[string][]string{}
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		conflict = conflict || m.Status.Backups.Conflict
		for _, duplicate := range m.Status.Strays {
			conflict = conflict || duplicate.Foreign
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
		r.addProblem(runbookRootSecrets, "the nodes accept different secrets for root's access key ("+
			strings.Join(groups, " versus ")+
			"), so a retired secret may still work. Make access.root the same on every host, and reload the nodes")
	}
	if conflict {
		r.degrade()
	}
}
