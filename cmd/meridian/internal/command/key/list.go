package key

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/kms"
)

// describeAllKeys describes every key of the region, without aliases. It uses Meridian's bulk action DescribeKeys. If
// the server rejects that action, it falls back to describeKeysOneByOne, whose result may have zero or partial entries.
func describeAllKeys(ctx context.Context, s *cli.Session) ([]kms.Key, error) {
	described, err := kms.Collect(s.Probe().DescribeKeys(ctx))
	// Older nodes and other services use various error codes for an unknown action or API version, so every 4xx status
	// except throttling triggers the fallback.
	apiErr, ok := errors.AsType[*client.Error](err)
	if ok && apiErr.Status/100 == 4 && apiErr.Status != http.StatusTooManyRequests {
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

// keyList is the result of `meridian key list`.
type keyList struct {
	Keys  []kms.Key `json:"keys"`
	Total int       `json:"total"`
}
