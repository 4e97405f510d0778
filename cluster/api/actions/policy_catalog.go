package actions

import (
	"fmt"

	"meridian/store"
	"meridian/store/policy"
)

// checkPolicyLevel rejects a policy that a node with an older build could not evaluate.
func checkPolicyLevel(v *store.View, p *policy.Policy) error {
	if !p.Extended() || hasLevel(v, store.PolicyLevel) {
		return nil
	}
	return fmt.Errorf("its conditions need feature level %d of the region (meridian cluster upgrade)", store.PolicyLevel)
}
