package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"meridian/cluster/api/protocol"
	"meridian/store/policy"
)

// Rights is who gains and loses what by a change of policies.
type Rights struct {
	Unknown     string         `json:"unknown,omitempty"` // why a preview has nothing else
	Differences []RightsChange `json:"differences"`
	Truncated   bool           `json:"truncated"` // there is more
	Counting
}

// RightsChange is what changes for one user and some actions.
type RightsChange struct {
	User      string    `json:"user"`
	Effect    string    `json:"effect"` // gains, loses, changes
	Actions   []string  `json:"actions"`
	Resources []string  `json:"resources"` // the first few; keys by an alias, if they have one
	Count     int       `json:"resource_count"`
	Before    string    `json:"before"` // always, never, or conditions in words
	After     string    `json:"after"`
	UsedCount int       `json:"used_key_count,omitempty"` // of the resources, by this user in 30 days
	Used      []UsedKey `json:"used_keys,omitempty"`      // the latest few
	keys      int
}

// UsedKey is how a user has used a key, for whatever action.
type UsedKey struct {
	KeyId        string `json:"key_id"`
	AliasName    string `json:"alias,omitempty"`
	Calls        int64  `json:"calls"`
	LastUsedDate string `json:"last_used"`
}

// RightsAnswer is that of CheckPolicy.
type RightsAnswer struct {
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
	CountingAnswer
}

// Rights is the answer as the command line shows it.
func (a *RightsAnswer) Rights() Rights {
	r := Rights{Differences: []RightsChange{}, Truncated: a.IsTruncated, Counting: a.View(FirstCountedDay())}
	for _, d := range a.Differences.Difference {
		c := RightsChange{
			User: d.UserName, Effect: "changes", Actions: d.Actions.Action, Resources: []string{}, Count: d.ResourceCount, Before: d.Before, After: d.After,
			UsedCount: d.UsedKeyCount, keys: d.KeyCount,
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

// RightsAfter asks the region who gains and loses what by a change. If the region cannot tell, the reason is in
// Rights.Unknown. That is an error where the check is the only guard: in a dry run, and in a script that has not
// confirmed the change. A caller without the permission to check continues, as does one whose service has no check.
func (f *ConfirmFlags) RightsAfter(ctx context.Context, s *Session, change map[string]string) (*Rights, error) {
	soon, cancel := context.WithTimeout(ctx, PreviewTimeout)
	defer cancel()
	var answer RightsAnswer
	change["WithUses"] = "true"
	_, err := s.CallOwn(soon, protocol.ActionCheckPolicy, change, &answer)
	if err == nil {
		return new(answer.Rights()), nil
	}
	onlyGuard := f.DryRun || !f.Yes && !f.unasked && !IsTerminal(s.In)
	if onlyGuard && !Forbidden(err) && !isUnknownAction(err) {
		return nil, FailAfter(err, "nothing was changed, because the check of who loses a permission failed "+
			"(--yes --reason TEXT makes the change without it): ")
	}
	return &Rights{Unknown: WhyNotShown(err), Differences: []RightsChange{}}, ctx.Err()
}

// TakeAway says that somebody is seen to be allowed less, or otherwise. It may be in what was cut off.
func (r *Rights) TakeAway() bool {
	return r.Truncated || slices.ContainsFunc(r.Differences, func(d RightsChange) bool { return d.Effect != "gains" })
}

// Preview is Write for a question, which has to fit on a screen: what is taken from those who use it comes first.
func (r *Rights) Preview(w io.Writer) {
	if r.Unknown != "" {
		fmt.Fprintln(w, Printable("who gains and loses what is not known: "+r.Unknown))
		return
	}
	weight := func(d RightsChange) int {
		if d.Effect == "gains" {
			return 0
		}
		return 1 + min(d.UsedCount, 1)
	}
	first := *r
	first.Differences = slices.SortedStableFunc(slices.Values(r.Differences), func(a, b RightsChange) int { return weight(b) - weight(a) })
	first.Differences = first.Differences[:min(len(r.Differences), shownAtMost)]
	first.Write(w)
	if r.Truncated || len(r.Differences) > shownAtMost {
		fmt.Fprintln(w, "THERE IS MORE: meridian policy check shows it")
	}
}

// Write shows all differences.
func (r *Rights) Write(w io.Writer) {
	counted := false
	for _, d := range r.Differences {
		on := strings.Join(d.Resources, ", ")
		if more := d.Count - len(d.Resources); more > 0 {
			on += fmt.Sprintf(" and %d more", more)
		}
		pairs := []string{"  on", on, "  before", d.Before, "  after", d.After}
		if d.Effect != "gains" && d.keys > 0 {
			pairs = append(pairs, r.used(d)...)
			counted = true
		}
		fmt.Fprintln(w, Printable(d.User+" "+d.Effect+" "+strings.Join(d.Actions, ", ")))
		Fields(w, pairs...)
	}
	if len(r.Differences) == 0 {
		fmt.Fprintln(w, "no user gains or loses anything on what exists now")
	}
	if counted {
		Fields(w, "not counted", r.Gaps())
	}
}

func (r *Rights) used(d RightsChange) []string {
	const label = "  used"
	switch {
	case len(d.Used) == 0 && r.Whole():
		return []string{label, fmt.Sprintf("not by %s in %d days", d.User, UseDays)}
	case len(d.Used) == 0:
		return []string{label, "no use by " + d.User + " is known"}
	}
	pairs := below(label, d.Used, func(k UsedKey) string { return cmp.Or(k.AliasName, k.KeyId) + ": " + Calls(k.Calls, k.LastUsedDate) })
	if more := d.UsedCount - len(d.Used); more > 0 {
		pairs = append(pairs, "", fmt.Sprintf("and %d more", more))
	}
	return pairs
}
