package kms

import (
	"cmp"
	"slices"
	"strconv"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// ReplicaRow is the condition of one key in one region.
type ReplicaRow struct {
	Key      string `json:"key_id"`
	Region   string `json:"region"`
	Role     string `json:"role"`            // primary, replica, removed, or unknown after a restore
	State    string `json:"state,omitempty"` // empty if the region lacks the key or did not respond
	Versions int    `json:"versions"`
	Problem  string `json:"problem,omitempty"` // such as unreachable or lacks_version; see DescribeKeyReplicas
	Reason   string `json:"reason,omitempty"`  // describes the problem
}

// ReplicaRows returns a row for each region of a key, starting with the region here, which has described it.
func ReplicaRows(k ReplicatedKey, here string) []ReplicaRow {
	own := ReplicaRow{Key: k.KeyId, Region: here, Role: replicaRole(k, here), State: k.KeyState, Versions: k.Versions}
	if isUnusableAlone(k) {
		own.Problem = string(protocol.ReplicaUnusable)
		own.Reason = protocol.ExplainRegionalState(k.KeyId, here, k.KeyState)
	}
	rows := []ReplicaRow{own}
	for _, r := range k.Replicas {
		role := replicaRole(k, r.RegionId)
		rows = append(rows, ReplicaRow{k.KeyId, r.RegionId, role, r.KeyState, r.Versions, string(r.Problem), r.Reason})
	}
	return rows
}

// isUnusableAlone reports whether the copy in the region that described a key is pending deletion or lacks its imported
// material, while another region still uses the key.
func isUnusableAlone(k ReplicatedKey) bool {
	isUnusable := k.KeyState == "PendingDeletion" || k.KeyState == "PendingImport"
	isInUse := func(r Replica) bool { return r.KeyState == "Enabled" || r.KeyState == "Disabled" }
	return isUnusable && slices.ContainsFunc(k.Replicas, isInUse) && k.MultiRegion.LastOrder != "delete"
}

// replicaRole returns the role of a region according to the region that described the key. If that region has been
// restored and knows no primary region, the other regions' own claims count.
func replicaRole(k ReplicatedKey, region string) string {
	if k.MultiRegion == nil {
		return "primary"
	}
	primary := k.MultiRegion.Primary
	for _, r := range k.Replicas {
		if primary == "" && r.PrimaryRegion == r.RegionId {
			primary = r.RegionId
		}
	}
	switch {
	case region == primary:
		return "primary"
	case !k.MultiRegion.Has(region):
		return "removed"
	case k.MultiRegion.Primary == "":
		return "unknown"
	}
	return "replica"
}

// Cells returns the row for a table: key, region, role, state, versions and problem.
func (r ReplicaRow) Cells() []string {
	versions := "–"
	if r.State != "" {
		versions = strconv.Itoa(r.Versions)
	}
	return []string{r.Key, r.Region, r.Role, cmp.Or(r.State, "–"), versions, cmp.Or(cliout.Printable(r.Reason), "–")}
}
