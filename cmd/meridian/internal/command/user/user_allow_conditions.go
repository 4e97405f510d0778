package user

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/kms"
	"meridian/store/policy"
)

// checkKeepsConditions fails if one of the user's policies allows an added permission under a condition that the
// permission lacks. One matching Allow is enough, so that condition would have no more effect.
func (a *accessChange) checkKeepsConditions(
	ctx context.Context, s *cli.Session, current userPolicies, added permissions,
) error {
	for _, ref := range current.attached {
		if ref.Type != kms.PolicyTypeCustom {
			continue
		}
		stored, err := fetchPolicy(ctx, s, ref, a.adopter)
		if err != nil {
			return err
		}
		for _, statement := range stored.Statements {
			for _, p := range added {
				if c := a.liftedCondition(statement, p); c != nil {
					return fmt.Errorf("policy %s allows %s on %s only under a condition on %s, which this would lift, "+
						"so nothing was changed. To keep a context, pass it with --context. To lift the condition, first "+
						"--remove the key, or edit that policy", ref.Name, p.action, p.resource, c.Key)
				}
			}
		}
	}
	return nil
}

// liftedCondition returns a condition of the statement that p would bypass, or nil.
func (a *accessChange) liftedCondition(s policy.Statement, p permission) *policy.Condition {
	if s.Deny || !s.Covers(&policy.Request{Action: p.action, Resource: p.resource}) {
		return nil
	}
	for _, c := range s.Conditions {
		selectsKeys := strings.HasPrefix(c.Key, policy.KeyTag) && !strings.Contains(s.Text, p.keyID())
		isNamed := slices.ContainsFunc(a.grant.context, func(pair string) bool {
			return strings.HasPrefix(policy.KeyContext+pair, c.Key+"=")
		})
		if !selectsKeys && !(isNamed && c.Operator == "StringEquals") {
			return &c
		}
	}
	return nil
}
