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
)

// accessKey is an access key as the command line shows it.
type accessKey struct {
	ID           string   `json:"access_key_id"`
	User         string   `json:"user,omitempty"` // absent: the caller
	Status       string   `json:"status"`         // Active, Inactive
	Created      string   `json:"created"`
	Ends         string   `json:"ends,omitempty"`
	MinSignature string   `json:"min_signature"`
	ExportedTo   []string `json:"exported_to,omitempty"`
	ImportedFrom string   `json:"imported_from,omitempty"`
	LastUsed     string   `json:"last_used,omitempty"`
	KnownSince   string   `json:"known_since,omitempty"`  // an earlier use may be forgotten
	SilentNodes  []string `json:"silent_nodes,omitempty"` // they may know of a later one
}

// travels is what RAM's answers tell about an access key and other regions.
type travels struct {
	ExportedTo   struct{ RegionId []string }
	ImportedFrom string
}

func (k accessKey) params() map[string]string {
	return ofUser(k.User, map[string]string{"UserAccessKeyId": k.ID})
}

// elsewhere are the other regions that may have it.
func (k accessKey) elsewhere() []string {
	if k.ImportedFrom == "" || slices.Contains(k.ExportedTo, k.ImportedFrom) {
		return k.ExportedTo
	}
	return append([]string{k.ImportedFrom}, k.ExportedTo...)
}

// warnElsewhere names the regions in which a verb has to be typed too. It is never quiet: a leaked secret works there.
func warnElsewhere(s *cli.Session, regions []string, verb string) {
	for _, region := range regions {
		fmt.Fprintln(s.Err, cli.Printable("Region "+region+" may have the same access key, and is not changed by this: meridian "+verb+" --region "+region))
	}
}

func (k accessKey) lastUse() string {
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
	if len(k.SilentNodes) > 0 {
		text += " (no answer from " + strings.Join(k.SilentNodes, ", ") + ")"
	}
	return text
}

// accessKeysOf lists those of a user; without a name, the caller's.
func accessKeysOf(ctx context.Context, s *cli.Session, user string) ([]accessKey, error) {
	type item struct {
		AccessKeyId, Status, CreateDate, ExpireDate, MinSignature string
		travels
	}
	var answer struct{ AccessKeys struct{ AccessKey []item } }
	_, err := s.CallRAM(ctx, protocol.ActionListAccessKeys, ofUser(user, nil), &answer)
	if s.Explain {
		return []accessKey{{ID: cli.Told("AccessKeyId", protocol.ActionListAccessKeys), User: user}}, err
	}
	return each(answer.AccessKeys.AccessKey, func(k item) accessKey {
		return accessKey{
			ID: k.AccessKeyId, User: user, Status: k.Status, Created: k.CreateDate, Ends: k.ExpireDate, MinSignature: k.MinSignature,
			ExportedTo: k.ExportedTo.RegionId, ImportedFrom: k.ImportedFrom,
		}
	}), err
}

// workers bounds the calls that are made at once.
const workers = 8

// forEach calls f with each index below n, until one fails.
func forEach(ctx context.Context, n int, f func(ctx context.Context, i int) error) error {
	group, working := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for i := range n {
		group.Go(func() error { return f(working, i) })
	}
	return group.Wait()
}

// allAccessKeys lists those that the caller may see: one who may not list users has its own.
func allAccessKeys(ctx context.Context, s *cli.Session) ([]accessKey, error) {
	all, err := allUsers(ctx, s)
	switch {
	case cli.Forbidden(err):
		return accessKeysOf(ctx, s, "")
	case err != nil:
		return nil, err
	case s.Explain:
		return accessKeysOf(ctx, s, cli.Told("UserName", protocol.ActionListUsers))
	}
	lists := make([][]accessKey, len(all))
	err = forEach(ctx, len(all), func(ctx context.Context, i int) (err error) {
		lists[i], err = accessKeysOf(ctx, s, all[i].Name)
		if cli.Forbidden(err) {
			return nil
		}
		return unlessGone(err)
	})
	return append([]accessKey{}, slices.Concat(lists...)...), err
}

// visibleAccessKeys are those of a user, or all without a name.
func visibleAccessKeys(ctx context.Context, s *cli.Session, user string) ([]accessKey, error) {
	if user == "" {
		return allAccessKeys(ctx, s)
	}
	return accessKeysOf(ctx, s, user)
}

// findAccessKey looks among visibleAccessKeys: no action of RAM goes from an id to its user.
func findAccessKey(ctx context.Context, s *cli.Session, user, id string) (accessKey, error) {
	all, err := visibleAccessKeys(ctx, s, user)
	if err != nil {
		return accessKey{}, err
	}
	if s.Explain {
		return accessKey{ID: id, User: all[0].User}, nil
	}
	if i := slices.IndexFunc(all, func(k accessKey) bool { return k.ID == id }); i >= 0 {
		return all[i], nil
	}
	// What was typed is not repeated: it may be the secret.
	return accessKey{}, cli.Fail(cli.ExitNotFound, fmt.Errorf("that is the id of no access key of %s; those there are: meridian ak list. The root's is in the configuration",
		cmp.Or(user, "a user whose access keys you may list")))
}

// addLastUse asks when access keys were used. It stays unknown to a caller who may not ask.
func addLastUse(ctx context.Context, s *cli.Session, keys []accessKey) error {
	return forEach(ctx, len(keys), func(ctx context.Context, i int) error {
		var answer struct {
			AccessKeyLastUsed struct{ LastUsedDate, KnownSince string }
			SilentNodes       struct{ NodeId []string }
		}
		k := &keys[i]
		_, err := s.CallRAM(ctx, protocol.ActionGetAccessKeyLastUsed, k.params(), &answer)
		if cli.Forbidden(err) {
			return nil
		}
		k.LastUsed = answer.AccessKeyLastUsed.LastUsedDate
		k.KnownSince = answer.AccessKeyLastUsed.KnownSince
		k.SilentNodes = answer.SilentNodes.NodeId
		return unlessGone(err)
	})
}
