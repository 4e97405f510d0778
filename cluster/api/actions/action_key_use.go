package actions

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strings"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/usage"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
)

// keyUse answers what is known of the use of a key. Who may describe the key learns when; all else takes what shows it elsewhere.
type keyUse struct {
	*Call
	view     *store.View
	key      *store.Key
	report   *usage.Report
	withheld []string
}

func handleDescribeKeyUse(ctx context.Context, c *Call) error {
	var id crypto.KeyID
	if err := c.readKey(ctx, func(_ *store.View, k *store.Key) error { id = k.ID; return nil }); err != nil {
		return err
	}
	report, err := usage.Gather(ctx, c.service.cfg.Backend, usage.Question{Key: &id})
	if err != nil {
		return err
	}
	answer := func() error {
		return c.readKey(ctx, func(v *store.View, k *store.Key) error {
			if k.ID != id { // the alias was moved meanwhile
				return errOvertaken
			}
			return (&keyUse{Call: c, view: v, key: k, report: report}).answer()
		})
	}
	if isTrue(c.value(paramWithPolicies)) {
		return c.largeRead(ctx, answer)
	}
	return answer()
}

func (u *keyUse) answer() error {
	var calls uint64
	for _, use := range u.report.Uses {
		calls += use.Calls
	}
	u.Answer.Text(paramKeyID, u.key.ID.String())
	u.Answer.Number("Calls", int64(calls))
	u.answerLastUse(u.report.Last, u.key.Created)
	err := cmp.Or(u.answerCallers(), u.answerVersions(), u.answerKeyPolicy(), u.answerPolicies())
	u.answerTexts("Withheld", "Permission", slices.Compact(u.withheld))
	u.answerCounted(u.report)
	return err
}

func (u *keyUse) answerLastUse(last, made time.Time) {
	u.Answer.Time("LastUsedDate", last)
	u.Answer.Bool("NeverUsed", last.IsZero() && u.report.Whole(made))
}

func (c *Call) answerCounted(r *usage.Report) {
	c.Answer.Time("KnownSince", r.Since)
	c.answerNodes("SilentNodes", r.Silent)
	c.Answer.Bool("UsesTruncated", r.Truncated)
}

// may judges a permission on a resource, or without one on the key, and notes it if the caller lacks it.
func (u *keyUse) may(action, resource string) (allowed bool, err error) {
	if resource == "" {
		allowed, err = u.maySee(u.view, action, u.key.ID)
	} else {
		allowed, err = u.unlessDenied(u.authorize(u.view, action, resource))
	}
	if !allowed {
		u.withheld = append(u.withheld, action)
	}
	return allowed, err
}

func (u *keyUse) answerCallers() error {
	uses := u.report.Uses
	may, err := u.may("ram:ListUsers", u.resource(protocol.ResourceUsers))
	if !may {
		uses = nil
	}
	answerList(u.Call, "Callers", "Caller", uses, func(use usage.Use) {
		u.Answer.Text("Principal", use.Who)
		u.answerUse(use)
	})
	return err
}

func (c *Call) answerUse(use usage.Use) {
	c.Answer.Number("Calls", int64(use.Calls))
	c.Answer.Time("LastUsedDate", time.Unix(use.Last, 0))
}

func (u *keyUse) answerVersions() error {
	var versions []store.ListedVersion
	may, err := u.may("kms:ListKeyVersions", "")
	if may {
		versions, err = u.view.VersionList(u.key)
	}
	number := len(versions)
	answerList(u.Call, "KeyVersions", "KeyVersion", versions[:min(number, usage.MaxRows)], func(version store.ListedVersion) {
		u.Answer.Text("KeyVersionId", version.ID.String())
		u.Answer.Number("Number", int64(number))
		u.answerLastUse(u.report.LastUse(version.ID), version.Created)
		number--
	})
	return err
}

func (u *keyUse) answerKeyPolicy() (err error) {
	var names []string
	defer func() { u.answerTexts("KeyPolicyUsers", paramUser, names) }()
	if !isTrue(u.value(paramWithPolicies)) {
		return nil
	}
	if may, err := u.may("kms:GetKeyPolicy", ""); !may {
		return err
	}
	terms, err := u.view.Terms(u.key.ID)
	if terms.Policy != nil {
		names = terms.Policy.Users(u.service.cfg.Account)
	}
	return err
}

// naming is a policy that bears on a key.
type naming struct {
	name      string
	byPattern bool
}

func (u *keyUse) answerPolicies() (err error) {
	var found []naming
	if isTrue(u.value(paramWithPolicies)) {
		found, err = u.findPolicies()
	}
	answerList(u.Call, "Policies", "Policy", found, func(n naming) {
		u.Answer.Text(paramPolicyName, n.name)
		u.Answer.Bool("ByPattern", n.byPattern)
	})
	return err
}

func (u *keyUse) findPolicies() (found []naming, _ error) {
	if may, err := u.may("ram:ListPolicies", u.resource(protocol.ResourcePolicies)); !may {
		return nil, err
	}
	custom, errCustom := u.view.NamedPolicies("", math.MaxInt)
	held, errHeld := heldPolicies(u.view)
	if err := cmp.Or(errCustom, errHeld); err != nil {
		return nil, err
	}
	for _, named := range slices.Concat(custom, access.SystemPolicies) {
		// One that the caller may not read is withheld whatever it says.
		if may, err := u.may("ram:GetPolicy", u.policyResource(named.Name, isSystem(named))); err != nil {
			return nil, err
		} else if !may {
			continue
		}
		p, err := policy.Parse(named.Name, named.Default().GetDocument())
		if err != nil {
			return nil, err
		}
		if names := slices.ContainsFunc(p.Resources(), u.isNamedBy); names || held[named.Name] && u.isCoveredBy(p) {
			found = append(found, naming{named.Name, !names})
		}
	}
	return found, nil
}

// heldPolicies are the names of those that a user has.
func heldPolicies(v *store.View) (map[string]bool, error) {
	users, err := v.Users("", math.MaxInt)
	held := map[string]bool{}
	for _, user := range users {
		for _, a := range user.Policies {
			held[a.Name] = true
		}
	}
	return held, err
}

// isNamedBy reports whether a resource of a policy spells the key out, or one of its aliases.
func (u *keyUse) isNamedBy(resource string) bool {
	if at := strings.Index(resource, aliasPrefix); at >= 0 {
		id, err := u.view.Alias(resource[at:])
		return err == nil && id == u.key.ID && policy.Matches(resource, u.arn("", resource[at:]))
	}
	return strings.HasSuffix(resource, u.key.ID.String()) && policy.Matches(resource, u.keyARN(u.key.ID))
}

// isCoveredBy reports whether a statement is about an action on the key, whatever its conditions say.
func (u *keyUse) isCoveredBy(p *policy.Policy) bool {
	r := policy.Request{Resource: u.keyARN(u.key.ID)}
	for _, r.Action = range u.service.permissions[protocol.ResourceKey] {
		if slices.ContainsFunc(p.Statements, func(s policy.Statement) bool { return s.Covers(&r) }) {
			return true
		}
	}
	return false
}
