package regionstatus

import (
	"fmt"
	"slices"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// The warnings of this file do not change the region's state, because the region itself works.

// addNearLimits reports each limit that is nearly reached. If the members differ, it reports the lowest limit.
func (r *Status) addNearLimits(members []*member) {
	var near []protocol.LimitUsage
	for _, m := range members {
		if m.Status == nil {
			continue
		}
		for _, limit := range m.Status.NearLimits {
			i := slices.IndexFunc(near, func(u protocol.LimitUsage) bool { return u.Resource == limit.Resource })
			switch {
			case i < 0:
				near = append(near, limit)
			case limit.Max < near[i].Max:
				near[i] = limit
			}
		}
	}
	for _, limit := range near {
		advice := "That limit is fixed"
		if limit.Setting != "" {
			advice = "Raise " + limit.Setting + " on every node"
		}
		r.addProblem(runbookNearLimit, fmt.Sprintf("the region has %s of at most %s %s. %s",
			cliout.FormatNumber(limit.Used), cliout.FormatNumber(limit.Max), limit.Resource, advice))
	}
}

// addNonceLimits reports the members that are close to throttling a caller for its nonces, or already do.
func (r *Status) addNonceLimits(members []*member) {
	for _, m := range members {
		if m.Status == nil || !m.Status.Nonces.IsNear() {
			continue
		}
		usage := m.Status.Nonces
		r.addProblem(runbookThrottled, fmt.Sprintf(
			"%s holds %s %s, and throttles at %s. Spread the calls over more nodes, use batches, or raise %s",
			m.ID, cliout.FormatNumber(usage.Used), usage.Resource, cliout.FormatNumber(usage.Max), usage.Setting))
	}
}

// addShortAuditLogs reports the members that evict audit records within a day.
func (r *Status) addShortAuditLogs(members []*member) {
	for _, m := range members {
		if m.Status == nil || m.Status.AuditHistory == 0 || m.Status.AuditHistory >= 24*time.Hour {
			continue
		}
		r.addProblem(runbookAudit, fmt.Sprintf(
			"the audit log of %s reaches back only %v for uses of keys. Raise audit.keep.uses, or ship the records",
			m.ID, m.Status.AuditHistory.Round(time.Second)))
	}
}
