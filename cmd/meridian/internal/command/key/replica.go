package key

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// newKeyReplicaCommand returns `meridian key replica` with its subcommands.
func newKeyReplicaCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:   "replica",
		Short: "Keep a key in several regions",
		Long: `A replica is a copy of a key in another region, with the same id, versions and
aliases. The key's ciphertexts decrypt in all its regions, even while the others
are down. Only the primary region rotates the key, and adds or removes replicas.

Link the regions first, with "meridian region trust --both --replicas".`,
		Example: `  meridian key replica add alias/payments --to cn-local-2
  meridian key replica list`,
	}
	c.AddCommand(newReplicaAddCommand(v), newReplicaRemoveCommand(v), newReplicaListCommand(v))
	return c
}

// replicaList is the result of `meridian key replica list`.
type replicaList struct {
	Replicas []replicaRow `json:"replicas"`
	cli.ResponseInfo
}

// replicaRow is the condition of one key in one region.
type replicaRow struct {
	Key      string `json:"key_id"`
	Region   string `json:"region"`
	Role     string `json:"role"`            // primary, replica, removed, or unknown after a restore
	State    string `json:"state,omitempty"` // empty if the region lacks the key or did not respond
	Versions int    `json:"versions"`
	Problem  string `json:"problem,omitempty"` // such as unreachable or lacks_version; see DescribeKeyReplicas
	Reason   string `json:"reason,omitempty"`  // describes the problem
}

func newReplicaListCommand(v *cli.APICommand) *cobra.Command {
	c := &cobra.Command{
		Use:   "list [KEY]",
		Short: "Show replicated keys in each of their regions",
		Long: `Asks every region of a key for the key's state and versions there, and shows what
is wrong. Without KEY, it lists all keys that have ever been replicated.`,
		Example: `  meridian key replica list
  meridian key replica list alias/payments --output json`,
		Args:              cobra.MaximumNArgs(1),
		ValidArgsFunction: v.CompleteKeys,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		keys, info, err := compareReplicas(ctx, s, args)
		if err != nil || s.Explain {
			return err
		}
		list := replicaList{[]replicaRow{}, info}
		for _, k := range keys {
			list.Replicas = append(list.Replicas, replicaRows(k, info.Region)...)
		}
		if len(list.Replicas) <= 1 {
			s.Hint("To replicate a key: meridian key replica add KEY --to REGION")
		}
		header := []string{"KEY", "REGION", "ROLE", "STATE", "VERSIONS", "PROBLEM"}
		return cliout.Rows(s.Printer, list, list.Replicas, header, replicaRow.cells)
	})
	return c
}

// compareReplicas asks all regions about the key in args or, if there is none, about every replicated key.
func compareReplicas(
	ctx context.Context, s *cli.Session, args []string,
) ([]cli.ReplicatedKey, cli.ResponseInfo, error) {
	if len(args) == 0 {
		return s.ReplicatedKeys(ctx, true)
	}
	ref, err := s.KeyRef(ctx, args[0])
	if err != nil {
		return nil, cli.ResponseInfo{}, err
	}
	k, info, err := s.DescribeReplicas(ctx, ref)
	return []cli.ReplicatedKey{k}, info, err
}

// replicaRows returns a row for each region of a key, starting with the region here, which has described it.
func replicaRows(k cli.ReplicatedKey, here string) []replicaRow {
	own := replicaRow{Key: k.KeyId, Region: here, Role: replicaRole(k, here), State: k.KeyState, Versions: k.Versions}
	if isUnusableAlone(k) {
		own.Problem = string(protocol.ReplicaUnusable)
		own.Reason = protocol.ExplainRegionalState(k.KeyId, here, k.KeyState)
	}
	rows := []replicaRow{own}
	for _, r := range k.Replicas.Replica {
		role := replicaRole(k, r.RegionId)
		rows = append(rows, replicaRow{k.KeyId, r.RegionId, role, r.KeyState, r.Versions, string(r.Problem), r.Reason})
	}
	return rows
}

// isUnusableAlone reports whether the copy in the region that described a key is pending deletion or lacks its imported
// material, while another region still uses the key.
func isUnusableAlone(k cli.ReplicatedKey) bool {
	isUnusable := k.KeyState == "PendingDeletion" || k.KeyState == "PendingImport"
	isInUse := func(r cli.Replica) bool { return r.KeyState == "Enabled" || r.KeyState == "Disabled" }
	return isUnusable && slices.ContainsFunc(k.Replicas.Replica, isInUse) && k.MultiRegion.Order != "delete"
}

// replicaRole returns the role of a region according to the region that described the key. If that region has been
// restored and knows no primary region, the other regions' own claims count.
func replicaRole(k cli.ReplicatedKey, region string) string {
	if k.MultiRegion == nil {
		return "primary"
	}
	primary := k.MultiRegion.PrimaryRegion
	for _, r := range k.Replicas.Replica {
		if primary == "" && r.PrimaryRegion == r.RegionId {
			primary = r.RegionId
		}
	}
	switch {
	case region == primary:
		return "primary"
	case !k.MultiRegion.Has(region):
		return "removed"
	case k.MultiRegion.PrimaryRegion == "":
		return "unknown"
	}
	return "replica"
}

func (r replicaRow) cells() []string {
	versions := "–"
	if r.State != "" {
		versions = strconv.Itoa(r.Versions)
	}
	return []string{r.Key, r.Region, r.Role, cmp.Or(r.State, "–"), versions, cmp.Or(cliout.Printable(r.Reason), "–")}
}

// otherRegions returns the ids of the other regions that the session's region knows.
func otherRegions(ctx context.Context, s *cli.Session) ([]string, error) {
	var body struct {
		Regions struct{ Region []struct{ RegionId string } }
	}
	resp, err := s.Send(ctx, protocol.ActionDescribeRegions, nil, &body)
	var ids []string
	for _, r := range body.Regions.Region {
		if r.RegionId != resp.Region {
			ids = append(ids, r.RegionId)
		}
	}
	return ids, err
}

// checkRegionIsKnown catches a misspelled region. It is for a region that a key does not list, which the API accepts so
// that a removal can be repeated.
func checkRegionIsKnown(ctx context.Context, s *cli.Session, region string) error {
	known, err := otherRegions(ctx, s)
	switch {
	case cli.IsPermissionDenied(err):
		s.WarnAlways("%s is not listed as a region of the key; check its spelling", region)
		return nil
	case err == nil && !slices.Contains(known, region):
		return clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
			"%q is neither a region of the key nor a trusted region. To list a key's regions: "+
				"meridian key replica list", region))
	}
	return err
}

func isKeyNotFound(err error) bool { return hasErrorCode(err, protocol.CodeForbiddenKeyNotFound) }

func hasErrorCode(err error, code string) bool {
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && apiErr.Code == code
}
