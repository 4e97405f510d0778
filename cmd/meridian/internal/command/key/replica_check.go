package key

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/cmd/meridian/internal/keyinfo"
	"meridian/cmd/meridian/internal/ramclient"
	"meridian/store/policy"
)

// copyCheck finds the revocations that replication cannot carry to a region that returns: keys that no longer exist
// here, and the regional properties that decide permissions. It is safe for concurrent use.
type copyCheck struct {
	home   *cli.Session
	others *regionSessions
	region string

	policiesUseTags func() (bool, error)
}

func newCopyCheck(ctx context.Context, home *cli.Session, others *regionSessions, region string) *copyCheck {
	policiesUseTags := sync.OnceValues(func() (bool, error) { return anyPolicyUsesTags(ctx, home) })
	return &copyCheck{home: home, others: others, region: region, policiesUseTags: policiesUseTags}
}

// deletedKeys prints the keys that are deleted here, but that the region still holds. It returns an error if any of
// them serves there. It deletes nothing, because the deletion here may have been meant for this region's copy alone.
func (c *copyCheck) deletedKeys(ctx context.Context) error {
	serving := 0
	params := map[string]string{"Region": c.region}
	for {
		var page struct {
			Keys struct {
				Key []struct{ KeyId, KeyState, PrimaryRegion string }
			}
			Marker string
		}
		resp, err := c.home.CallMeridian(ctx, protocol.ActionListRemainingCopies, params, &page)
		if cli.IsUnknownAction(err) {
			c.home.WarnAlways("this region runs an earlier release, and cannot tell whether %s serves keys that were "+
				"deleted here", c.region)
			return nil
		}
		if err != nil {
			return clierr.Wrap(err, "cannot tell whether %s serves keys that were deleted here: ", c.region)
		}
		for _, k := range page.Keys.Key {
			if k.KeyState == "Enabled" {
				serving++
			}
			if k.KeyState != "PendingDeletion" {
				advice := protocol.AdviseOnRemainingCopy(k.KeyId, c.region, resp.Region, k.PrimaryRegion == c.region)
				c.home.WarnAlways("key %s was deleted in %s, but is still %s in %s: %s",
					k.KeyId, resp.Region, k.KeyState, c.region, advice)
			}
		}
		if page.Marker == "" {
			break
		}
		params["Marker"] = page.Marker
	}
	if serving == 0 {
		return nil
	}
	return fmt.Errorf("%s still serves %s deleted here", c.region,
		cliout.FormatCount(uint64(serving), "key that was", "keys that were"))
}

// comparePermissions compares a key's policy with that of its copy, and also the tags if a policy depends on tags. It
// returns the first difference with advice, or "" if there is none.
func (c *copyCheck) comparePermissions(ctx context.Context, k cli.Key) (string, error) {
	other, err := c.others.get(ctx, c.region)
	if err != nil {
		return "", err
	}
	here, err := fetchKeyPermissions(ctx, c.home, k.ID)
	if err != nil {
		return "", err
	}
	there, err := fetchKeyPermissions(ctx, other, k.ID)
	switch {
	case err != nil:
		return "", err
	case here.policy != there.policy:
		return fmt.Sprintf("key %s has another key policy in %s, which may allow what was revoked here: review it with "+
			"meridian key policy get %[1]s --region %[2]s, and replace it with meridian key policy put", k.ID, c.region), nil
	case slices.Equal(here.tags, there.tags):
		return "", nil
	}
	if !usesTags(here.policy) {
		if used, err := c.policiesUseTags(); !used || err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("key %s has other tags in %s, and a policy depends on tags: give it the same tags with "+
		"meridian key tag %[1]s --region %[2]s", k.ID, c.region), nil
}

// keyPermissions holds the regional properties of a key on which permissions depend, in a form that is equal in two
// regions that allow the same.
type keyPermissions struct {
	policy string
	tags   []keyinfo.Tag
}

// arnScope matches the region and the account in an ARN.
var arnScope = regexp.MustCompile(`"acs:(\w+):[^:"]*:[^:"]*:`)

func fetchKeyPermissions(ctx context.Context, s *cli.Session, id string) (keyPermissions, error) {
	document, _, err := s.KeyPolicy(ctx, id)
	if err != nil {
		return keyPermissions{}, err
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(document.Text)); err != nil {
		return keyPermissions{}, fmt.Errorf("the policy of key %s is not JSON: %w", id, err)
	}
	tags, err := keyinfo.FetchTags(ctx, s, id) // sorted by name
	return keyPermissions{arnScope.ReplaceAllString(compact.String(), `"acs:$1:::`), tags}, err
}

func usesTags(document string) bool {
	return strings.Contains(strings.ToLower(document), policy.KeyTag)
}

// anyPolicyUsesTags reports whether a custom policy that is attached to a user has a condition on a key's tags.
func anyPolicyUsesTags(ctx context.Context, s *cli.Session) (bool, error) {
	const pageSize = 1000
	from := ramclient.PolicyRef{Type: ramclient.PolicyTypeCustom}
	for {
		page, err := ramclient.ListPolicyPage(ctx, s, from, pageSize)
		if err != nil {
			return false, err
		}
		for _, p := range page.Policies {
			if p.Users == 0 {
				continue
			}
			_, version, err := ramclient.GetPolicy(ctx, s, p.PolicyRef)
			if err != nil || usesTags(version.Document) {
				return true, err
			}
		}
		if page.Next == "" {
			return false, nil
		}
		from.Name = page.Next
	}
}
