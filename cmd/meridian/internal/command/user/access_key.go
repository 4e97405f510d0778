package user

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// accessKey is an access key as the command line shows it.
type accessKey struct {
	ID               string   `json:"access_key_id"`
	User             string   `json:"user,omitempty"` // empty means the caller
	Status           string   `json:"status"`         // Active, Inactive
	Created          string   `json:"created"`
	Expires          string   `json:"ends,omitempty"`
	MinSignature     string   `json:"min_signature"`
	ExportedTo       []string `json:"exported_to,omitempty"`
	ImportedFrom     string   `json:"imported_from,omitempty"`
	LastUsed         string   `json:"last_used,omitempty"`
	KnownSince       string   `json:"known_since,omitempty"`  // uses before this time may be missing
	UnreachableNodes []string `json:"silent_nodes,omitempty"` // may know of a later use
}

// ramKeyRegions holds the response fields that name the regions to or from which an access key was copied.
type ramKeyRegions struct {
	ExportedTo   struct{ RegionId []string }
	ImportedFrom string
}

// params returns the request parameters that identify the access key.
func (k accessKey) params() map[string]string {
	return userParams(k.User, map[string]string{"UserAccessKeyId": k.ID})
}

// otherRegions returns the regions that may hold a copy of the access key: its source and its export destinations.
func (k accessKey) otherRegions() []string {
	if k.ImportedFrom == "" || slices.Contains(k.ExportedTo, k.ImportedFrom) {
		return k.ExportedTo
	}
	return append([]string{k.ImportedFrom}, k.ExportedTo...)
}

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

// lastUseText describes when the access key was last used, and names the nodes that could not be asked.
func (k accessKey) lastUseText() string {
	text := k.LastUsed
	switch {
	case text != "":
	case k.KnownSince == "":
		return "unknown"
	case k.KnownSince > k.Created:
		text = "not since " + k.KnownSince
	default:
		text = "never"
	}
	if len(k.UnreachableNodes) > 0 {
		text += " (no response from " + strings.Join(k.UnreachableNodes, ", ") + ")"
	}
	return text
}

// listAccessKeys returns the access keys of a user, or of the caller if user is empty, without their last use (see
// addLastUse). Under --explain-api it returns one placeholder key.
func listAccessKeys(ctx context.Context, s *cli.Session, user string) ([]accessKey, error) {
	type item struct {
		AccessKeyId, Status, CreateDate, ExpireDate, MinSignature string
		ramKeyRegions
	}
	var body struct{ AccessKeys struct{ AccessKey []item } }
	_, err := s.CallRAM(ctx, protocol.ActionListAccessKeys, userParams(user, nil), &body)
	if s.Explain {
		return []accessKey{{ID: cli.Placeholder("AccessKeyId", protocol.ActionListAccessKeys), User: user}}, err
	}
	return mapSlice(body.AccessKeys.AccessKey, func(k item) accessKey {
		return accessKey{
			ID:           k.AccessKeyId,
			User:         user,
			Status:       k.Status,
			Created:      k.CreateDate,
			Expires:      k.ExpireDate,
			MinSignature: k.MinSignature,
			ExportedTo:   k.ExportedTo.RegionId,
			ImportedFrom: k.ImportedFrom,
		}
	}), err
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
func listAllAccessKeys(ctx context.Context, s *cli.Session) ([]accessKey, error) {
	all, err := listUsers(ctx, s)
	switch {
	case cli.IsPermissionDenied(err):
		return listAccessKeys(ctx, s, "")
	case err != nil:
		return nil, err
	case s.Explain:
		return listAccessKeys(ctx, s, cli.Placeholder("UserName", protocol.ActionListUsers))
	}
	lists := make([][]accessKey, len(all))
	err = forEachConcurrently(ctx, len(all), func(ctx context.Context, i int) (err error) {
		lists[i], err = listAccessKeys(ctx, s, all[i].Name)
		if cli.IsPermissionDenied(err) {
			return nil
		}
		return ignoreNotFound(err)
	})
	return append([]accessKey{}, slices.Concat(lists...)...), err
}

// listVisibleAccessKeys returns the access keys of a user, or all that the caller may see if user is empty.
func listVisibleAccessKeys(ctx context.Context, s *cli.Session, user string) ([]accessKey, error) {
	if user == "" {
		return listAllAccessKeys(ctx, s)
	}
	return listAccessKeys(ctx, s, user)
}

// findAccessKey searches listVisibleAccessKeys for an id, because RAM has no action that maps an id to its user. Under
// --explain-api it finds any id.
func findAccessKey(ctx context.Context, s *cli.Session, user, id string) (accessKey, error) {
	all, err := listVisibleAccessKeys(ctx, s, user)
	if err != nil {
		return accessKey{}, err
	}
	if s.Explain {
		return accessKey{ID: id, User: all[0].User}, nil
	}
	if i := slices.IndexFunc(all, func(k accessKey) bool { return k.ID == id }); i >= 0 {
		return all[i], nil
	}
	// The error does not quote id, because the user may have typed the secret by mistake.
	return accessKey{}, clierr.Fail(clierr.ExitNotFound, fmt.Errorf(
		"no access key with that id belongs to %s; to list access keys: meridian ak list. The root access key is in "+
			"the configuration",
		cmp.Or(user, "a user whose access keys you may list")))
}

// addLastUse fills in when each access key was last used. It leaves the fields empty if the caller lacks the permission
// to ask, or if the key no longer exists.
func addLastUse(ctx context.Context, s *cli.Session, keys []accessKey) error {
	return forEachConcurrently(ctx, len(keys), func(ctx context.Context, i int) error {
		var body struct {
			AccessKeyLastUsed struct{ LastUsedDate, KnownSince string }
			SilentNodes       struct{ NodeId []string }
		}
		k := &keys[i]
		_, err := s.CallRAM(ctx, protocol.ActionGetAccessKeyLastUsed, k.params(), &body)
		if cli.IsPermissionDenied(err) {
			return nil
		}
		k.LastUsed = body.AccessKeyLastUsed.LastUsedDate
		k.KnownSince = body.AccessKeyLastUsed.KnownSince
		k.UnreachableNodes = body.SilentNodes.NodeId
		return ignoreNotFound(err)
	})
}
