package protocol

import (
	"slices"
	"testing"
)

// allowedInAnyState lists the actions that change or use a key, and deliberately have no rule for its state.
var allowedInAnyState = []string{
	ActionDeleteAlias, ActionGetParametersForImport, ActionDeleteKeyMaterial,
	ActionTagResource, ActionUntagResource, ActionTagResources, ActionUntagResources,
	ActionRemoveKeyReplica, ActionUpdatePrimaryRegion,
}

// StateRuleOf allows every state for an action that it does not know, so a forgotten rule would go unnoticed.
func TestEveryActionOnAKeyHasAStateRule(t *testing.T) {
	isOnKey := func(p Permission) bool { return p.Resource == ResourceKey }
	for _, action := range Actions() {
		if action.Kind == KindRead || action.BatchOf != "" || !slices.ContainsFunc(action.Permissions, isOnKey) {
			continue
		}
		hasRule := StateRuleOf(action.Name) != StateRule{}
		if isExempt := slices.Contains(allowedInAnyState, action.Name); hasRule == isExempt {
			t.Errorf("%s must be in exactly one of StateRuleOf and allowedInAnyState", action.Name)
		}
	}
}
