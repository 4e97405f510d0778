package trust

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseGivesClaimsOneForm(t *testing.T) {
	if got := parse(t, "team=a=b groups=x sub=job-1 groups=x").Describe(); got != "job-1 with groups=x and team=a=b" {
		t.Errorf("the trust is %q", got)
	}
	if got := parse(t, "groups=x").Subject; got != AnySubject {
		t.Errorf("the subject is %q", got)
	}
}

func TestLimitsOfClaims(t *testing.T) {
	var most []string
	for i := range MaxClaims {
		most = append(most, fmt.Sprint("c=", i))
	}
	longest := "c=" + strings.Repeat("v", MaxClaimsBytes-2)
	parse(t, strings.Join(most, " "))
	parse(t, longest)
	for _, claims := range [][]string{
		nil, append(most, "c=more"), {longest + "v"}, {"groups"}, {"groups="}, {"=x"}, {"groups =x"}, {"groups= x"},
		{"groups=a\nb"}, {"sub="}, {"sub=a", "sub=b"}, {strings.Repeat("n", MaxClaimNameBytes+1) + "=x"},
	} {
		if _, err := Parse(claims); err == nil {
			t.Errorf("%.80q is accepted", claims)
		}
	}
}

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
			t.Errorf("IsWider(%s; %s) = %t", c.wide, c.narrow, got)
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
