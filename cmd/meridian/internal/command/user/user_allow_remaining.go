package user

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
	"meridian/crypto"
	"meridian/store/policy"
)

// checkOtherPolicies fails if a policy that --remove does not change still allows the calls that it should end.
func (a *accessChange) checkOtherPolicies(ctx context.Context, s *cli.Session, current userPolicies) error {
	var attached []*policy.Policy
	for _, ref := range current.attached {
		if ref.Name == current.own.name && !current.own.isEdited || ref.Name == current.added.name && !current.added.isEdited {
			continue
		}
		switch p, err := fetchPolicy(ctx, s.Probe(), ref, a.adopter); {
		case cli.IsPermissionDenied(err):
			s.WarnAlways("policy %s was not checked, because you may not read it", ref.Name)
		case err != nil:
			return fmt.Errorf("access may remain, because policy %s could not be checked: %w", ref.Name, err)
		default:
			attached = append(attached, p)
		}
	}
	var granting []string
	for _, k := range slices.Concat(a.keys, a.taggedKeysWithPolicy(ctx, s)) {
		if a.adopter.KeyARN(k) == "" { // the key does not exist, so no wildcard opens it
			continue
		}
		policies := attached
		switch p, err := a.fetchKeyPolicy(ctx, s, k); {
		case cli.IsPermissionDenied(err):
			s.WarnAlways("the policy of key %s was not checked, because you may not read it", k.ID)
		case ignoreNotFound(err) != nil:
			return fmt.Errorf("access may remain, because the policy of key %s could not be checked: %w", k.ID, err)
		case p != nil:
			policies = append(slices.Clip(attached), p)
		}
		calls := a.withoutDenied(ctx, s, policies, a.callsToEnd(), k)
		for _, p := range policies {
			if a.allows(ctx, s, p, calls, k) {
				granting = append(granting, describePolicy(p, k))
			}
		}
	}
	if len(granting) == 0 {
		return nil
	}
	return fmt.Errorf("access remains, because user %s also gets it from %s. To end it, change or detach each of these",
		a.user.Name, strings.Join(union(granting, nil), ", and from "))
}

// describePolicy names an attached policy, or the policy of k, with the command that shows it.
func describePolicy(p *policy.Policy, k kms.Key) string {
	if p.Name == "" {
		return "the key's policy (meridian key policy get " + k.ID + ")"
	}
	return "policy " + p.Name
}

// callsToEnd is like operations. But the removal of a whole key tolerates a policy that only reads its metadata, unless
// the user had no more than that.
func (a *accessChange) callsToEnd() []string {
	isRead := func(action string) bool {
		return strings.HasPrefix(action, "kms:Describe") || strings.HasPrefix(action, "kms:Get") ||
			strings.HasPrefix(action, "kms:List")
	}
	if a.named != nil || len(a.removed) > 0 && len(slices.DeleteFunc(a.removed.actions(), isRead)) == 0 {
		return a.operations()
	}
	return slices.DeleteFunc(a.operations(), isRead)
}

// taggedKeysWithPolicy returns the keys of --tag that have a custom policy.
func (a *accessChange) taggedKeysWithPolicy(ctx context.Context, s *cli.Session) (keys []kms.Key) {
	if len(a.grant.set) == 0 {
		return nil
	}
	var incomplete error
	scan := kms.KeyScan{Details: true, OnWithheld: func(permission string) {
		if permission != "kms:ListAliases" {
			incomplete = fmt.Errorf("you lack %s", permission)
		}
	}}
	for name, value := range a.grant.set {
		scan.Tags = append(scan.Tags, kms.Tag{Name: name, Value: value})
	}
	for k, err := range s.Probe().ScanKeys(ctx, scan) {
		if err != nil {
			incomplete = err
		} else if k.CustomPolicy != nil && *k.CustomPolicy {
			keys = append(keys, k)
		}
	}
	if incomplete != nil {
		s.WarnAlways("the policies of the keys with these tags were not all checked: %s", incomplete)
	}
	return keys
}

// fetchKeyPolicy returns a key's policy, in which the user's name stands for its id. It returns nil for a deleted key
// and for a set of keys.
func (a *accessChange) fetchKeyPolicy(ctx context.Context, s *cli.Session, k kms.Key) (*policy.Policy, error) {
	if k.ARN == "" || k.ARN == allKeys {
		return nil, nil
	}
	if k.Pairing.IsLocal() {
		s.TurnTo(k.Region) // the user's home may be the partner
	}
	document, _, err := s.Probe().KeyPolicy(ctx, k.ID)
	if err != nil {
		return nil, err
	}
	p, err := policy.ParseKey(a.adopter.Policy(document.Text))
	if err != nil {
		return nil, err
	}
	account := strings.Split(a.adopter.KeyARN(k), ":")[3]
	p.Bind(account, map[string]string{a.user.Name: a.user.Name})
	return p, nil
}

// withoutDenied returns the actions that the policies do not deny in every request on a key.
func (a *accessChange) withoutDenied(
	ctx context.Context, s *cli.Session, policies []*policy.Policy, actions []string, k kms.Key,
) []string {
	testsRequest := func(c policy.Condition) bool { return !strings.HasPrefix(c.Key, policy.KeyTag) }
	for _, p := range policies {
		for _, statement := range p.Statements {
			if !statement.Deny || k.ARN == allKeys || slices.ContainsFunc(statement.Conditions, testsRequest) {
				continue
			}
			// A Deny whose tags cannot be read is assumed not to apply.
			if applies, err := hasTags(ctx, s.Probe(), k.ID, statement.Conditions); applies && err == nil {
				actions = slices.DeleteFunc(actions, func(action string) bool {
					return statement.Covers(a.request(action, a.adopter.KeyARN(k)))
				})
			}
		}
	}
	return actions
}

// request returns a request of the user, for a key policy that fetchKeyPolicy has bound or for any other policy.
func (a *accessChange) request(action, arn string) *policy.Request {
	return &policy.Request{User: a.user.Name, UserName: a.user.Name, Action: action, Resource: arn}
}

// allows reports whether a policy allows one of the actions on k, in a request that has --context. If no operation on
// k was removed, that context may be mistyped, so one that differs only in case or blanks counts too.
func (a *accessChange) allows(ctx context.Context, s *cli.Session, p *policy.Policy, actions []string, k kms.Key) bool {
	mayBeMistyped := len(difference(a.operations(), a.removed.onKey(k.ID).actions())) == len(a.operations())
	named := contextCondition(a.grant.context)["StringEquals"]
	needsOtherContext := func(c policy.Condition) bool {
		value, isNamed := named[c.Key]
		isSimilar := func(other string) bool { return strings.EqualFold(withoutBlanks(other), withoutBlanks(value)) }
		if !isNamed || mayBeMistyped && c.Operator == "StringEquals" && slices.ContainsFunc(c.Values, isSimilar) {
			return false
		}
		pair, err := crypto.NewContext([]crypto.Pair{{Name: strings.TrimPrefix(c.Key, policy.KeyContext), Value: value}})
		return err == nil && !c.Holds(&policy.Request{Context: pair})
	}
	return slices.ContainsFunc(p.Statements, func(statement policy.Statement) bool {
		return !statement.Deny && !slices.ContainsFunc(statement.Conditions, needsOtherContext) &&
			a.reaches(ctx, s, statement, actions, k)
	})
}

func withoutBlanks(text string) string { return strings.Join(strings.Fields(text), "") }
