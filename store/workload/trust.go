package workload

import (
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

// Limits of trusts.
const (
	// MaxPerUser limits the trusts of a user.
	MaxPerUser = 20
	// MaxStoredPerUser also counts the removed trusts that a region must remember.
	MaxStoredPerUser = 50
	// MaxDeniedSubjects limits the exceptions in all trusts of a user.
	MaxDeniedSubjects = 100
	// DefaultSession is how long a session lasts unless the workload or the trust says otherwise.
	DefaultSession = time.Hour
	// MaxSession is the longest session that a trust can allow.
	MaxSession = 12 * time.Hour
)

// maxTimeMs is the end of the year 9999. It keeps the successor of a time from overflowing.
const maxTimeMs = 253402300799999

// Denies reports whether a subject is one of the trust's exceptions.
func Denies(t *storepb.Trust, subject string) bool {
	return slices.ContainsFunc(t.DeniedSubjects, func(pattern string) bool { return Match(pattern, subject) })
}

// Admits reports whether a trust covers a subject.
func Admits(t *storepb.Trust, subject string) bool {
	return Match(t.Subject, subject) && !Denies(t, subject)
}

// IsWider reports whether wide admits tokens for some of t's subjects that t does not admit, because it has only some
// of t's claims, or the same claims and more subjects.
func IsWider(wide, t *storepb.Trust) bool {
	isExtra := func(claim string) bool { return !slices.Contains(t.Claims, claim) }
	if wide.IssuerId != t.IssuerId || wide.IsSame(t) || slices.ContainsFunc(wide.Claims, isExtra) {
		return false
	}
	return Match(wide.Subject, t.Subject) || len(wide.Claims) < len(t.Claims) && Overlap(wide.Subject, t.Subject)
}

// Restrict returns a copy of t that also has the restrictions of other. Either may be nil.
func Restrict(t, other *storepb.Trust) *storepb.Trust {
	if t == nil || other == nil {
		return t
	}
	restricted := proto.CloneOf(t)
	restricted.SessionsEndedMs = max(t.SessionsEndedMs, other.SessionsEndedMs)
	denied := slices.Concat(t.DeniedSubjects, other.DeniedSubjects)
	slices.Sort(denied)
	restricted.DeniedSubjects = slices.Compact(denied)
	return restricted
}

// AddsRestriction reports whether t has a restriction that old lacks. Either may be nil.
func AddsRestriction(old, t *storepb.Trust) bool { return !proto.Equal(old, Restrict(old, t)) }

// EndSessions returns a copy of t that rejects the sessions and tokens from before now.
func EndSessions(t *storepb.Trust, now time.Time) *storepb.Trust {
	return Restrict(t, &storepb.Trust{SessionsEndedMs: max(now.UnixMilli(), t.SessionsEndedMs+1)})
}

// Check returns an error unless a trust from another region is well formed. Both regions of a pair may have used up
// MaxDeniedSubjects.
func Check(t *storepb.Trust) error {
	isInvalid := func(subject string) bool { return CheckSubject(subject) != nil }
	seconds := t.GetMaxSessionSeconds()
	if !IsIssuerID(t.GetIssuerId()) || isInvalid(t.Subject) || seconds == 0 || float64(seconds) > MaxSession.Seconds() ||
		t.SessionsEndedMs < 0 || t.SessionsEndedMs > maxTimeMs ||
		len(t.DeniedSubjects) > 2*MaxDeniedSubjects || slices.ContainsFunc(t.DeniedSubjects, isInvalid) ||
		checkClaims(t.Claims) != nil {
		return errors.New("a trust is malformed")
	}
	return nil
}
