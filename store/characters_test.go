package store

import (
	"testing"

	"meridian/store/storepb"
)

// Go 1.27 knows Unicode characters that Go 1.26 does not. A command with such characters must get the same result,
// whichever Go version built the node. Stored records that already contain such characters are tested in package
// cluster/api/tests.
func TestNewerCharactersGetTheResultsOfGo126(t *testing.T) {
	const newer = "王\U0002EBF0\uA7CB" // only Go 1.27's Unicode tables have the last two characters
	r := regionWithUsers(t)
	r.mustApply(&storepb.RaiseFeatureLevel{Level: SignInLevel})
	company := newIssuer("A", "company")
	r.mustApply(company)
	setLockOut := func(person string, lift bool) *storepb.SetLockOuts {
		return &storepb.SetLockOuts{IssuerId: company.Issuer.Id, People: []string{person}, Lift: lift, Limit: highLimit}
	}
	// Ban a person named U+0264, which Go 1.27 gives as the lower case of U+A7CB. A case below tries to lift a ban on
	// U+A7CB, and must not match this one.
	r.mustApply(setLockOut("\u0264", false))
	withClaim := newIssuer("B", "other")
	withClaim.Issuer.NameClaim = newer
	withSpec := createKey(3)
	withSpec.Spec = newer

	for _, test := range []struct {
		name string
		body any
		want string // the reason in the INVALID result
	}{
		{"lock-out", setLockOut(newer, false), "malformed lock-outs"},
		{"lift", setLockOut(newer, true), "malformed lock-outs"},
		{"newer capital of a stored name", setLockOut("\uA7CB", true), "malformed lock-outs"},
		{"name claim", withClaim, "a malformed or removed issuer"},
		{"spec", withSpec, `spec "王\U0002ebf0\ua7cb"`},
		{"tag", tagCommand([]int{1}, newer+"=a", newer+"=b"), `tag "王\U0002ebf0\ua7cb" twice`},
	} {
		if got := r.applyBody(test.body); got.What != test.want {
			t.Errorf("%s: the result is %s %+q, want INVALID %+q", test.name, got.Code, got.What, test.want)
		}
	}
}
