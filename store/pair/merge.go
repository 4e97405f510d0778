package pair

import (
	"bytes"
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

// MayHaveKept is like [MergeKey] for a key that the survivor has destroyed, together with its last global change.
func MayHaveKept(theirs *storepb.PairedKey, share *storepb.KeyShare, isUnseen bool) bool {
	return isUnseen && !theirs.PendingDeletion && (share.Order != nil || share.Initial.DeletionProtection)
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
