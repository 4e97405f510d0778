package replicas

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// maxConcurrentKeys is how many keys a command with --all works on at a time.
const maxConcurrentKeys = 8

// List returns the replicated keys that match, with only their id, state, regions and pairing. Under
// --explain-api, it returns one placeholder.
func List(ctx context.Context, s *cli.Session, q kms.ReplicaQuery, match func(kms.Key) bool) ([]kms.Key, error) {
	all, info, err := s.ReplicatedKeys(ctx, q)
	if s.Explain {
		return []kms.Key{{ID: kms.Placeholder("KeyId", protocol.ActionListReplicatedKeys)}}, err
	}
	var keys []kms.Key
	for _, r := range all {
		k := kms.Key{ID: r.KeyId, State: r.KeyState, MultiRegion: r.MultiRegion, Pairing: r.Pairing, ResponseInfo: info}
		if match(k) {
			keys = append(keys, k)
		}
	}
	return keys, err
}

// ForEach calls do for every key, several at a time, and returns the results that are not nil, in the order of the
// keys. A key may have both a result and an error. The error of a single key is returned as it is. With more keys, each
// error is printed when it occurs, and the returned error counts them.
func ForEach[T any](
	ctx context.Context, s *cli.Session, keys []kms.Key, do func(kms.Key) (*T, error),
) ([]*T, error) {
	results := make([]*T, len(keys))
	var mu sync.Mutex // guards failures and stderr
	var failures []error
	var group errgroup.Group
	group.SetLimit(maxConcurrentKeys)
	for i, k := range keys {
		if ctx.Err() != nil {
			break
		}
		group.Go(func() (err error) {
			results[i], err = do(k)
			if err != nil && len(keys) > 1 && ctx.Err() == nil {
				mu.Lock()
				defer mu.Unlock()
				failures = append(failures, err)
				fmt.Fprintf(s.Err, "meridian: key %s: %s\n", k.ID, cliout.Printable(err.Error()))
			}
			return err
		})
	}
	err := group.Wait()
	results = slices.DeleteFunc(results, func(r *T) bool { return r == nil })
	switch {
	case ctx.Err() != nil:
		err = ctx.Err()
	case len(failures) > 0:
		err = clierr.Fail(clierr.ExitCode(err), fmt.Errorf(
			"%d of %d keys are not done; the command can be repeated", len(failures), len(keys)))
	}
	return results, err
}
