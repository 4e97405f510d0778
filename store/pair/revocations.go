package pair

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"meridian/crypto"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// Revocations are those of one key, user or access key, sorted by region. The functions here return a new list, and do
// not modify their arguments.
type Revocations = []*storepb.Revocation

// maxTimeMs is the end of the year 9999. It keeps the successor of a time from overflowing.
const maxTimeMs = 253402300799999

// Revoke adds a revocation by this region. It does so even if the object is already revoked, because the home may have
// lifted that revocation meanwhile.
func Revoke(all Revocations, env replica.Env) Revocations {
	made := env.Now
	for _, r := range all {
		if r.Region == env.Region {
			made = max(made, r.MadeMs+1)
		}
	}
	return Merge(all, Revocations{{Region: env.Region, MadeMs: made}})
}

// Lift lifts the revocations that this region has seen. Only the object's home may do that.
func Lift(all Revocations) (lifted Revocations) {
	for _, r := range all {
		lifted = append(lifted, &storepb.Revocation{Region: r.Region, MadeMs: r.MadeMs, LiftedMs: r.MadeMs})
	}
	return lifted
}

// Track revokes or lifts, so that the revocations agree with a flag that a command has set.
func Track(all Revocations, isDisabled bool, env replica.Env) Revocations {
	switch isRevoked := storepb.IsRevoked(all); {
	case isDisabled && !isRevoked:
		return Revoke(all, env)
	case isRevoked && !isDisabled:
		return Lift(all)
	}
	return all
}

// Merge combines what two regions know. The order of the arguments does not matter, and neither does a repetition.
func Merge(a, b Revocations) (merged Revocations) {
	for _, r := range slices.Concat(a, b) {
		i, found := slices.BinarySearchFunc(merged, r.Region, func(m *storepb.Revocation, region string) int {
			return strings.Compare(m.Region, region)
		})
		if !found {
			merged = slices.Insert(merged, i, &storepb.Revocation{Region: r.Region})
		}
		merged[i].MadeMs = max(merged[i].MadeMs, r.MadeMs)
		merged[i].LiftedMs = max(merged[i].LiftedMs, r.LiftedMs)
	}
	return merged
}

// Active returns the revocations that are in force, without the record of lifted ones. A returning region keeps only
// these, so that an enable which the survivor never received lifts nothing.
func Active(all Revocations) (active Revocations) {
	for _, r := range all {
		if r.IsActive() {
			active = append(active, &storepb.Revocation{Region: r.Region, MadeMs: r.MadeMs})
		}
	}
	return active
}

// checkRevocations returns an error unless revocations from another region are well formed. They may name a former
// partner.
func checkRevocations(all Revocations) error {
	isInvalid := func(r *storepb.Revocation) bool {
		return !crypto.ValidRegion(r.Region) || r.LiftedMs < 0 || r.LiftedMs > r.MadeMs || r.MadeMs > maxTimeMs
	}
	if len(all) > replica.MaxRegions || slices.ContainsFunc(all, isInvalid) {
		return errors.New("a revocation is malformed")
	}
	return nil
}

// Format returns the active revocations as REGION:TIME,REGION:TIME, for the revocation list.
func Format(all Revocations) string {
	var texts []string
	for _, r := range Active(all) {
		texts = append(texts, fmt.Sprintf("%s:%d", r.Region, r.MadeMs))
	}
	return strings.Join(texts, ",")
}

// Parse reverses Format.
// It applies no bounds, because a partner's revocations must never make a revocation list unusable.
func Parse(text string) (all Revocations, err error) {
	if text == "" {
		return nil, nil
	}
	for entry := range strings.SplitSeq(text, ",") {
		region, ms, _ := strings.Cut(entry, ":")
		made, err := strconv.ParseInt(ms, 10, 64)
		if err != nil {
			return nil, fmt.Errorf("the revocation %.64q has no time", entry)
		}
		all = append(all, &storepb.Revocation{Region: region, MadeMs: made})
	}
	return Merge(all, nil), nil
}
