package actions

import (
	"fmt"

	"meridian/cluster"
	"meridian/store"
	"meridian/store/policy"
)

// CheckPolicyFeatureLevel rejects a policy that a node with an older build could not evaluate.
func CheckPolicyFeatureLevel(v *store.View, p *policy.Policy) error {
	if !p.Extended() || HasFeatureLevel(v, store.PolicyLevel) {
		return nil
	}
	return fmt.Errorf(
		"its conditions need feature level %d of the region (meridian cluster upgrade)", store.PolicyLevel,
	)
}

// HasFeatureLevel reports whether the region has reached a feature level.
func HasFeatureLevel(v *store.View, level uint32) bool { return RequireFeatureLevel(v, level) == nil }

// RequireFeatureLevel fails if the region has not reached a feature level. It is for values that need a level although
// the fields of their command do not.
func RequireFeatureLevel(v *store.View, level uint32) error {
	region, _ := v.Region()
	if region.FeatureLevel >= level {
		return nil
	}
	return &cluster.LevelError{Needed: level, Levels: cluster.Levels{Region: region.FeatureLevel}}
}
