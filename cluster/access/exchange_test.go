package access

import (
	"testing"
	"time"

	"meridian/cluster/access/oidc"
	"meridian/cluster/access/oidc/oidctest"
	"meridian/store/storepb"
)

// A trust lets a workload exchange a token of an OpenID Connect issuer for temporary credentials. If that issuer is
// marked as removed, or its record is missing, the exchange must be denied with that reason.
func TestExchangeIsDeniedOnceTheIssuerIsRemoved(t *testing.T) {
	now := time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC)
	key := oidctest.NewKey(t, "k")
	published, err := oidc.ParseKeys([]byte(oidctest.KeySet(t, key)))
	if err != nil {
		t.Fatal(err)
	}
	token, err := oidc.ParseToken(key.Sign(t, oidctest.Claims("job", now)))
	if err != nil {
		t.Fatal(err)
	}
	trusted := &storepb.Trust{Subject: "job"}
	exchange := func(issuer *storepb.Issuer) *ExchangeDenial {
		parent := &Identity{Active: true, trust: &trustIdentity{Trust: trusted, issuer: issuer, isActive: true}}
		return checkExchange(parent, &ExchangeRequest{Token: token, Now: now})
	}
	issuer := &storepb.Issuer{
		Url:       oidctest.URL,
		Audiences: []string{oidctest.Audience},
		KeySet:    &storepb.KeySet{Keys: published.Keys},
	}
	if denial := exchange(issuer); denial != nil {
		t.Fatalf("before the removal: got the denial %q, want none", denial)
	}

	issuer.Removed = true
	want := "the issuer of the trust in " + trusted.Describe() + " was removed"
	for name, removed := range map[string]*storepb.Issuer{"marked as removed": issuer, "missing": nil} {
		if denial := exchange(removed); denial == nil || denial.Error() != want {
			t.Errorf("the issuer is %s: got the denial %v, want %q", name, denial, want)
		}
	}
}
