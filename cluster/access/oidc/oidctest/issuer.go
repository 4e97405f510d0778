// Package oidctest issues tokens for tests.
package oidctest

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"meridian/store/storetest/must"
)

// The claims iss and aud of the tokens that Claims describes.
const (
	URL      = "https://issuer.test"
	Audience = "meridian"
)

// Key is a signing key of an issuer.
type Key struct {
	ID        string
	algorithm jose.SignatureAlgorithm
	private   crypto.Signer
}

// NewKey returns a new key for ES256.
func NewKey(tb testing.TB, id string) *Key {
	tb.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must.OK(tb, err)
	return &Key{id, jose.ES256, private}
}

// NewRSAKey returns a new key for RS256.
func NewRSAKey(tb testing.TB, id string, bits int) *Key {
	tb.Helper()
	private, err := rsa.GenerateKey(rand.Reader, bits)
	must.OK(tb, err)
	return &Key{id, jose.RS256, private}
}

// KeySet returns the JSON Web Key Set of the public keys.
func KeySet(tb testing.TB, keys ...*Key) string {
	tb.Helper()
	var set jose.JSONWebKeySet
	for _, k := range keys {
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: k.private.Public(), KeyID: k.ID, Use: "sig"})
	}
	text, err := json.Marshal(set)
	must.OK(tb, err)
	return string(text)
}

// Claims returns the claims of a token that is valid for ten minutes from now.
func Claims(subject string, now time.Time) jwt.Claims {
	return jwt.Claims{
		Issuer:   URL,
		Audience: jwt.Audience{Audience},
		Subject:  subject,
		IssuedAt: jwt.NewNumericDate(now),
		Expiry:   jwt.NewNumericDate(now.Add(10 * time.Minute)),
	}
}

// Sign returns a signed token with the given claims. Each of objects is a JSON object whose fields add further claims,
// or replace those of the same name.
func (k *Key) Sign(tb testing.TB, claims jwt.Claims, objects ...string) string {
	tb.Helper()
	key := jose.SigningKey{Algorithm: k.algorithm, Key: jose.JSONWebKey{Key: k.private, KeyID: k.ID}}
	signer, err := jose.NewSigner(key, nil)
	must.OK(tb, err)
	builder := jwt.Signed(signer).Claims(claims)
	for _, object := range objects {
		var fields map[string]json.RawMessage
		must.OK(tb, json.Unmarshal([]byte(cmp.Or(object, "{}")), &fields))
		more := map[string]any{}
		for name, value := range fields {
			more[name] = value
		}
		builder = builder.Claims(more)
	}
	token, err := builder.Serialize()
	must.OK(tb, err)
	return token
}
