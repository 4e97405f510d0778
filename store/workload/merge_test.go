package workload

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"meridian/store/storepb"
)

// issuerStates returns variants of one token issuer as two paired regions may store it: removed, or with signing keys
// that were set at different times and in different regions.
func issuerStates() []*storepb.Issuer {
	states := []*storepb.Issuer{{Id: "id", Removed: true}}
	for _, setMs := range []int64{1, 2} {
		for _, region := range []string{"east", "west"} {
			for _, fetchedMs := range []int64{0, 3} {
				keys := []*storepb.IssuerKey{{Id: "shared"}, {Id: fmt.Sprint(setMs, region, fetchedMs)}}
				set := &storepb.KeySet{Keys: keys, SetMs: setMs, SetIn: region, FetchedMs: fetchedMs}
				states = append(states, &storepb.Issuer{Id: "id", KeySet: set})
			}
		}
	}
	return states
}

func TestMergeIssuersIsCommutativeAndAssociative(t *testing.T) {
	for _, a := range issuerStates() {
		for _, b := range issuerStates() {
			merged := MergeIssuers(a, b)
			if !proto.Equal(merged, MergeIssuers(b, a)) || merged.Removed != (a.Removed || b.Removed) {
				t.Fatalf("%v and %v merge to %v", a, b, merged)
			}
			for _, c := range issuerStates() {
				if !proto.Equal(MergeIssuers(merged, c), MergeIssuers(a, MergeIssuers(b, c))) {
					t.Fatalf("the result of merging %v, %v and %v depends on the order", a, b, c)
				}
			}
		}
	}
}

// A region that rejoins its partner after it was lost may be compromised, so it must not add signing keys to an OIDC
// issuer. The result of RestrictIssuer has only keys that the surviving region had. Merging that result into the
// rejoining region's issuer must give the same result, so that the two regions agree.
func TestRejoiningRegionAddsNoIssuerKey(t *testing.T) {
	for _, survivor := range issuerStates() {
		for _, returning := range issuerStates() {
			merged := RestrictIssuer(survivor, returning)
			if LosesKeys(merged, survivor) || !proto.Equal(MergeIssuers(returning, merged), merged) {
				t.Errorf("%v and the returning %v merge to %v", survivor, returning, merged)
			}
		}
	}
}

// If only the rejoining region knows an OIDC issuer, the surviving region has no keys to compare, and takes the issuer
// as it is.
func TestIssuerThatOnlyTheRejoiningRegionHasIsKept(t *testing.T) {
	for _, returning := range issuerStates() {
		if got := RestrictIssuer(nil, returning); !proto.Equal(got, returning) {
			t.Errorf("got the issuer %v, want %v", got, returning)
		}
	}
}

// A trust says which OIDC subjects may log in as a user. Restrict merges two copies of one. The result denies every
// subject that either copy denies, and has the later of their cut-off times for sessions (SessionsEndedMs).
func TestRestrictKeepsTheRestrictionsOfBoth(t *testing.T) {
	a := &storepb.Trust{Subject: "repo:acme/*", SessionsEndedMs: 2, DeniedSubjects: []string{"repo:acme/b"}}
	b := &storepb.Trust{Subject: "repo:acme/*", SessionsEndedMs: 1, DeniedSubjects: []string{"repo:acme/a*"}}
	merged := Restrict(a, b)
	if swapped := Restrict(b, a); !proto.Equal(merged, swapped) {
		t.Errorf("the result depends on the order: %v and %v", merged, swapped)
	}
	if merged.SessionsEndedMs != 2 {
		t.Errorf("the sessions ended at %d, want the later time, 2", merged.SessionsEndedMs)
	}
	if AddsRestriction(merged, a) {
		t.Errorf("the merged trust %v lacks a restriction of %v", merged, a)
	}
	for subject, want := range map[string]bool{"repo:acme/app": false, "repo:acme/b": false, "repo:acme/bb": true} {
		if Admits(merged, subject) != want {
			t.Errorf("Admits(%q) = %t, want %t", subject, !want, want)
		}
	}
}
