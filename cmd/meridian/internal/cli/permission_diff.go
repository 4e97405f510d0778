package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
	"meridian/store/policy"
)

// PermissionDiff lists the permissions that users gain and lose through a change of policies.
type PermissionDiff struct {
	Unknown     string             `json:"unknown,omitempty"` // why the diff could not be computed
	Differences []PermissionChange `json:"differences"`
	Truncated   bool               `json:"truncated"` // there are more differences than are listed
	UsageCoverage
}

// PermissionChange describes how one user's permission for some actions changes.
type PermissionChange struct {
	User      string    `json:"user"`
	Effect    string    `json:"effect"` // gains, loses, changes
	Actions   []string  `json:"actions"`
	Resources []string  `json:"resources"` // the first few; a key appears by its alias if it has one
	Count     int       `json:"resource_count"`
	Before    string    `json:"before"` // "always", "never", or a description of conditions
	After     string    `json:"after"`
	UsedCount int       `json:"used_key_count,omitempty"` // how many of the keys the user used in UsageDays days
	Used      []UsedKey `json:"used_keys,omitempty"`      // the most recently used of those keys
	keyCount  int       // how many of the resources are keys
}

// UsedKey counts a user's calls with a key, over all actions.
type UsedKey struct {
	KeyId        string `json:"key_id"`
	AliasName    string `json:"alias,omitempty"`
	Calls        int64  `json:"calls"`
	LastUsedDate string `json:"last_used"`
}

// CheckPolicyResponse is the response body of CheckPolicy.
type CheckPolicyResponse struct {
	Differences struct {
		Difference []struct {
			UserName, Before, After               string
			ResourceCount, KeyCount, UsedKeyCount int
			Actions                               struct{ Action []string }
			Resources                             struct {
				Resource []struct{ Arn, AliasName string }
			}
			Uses struct {
				Use []struct {
					KeyId, AliasName string
					Calls            int64
					LastUsedDate     string
				}
			}
		}
	}
	IsTruncated bool
	UsageCoverageResponse
}

// Diff converts the response to the form in which commands print it.
func (a *CheckPolicyResponse) Diff() PermissionDiff {
	r := PermissionDiff{
		Differences:   []PermissionChange{},
		Truncated:     a.IsTruncated,
		UsageCoverage: a.View(UsageWindowStart()),
	}
	for _, d := range a.Differences.Difference {
		c := PermissionChange{
			User:      d.UserName,
			Effect:    "changes",
			Actions:   d.Actions.Action,
			Resources: []string{},
			Count:     d.ResourceCount,
			Before:    d.Before,
			After:     d.After,
			UsedCount: d.UsedKeyCount,
			keyCount:  d.KeyCount,
		}
		switch {
		case d.Before == policy.Never || d.After == policy.Always:
			c.Effect = "gains"
		case d.After == policy.Never || d.Before == policy.Always:
			c.Effect = "loses"
		}
		for _, resource := range d.Resources.Resource {
			c.Resources = append(c.Resources, cmp.Or(resource.AliasName, resource.Arn))
		}
		for _, use := range d.Uses.Use {
			c.Used = append(c.Used, UsedKey(use))
		}
		r.Differences = append(r.Differences, c)
	}
	return r
}

// CheckPermissionDiff asks the region how a change would affect users' permissions. change holds the parameters of
// CheckPolicy, and is modified.
//
// If the request fails, the reason is normally in the result's Unknown field. The failure is an error where this check
// is the only safeguard: in a dry run, and in a script that has not confirmed the change. Even then, a caller that may
// not call CheckPolicy continues, as does a caller whose service lacks that action.
func (f *ConfirmFlags) CheckPermissionDiff(ctx context.Context, s *Session, change map[string]string) (*PermissionDiff, error) {
	previewCtx, cancel := context.WithTimeout(ctx, PreviewTimeout)
	defer cancel()
	var body CheckPolicyResponse
	change["WithUses"] = "true"
	_, err := s.Probe().CallMeridian(previewCtx, protocol.ActionCheckPolicy, change, &body)
	if err == nil {
		return new(body.Diff()), nil
	}
	onlyGuard := f.DryRun || !f.Yes && !f.skipPrompt && !cliout.IsTerminal(s.In)
	if onlyGuard && !IsPermissionDenied(err) && !IsUnknownAction(err) {
		return nil, clierr.Wrap(err, "nothing was changed, because the check for lost permissions failed (pass --yes "+
			"--reason TEXT to make the change without the check): ")
	}
	return &PermissionDiff{Unknown: PreviewErrorText(err), Differences: []PermissionChange{}}, ctx.Err()
}

// MayReduceAccess reports whether some user loses a permission or keeps it under different conditions. It also returns
// true for a truncated diff, because such a change may be in the missing part. It returns false for an unknown diff, so
// the caller must check Unknown.
func (r *PermissionDiff) MayReduceAccess() bool {
	isNotGain := func(d PermissionChange) bool { return d.Effect != "gains" }
	return r.Truncated || slices.ContainsFunc(r.Differences, isNotGain)
}

// Preview is like Write, but limited to what fits above a prompt. It lists first the losses and changes that affect
// keys in use, and gains last.
func (r *PermissionDiff) Preview(w io.Writer) {
	if r.Unknown != "" {
		fmt.Fprintln(w, cliout.Printable("cannot determine which permissions change: "+r.Unknown))
		return
	}
	weight := func(d PermissionChange) int {
		if d.Effect == "gains" {
			return 0
		}
		return 1 + min(d.UsedCount, 1)
	}
	first := *r
	byWeight := func(a, b PermissionChange) int { return weight(b) - weight(a) }
	first.Differences = slices.SortedStableFunc(slices.Values(r.Differences), byWeight)
	first.Differences = first.Differences[:min(len(r.Differences), maxPreviewItems)]
	first.Write(w)
	if r.Truncated || len(r.Differences) > maxPreviewItems {
		fmt.Fprintln(w, "TRUNCATED: run meridian policy check to see more")
	}
}

// Write prints all listed differences for people. Unlike Preview, it does not say if the diff is unknown or truncated.
func (r *PermissionDiff) Write(w io.Writer) {
	counted := false
	for _, d := range r.Differences {
		on := strings.Join(d.Resources, ", ")
		if more := d.Count - len(d.Resources); more > 0 {
			on += fmt.Sprintf(" and %d more", more)
		}
		pairs := []string{"  on", on, "  before", d.Before, "  after", d.After}
		if d.Effect != "gains" && d.keyCount > 0 {
			pairs = append(pairs, r.usageFields(d)...)
			counted = true
		}
		fmt.Fprintln(w, cliout.Printable(d.User+" "+d.Effect+" "+strings.Join(d.Actions, ", ")))
		cliout.Fields(w, pairs...)
	}
	if len(r.Differences) == 0 {
		fmt.Fprintln(w, "no user gains or loses permissions on existing resources")
	}
	if counted {
		cliout.Fields(w, "not counted", r.Gaps())
	}
}

// usageFields returns label and value pairs that say which of the affected keys the user has used.
func (r *PermissionDiff) usageFields(d PermissionChange) []string {
	const label = "  used"
	switch {
	case len(d.Used) == 0 && r.IsComplete():
		return []string{label, fmt.Sprintf("not by %s in %d days", d.User, UsageDays)}
	case len(d.Used) == 0:
		return []string{label, "no known use by " + d.User}
	}
	pairs := listFields(label, d.Used, func(k UsedKey) string {
		return cmp.Or(k.AliasName, k.KeyId) + ": " + formatCalls(k.Calls, k.LastUsedDate)
	})
	if more := d.UsedCount - len(d.Used); more > 0 {
		pairs = append(pairs, "", fmt.Sprintf("and %d more", more))
	}
	return pairs
}
