package workload

import (
	"bytes"
	"cmp"
	"errors"
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

// Limits of issuers.
const (
	// MaxIssuers limits the issuers that a region creates. Those of its partner count, but are never rejected.
	MaxIssuers = 50
	// MaxAudiences limits the audiences of an issuer.
	MaxAudiences = 10
	// MaxKeys limits the public keys of an issuer.
	MaxKeys = 32
	// MaxKeyIDBytes limits the id of a public key.
	MaxKeyIDBytes = 256
	// MaxCABytes limits the certificates for polling an issuer's keys.
	MaxCABytes = 16 << 10

	maxIssuerBytes = 80 << 10 // more than the other limits allow
)

// IssuerIDPrefix starts the id of every issuer. Twenty characters of Base32 follow.
const IssuerIDPrefix = "MRDI"

const issuerIDPattern = IssuerIDPrefix + `[A-Z2-7]{20}`

var (
	issuerID   = regexp.MustCompile(`^` + issuerIDPattern + `$`)
	issuerName = regexp.MustCompile(`^[\w.-]{1,64}$`)
)

// IsIssuerID reports whether text has the form of an issuer's id.
func IsIssuerID(text string) bool { return issuerID.MatchString(text) }

// CheckIssuer returns an error unless an issuer from a command or from another region is well formed.
func CheckIssuer(i *storepb.Issuer) error {
	set := i.GetKeySet()
	isInvalidTime := func(ms int64) bool { return ms < 0 || ms > maxTimeMs }
	if !IsIssuerID(i.GetId()) || !issuerName.MatchString(i.Name) || proto.Size(i) > maxIssuerBytes ||
		i.Removed != (set == nil) || len(set.GetKeys()) > MaxKeys || len(i.Audiences) > MaxAudiences ||
		i.NameClaim != "" && CheckClaimName(i.NameClaim) != nil ||
		slices.ContainsFunc([]int64{i.CreatedMs, set.GetSetMs(), set.GetFetchedMs()}, isInvalidTime) {
		return errors.New("an issuer is malformed")
	}
	return nil
}

// Removed returns the record that remains of an issuer after its removal.
func Removed(i *storepb.Issuer) *storepb.Issuer {
	return &storepb.Issuer{Id: i.Id, Name: i.Name, Removed: true, Revision: i.Revision}
}

// MergeIssuers returns a new record with the later of two states of an issuer. ours may be nil. If neither is later, theirs
// counts, because only a restore makes such states differ.
func MergeIssuers(ours, theirs *storepb.Issuer) *storepb.Issuer {
	merged := proto.CloneOf(cmp.Or(ours, theirs))
	merged.Revision = ours.GetRevision()
	switch {
	case merged.Removed || theirs.Removed:
		return Removed(merged)
	case !isLater(merged.KeySet, theirs.KeySet):
		merged.KeySet = proto.CloneOf(theirs.KeySet)
	}
	return merged
}

// RestrictIssuer is like MergeIssuers for the state of a region that returns to its pair, and that may be compromised.
// That region can remove keys of an existing issuer, but cannot add any, or change their URL.
func RestrictIssuer(ours, theirs *storepb.Issuer) *storepb.Issuer {
	merged, hasChanged := keepCommonKeys(ours, theirs)
	if hasChanged {
		merged.KeySet.SetMs = min(theirs.KeySet.SetMs+1, maxTimeMs) // so that it replaces the other region's
	}
	return merged
}

// RestoreIssuer returns the record for an issuer of a backup, given a later state of it. A restore must undo what an intruder
// has added, and must not undo a revocation. So it keeps only the keys that both states have, and polls only a URL that both have.
func RestoreIssuer(backup, later *storepb.Issuer) *storepb.Issuer {
	restored, hasChanged := keepCommonKeys(backup, later)
	if hasChanged {
		set := restored.KeySet
		set.Suspended = set.Suspended || later.KeySet.Suspended || set.Url != later.KeySet.Url || set.Ca != later.KeySet.Ca
		// A partner may lack the later change.
		set.SetMs = later.KeySet.SetMs
		set.SetIn = later.KeySet.SetIn
		set.FetchedMs = later.KeySet.FetchedMs
	}
	return restored
}

// keepCommonKeys returns a copy of ours, or of theirs if ours is nil, that is removed if either is. If theirs has the later
// keys, it removes the keys that theirs lacks, and reports true.
func keepCommonKeys(ours, theirs *storepb.Issuer) (_ *storepb.Issuer, hasLaterKeys bool) {
	if ours == nil || ours.Removed || theirs.Removed {
		return MergeIssuers(ours, theirs), false
	}
	merged := proto.CloneOf(ours)
	if !isLater(theirs.KeySet, ours.KeySet) {
		return merged, false
	}
	merged.KeySet.Keys = slices.DeleteFunc(merged.KeySet.Keys, func(k *storepb.IssuerKey) bool {
		return !hasKey(theirs.KeySet, k)
	})
	return merged, true
}

// isLater orders the key sets of an issuer. A change by root counts as later than any poll of the earlier URL.
func isLater(a, b *storepb.KeySet) bool {
	return cmp.Or(cmp.Compare(a.SetMs, b.SetMs), cmp.Compare(a.SetIn, b.SetIn), cmp.Compare(a.FetchedMs, b.FetchedMs)) > 0
}

func hasKey(set *storepb.KeySet, k *storepb.IssuerKey) bool {
	return slices.ContainsFunc(set.GetKeys(), func(other *storepb.IssuerKey) bool {
		return k.Id == other.Id && bytes.Equal(k.Public, other.Public)
	})
}

// LosesKeys reports whether an issuer no longer has all the keys that it had. old may be nil.
func LosesKeys(old, i *storepb.Issuer) bool {
	return slices.ContainsFunc(old.GetKeySet().GetKeys(), func(k *storepb.IssuerKey) bool { return !hasKey(i.KeySet, k) })
}

// IsPolledIn reports whether a region polls an issuer's keys. While the regions of a pair have contact, only the one that
// set the URL does, because the same URL may name another server in the partner. p may be nil.
func IsPolledIn(i *storepb.Issuer, p *storepb.Pair) bool {
	isPartners := p.Exists() && !p.HasTakenOver() && p.AwaySinceMs == 0 && i.KeySet.GetSetIn() == p.Partner
	return i.KeySet.GetUrl() != "" && !i.KeySet.Suspended && !isPartners
}
