package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

const (
	// UsageDays is how long a region remembers who has used a key.
	UsageDays = 30
	// PreviewTimeout limits a request whose result is only shown in a preview.
	PreviewTimeout = 15 * time.Second
	// maxPreviewItems limits the callers, versions and policies in a preview. --output json has all of them.
	maxPreviewItems = 8
)

// UsageCoverage says which uses may be missing from usage counts.
type UsageCoverage struct {
	KnownSince       string   `json:"known_since,omitempty"`  // earlier uses may be missing
	UnreachableNodes []string `json:"silent_nodes,omitempty"` // uses on these nodes are missing
	Truncated        bool     `json:"uses_truncated,omitempty"`
	OtherRegions     []string `json:"uncounted_regions,omitempty"` // these regions hold the key too, and count their own uses
}

// UsageCoverageResponse holds the fields of an API response that correspond to UsageCoverage.
type UsageCoverageResponse struct {
	KnownSince    string
	SilentNodes   struct{ NodeId []string }
	UsesTruncated bool
}

// View converts the fields to a UsageCoverage. It ignores a gap that ended before from, an RFC 3339 time before which
// uses do not matter.
func (a UsageCoverageResponse) View(from string) UsageCoverage {
	if a.KnownSince < from {
		a.KnownSince = ""
	}
	return UsageCoverage{KnownSince: a.KnownSince, UnreachableNodes: a.SilentNodes.NodeId, Truncated: a.UsesTruncated}
}

// UsageWindowStart returns the time UsageDays ago, in RFC 3339.
func UsageWindowStart() string {
	return time.Now().UTC().AddDate(0, 0, -UsageDays).Format(time.RFC3339)
}

// IsComplete reports whether all uses of the last UsageDays days were counted.
func (c UsageCoverage) IsComplete() bool {
	return len(c.UnreachableNodes)+len(c.OtherRegions) == 0 && !c.Truncated && c.KnownSince < UsageWindowStart()
}

// Gaps describes the uses that may be missing, or returns "" if there are none.
func (c UsageCoverage) Gaps() string {
	var gaps []string
	if len(c.OtherRegions) > 0 {
		gaps = append(gaps, c.otherRegionsGap())
	}
	if len(c.UnreachableNodes) > 0 {
		gaps = append(gaps, "uses on "+strings.Join(c.UnreachableNodes, ", ")+": no response, or an older build")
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
	LastUsed string `json:"last_used,omitempty"`
	Never    bool   `json:"never_used"` // certain: all nodes have counted the whole time
}

// KeyUsage says who uses a key and which policies refer to it.
type KeyUsage struct {
	Unknown string `json:"unknown,omitempty"` // why the usage could not be fetched; the other fields are then empty
	LastUse
	Calls          int64          `json:"calls"` // in the last UsageDays days
	Callers        []Caller       `json:"callers,omitempty"`
	Versions       []VersionUsage `json:"versions,omitempty"`
	KeyPolicyUsers []string       `json:"key_policy_users,omitempty"`
	Policies       []string       `json:"policies,omitempty"`            // policies that name the key or its alias
	Patterns       []string       `json:"policies_by_pattern,omitempty"` // policies that match it by a wildcard
	Withheld       []string       `json:"withheld,omitempty"`            // missing permissions that hid some data
	UsageCoverage

	// Only KeyUsageByDay sets these. Days is empty if the responding node runs an older build.
	Days             []DailyCalls `json:"-"`
	NodesWithoutDays []string     `json:"-"` // their calls are in Calls, but not in Days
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
	ID     string `json:"key_version_id"`
	Number int    `json:"version"` // 1 is the oldest
	LastUse
}

// NewKeyUsage returns the usage of a key with only its last use and the uses that may be missing.
func NewKeyUsage(k Key, last LastUse, coverage UsageCoverageResponse) *KeyUsage {
	u := &KeyUsage{LastUse: last, UsageCoverage: coverage.View(k.Created)}
	if u.Never { // a gap in the second of the key's creation must have preceded the creation
		u.KnownSince = ""
	}
	if r := k.MultiRegion; r != nil {
		u.OtherRegions = slices.DeleteFunc(slices.Clone(r.Regions), func(region string) bool { return region == k.Region })
	}
	return u
}

// KeyUsage fetches a key's usage, which the region collects from all of its nodes. A request that fails or exceeds
// PreviewTimeout is reported in the result's Unknown field. The error is non-nil only if ctx is done.
func (s *Session) KeyUsage(ctx context.Context, k Key, withPolicies bool) (*KeyUsage, error) {
	previewCtx, cancel := context.WithTimeout(ctx, PreviewTimeout)
	defer cancel()
	params := map[string]string{"KeyId": k.ID, "WithPolicies": strconv.FormatBool(withPolicies)}
	u, err := s.Probe().fetchKeyUsage(previewCtx, k, params)
	if err != nil {
		return &KeyUsage{Unknown: PreviewErrorText(err)}, ctx.Err()
	}
	return u, nil
}

// KeyUsageByDay fetches a key's usage with its policies and the calls of each day. Unlike KeyUsage, it returns every
// error.
func (s *Session) KeyUsageByDay(ctx context.Context, k Key) (*KeyUsage, error) {
	return s.fetchKeyUsage(ctx, k, map[string]string{"KeyId": k.ID, "WithPolicies": "true", "WithDays": "true"})
}

func (s *Session) fetchKeyUsage(ctx context.Context, k Key, params map[string]string) (*KeyUsage, error) {
	var resp struct {
		LastUsedDate string
		NeverUsed    bool
		Calls        int64
		Callers      struct {
			Caller []struct {
				Principal    string
				Calls        int64
				LastUsedDate string
			}
		}
		KeyVersions struct {
			KeyVersion []struct {
				KeyVersionId, LastUsedDate string
				Number                     int
				NeverUsed                  bool
			}
		}
		KeyPolicyUsers struct{ UserName []string }
		Policies       struct {
			Policy []struct {
				PolicyName string
				ByPattern  bool
			}
		}
		Withheld         struct{ Permission []string }
		Days             struct{ Day []DailyCalls }
		NodesWithoutDays struct{ NodeId []string }
		UsageCoverageResponse
	}
	if _, err := s.CallMeridian(ctx, protocol.ActionDescribeKeyUse, params, &resp); err != nil {
		return nil, err
	}
	u := NewKeyUsage(k, LastUse{resp.LastUsedDate, resp.NeverUsed}, resp.UsageCoverageResponse)
	u.Calls = resp.Calls
	u.KeyPolicyUsers = resp.KeyPolicyUsers.UserName
	u.Withheld = resp.Withheld.Permission
	u.Days = resp.Days.Day
	u.NodesWithoutDays = resp.NodesWithoutDays.NodeId
	for _, c := range resp.Callers.Caller {
		u.Callers = append(u.Callers, Caller(c))
	}
	for _, v := range resp.KeyVersions.KeyVersion {
		u.Versions = append(u.Versions, VersionUsage{v.KeyVersionId, v.Number, LastUse{v.LastUsedDate, v.NeverUsed}})
	}
	for _, p := range resp.Policies.Policy {
		if p.ByPattern {
			u.Patterns = append(u.Patterns, p.PolicyName)
		} else {
			u.Policies = append(u.Policies, p.PolicyName)
		}
	}
	return u, nil
}

// PreviewErrorText describes the failure of a request that was made only for a preview.
func PreviewErrorText(err error) string {
	if IsUnknownAction(err) {
		return "the responding node does not support this query: it runs an older build, or is not Meridian"
	}
	return err.Error()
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
	text := u.FormatLastUse(u.Versions[at].LastUse)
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

// formatCalls describes a number of calls and the time of the last one.
func formatCalls(n int64, last string) string {
	return cliout.FormatCount(uint64(n), "call", "calls") + ", most recently " + FormatAgo(last)
}

// previewFields returns the usage as label and value pairs for a preview.
func (u *KeyUsage) previewFields() []string {
	pairs := []string{"  last used", u.FormatLastUse(u.LastUse)}
	if u.Unknown != "" {
		return pairs
	}
	if len(u.Versions) > 1 {
		pairs = append(pairs, listFields("  versions", u.Versions, func(v VersionUsage) string {
			return fmt.Sprintf("%d: %s", v.Number, u.FormatLastUse(v.LastUse))
		})...)
	}
	label := fmt.Sprintf("  callers %d d", UsageDays)
	switch {
	case len(u.Callers) > 0:
		pairs = append(pairs, listFields(label, u.Callers, func(c Caller) string {
			return c.Principal[strings.LastIndexAny(c.Principal, ":/")+1:] + ": " + formatCalls(c.Calls, c.LastUsedDate)
		})...)
	case u.Calls > 0:
		pairs = append(pairs, label, cliout.FormatCount(uint64(u.Calls), "call", "calls"))
	case u.IsComplete():
		pairs = append(pairs, label, "none")
	default:
		pairs = append(pairs, label, "none known")
	}
	policies := joinLimited(u.Policies)
	withheld := joinLimited(u.Withheld)
	policiesHidden := slices.Contains(u.Withheld, "ram:ListPolicies") || slices.Contains(u.Withheld, "ram:GetPolicy")
	if policies == "" && !policiesHidden {
		policies = "none refers to this key"
	}
	if withheld != "" {
		withheld = "details that need " + withheld
	}
	return append(pairs,
		"  not counted", u.Gaps(),
		"  policies", policies,
		"  by wildcard", joinLimited(u.Patterns),
		"  key policy users", joinLimited(u.KeyPolicyUsers),
		"  not shown", withheld,
	)
}

// listFields returns label and value pairs that show up to maxPreviewItems items, one per line, under a single label.
func listFields[T any](label string, items []T, line func(T) string) (pairs []string) {
	for i, item := range items {
		if i == maxPreviewItems {
			return append(pairs, "", fmt.Sprintf("and %d more; to see all, use --dry-run --output json", len(items)-i))
		}
		pairs = append(pairs, label, line(item))
		label = ""
	}
	return pairs
}

// joinLimited joins up to maxPreviewItems names with commas, and says how many more there are.
func joinLimited(names []string) string {
	if more := len(names) - maxPreviewItems; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxPreviewItems], ", "), more)
	}
	return strings.Join(names, ", ")
}
