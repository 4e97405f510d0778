package key

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// addedReplicas is the result of `meridian key replica add`.
type addedReplicas struct {
	To     string          `json:"to"`
	Keys   []*addedReplica `json:"keys"` // without the keys that failed
	DryRun bool            `json:"dry_run"`
}

type addedReplica struct {
	Key            string   `json:"key_id"`
	State          string   `json:"state,omitempty"`           // of the replica; not in a dry run
	Versions       int      `json:"versions,omitempty"`        // that the replica holds; not in a dry run
	AliasConflicts []string `json:"alias_conflicts,omitempty"` // aliases that name other keys in that region
	TakenOver      bool     `json:"taken_over,omitempty"`      // the region had a copy that did not follow this one
	cli.ResponseInfo

	before cli.Key // in the primary region
}

type replicaAddFlags struct {
	to                                 string
	all, keepAliases, takeOver, dryRun bool
}

func newReplicaAddCommand(v *cli.APICommand) *cobra.Command {
	var f replicaAddFlags
	c := &cobra.Command{
		Use:   "add KEY|--all --to REGION",
		Short: "Replicate a key to another region",
		Long: `Copies a key with its versions and aliases to a linked region, and keeps it up to
date there. The command succeeds once that region holds every version, and can be
repeated. It needs export.keys on, and the permission meridian:ReplicateKey.

Users are regional, so applications need a user in each region. For that reason, a
key with a key policy starts disabled in the new region, as does a disabled key.

To bring back a region that was lost, pass --all --take-over. --all selects every
key that has ever been replicated, to any region, and whose primary region this
is. --take-over needs an access key for the other region.`,
		Example: `  meridian key replica add alias/payments --to cn-local-2
  meridian key replica add --all --to cn-local-1 --take-over --region cn-local-2 --dry-run`,
		Args:              keyOrAll(&f.all),
		ValidArgsFunction: v.CompleteKeys,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		others := newRegionSessions(v, s)
		defer others.close()
		return f.run(ctx, s, others, args)
	})
	fl := c.Flags()
	fl.Var((*cli.OnceFlag)(&f.to), "to", "`REGION` that gets the replica")
	fl.BoolVar(&f.all, "all", false, "add all replicated keys whose primary region this is")
	fl.BoolVar(&f.keepAliases, "keep-aliases", false,
		"continue if an alias of the key names another key in that region, and leave that alias as it is")
	fl.BoolVar(&f.takeOver, "take-over", false, "if that region already has the key, make its copy follow this region")
	cli.AddDryRun(c, &f.dryRun)
	_ = c.RegisterFlagCompletionFunc("to", v.Complete(otherRegions)) // fails only for an unknown flag
	return c
}

func (f *replicaAddFlags) run(ctx context.Context, s *cli.Session, others *regionSessions, args []string) error {
	if f.to == "" {
		return clierr.UsageError("--to REGION is required; meridian region list shows the linked regions")
	}
	keys, err := selectKeys(ctx, s, args, func(k cli.Key) bool { return k.MultiRegion.Primary == k.Region })
	if err != nil {
		return err
	}
	if len(keys) == 0 {
		return clierr.Fail(clierr.ExitNotFound, errors.New("this region is not the primary region of any replicated "+
			"key: name a KEY, or see meridian key replica list"))
	}
	if f.to == keys[0].Region {
		return clierr.UsageError("--to %s names this region; name the region that gets the replica", f.to)
	}
	added, err := forEachKey(ctx, s, keys, func(k cli.Key) (*addedReplica, error) { return f.add(ctx, s, others, k) })
	view := addedReplicas{f.to, added, f.dryRun}
	return printEach(s, view, len(added), err, func(w io.Writer) { view.write(w, s.Quiet) })
}

// add replicates one key.
func (f *replicaAddFlags) add(
	ctx context.Context, s *cli.Session, others *regionSessions, k cli.Key,
) (*addedReplica, error) {
	if err := k.CheckPrimary("adding a replica"); err != nil {
		return nil, err
	}
	result := &addedReplica{Key: k.ID, ResponseInfo: k.ResponseInfo, before: k}
	if f.takeOver {
		var err error
		result.TakenOver, err = f.takeOverCopy(ctx, others, k)
		if err != nil {
			return nil, err
		}
		if result.TakenOver && f.dryRun && !s.Explain { // until the copy follows this region, it rejects a dry run
			return result, nil
		}
	}
	var body struct {
		KeyState       string
		Versions       int
		AliasConflicts struct{ AliasName []string }
	}
	resp, err := s.CallMeridian(ctx, protocol.ActionReplicateKey, map[string]string{
		"KeyId":              k.ID,
		"Region":             f.to,
		"KeepAliasConflicts": strconv.FormatBool(f.keepAliases),
		"DryRun":             strconv.FormatBool(f.dryRun),
	}, &body)
	switch err = cli.IgnorePassedDryRun(err); {
	case err != nil && result.TakenOver:
		return nil, clierr.Wrap(err, "the copy in %s now follows %s, but is not a confirmed replica: ", f.to, k.Region)
	case err != nil:
		return nil, err
	}
	result.State = body.KeyState
	result.Versions = body.Versions
	result.AliasConflicts = body.AliasConflicts.AliasName
	result.ResponseInfo = cli.NewResponseInfo(resp)
	return result, nil
}

// takeOverCopy makes the other region's copy of a key follow this region, and reports whether that was necessary.
func (f *replicaAddFlags) takeOverCopy(ctx context.Context, others *regionSessions, k cli.Key) (bool, error) {
	if err := cli.RejectStates(k, "adding a replica", "PendingDeletion", "PendingImport"); err != nil {
		return false, err
	}
	other, err := others.get(ctx, f.to)
	if err != nil {
		return false, err
	}
	there, err := other.Describe(ctx, k.ID)
	if isKeyNotFound(err) || there.MultiRegion != nil && there.MultiRegion.Primary == k.Region {
		return false, nil
	}
	if err == nil {
		err = others.follow(ctx, f.to, k, f.dryRun)
	}
	if err != nil {
		return false, clierr.Wrap(err, "region %s: ", f.to)
	}
	return true, nil
}

func (view addedReplicas) write(w io.Writer, quiet bool) {
	isNew := false
	for _, r := range view.Keys {
		isNew = isNew || !r.before.MultiRegion.Has(view.To)
		switch {
		case quiet:
			fmt.Fprintln(w, r.Key)
		case view.DryRun && r.TakenOver:
			fmt.Fprintf(w, "would take over the copy of key %s in %s\n", r.Key, view.To)
		case view.DryRun:
			fmt.Fprintf(w, "would replicate key %s to %s\n", r.Key, view.To)
		default:
			r.write(w, view.To)
		}
	}
	switch {
	case quiet:
	case view.DryRun:
		fmt.Fprintln(w, "nothing was done")
	case isNew:
		fmt.Fprintf(w, "applications need a user in %s too; to copy one: meridian user export USER --to %s\n",
			view.To, view.To)
	}
}

func (r *addedReplica) write(w io.Writer, region string) {
	versions := cliout.FormatCount(uint64(r.Versions), "version", "versions")
	fmt.Fprintf(w, "key %s is replicated to %s: %s, %s\n", r.Key, region, r.State, versions)
	if len(r.AliasConflicts) > 0 {
		fmt.Fprintf(w, "! In %s, these aliases still name other keys: %s\n",
			region, cliout.Printable(strings.Join(r.AliasConflicts, ", ")))
	}
	enable := fmt.Sprintf("meridian key enable %s --here --region %s", r.Key, region)
	switch {
	case r.State == "PendingDeletion":
		fmt.Fprintf(w, "! The replica does not decrypt. To cancel its deletion: "+
			"meridian key undelete %s --here --region %s\n",
			r.Key, region)
	case r.State != "Disabled":
	case isBlockedByOrder(r.before.MultiRegion):
		fmt.Fprintln(w, "! The key is disabled everywhere. To enable it:",
			liftOrderCommand(r.Key, r.before.MultiRegion))
	case r.before.State == "Disabled", r.before.MultiRegion.Has(region), r.TakenOver:
		fmt.Fprintln(w, "! The replica is disabled. To enable it:", enable)
	default:
		fmt.Fprintln(w, "! The replica starts disabled. That happens if the key has a key policy, "+
			"because user ids are regional.")
		fmt.Fprintf(w, "  to review the policy: meridian key policy get %s --region %s\n", r.Key, region)
		fmt.Fprintln(w, "  to enable the replica:", enable)
	}
}
