package actions

import (
	"cmp"
	"context"
	"fmt"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store"
	"meridian/store/policy"
	"meridian/store/storepb"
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

// RequirePairLevel rejects an object that needs a feature level which this region lacks or, unless the object is local,
// which the partner is not known to have. A partner could not use such an object, or would reject every request that
// has it, revocations included. After a takeover, the command region rejoin makes that check instead.
func (c *Call) RequirePairLevel(ctx context.Context, level uint32, isLocal bool) error {
	if level <= store.PairLevel {
		return nil
	}
	return c.Read(ctx, func(v *store.View) error { return c.RequirePairLevelIn(v, level, isLocal) })
}

// RequirePairLevelIn is like RequirePairLevel for a caller that has a view, and a level above store.PairLevel.
func (c *Call) RequirePairLevelIn(v *store.View, level uint32, isLocal bool) error {
	p, err := v.Pair()
	err = cmp.Or(err, RequireFeatureLevel(v, level))
	follows := !isLocal && p.Exists() && p.State != storepb.Pair_SURVIVOR
	if err != nil || !follows || p.PartnerFacts.GetFeatureLevel() >= level {
		return err
	}
	e := wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name, fmt.Sprintf(
		"this needs feature level %d, which the partner %s has not reported; upgrade that region first", level, p.Partner,
	))
	return e.With(protocol.ErrorDetails{Reason: protocol.ReasonFeatureLevelTooLow})
}
