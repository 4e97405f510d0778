package oidc

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/store/storepb"
)

var testTime = time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC)

func issuerWith(tb testing.TB, keys ...*oidctest.Key) *storepb.Issuer {
	tb.Helper()
	parsed, err := ParseKeys([]byte(oidctest.KeySet(tb, keys...)))
	if err != nil {
		tb.Fatal(err)
	}
	set := &storepb.KeySet{Keys: parsed.Keys}
	return &storepb.Issuer{Url: oidctest.URL, Audiences: []string{oidctest.Audience}, KeySet: set}
}

// Both inputs are rejected as tokens, but only the longer one may get the error about its length. A final newline does
// not count towards the length.
func TestSizeLimitOfTokens(t *testing.T) {
	for size, isTooLong := range map[int]bool{MaxTokenBytes: false, MaxTokenBytes + 1: true} {
		_, err := ParseToken(strings.Repeat("a", size) + "\n")
		if err == nil || strings.Contains(err.Error(), "longer than") != isTooLong {
			t.Errorf("%d bytes: got the error %v, want one about the length: %t", size, err, isTooLong)
		}
	}
}

// The token has a valid header, subject and expiry, but its claim nbf ("not before") is a string instead of a number.
func TestTokenWithAStandardClaimOfTheWrongTypeIsRejected(t *testing.T) {
	_, err := ParseToken(oidctest.NewKey(t, "k").Sign(t, oidctest.Claims("job", testTime), `{"nbf": "tomorrow"}`))
	if want := "it is not a JSON Web Token"; fmt.Sprint(err) != want {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

// A token verifies even if the issuer's published key, the token, or both lack a key id (kid). In each case, the first
// id is the published key's and the second is the token's.
func TestKeyIDsAreOptional(t *testing.T) {
	key := oidctest.NewKey(t, "")
	for _, ids := range [][2]string{{"", ""}, {"", "named"}, {"named", ""}} {
		key.ID = ids[0]
		issuer := issuerWith(t, oidctest.NewKey(t, "other"), key)
		key.ID = ids[1]
		token, err := ParseToken(key.Sign(t, oidctest.Claims("job", testTime)))
		if err == nil {
			err = token.Verify(issuer, testTime)
		}
		if err != nil {
			t.Errorf("the key has the id %q and the token %q: %v", ids[0], ids[1], err)
		}
	}
}

// The tenants of an identity provider can share their signing keys. So a valid signature is not enough: the token's iss
// claim must equal the issuer's URL exactly.
func TestTokenOfAnotherIssuerWithTheSameKeyIsRejected(t *testing.T) {
	key := oidctest.NewKey(t, "shared")
	token, err := ParseToken(key.Sign(t, oidctest.Claims("job", testTime)))
	if err != nil {
		t.Fatal(err)
	}
	issuer := issuerWith(t, key)
	for _, suffix := range []string{"", "/", "/tenant"} {
		issuer.Url = oidctest.URL + suffix
		if err := token.Verify(issuer, testTime); (err == nil) != (suffix == "") {
			t.Errorf("the issuer %s returns %v for a token of %s, want success only if they are equal",
				issuer.Url, err, oidctest.URL)
		}
	}
}

// FuzzToken checks that a token cannot be forged. The issuer's key never signs anything, so every input must be
// rejected.
func FuzzToken(f *testing.F) {
	issuer := issuerWith(f, oidctest.NewKey(f, "first"))
	const claims = `{"iss":"https://issuer.test","aud":["meridian"],"sub":"job","exp":4102444800,"iat":1}`
	f.Add(`{"alg":"ES256","kid":"first"}`, claims, strings.Repeat("A", 86))
	f.Add(`{"alg":"RS256"}`, claims, "AQ")
	f.Add(`{"alg":"none"}`, claims, "")
	f.Add(`{"alg":"ES256","crit":["b64"],"b64":false,"jwk":{}}`, `{"sub":"job","exp":1e400}`, "..")
	f.Fuzz(func(t *testing.T, header, claims, signature string) {
		encode := base64.RawURLEncoding.EncodeToString
		for _, text := range []string{header, encode([]byte(header)) + "." + encode([]byte(claims)) + "." + signature} {
			if token, err := ParseToken(text); err == nil && token.Verify(issuer, testTime) == nil {
				t.Errorf("%q is accepted", text)
			}
		}
	})
}
