package user

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/ramclient"
)

// warnOtherRegions tells the user to repeat command in each of the regions. It ignores --quiet, because a leaked secret
// still works there.
func warnOtherRegions(s *cli.Session, regions []string, command string) {
	for _, region := range regions {
		fmt.Fprintln(s.Err, cliout.Printable(
			"Region "+region+" may have the same access key and is not affected by this command. "+
				"To change it too: meridian "+command+
				" --region "+region,
		))
	}
}

// listAccessKeys returns the access keys of a user, or of the caller if user is empty, without their last use (see
// addLastUse). Under --explain-api it returns one placeholder key.
func listAccessKeys(ctx context.Context, s *cli.Session, user string) ([]ramclient.AccessKey, error) {
	var body struct {
		AccessKeys struct{ AccessKey []ramclient.AccessKeyResponse }
	}
	_, err := s.CallRAM(ctx, protocol.ActionListAccessKeys, ramclient.UserParams(user, nil), &body)
	if s.Explain {
		return []ramclient.AccessKey{{ID: cli.Placeholder("AccessKeyId", protocol.ActionListAccessKeys), User: user}}, err
	}
	view := func(k ramclient.AccessKeyResponse) ramclient.AccessKey { return k.View(user) }
	return mapSlice(body.AccessKeys.AccessKey, view), err
}

// maxConcurrentCalls bounds the goroutines of forEachConcurrently.
const maxConcurrentCalls = 8

// forEachConcurrently calls f for each index from 0 to n-1, at most maxConcurrentCalls at a time. It waits for all
// calls and returns the first error, which also cancels the context of the other calls.
func forEachConcurrently(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentCalls)
	for i := range n {
		group.Go(func() error { return f(groupCtx, i) })
	}
	return group.Wait()
}

// listAllAccessKeys returns every access key that the caller may see. A caller who may not list users gets only its own
// keys. Users that are deleted meanwhile, or whose keys the caller may not list, are skipped.
func listAllAccessKeys(ctx context.Context, s *cli.Session) ([]ramclient.AccessKey, error) {
	all, err := listUsers(ctx, s.Probe())
	switch {
	case cli.IsPermissionDenied(err):
		return listAccessKeys(ctx, s, "")
	case err != nil:
		return nil, err
	case s.Explain:
		return listAccessKeys(ctx, s, cli.Placeholder("UserName", protocol.ActionListUsers))
	}
	lists := make([][]ramclient.AccessKey, len(all))
	err = forEachConcurrently(ctx, len(all), func(ctx context.Context, i int) (err error) {
		lists[i], err = listAccessKeys(ctx, s.Probe(), all[i].Name)
		if cli.IsPermissionDenied(err) {
			return nil
		}
		return ignoreNotFound(err)
	})
	return append([]ramclient.AccessKey{}, slices.Concat(lists...)...), err
}

// listVisibleAccessKeys returns the access keys of a user, or all that the caller may see if user is empty.
func listVisibleAccessKeys(ctx context.Context, s *cli.Session, user string) ([]ramclient.AccessKey, error) {
	if user == "" {
		return listAllAccessKeys(ctx, s)
	}
	return listAccessKeys(ctx, s, user)
}

// findAccessKey searches listVisibleAccessKeys for an id, because RAM has no action that maps an id to its user. Under
// --explain-api it finds any id.
func findAccessKey(ctx context.Context, s *cli.Session, user, id string) (ramclient.AccessKey, error) {
	all, err := listVisibleAccessKeys(ctx, s, user)
	if err != nil {
		return ramclient.AccessKey{}, err
	}
	if s.Explain {
		return ramclient.AccessKey{ID: id, User: all[0].User}, nil
	}
	if i := slices.IndexFunc(all, func(k ramclient.AccessKey) bool { return k.ID == id }); i >= 0 {
		return all[i], nil
	}
	// The error does not quote id, because the user may have typed the secret by mistake.
	return ramclient.AccessKey{}, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
		"no access key with that id belongs to %s; to list access keys: meridian ak list. The root access key is in "+
			"the configuration",
		cmp.Or(user, "a user whose access keys you may list")))
}

// addLastUse fills in when each access key was last used. It leaves the fields empty if the caller lacks the permission
// to ask, or if the key no longer exists.
func addLastUse(ctx context.Context, s *cli.Session, keys []ramclient.AccessKey) error {
	return forEachConcurrently(ctx, len(keys), func(ctx context.Context, i int) error {
		var body struct {
			AccessKeyLastUsed struct{ LastUsedDate, KnownSince string }
			SilentNodes       struct{ NodeId []string }
		}
		k := &keys[i]
		_, err := s.Probe().CallRAM(ctx, protocol.ActionGetAccessKeyLastUsed, k.Params(), &body)
		if cli.IsPermissionDenied(err) {
			return nil
		}
		k.LastUsed = body.AccessKeyLastUsed.LastUsedDate
		k.KnownSince = body.AccessKeyLastUsed.KnownSince
		k.UnreachableNodes = body.SilentNodes.NodeId
		return ignoreNotFound(err)
	})
}
