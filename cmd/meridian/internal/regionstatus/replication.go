package regionstatus

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// replicationStatus describes a region's links and multi-region keys.
type Replication struct {
	Linked            []string         `json:"linked_regions"`
	Problems          []ReplicaProblem `json:"problems"`
	Pending           int              `json:"pending_versions"`    // key versions that wait for other regions
	PendingAgeSeconds float64          `json:"pending_age_seconds"` // of the oldest one

	hasLeader bool // without a leader, problems and pending versions are unknown
}

// ReplicaProblem counts the keys that have one kind of problem in one other region.
type ReplicaProblem struct {
	Region string `json:"region"`
	// Kind is unreachable, refused, other_primary, lacks_key, lacks_version, extra_version, alias_conflict, unusable or
	// local_fault.
	Kind       string  `json:"kind"`
	Keys       int     `json:"keys"`
	Key        string  `json:"key_id"`      // one of those keys
	AgeSeconds float64 `json:"age_seconds"` // how long the current leader has known the problem
}

// replicationGracePeriod is how long a problem must last before it degrades the region. It covers a rotation, an
// election in the other region, and the leader's longest delay between two attempts.
const replicationGracePeriod = time.Minute

// replicaAdvice says what to do about the kinds of problems whose own text does not.
var replicaAdvice = map[protocol.ReplicaProblem]string{
	protocol.ReplicaUnreachable: "Check that region and the network to it. If it is permanently lost, run: " +
		"meridian key promote KEY --lost REGION or, for a third region of a paired key, meridian key replica remove KEY " +
		"REGION. If it was created again, link it again" + seeLostRegion,
	protocol.ReplicaLacksKey:     resendAdvice,
	protocol.ReplicaLacksVersion: resendAdvice,
}

const resendAdvice = "If this persists, run meridian status in the key's primary region, " +
	"which must send the key material"

// addReplicationStatus sets r.Replication if any member reports on multi-region keys, and reports the leader's
// findings. leader may be nil. r.State must already be set.
func (r *Status) addReplicationStatus(members []*member, leader *member) {
	source := leader
	if source == nil {
		i := slices.IndexFunc(members, func(m *member) bool { return m.Status != nil && m.Status.Replication != nil })
		if i < 0 {
			return
		}
		source = members[i]
	}
	report := source.Status.Replication
	if report == nil {
		return
	}
	r.Replication = &Replication{
		Linked:            append([]string{}, report.Linked...),
		Problems:          []ReplicaProblem{},
		Pending:           report.Pending,
		PendingAgeSeconds: report.PendingAge.Round(time.Second).Seconds(),
		hasLeader:         leader != nil,
	}
	var lasting, warnings []Problem
	for _, p := range report.Problems {
		r.Replication.Problems = append(r.Replication.Problems, ReplicaProblem{
			Region: p.Region, Kind: string(p.Kind), Keys: p.Keys, Key: p.Key,
			AgeSeconds: p.Age.Round(time.Second).Seconds(),
		})
		problem := Problem{replicaProblemText(p), replicaRunbook(p.Kind)}
		// An operator may have chosen to keep an alias conflict.
		if p.Age >= replicationGracePeriod && p.Kind != protocol.ReplicaAliasConflict {
			lasting = append(lasting, problem)
		} else {
			warnings = append(warnings, problem)
		}
	}
	if report.PendingAge >= replicationGracePeriod {
		text := fmt.Sprintf(
			"%s for other regions, for up to %v; the previous versions stay in use. To find the regions, run: "+
				"meridian key replica list",
			cliout.FormatCount(uint64(report.Pending), "new key version waits", "new key versions wait"),
			report.PendingAge.Round(time.Second),
		)
		lasting = append(lasting, Problem{text, runbookVersionPending})
	}
	if nodes := nodesWithoutKeyExport(members); report.HasReplicas && len(nodes) > 0 {
		text := "export.keys is off on " + strings.Join(nodes, ", ") + ", which cannot send new key " +
			"versions to replicas. Set it to on, and reload"
		warnings = append(warnings, Problem{text, runbookReplica})
	}
	r.Problems = append(r.Problems, lasting...)
	r.Problems = append(r.Problems, warnings...)
	if len(lasting) > 0 {
		r.degrade()
	}
}

// replicaProblemText describes a problem on one line, with advice.
func replicaProblemText(p protocol.ReplicationProblem) string {
	keys := "key " + p.Key
	if p.Keys > 1 {
		keys += " and " + cliout.FormatNumber(uint64(p.Keys-1)) + " more"
	}
	text := fmt.Sprintf("%s, for %v: %s", keys, p.Age.Round(time.Second), strings.TrimSuffix(p.Text, "."))
	if advice := replicaAdvice[p.Kind]; advice != "" {
		text += ". " + strings.ReplaceAll(advice, "REGION", p.Region)
	}
	return text
}

// nodesWithoutKeyExport returns the ids of the members that report export.keys as off.
func nodesWithoutKeyExport(members []*member) []string {
	var ids []string
	for _, m := range members {
		if m.Status != nil && m.Status.Replication != nil && !m.Status.Replication.ExportKeys {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// Summary returns the replicas line of the status screen.
func (s *Replication) Summary() string {
	text := "no linked region"
	if len(s.Linked) > 0 {
		text = "linked with " + strings.Join(s.Linked, ", ")
	}
	switch {
	case !s.hasLeader:
		text += "; not compared without a leader"
	case s.Pending > 0:
		text += "; " + cliout.FormatCount(uint64(s.Pending), "key version is", "key versions are") + " pending"
	}
	return text
}
