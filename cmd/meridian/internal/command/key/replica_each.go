package key

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/kms"
)

// maxConcurrentKeys is how many keys a command with --all works on at a time.
const maxConcurrentKeys = 8

// keyOrAll validates the arguments of a command that takes either a key or --all.
func keyOrAll(all *bool) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error {
		switch {
		case *all && len(args) > 0:
			return clierr.UsageError("KEY and --all cannot be used together")
		case !*all && len(args) == 0:
			return clierr.UsageError("name a KEY, or pass --all")
		}
		return cobra.MaximumNArgs(1)(c, args)
	}
}

// selectKeys returns the key in args or, if there is none, the replicated keys that match. Those have only their id,
// state and regions.
func selectKeys(ctx context.Context, s *cli.Session, args []string, match func(kms.Key) bool) ([]kms.Key, error) {
	if len(args) > 0 {
		_, k, err := s.Find(ctx, args[0])
		return []kms.Key{k}, err
	}
	all, info, err := s.ReplicatedKeys(ctx, false)
	if s.Explain {
		return []kms.Key{{ID: kms.Placeholder("KeyId", protocol.ActionListReplicatedKeys)}}, err
	}
	var keys []kms.Key
	for _, r := range all {
		k := kms.Key{ID: r.KeyId, State: r.KeyState, MultiRegion: r.MultiRegion, ResponseInfo: info}
		if match(k) {
			keys = append(keys, k)
		}
	}
	return keys, err
}

// forEachKey calls do for every key, several at a time, and returns the results that are not nil, in the order of the
// keys. A key may have both a result and an error. The error of a single key is returned as it is. With more keys, each
// error is printed when it occurs, and the returned error counts them.
func forEachKey[T any](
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

// printEach prints the result of a command that has used forEachKey, and returns that function's error, failure. It
// prints nothing if no key has a result because of the failure.
func printEach(s *cli.Session, view any, results int, failure error, table func(io.Writer)) error {
	if s.Explain || failure != nil && results == 0 {
		return failure
	}
	if err := s.Value(view, table); err != nil {
		return err
	}
	return failure
}

// regionSessions opens a session for another region when it is first needed. It is safe for concurrent use.
type regionSessions struct {
	command *cli.APICommand
	home    *cli.Session

	mu       sync.Mutex
	sessions map[string]*cli.Session
	failures map[string]error
}

func newRegionSessions(v *cli.APICommand, home *cli.Session) *regionSessions {
	return &regionSessions{command: v, home: home, sessions: map[string]*cli.Session{}, failures: map[string]error{}}
}

func (r *regionSessions) get(ctx context.Context, region string) (*cli.Session, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sessions[region] == nil && r.failures[region] == nil {
		r.sessions[region], r.failures[region] = r.command.OtherRegion(ctx, r.home, region)
	}
	return r.sessions[region], r.failures[region]
}

func (r *regionSessions) close() {
	for region, s := range r.sessions {
		if r.failures[region] == nil {
			s.Client.Close()
		}
	}
}

// follow makes the copy of a key in another region follow the region that described the key. It returns that copy as it
// was, or nil if the region lacks the key. Such a region needs no change, because it accepts the key from any linked
// region.
func (r *regionSessions) follow(ctx context.Context, region string, k kms.Key, dryRun bool) (*kms.Key, error) {
	s, err := r.get(ctx, region)
	if err != nil {
		return nil, err
	}
	before := &kms.Key{ID: k.ID}
	if !s.Explain {
		switch *before, err = s.Probe().Describe(ctx, k.ID); {
		case isKeyNotFound(err):
			return nil, nil
		case err != nil && !cli.IsPermissionDenied(err): // the change itself needs no permission to describe
			return nil, err
		case follows(before, k.Region):
			return before, nil
		}
	}
	return before, s.UpdatePrimaryRegion(ctx, kms.ReplicaChange{KeyID: k.ID, Region: describingRegion(k), DryRun: dryRun})
}

// follows reports whether a copy of a key accepts a region as its primary region.
func follows(k *kms.Key, primary string) bool {
	return k.MultiRegion != nil && k.MultiRegion.Primary == primary
}

// describingRegion returns the region that described a key, or a placeholder under --explain-api.
func describingRegion(k kms.Key) string {
	if k.Region == "" {
		return kms.Placeholder("region", "the first response")
	}
	return k.Region
}
