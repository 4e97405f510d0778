package key

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"meridian/cluster/api/protocol"
	"meridian/cluster/wait"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// promotedKeys is the result of `meridian key promote`.
type promotedKeys struct {
	Primary string         `json:"primary_region"`
	Keys    []*promotedKey `json:"keys"` // without the keys that were not promoted
	DryRun  bool           `json:"dry_run"`
}

type promotedKey struct {
	Key      string             `json:"key_id"`
	Regions  []kms.RegionResult `json:"regions"`            // whether each other region follows the new primary region
	Removed  []string           `json:"removed,omitempty"`  // the regions that the key no longer lists
	Detached bool               `json:"detached,omitempty"` // a removed region's copy is now a key of its own
}

type promoteFlags struct {
	lost                         []string
	all, keepDifferences, dryRun bool

	// isStalled is set once a key has not reached a region in time. The remaining keys then do not wait.
	isStalled atomic.Bool
}

const (
	// deliveryTimeout is how long a promotion waits for a key's versions to reach its other regions. It exceeds the
	// leader's longest delay between two attempts.
	deliveryTimeout      = 35 * time.Second
	deliveryPollInterval = 100 * time.Millisecond
)

func newKeyPromoteCommand(v *cli.APICommand) *cobra.Command {
	var f promoteFlags
	c := &cobra.Command{
		Use:   "promote KEY|--all",
		Short: "Make this region the primary region of a replicated key",
		Long: `Makes the region that the command calls (--region) the key's primary region, and
tells the key's other regions, the old primary region first. That needs an access
key for each of them. A region is done once it holds every version of the key.
The command can be repeated.

Encrypting and decrypting never need a promotion. Rotating, --everywhere, and
adding or removing replicas do, once the primary region is gone.

The command fails for a key that a restored region serves, while this region has
taken it out of use or has another key policy for it.

Every region of the key must respond, except those that --lost names. They are
removed from the key. If one returns, add it again with
"meridian key replica add --all --to REGION --take-over".`,
		Example: `  meridian key promote alias/payments --region cn-local-2
  meridian key promote --all --lost cn-local-1 --region cn-local-2`,
		Args:              keyOrAll(&f.all),
		ValidArgsFunction: v.CompleteKeys,
	}
	c.RunE = v.Run(func(ctx context.Context, s *cli.Session, args []string) error {
		others := newRegionSessions(v, s)
		defer others.close()
		return f.run(ctx, s, others, args)
	})
	c.Flags().BoolVar(&f.all, "all", false, "promote every key that this region shares with another")
	c.Flags().StringSliceVar(&f.lost, "lost", nil,
		"remove this `REGION` from the key without asking it; may be repeated")
	addKeepDifferencesFlag(c, &f.keepDifferences)
	cli.AddDryRun(c, &f.dryRun)
	_ = c.RegisterFlagCompletionFunc("lost", v.Complete(otherRegions)) // fails only for an unknown flag
	return c
}

func (f *promoteFlags) run(ctx context.Context, s *cli.Session, others *regionSessions, args []string) error {
	// A key whose other regions are all removed still matches, so that the command can be repeated.
	keys, err := selectKeys(ctx, s, args, func(k kms.Key) bool { return k.MultiRegion.Has(k.Region) })
	if err == nil && !s.Explain {
		err = f.check(ctx, s, keys)
	}
	if err != nil {
		return err
	}
	check := newCopyCheck(ctx, s, others, f.keepDifferences)
	promoted, err := forEachKey(ctx, s, keys, func(k kms.Key) (*promotedKey, error) {
		followers, _ := f.splitRegions(k)
		for _, region := range followers {
			if err := check.restoredCopy(ctx, k, region); err != nil {
				return nil, err
			}
		}
		return f.promote(ctx, s, others, k)
	})
	view := promotedKeys{keys[0].Region, promoted, f.dryRun}
	return printEach(s, view, len(promoted), err, func(w io.Writer) { view.write(w, s.Quiet) })
}

// check returns an error if there is nothing to promote, or if --lost names a wrong region.
func (f *promoteFlags) check(ctx context.Context, s *cli.Session, keys []kms.Key) error {
	switch {
	case len(keys) == 0:
		return clierr.Fail(clierr.ExitNotFound, errors.New("this region has no replicated keys"))
	case keys[0].MultiRegion == nil:
		return fmt.Errorf("key %s has never been replicated, so %s is its only region", keys[0].ID, keys[0].Region)
	case slices.Contains(f.lost, keys[0].Region):
		return clierr.UsageError("--lost %s names the region that would be promoted: pass --region with a region "+
			"that remains", keys[0].Region)
	}
	for _, region := range f.lost {
		if slices.ContainsFunc(keys, func(k kms.Key) bool { return k.MultiRegion.Has(region) }) {
			continue
		}
		if err := checkRegionIsKnown(ctx, s, region); err != nil {
			return clierr.Wrap(err, "--lost: ")
		}
	}
	return nil
}

// promote makes the session's region the primary region of one key. It stops if the old primary region cannot be told,
// because the key would then have two. Any other region that cannot be told is reported, with an error.
func (f *promoteFlags) promote(
	ctx context.Context, s *cli.Session, others *regionSessions, k kms.Key,
) (*promotedKey, error) {
	if err := f.promoteHere(ctx, s, k, true); err != nil {
		return nil, err
	}
	followers, removed := f.splitRegions(k)
	result := &promotedKey{Key: k.ID, Regions: []kms.RegionResult{}, Removed: removed}
	result.Detached = !k.MultiRegion.Has(k.Region)
	for _, region := range followers {
		_, err := others.follow(ctx, region, k, f.dryRun)
		if err != nil && region == k.MultiRegion.Primary {
			return nil, clierr.Wrap(err, "the key was not promoted, because its primary region %s was not told: ",
				region)
		}
		result.Regions = append(result.Regions, followResult(region, err))
	}
	if !f.dryRun {
		if err := f.promoteHere(ctx, s, k, false); err != nil {
			return nil, clierr.Wrap(err, "the promotion is not finished (run the same command again): ")
		}
		if err := f.awaitVersions(ctx, s, result); err != nil {
			return nil, clierr.Wrap(err, "the key is promoted, but its other regions could not be checked: ")
		}
	}
	return result, cli.CheckAllDone(result.Regions, "the key cannot rotate until you repeat the command successfully")
}

// awaitVersions waits until the regions that follow the new primary region hold all its versions. It corrects the
// result of each region that does not.
func (f *promoteFlags) awaitVersions(ctx context.Context, s *cli.Session, result *promotedKey) error {
	following := map[string]*kms.RegionResult{}
	for i, r := range result.Regions {
		if r.Result == protocol.OrderDone {
			following[r.Region] = &result.Regions[i]
		}
	}
	deadline := time.Now().Add(deliveryTimeout)
	for len(following) > 0 {
		k, _, err := s.DescribeReplicas(ctx, result.Key)
		if err != nil {
			return err
		}
		isWaiting := false
		for _, r := range k.Replicas {
			if region := following[r.RegionId]; region != nil {
				region.Result = deliveryResult(r.Problem)
				region.Reason = r.Reason
				isWaiting = isWaiting || region.Result == protocol.OrderUnknown
			}
		}
		if !isWaiting {
			return nil
		}
		if f.isStalled.Load() || time.Now().After(deadline) {
			f.isStalled.Store(true)
			return nil
		}
		if err := wait.Sleep(ctx, deliveryPollInterval, nil); err != nil {
			return err
		}
	}
	return nil
}

// deliveryResult returns the result of a promotion in a region that has this problem afterwards.
func deliveryResult(problem protocol.ReplicaProblem) protocol.OrderResult {
	switch problem {
	case protocol.ReplicaLacksKey, protocol.ReplicaLacksVersion,
		protocol.ReplicaUnreachable, protocol.ReplicaLocalFault:
		return protocol.OrderUnknown
	case protocol.ReplicaRefused, protocol.ReplicaOtherPrimary:
		return protocol.OrderRefused
	}
	return protocol.OrderDone
}

// promoteHere calls UpdatePrimaryRegion in the region that described the key.
func (f *promoteFlags) promoteHere(ctx context.Context, s *cli.Session, k kms.Key, dryRun bool) error {
	change := kms.ReplicaChange{KeyID: k.ID, Region: describingRegion(k), DryRun: dryRun}
	return s.UpdatePrimaryRegion(ctx, change, f.lost...)
}

// splitRegions divides the other regions of a key into those that must follow the new primary region, with the old one
// first, and those that the promotion removes. Both are empty for the copy in a removed region.
func (f *promoteFlags) splitRegions(k kms.Key) (followers, removed []string) {
	if !k.MultiRegion.Has(k.Region) {
		return nil, nil
	}
	for _, region := range k.MultiRegion.Regions {
		switch {
		case region == k.Region:
		case slices.Contains(f.lost, region):
			removed = append(removed, region)
		case region == k.MultiRegion.Primary:
			followers = slices.Insert(followers, 0, region)
		default:
			followers = append(followers, region)
		}
	}
	return followers, removed
}

func followResult(region string, err error) kms.RegionResult {
	switch {
	case err == nil:
		return kms.RegionResult{Region: region, Result: protocol.OrderDone}
	case clierr.ExitCode(err) == clierr.ExitUnavailable:
		return kms.RegionResult{Region: region, Result: protocol.OrderUnknown, Reason: err.Error()}
	}
	return kms.RegionResult{Region: region, Result: protocol.OrderRefused, Reason: err.Error()}
}

func (view promotedKeys) write(w io.Writer, quiet bool) {
	var removed []string
	for _, k := range view.Keys {
		if quiet {
			fmt.Fprintln(w, k.Key)
			continue
		}
		k.write(w, view.Primary, view.DryRun)
		removed = append(removed, k.Removed...)
	}
	if view.DryRun && !quiet {
		fmt.Fprintln(w, "nothing was done")
		return
	}
	slices.Sort(removed)
	for _, region := range slices.Compact(removed) {
		fmt.Fprintf(w, "! %s still holds the current versions. If it may be in the wrong hands, rotate these keys.\n",
			region)
		fmt.Fprintf(w, "  to add it again: meridian key replica add --all --to %s --take-over --region %s\n",
			region, view.Primary)
	}
}

func (k *promotedKey) write(w io.Writer, primary string, dryRun bool) {
	is := "is"
	if dryRun {
		is = "would be"
	}
	fmt.Fprintf(w, "%s %s the primary region of key %s\n", primary, is, k.Key)
	cli.WriteRegionResults(w, slices.DeleteFunc(slices.Clone(k.Regions), func(r kms.RegionResult) bool {
		return dryRun && r.Result == protocol.OrderDone
	}))
	if k.Detached {
		fmt.Fprintf(w, "! %s had been removed from the key, so its copy %s independent of the other regions\n",
			primary, is)
	}
	for _, region := range k.Removed {
		fmt.Fprintf(w, "  %s %s removed\n", region, is)
	}
}
