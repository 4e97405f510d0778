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
)

const (
	// UseDays is for how long a region knows who has used a key.
	UseDays = 30
	// PreviewTimeout bounds what is only asked to be shown.
	PreviewTimeout = 15 * time.Second
	// shownAtMost is how many callers, versions and policies a preview names; --output json has all.
	shownAtMost = 8
)

// Counting says how far counts of uses can be relied on.
type Counting struct {
	KnownSince  string   `json:"known_since,omitempty"`  // uses from before may be missing
	SilentNodes []string `json:"silent_nodes,omitempty"` // whose uses are missing
	Truncated   bool     `json:"uses_truncated,omitempty"`
}

// CountingAnswer is that as answers have it.
type CountingAnswer struct {
	KnownSince    string
	SilentNodes   struct{ NodeId []string }
	UsesTruncated bool
}

// View leaves out a gap that is not later than an API time, before which nothing is of interest.
func (a CountingAnswer) View(from string) Counting {
	if a.KnownSince < from {
		a.KnownSince = ""
	}
	return Counting{a.KnownSince, a.SilentNodes.NodeId, a.UsesTruncated}
}

// FirstCountedDay is when the days begin of which the callers are known, as an API time.
func FirstCountedDay() string { return time.Now().UTC().AddDate(0, 0, -UseDays).Format(time.RFC3339) }

// Whole says that no use of those days is missing.
func (c Counting) Whole() bool {
	return len(c.SilentNodes) == 0 && !c.Truncated && c.KnownSince < FirstCountedDay()
}

// Gaps says what is missing; empty if nothing is.
func (c Counting) Gaps() string {
	var gaps []string
	if len(c.SilentNodes) > 0 {
		gaps = append(gaps, "uses on "+strings.Join(c.SilentNodes, ", ")+": no answer, or an older build")
	}
	if c.KnownSince != "" {
		gaps = append(gaps, "some uses before "+c.KnownSince+": a node was killed, has left or did not count yet")
	}
	if c.Truncated {
		gaps = append(gaps, "all but the latest callers and keys: there are too many")
	}
	return strings.Join(gaps, "; ")
}

// LastUse is that of a key, or of a version.
type LastUse struct {
	LastUsed string `json:"last_used,omitempty"`
	Never    bool   `json:"never_used"` // and all nodes have counted all the time
}

// KeyUse is what a region knows of the use of a key.
type KeyUse struct {
	Unknown string `json:"unknown,omitempty"` // why there is nothing else
	LastUse
	Calls          int64        `json:"calls"` // in 30 days
	Callers        []Caller     `json:"callers,omitempty"`
	Versions       []VersionUse `json:"versions,omitempty"`
	KeyPolicyUsers []string     `json:"key_policy_users,omitempty"`
	Policies       []string     `json:"policies,omitempty"`            // that name the key or an alias of it
	Patterns       []string     `json:"policies_by_pattern,omitempty"` // that only cover it
	Withheld       []string     `json:"withheld,omitempty"`            // permissions for want of which something is left out
	Counting
}

// Caller is who has used a key.
type Caller struct {
	Principal    string `json:"principal"`
	Calls        int64  `json:"calls"`
	LastUsedDate string `json:"last_used"`
}

// VersionUse is the last use of a version.
type VersionUse struct {
	ID     string `json:"key_version_id"`
	Number int    `json:"version"` // 1 is the oldest
	LastUse
}

// UseOf asks all nodes. What keeps it from that is in Unknown, and no error unless ctx has ended.
func (s *Session) UseOf(ctx context.Context, k Key, withPolicies bool) (*KeyUse, error) {
	var a struct {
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
		Withheld struct{ Permission []string }
		CountingAnswer
	}
	soon, cancel := context.WithTimeout(ctx, PreviewTimeout)
	defer cancel()
	if _, err := s.CallOwn(soon, protocol.ActionDescribeKeyUse, map[string]string{"KeyId": k.ID, "WithPolicies": strconv.FormatBool(withPolicies)}, &a); err != nil {
		return &KeyUse{Unknown: WhyNotShown(err)}, ctx.Err()
	}
	u := &KeyUse{
		LastUse: LastUse{a.LastUsedDate, a.NeverUsed}, Calls: a.Calls, KeyPolicyUsers: a.KeyPolicyUsers.UserName, Withheld: a.Withheld.Permission,
		Counting: a.View(k.Created),
	}
	if u.Never { // a gap in the second in which the key was made was before it
		u.KnownSince = ""
	}
	for _, c := range a.Callers.Caller {
		u.Callers = append(u.Callers, Caller(c))
	}
	for _, v := range a.KeyVersions.KeyVersion {
		u.Versions = append(u.Versions, VersionUse{v.KeyVersionId, v.Number, LastUse{v.LastUsedDate, v.NeverUsed}})
	}
	for _, p := range a.Policies.Policy {
		if p.ByPattern {
			u.Patterns = append(u.Patterns, p.PolicyName)
		} else {
			u.Policies = append(u.Policies, p.PolicyName)
		}
	}
	return u, nil
}

// WhyNotShown is the error of a call that was only made for a preview.
func WhyNotShown(err error) string {
	if isUnknownAction(err) {
		return "the node that answered can't tell: it has an older build, or is no Meridian"
	}
	return err.Error()
}

// When is a last use in words.
func (u *KeyUse) When(last LastUse) string {
	switch {
	case u.Unknown != "":
		return "not known: " + u.Unknown
	case last.LastUsed != "":
		return Ago(last.LastUsed)
	case last.Never:
		return "never"
	case u.KnownSince != "":
		return "no use known since " + u.KnownSince
	}
	return "no use known"
}

// OfVersion is the last use of a version in words, with what is missing.
func (u *KeyUse) OfVersion(id string) string {
	at := slices.IndexFunc(u.Versions, func(v VersionUse) bool { return v.ID == id })
	switch {
	case at < 0:
		return "not known: " + cmp.Or(u.Unknown, "the region does not tell it of this version")
	case len(u.SilentNodes) > 0:
		return u.When(u.Versions[at].LastUse) + "; no answer from " + strings.Join(u.SilentNodes, ", ")
	}
	return u.When(u.Versions[at].LastUse)
}

// Ago is an API time with how long ago that is.
func Ago(at string) string {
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
		return fmt.Sprintf("%d d ago (%s)", d/(24*time.Hour), Day(at))
	}
}

// Calls is how often something was used, and when last.
func Calls(n int64, last string) string {
	return Counted(uint64(n), "call", "calls") + ", the last " + Ago(last)
}

// preview is pairs for Fields.
func (u *KeyUse) preview() []string {
	pairs := []string{"  last used", u.When(u.LastUse)}
	if u.Unknown != "" {
		return pairs
	}
	if len(u.Versions) > 1 {
		pairs = append(pairs, below("  versions", u.Versions, func(v VersionUse) string { return fmt.Sprintf("%d: %s", v.Number, u.When(v.LastUse)) })...)
	}
	label := fmt.Sprintf("  callers %d d", UseDays)
	switch {
	case len(u.Callers) > 0:
		pairs = append(pairs, below(label, u.Callers, func(c Caller) string {
			return c.Principal[strings.LastIndexAny(c.Principal, ":/")+1:] + ": " + Calls(c.Calls, c.LastUsedDate)
		})...)
	case u.Calls > 0:
		pairs = append(pairs, label, Counted(uint64(u.Calls), "call", "calls"))
	case u.Whole():
		pairs = append(pairs, label, "none")
	default:
		pairs = append(pairs, label, "none known")
	}
	policies := few(u.Policies)
	withheld := few(u.Withheld)
	if policies == "" && !slices.Contains(u.Withheld, "ram:ListPolicies") && !slices.Contains(u.Withheld, "ram:GetPolicy") {
		policies = "none names it"
	}
	if withheld != "" {
		withheld = "what takes " + withheld
	}
	return append(pairs, "  not counted", u.Gaps(), "  policies", policies, "  by a pattern", few(u.Patterns), "  its policy names", few(u.KeyPolicyUsers), "  not shown", withheld)
}

// below is pairs for Fields that have the first few items below each other.
func below[T any](label string, items []T, line func(T) string) (pairs []string) {
	for i, item := range items {
		if i == shownAtMost {
			return append(pairs, "", fmt.Sprintf("and %d more: --dry-run --output json", len(items)-i))
		}
		pairs = append(pairs, label, line(item))
		label = ""
	}
	return pairs
}

func few(names []string) string {
	if more := len(names) - shownAtMost; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shownAtMost], ", "), more)
	}
	return strings.Join(names, ", ")
}
