package kms

import (
	"cmp"
	"context"
	"slices"

	"meridian/cluster/protocol"
	"meridian/store/policy"
)

// PermissionDiff lists the permissions that users gain and lose through a change of policies.
type PermissionDiff struct {
	Unknown     string             `json:"unknown,omitempty"` // why the diff could not be computed
	Differences []PermissionChange `json:"differences" api:",always"`
	Truncated   bool               `json:"truncated" api:"IsTruncated"` // there are more differences than are listed
	UsageCoverage
}

// PermissionChange describes how one user's permission for some actions changes.
type PermissionChange struct {
	User      string    `json:"user" api:"UserName"`
	Effect    string    `json:"effect"` // gains, loses, changes
	Actions   []string  `json:"actions"`
	Resources []string  `json:"resources" api:"-"` // the first few; a key appears by its alias if it has one
	Count     int       `json:"resource_count" api:"ResourceCount"`
	Before    string    `json:"before"` // "always", "never", or a description of conditions
	After     string    `json:"after"`
	UsedCount int       `json:"used_key_count,omitempty" api:"UsedKeyCount"` // keys used in UsageDays days
	Used      []UsedKey `json:"used_keys,omitempty" api:"Uses"`              // the most recently used of those keys
	KeyCount  int       `json:"-"`                                           // how many of the resources are keys

	Named []struct{ ARN, AliasName string } `json:"-" api:"Resources"` // the source of Resources
}

// ReducesKeyAccess reports whether the user may lose a permission on a key, so that the key's uses matter.
func (d PermissionChange) ReducesKeyAccess() bool { return d.Effect != "gains" && d.KeyCount > 0 }

// UsedKey counts a user's calls with a key, over all actions.
type UsedKey struct {
	KeyId        string `json:"key_id"`
	AliasName    string `json:"alias,omitempty"`
	Calls        int64  `json:"calls"`
	LastUsedDate string `json:"last_used"`
}

// PolicyChange describes a change whose effects CheckPolicy computes.
type PolicyChange struct {
	Change                                 string // Attach, Detach, PolicyVersion, KeyPolicy or Judge
	UserName                               string `param:"optional"`
	PolicyName, PolicyType, PolicyDocument string `param:"optional"` // of a policy for users
	KeyID, Policy                          string `param:"optional"` // of a key policy
}

// PolicyCheck is the result of CheckPolicy.
type PolicyCheck struct {
	PermissionDiff
	PendingKeys []PendingKeyPolicy `json:"keys_to_judge,omitempty" api:"KeysToJudge"`
}

// PendingKeyPolicy is a key policy that was stored before the region had users. It grants nothing until it is
// activated, which the command line (--judge) and the API (JudgeKeyPolicy) call judging.
type PendingKeyPolicy struct {
	KeyID        string   `json:"key_id"`
	UnknownUsers []string `json:"unknown_users,omitempty"` // named by the policy but do not exist
	Digest       string   `json:"-"`                       // of the previewed policy
}

// CheckPolicy computes how a change would affect users' permissions, with the recent uses of the affected keys. It
// changes nothing.
func (c *Client) CheckPolicy(ctx context.Context, change PolicyChange) (PolicyCheck, error) {
	check, err := c.checkPolicy(ctx, change)
	c.addPartnerUsedKeys(ctx, &check.PermissionDiff, change)
	return check, err
}

// checkPolicy is like CheckPolicy, with the uses of the client's region alone.
func (c *Client) checkPolicy(ctx context.Context, change PolicyChange) (PolicyCheck, error) {
	check, err := get[PolicyCheck](ctx, c, protocol.ActionCheckPolicy, encode(change).set("WithUses", "true"))
	if check.KnownSince < usageWindowStart() {
		check.KnownSince = ""
	}
	for i := range check.Differences {
		d := &check.Differences[i]
		switch {
		case d.Before == policy.Never || d.After == policy.Always:
			d.Effect = "gains"
		case d.After == policy.Never || d.Before == policy.Always:
			d.Effect = "loses"
		default:
			d.Effect = "changes"
		}
		d.Resources = []string{}
		for _, resource := range d.Named {
			d.Resources = append(d.Resources, cmp.Or(resource.AliasName, resource.ARN))
		}
	}
	return check, err
}

// JudgeKeyPolicy activates a pending key policy, unless it has changed since CheckPolicy.
func (c *Client) JudgeKeyPolicy(ctx context.Context, k PendingKeyPolicy) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionJudgeKeyPolicy, params{"KeyId": k.KeyID, "Digest": k.Digest})
}

// MayReduceAccess reports whether some user loses a permission or keeps it under different conditions. It also returns
// true for a truncated diff, because such a change may be in the missing part. It returns false for an unknown diff, so
// the caller must check Unknown.
func (r *PermissionDiff) MayReduceAccess() bool {
	isNotGain := func(d PermissionChange) bool { return d.Effect != "gains" }
	return r.Truncated || slices.ContainsFunc(r.Differences, isNotGain)
}
