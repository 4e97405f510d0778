package key

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/client"
	"meridian/cmd/meridian/internal/cli"
)

// allKeys describes the keys of the region, without their aliases.
func allKeys(ctx context.Context, s *cli.Session) ([]cli.Key, error) {
	keys, err := s.DescribeKeys(ctx)
	// Older nodes and other services have codes of their own for an action or a version that they do not know.
	if refused, ok := errors.AsType[*client.Error](err); ok && refused.Status/100 == 4 && refused.Status != http.StatusTooManyRequests {
		return describeEach(ctx, s)
	}
	return keys, err
}

// describeWorkers bounds the calls that describeEach makes at once.
const describeWorkers = 8

// describeEach is allKeys by the KMS API alone, whose list has only ids. A key
// that went away meanwhile is left empty, one that may not be described has its id.
func describeEach(ctx context.Context, s *cli.Session) ([]cli.Key, error) {
	keys := []cli.Key{}
	err := s.EachKey(ctx, func(id, arn string) bool {
		keys = append(keys, cli.Key{ID: id, ARN: arn, Aliases: []string{}})
		return true
	})
	if err != nil {
		return nil, err
	}
	workers, working := errgroup.WithContext(ctx)
	workers.SetLimit(describeWorkers)
	for i := range keys {
		workers.Go(func() error {
			k, err := s.Describe(working, keys[i].ID)
			switch {
			case err == nil:
				keys[i] = k
			case cli.ExitOf(err) == cli.ExitNotFound:
				keys[i] = cli.Key{}
			case !cli.Forbidden(err):
				return err
			}
			return nil
		})
	}
	err = workers.Wait()
	return keys, cmp.Or(context.Cause(ctx), err)
}

// keyList is the result of `meridian key list`.
type keyList struct {
	Keys  []cli.Key `json:"keys"`
	Total int       `json:"total"`
}
