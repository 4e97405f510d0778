package key

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// This file lists the keys of a server that lacks the action ScanKeys. It holds them all in memory.

// mayBeUnknownAction reports whether an error may say that the server lacks an action. Older nodes and other services
// use various error codes for an unknown action or API version, so every 4xx status except throttling counts.
func mayBeUnknownAction(err error) bool {
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && apiErr.Status/100 == 4 && apiErr.Status != http.StatusTooManyRequests
}

// collectKeys returns every key of the region with its aliases. A key that the caller may not describe has only its id
// and ARN. onWithheld is told if the caller may not list aliases.
func collectKeys(ctx context.Context, s *cli.Session, onWithheld func(permission string)) ([]kms.Key, error) {
	keys, err := describeAllKeys(ctx, s)
	if err != nil {
		return nil, err
	}
	aliases := map[string][]string{}
	all, err := kms.Collect(s.Probe().ListAliases(ctx))
	for _, a := range all {
		aliases[a.KeyID] = append(aliases[a.KeyID], a.Name)
	}
	if cli.IsPermissionDenied(err) {
		onWithheld(permissionListAliases)
	} else if err != nil {
		return nil, err
	}
	for i, k := range keys {
		keys[i].Aliases = append(k.Aliases, aliases[k.ID]...)
	}
	return slices.DeleteFunc(keys, func(k kms.Key) bool { return k.ID == "" }), nil
}

// describeAllKeys describes every key of the region, without aliases. It uses Meridian's bulk action DescribeKeys. If
// the server rejects that action, it falls back to describeKeysOneByOne, whose result may have zero or partial entries.
func describeAllKeys(ctx context.Context, s *cli.Session) ([]kms.Key, error) {
	described, err := kms.Collect(s.Probe().DescribeKeys(ctx))
	if mayBeUnknownAction(err) {
		return describeKeysOneByOne(ctx, s)
	}
	keys := []kms.Key{}
	for _, k := range described {
		keys = append(keys, k.Key)
	}
	return keys, err
}

// maxConcurrentDescribes bounds the concurrent calls of describeKeysOneByOne.
const maxConcurrentDescribes = 8

// describeKeysOneByOne lists the key ids and calls DescribeKey for each, using only the standard KMS API. A key that
// was deleted in between yields a zero entry. A key that the caller may not describe has only its id and ARN.
func describeKeysOneByOne(ctx context.Context, s *cli.Session) ([]kms.Key, error) {
	listed, err := kms.Collect(s.ListKeys(ctx))
	if err != nil {
		return nil, err
	}
	keys := make([]kms.Key, len(listed))
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentDescribes)
	for i, k := range listed {
		keys[i] = kms.Key{ID: k.ID, ARN: k.ARN, Aliases: []string{}}
		group.Go(func() error {
			k, err := s.Probe().Describe(groupCtx, keys[i].ID)
			switch {
			case err == nil:
				keys[i] = k
			case clierr.ExitCode(err) == clierr.ExitNotFound:
				keys[i] = kms.Key{}
			case !cli.IsPermissionDenied(err):
				return err
			}
			return nil
		})
	}
	err = group.Wait()
	return keys, cmp.Or(context.Cause(ctx), err)
}
