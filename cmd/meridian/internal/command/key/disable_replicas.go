package key

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// replicaCheck returns the step that follows "key disable" for each key. In a dry run, that step only warns.
func replicaCheck(ctx context.Context, s *cli.Session, scope scopeFlags, dryRun bool) func(*cli.SetKey) error {
	regionNames := sync.OnceValues(func() (kms.RegionNames, error) { return s.RegionNames(ctx) })
	return func(k *cli.SetKey) error {
		if !scope.appliesToPair(k.Key) || !k.Key.IsShared() || cli.IsDeletedEverywhere(k.Key) {
			return nil
		}
		names, err := regionNames()
		if err != nil {
			return clierr.Wrap(err, "cannot tell whether key %s has replicas outside its pair: ", k.ID)
		}
		err = checkReplicasDisabled(ctx, k.Session, k.Key, names.Partner.RegionID)
		if err != nil && dryRun {
			s.WarnAlways("this command affects only the pair, and would exit with code 5: %v", err)
			return nil
		}
		return err
	}
}

// checkReplicasDisabled follows the disable of a key in its pair. It fails with ExitUnavailable unless each replica in a
// third region reports that it does not serve the key, and names the commands that stop the others.
func checkReplicasDisabled(ctx context.Context, s *cli.Session, k kms.Key, partner string) error {
	serving := slices.DeleteFunc(slices.Clone(k.MultiRegion.Regions), func(region string) bool {
		return region == k.Region || region == partner
	})
	if len(serving) == 0 {
		return nil
	}
	described, _, err := s.Probe().DescribeReplicas(ctx, k.ID)
	if err != nil {
		s.WarnAlways("cannot ask the replicas of key %s: %v", k.ID, err)
	}
	homeCanDisable := k.Pairing.Home == k.Region
	for _, r := range described.Replicas {
		if r.KeyState != "" && r.KeyState != protocol.StateEnabled {
			serving = slices.DeleteFunc(serving, func(region string) bool { return region == r.RegionId })
		}
		homeCanDisable = homeCanDisable || r.RegionId == k.Pairing.Home && r.KeyState != ""
	}
	if len(serving) == 0 {
		return nil
	}
	var commands []string
	for _, region := range serving {
		commands = append(commands, "meridian key disable "+k.ID+" --here --region "+region)
	}
	advice := "as an administrator of each region: " + strings.Join(commands, "; ")
	if homeCanDisable && !s.AwaitsRejoin() {
		advice = fmt.Sprintf("with the permission %s: meridian key disable %s --everywhere --region %s; or %s",
			protocol.PermissionReplicateKey, k.ID, k.Pairing.Home, advice)
	}
	return clierr.Fail(clierr.ExitUnavailable, fmt.Errorf("key %s may still serve in %s, outside its pair. Disable it "+
		"there, %s", k.ID, strings.Join(serving, ", "), advice))
}
