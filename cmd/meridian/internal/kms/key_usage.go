package kms

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// UsageDays is how long a region remembers who has used a key.
const UsageDays = 30

// UsageCoverage says which uses may be missing from usage counts.
type UsageCoverage struct {
	KnownSince       string   `json:"known_since,omitempty"`                    // earlier uses may be missing
	UnreachableNodes []string `json:"silent_nodes,omitempty" api:"SilentNodes"` // their uses are missing
	Truncated        bool     `json:"uses_truncated,omitempty" api:"UsesTruncated"`
	OtherRegions     []string `json:"uncounted_regions,omitempty"` // they hold the key too, and count their own uses
}

// usageWindowStart returns the time UsageDays ago, in RFC 3339.
func usageWindowStart() string {
	return time.Now().UTC().AddDate(0, 0, -UsageDays).Format(time.RFC3339)
}

// IsComplete reports whether all uses of the last UsageDays days were counted.
func (c UsageCoverage) IsComplete() bool {
	return len(c.UnreachableNodes)+len(c.OtherRegions) == 0 && !c.Truncated && c.KnownSince < usageWindowStart()
}

// Gaps describes the uses that may be missing, or returns "" if there are none.
func (c UsageCoverage) Gaps() string {
	var gaps []string
	if len(c.OtherRegions) > 0 {
		gaps = append(gaps, c.otherRegionsGap())
	}
	if len(c.UnreachableNodes) > 0 {
		gaps = append(gaps, "uses on "+strings.Join(c.UnreachableNodes, ", ")+": no response")
	}
	if c.KnownSince != "" {
		gaps = append(gaps, "some uses before "+c.KnownSince+": a node was killed, was removed or was not counting yet")
	}
	if c.Truncated {
		gaps = append(gaps, "all but the most recent callers and keys: there are too many")
	}
	return strings.Join(gaps, "; ")
}

func (c UsageCoverage) otherRegionsGap() string {
	return "uses in " + strings.Join(c.OtherRegions, ", ") + ": each region counts only its own"
}

// LastUse says when a key or key version was last used.
type LastUse struct {
	LastUsed string `json:"last_used,omitempty" api:"LastUsedDate"`
	Never    bool   `json:"never_used" api:"NeverUsed"` // certain: all nodes have counted the whole time
}

// KeyUsage says who uses a key and which policies refer to it.
type KeyUsage struct {
	Unknown string `json:"unknown,omitempty"` // why the usage could not be fetched; the other fields are then empty
	LastUse
	Calls          int64          `json:"calls"` // in the last UsageDays days
	Callers        []Caller       `json:"callers,omitempty"`
	Versions       []VersionUsage `json:"versions,omitempty" api:"KeyVersions"`
	KeyPolicyUsers []string       `json:"key_policy_users,omitempty"`
	Policies       []string       `json:"policies,omitempty" api:"-"`    // policies that name the key or its alias
	Patterns       []string       `json:"policies_by_pattern,omitempty"` // policies that match it by a wildcard
	Withheld       []string       `json:"withheld,omitempty"`            // missing permissions that hid some data
	UsageCoverage
	// RejectedCalls has an entry for each region in which the key is pending deletion and still called.
	RejectedCalls []protocol.CalledKey `json:"rejected_calls,omitempty" api:"-"`

	Days []DailyCalls `json:"-"` // only KeyUsageByDay sets it
}

// DailyCalls counts the calls of a principal on one day.
type DailyCalls struct {
	Date      string // in UTC, such as 2026-12-25
	Principal string // empty for the sum of all principals that the response does not name
	Calls     int64
}

// Caller is a principal that has used a key.
type Caller struct {
	Principal    string `json:"principal"`
	Calls        int64  `json:"calls"`
	LastUsedDate string `json:"last_used"`
}

// CallerName shortens a principal's ARN to the name that an audit search accepts.
func CallerName(principal string) string {
	name := principal[strings.LastIndexByte(principal, ':')+1:]
	if name == "user/root" || name == "user/meridian" { // the bare names mean root and the region itself
		return name
	}
	return strings.TrimPrefix(name, "user/")
}

// VersionUsage says when a key version was last used.
type VersionUsage struct {
	ID     string `json:"key_version_id" api:"KeyVersionId"`
	Number int    `json:"version"` // 1 is the oldest
	LastUse
}

// adjustCoverage leaves out a gap that preceded the creation of key k, and adds the key's other regions as a gap.
func (u *KeyUsage) adjustCoverage(k Key) {
	if u.Never || u.KnownSince < k.Created { // Never also rules out a gap in the second of the key's creation
		u.KnownSince = ""
	}
	if r := k.MultiRegion; r != nil {
		u.OtherRegions = slices.DeleteFunc(slices.Clone(r.Regions), func(id string) bool { return id == k.Region })
	}
}

// FormatLastUse describes a last use for people, distinguishing "never" from "not known".
func (u *KeyUsage) FormatLastUse(last LastUse) string {
	switch {
	case u.Unknown != "":
		return "unknown: " + u.Unknown
	case last.LastUsed != "":
		return FormatAgo(last.LastUsed)
	case last.Never && len(u.OtherRegions) > 0:
		return "never in this region"
	case last.Never:
		return "never"
	case u.KnownSince != "":
		return "no known use since " + u.KnownSince
	}
	return "no known use"
}

// FormatVersionUse describes the last use of a key version, and names the nodes and regions that it omits.
func (u *KeyUsage) FormatVersionUse(id string) string {
	at := slices.IndexFunc(u.Versions, func(v VersionUsage) bool { return v.ID == id })
	if at < 0 {
		return "unknown: " + cmp.Or(u.Unknown, "the region does not report usage for this version")
	}
	return u.formatWithGaps(u.Versions[at].LastUse)
}

// FormatKeyUse is FormatVersionUse for the whole key.
func (u *KeyUsage) FormatKeyUse() string { return u.formatWithGaps(u.LastUse) }

func (u *KeyUsage) formatWithGaps(last LastUse) string {
	text := u.FormatLastUse(last)
	if len(u.UnreachableNodes) > 0 {
		text += "; no response from " + strings.Join(u.UnreachableNodes, ", ")
	}
	if len(u.OtherRegions) > 0 {
		text += "; not counted: " + u.otherRegionsGap()
	}
	return text
}

// FormatAgo converts an RFC 3339 time to a relative one, such as "5 min ago". It returns an invalid or future time
// unchanged.
func FormatAgo(at string) string {
	t, err := time.Parse(time.RFC3339, at)
	switch d := time.Since(t); {
	case err != nil, d < 0:
		return at
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s ago", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min ago", d/time.Minute)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h ago", d/time.Hour)
	default:
		return fmt.Sprintf("%d d ago (%s)", d/(24*time.Hour), cliout.FormatDate(at))
	}
}

// DescribeKeyUse fetches a key's usage, which each region of a pair collects from all of its nodes.
func (c *Client) DescribeKeyUse(ctx context.Context, k Key, withPolicies bool) (*KeyUsage, error) {
	return c.keyUsage(ctx, k, params{"KeyId": k.ID, "WithPolicies": strconv.FormatBool(withPolicies)})
}

// KeyUsageByDay fetches a key's usage with its policies and the calls of each day.
func (c *Client) KeyUsageByDay(ctx context.Context, k Key) (*KeyUsage, error) {
	return c.keyUsage(ctx, k, params{"KeyId": k.ID, "WithPolicies": "true", "WithDays": "true"})
}

func (c *Client) keyUsage(ctx context.Context, k Key, p params) (*KeyUsage, error) {
	u, err := c.regionalKeyUsage(ctx, k, p)
	if err == nil && k.Pairing.IsPaired() {
		c.addPartnerKeyUsage(ctx, u, k, p)
	}
	return u, err
}

func (c *Client) regionalKeyUsage(ctx context.Context, k Key, p params) (*KeyUsage, error) {
	type policy struct {
		PolicyName string
		ByPattern  bool
	}
	body, info, err := call[struct {
		KeyUsage
		Policies      []policy
		RejectedCalls string
	}](ctx, c, protocol.ActionDescribeKeyUse, p)
	if err != nil {
		return nil, err
	}
	u := &body.KeyUsage
	if body.RejectedCalls != "" {
		u.RejectedCalls = make([]protocol.CalledKey, 1)
		if err := json.Unmarshal([]byte(body.RejectedCalls), &u.RejectedCalls[0]); err != nil {
			return nil, fmt.Errorf("the response to DescribeKeyUse is malformed: %w", err)
		}
	}
	k.Region = cmp.Or(info.Region, k.Region) // the other region may have described the key
	u.adjustCoverage(k)
	for _, policy := range body.Policies {
		if policy.ByPattern {
			u.Patterns = append(u.Patterns, policy.PolicyName)
		} else {
			u.Policies = append(u.Policies, policy.PolicyName)
		}
	}
	return u, nil
}
