package pair

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"meridian/store/policy"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// Verdict is what a survivor does about the permissions that a returning region has for an object.
type Verdict uint8

// The verdicts.
const (
	Keep    Verdict = iota // the survivor's permissions stay
	Adopt                  // the returning region has only restricted them, so its version replaces the survivor's
	Disable                // the survivor's permissions stay, but the key or the affected users are disabled
)

// Settle decides between the permissions of two regions. The flags say which region has made a change that the other
// never received.
func Settle(returningChanged, survivorChanged bool, returning storepb.PairChange_Comparison) Verdict {
	switch {
	case !returningChanged, returning == storepb.PairChange_SAME:
		return Keep
	case survivorChanged, returning == storepb.PairChange_DIFFERENT:
		return Disable
	case returning == storepb.PairChange_STRICTER:
		return Adopt
	}
	return Keep
}

// KeyMerge is the effect of a returning region's copy of a key on the key's deletion in the survivor.
type KeyMerge struct {
	// CancelsDeletion is set if the survivor must not delete the key. The key stays disabled.
	CancelsDeletion bool
	Protects        bool
}

// MergeKey decides about the deletion of a key. last is the survivor's last global change of the key. isUnseen says
// that the returning region may have made a change that the survivor never received.
//
// A copy that is not pending deletion proves no cancellation, because it may be older than the deletion.
func MergeKey(theirs *storepb.PairedKey, share *storepb.KeyShare, last *storepb.Order, isUnseen bool) KeyMerge {
	protects := isUnseen && share.Initial.DeletionProtection
	isUndeleted := isUnseen && last.GetKind() == storepb.Order_DELETE && !replica.IsLater(last, share.Order)
	isCancelled := !theirs.PendingDeletion && (replica.IsLater(share.Order, last) || isUndeleted || protects)
	return KeyMerge{CancelsDeletion: isCancelled, Protects: protects}
}

// IsKept reports whether a returning region may have a copy of a key that is not pending deletion. A rejoin needs
// consent to delete such a copy, because no record proves that it is merely older than the deletion.
func IsKept(c *storepb.PairChange) bool {
	return c.Key != nil && !c.Key.PendingDeletion || c.Problem == storepb.PairProblem_TOO_LARGE
}

// Outlasts reports whether a returning region has unexpired imported material that the survivor lacks, or that expires
// earlier there. A rejoin needs consent to remove such material or to shorten its life.
func Outlasts(theirs, ours Material, now int64) bool { return theirs.end() > max(ours.end(), now) }

// Material describes a region's imported material of a key.
type Material struct {
	Exists    bool
	ExpiresMs int64 // 0 for never
}

// MaterialOf returns the imported material of a share.
func MaterialOf(s *storepb.KeyShare) Material {
	return Material{
		Exists:    s.Origin == replica.OriginExternal && len(s.Versions) > 0,
		ExpiresMs: s.Initial.MaterialExpiresMs,
	}
}

func (m Material) end() int64 {
	if !m.Exists {
		return 0
	}
	return cmp.Or(m.ExpiresMs, math.MaxInt64)
}

// MergeRegions sorts the third regions that only a returning region lists for a key. It adds those whose addition the
// survivor may have missed. It leaves out those that were removed, because they must get no new version, and those
// beyond the limit. splitMs is the time up to which the survivor had the returning region's changes.
func MergeRegions(
	ours *storepb.Replication, theirs *storepb.KeyShare, partner string, splitMs int64,
) (added, leftOut []string) {
	listed := append(replica.Others(ours, partner), partner)
	for _, region := range theirs.Regions {
		wasRemoved := theirs.Revision < splitMs || slices.Contains(ours.GetRemovedRegions(), region)
		switch {
		case slices.Contains(listed, region):
		case wasRemoved, len(listed)+len(added) >= replica.MaxRegions:
			leftOut = append(leftOut, region)
		default:
			added = append(added, region)
		}
	}
	return added, leftOut
}

// HasReplaced reports whether a returning region had replaced the survivor's primary version by a newer one. isNew says
// that the survivor has never held that region's primary version, which proves the order without the regions' clocks.
func HasReplaced(share *storepb.KeyShare, primary []byte, isNew bool) bool {
	find := func(id []byte) *storepb.SharedVersion {
		i := slices.IndexFunc(share.Versions, func(v *storepb.SharedVersion) bool { return bytes.Equal(v.Id, id) })
		if i < 0 {
			return nil
		}
		return share.Versions[i]
	}
	ours := find(primary)
	theirs := find(share.PrimaryVersion)
	if ours == nil || theirs == nil || ours == theirs || bytes.Equal(share.PendingVersion, primary) {
		return false
	}
	return isNew || theirs.CreatedMs > ours.CreatedMs
}

func comparisonOf(isAsStrict, isAsLoose bool) storepb.PairChange_Comparison {
	switch {
	case isAsStrict && isAsLoose:
		return storepb.PairChange_SAME
	case isAsStrict:
		return storepb.PairChange_STRICTER
	case isAsLoose:
		return storepb.PairChange_LOOSER
	}
	return storepb.PairChange_DIFFERENT
}

// ComparePolicies relates the partner's version of a policy to this region's. Either may be nil.
func ComparePolicies(theirs, ours *policy.Policy) storepb.PairChange_Comparison {
	return comparisonOf(theirs.IsAsStrictAs(ours), ours.IsAsStrictAs(theirs))
}

// CompareAttachments relates the policies that a user has in the partner to those that it has here.
func CompareAttachments(theirs, ours []*storepb.PairedAttachment) storepb.PairChange_Comparison {
	added := Without(theirs, ours)
	removed := Without(ours, theirs)
	allows := func(all []*storepb.PairedAttachment) bool {
		return slices.ContainsFunc(all, (*storepb.PairedAttachment).GetAllows)
	}
	denies := func(all []*storepb.PairedAttachment) bool {
		return slices.ContainsFunc(all, (*storepb.PairedAttachment).GetDenies)
	}
	return comparisonOf(!allows(added) && !denies(removed), !denies(added) && !allows(removed))
}

// Without returns the attachments whose policies are not among the others.
func Without(all, others []*storepb.PairedAttachment) []*storepb.PairedAttachment {
	return slices.DeleteFunc(slices.Clone(all), func(a *storepb.PairedAttachment) bool {
		return slices.ContainsFunc(others, func(b *storepb.PairedAttachment) bool {
			return a.Attachment.SamePolicy(b.Attachment)
		})
	})
}

// Claim is the outcome for an object of which both regions claim to be the home, after meridian user import.
type Claim uint8

// The outcomes.
const (
	Conflict Claim = iota // neither region's object is a copy of the other's
	Ours                  // the partner's object is a copy, and gives way
	Theirs                // this region's object is a copy, and gives way
)

// claim gives an object to the region that has the original. Between two copies, the lower region name wins.
func claim(oursIsCopy, theirsIsCopy bool, region, partner string) Claim {
	switch {
	case oursIsCopy && (!theirsIsCopy || partner < region):
		return Theirs
	case theirsIsCopy:
		return Ours
	}
	return Conflict
}

// ClaimUser decides between two users with the same original id.
func ClaimUser(ours, theirs *storepb.User, region, partner string) Claim {
	return claim(ours.FirstId != "", theirs.FirstId != "", region, partner)
}

// ClaimPolicy decides between two policies of the same name.
func ClaimPolicy(ours, theirs *storepb.NamedPolicy, region, partner string) Claim {
	return claim(ours.Default().ImportedFrom == partner, theirs.Default().ImportedFrom == region, region, partner)
}
