package store

import (
	"fmt"
	"strings"
	"testing"

	"meridian/store/storepb"
	"meridian/store/workload"
)

// newIssuer returns the command that creates an issuer. The letter selects its id.
func newIssuer(letter, name string) *storepb.SetIssuer {
	return &storepb.SetIssuer{Limit: highLimit, Issuer: &storepb.Issuer{
		Id:     workload.IssuerIDPrefix + strings.Repeat(letter, 20),
		Name:   name,
		KeySet: &storepb.KeySet{Keys: []*storepb.IssuerKey{{Id: "first", Public: []byte(letter)}}},
	}}
}

func TestIssuerChangesOnlyFromItsCurrentRevisionAndStaysRemoved(t *testing.T) {
	r := regionWithUsers(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: PairLevel})
	r.mustApply(newIssuer("A", "cluster"))
	created := r.index
	r.mustReject(codeConflict, newIssuer("A", "cluster")) // an update without the issuer's current revision
	r.mustReject(codeConflict, newIssuer("B", "cluster")) // another id, but the name is taken

	// A removed issuer cannot come back under its id, but another issuer may take its name.
	removal := newIssuer("A", "cluster")
	removal.Issuer.Revision = created
	removal.Issuer = workload.Removed(removal.Issuer)
	r.mustApply(removal)
	revival := newIssuer("A", "cluster")
	revival.Issuer.Revision = r.index
	r.mustReject(storepb.Code_INVALID, revival)
	r.mustApply(newIssuer("B", "cluster"))
	r.check()
}

// A lock-out bars one person of an identity provider (an issuer) from signing in. A command that would take an issuer
// above its limit of lock-outs is rejected as a whole.
func TestLimitOfLockOuts(t *testing.T) {
	r := newRegion(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: SignInLevel})
	issuer := newIssuer("A", "cluster")
	r.mustApply(issuer)
	lockOut := func(limit uint64, people ...string) *storepb.SetLockOuts {
		return &storepb.SetLockOuts{IssuerId: issuer.Issuer.Id, People: people, Limit: limit}
	}
	r.mustApply(lockOut(2, "ann"))
	atLimit := &storepb.Result{Code: storepb.Code_LIMIT, What: "lock-outs of an issuer", Limit: 2}
	r.wantRejected(atLimit, lockOut(2, "bob", "eve"))
	r.mustApply(lockOut(2, "bob", "BOB")) // "bob" and "BOB" count as one person
	r.wantRejected(atLimit, lockOut(2, "eve"))
	// The limit is now below the number of barred people. This still works, because ann is already barred.
	r.mustApply(lockOut(1, "ann"))
}

func TestMalformedIssuerIsRejected(t *testing.T) {
	r := newRegion(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: PairLevel})
	r.wantRejected(invalidResult("a malformed or removed issuer"), newIssuer("A", ""))
	r.mustApply(newIssuer("A", "cluster"))
}

// A lock-out bars one person of an identity provider (an issuer) from signing in. The command must name an existing
// issuer, and at most MaxPeoplePerCall people.
func TestMalformedLockOutsAreRejected(t *testing.T) {
	issuer := newIssuer("A", "cluster")
	lockOut := func(people int) *storepb.SetLockOuts {
		c := &storepb.SetLockOuts{IssuerId: issuer.Issuer.Id, Limit: 2 * workload.MaxPeoplePerCall}
		for i := range people {
			c.People = append(c.People, fmt.Sprint("person-", i))
		}
		return c
	}
	testRejections(t, linkedRegion, []rejectionCase{{
		name:     "unknown issuer",
		rejected: lockOut(1),
		want:     invalidResult("malformed lock-outs"),
		accepted: []any{issuer, lockOut(1)},
	}, {
		name:     "too many people",
		setUp:    []any{issuer},
		rejected: lockOut(workload.MaxPeoplePerCall + 1),
		want:     invalidResult("malformed lock-outs"),
		accepted: []any{lockOut(workload.MaxPeoplePerCall)},
	}})
}
