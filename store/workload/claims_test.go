package workload

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseSortsAndDeduplicatesClaims(t *testing.T) {
	const want = "job-1 with groups=x and team=a=b"
	if got := parse(t, "team=a=b groups=x sub=job-1 groups=x").Describe(); got != want {
		t.Errorf("the trust is %q, want %q", got, want)
	}
	if got := parse(t, "groups=x").Subject; got != AnySubject {
		t.Errorf("the default subject is %q, want %q", got, AnySubject)
	}
}

// Parse accepts the maximum number and size of claims. It rejects one more, and any claim that is malformed.
func TestLimitsOfClaims(t *testing.T) {
	var maxClaims []string
	for i := range MaxClaims {
		maxClaims = append(maxClaims, fmt.Sprint("c=", i))
	}
	longest := "c=" + strings.Repeat("v", MaxClaimsBytes-2)
	parse(t, strings.Join(maxClaims, " "))
	parse(t, longest)
	for _, claims := range [][]string{
		nil, append(maxClaims, "c=more"), {longest + "v"}, {"groups"}, {"groups="}, {"=x"}, {"groups =x"}, {"groups= x"},
		{"groups=a\nb"}, {"sub="}, {"sub=a", "sub=b"}, {strings.Repeat("n", MaxClaimNameBytes+1) + "=x"},
	} {
		if _, err := Parse(claims); err == nil {
			t.Errorf("%.80q is accepted", claims)
		}
	}
}

func TestClaimNameMustBePrintable(t *testing.T) {
	notPrintable := fmt.Sprintf("it must have 1 to %d bytes of printable text, without spaces and =", MaxClaimNameBytes)
	for name, want := range map[string]string{
		"groups":     "",
		"groups\n":   notPrintable,
		"groups\xff": notPrintable,
	} {
		if got := errorText(CheckClaimName(name)); got != want {
			t.Errorf("%q: got the error %q, want %q", name, got, want)
		}
	}
}

// The token claims that a sign-in rule requires are stored sorted, without duplicates and without "sub". Parse ensures
// that, but rules that arrive from another region bypass Parse, so checkClaims must reject a list in any other form.
func TestStoredClaimsMustBeCanonical(t *testing.T) {
	const notCanonical = "the claims are not in their canonical form"
	for claims, want := range map[string]string{
		"groups=a team=b":   "",
		"team=b groups=a":   notCanonical,
		"groups=a groups=a": notCanonical,
		"groups=a sub=job":  notCanonical,
	} {
		if got := errorText(checkClaims(strings.Fields(claims))); got != want {
			t.Errorf("%s: got the error %q, want %q", claims, got, want)
		}
	}
}

// A trust is a sign-in rule, which lists the claims that an OIDC token must have. One trust is wider than another if it
// overlaps with it and admits more tokens: it requires only some of the other's claims, or the same claims with a
// broader subject.
func TestIsWider(t *testing.T) {
	for _, c := range []struct {
		wide, narrow string
		want         bool
	}{
		{"sub=repo:acme/*", "sub=repo:acme/* ref=main", true},
		{"sub=repo:acme/*", "repository_owner=acme", true},
		{"sub=repo:acme/*", "sub=repo:acme/app", true},
		{"groups=a", "groups=a amr=mfa", true},
		{"groups=a", "groups=a", false},
		{"groups=a", "groups=b", false},
		{"groups=a amr=mfa", "groups=a", false},
		{"sub=repo:acme/app", "sub=repo:acme/*", false},
		{"sub=repo:other/*", "sub=repo:acme/* ref=main", false},
	} {
		if got := IsWider(parse(t, c.wide), parse(t, c.narrow)); got != c.want {
			t.Errorf("IsWider(%s; %s) = %t, want %t", c.wide, c.narrow, got, c.want)
		}
	}
}

// A trust (a sign-in rule) admits only tokens from its own OIDC issuer. So IsWider must be false for two trusts with
// different issuers, even if the first one's subject pattern covers the second one's subject.
func TestTrustForAnotherIssuerIsNotWider(t *testing.T) {
	wide := parse(t, "sub=repo:acme/*")
	wide.IssuerId = "github"
	for issuer, want := range map[string]bool{"github": true, "gitlab": false} {
		narrow := parse(t, "sub=repo:acme/app")
		narrow.IssuerId = issuer
		if got := IsWider(wide, narrow); got != want {
			t.Errorf("the trust for github is wider than the one for %s: %t, want %t", issuer, got, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("groups=a", "sub=repo:acme/*")
	f.Add("a=b=c", "=")
	f.Fuzz(func(t *testing.T, first, second string) {
		parsed, err := Parse([]string{first, second})
		if err != nil {
			return
		}
		parsed.IssuerId = IssuerIDPrefix + strings.Repeat("A", 20)
		parsed.MaxSessionSeconds = 1
		swapped, _ := Parse([]string{second, first})
		if err := Check(parsed); err != nil || swapped.Describe() != parsed.Describe() {
			t.Errorf("%q and %q give %v, or swapped %v: %v", first, second, parsed, swapped, err)
		}
	})
}
