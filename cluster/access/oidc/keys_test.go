package oidc

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/store/workload"
)

// rsaKey returns a JSON Web Key whose modulus has the given size.
func rsaKey(bits int, more string) string {
	modulus := slices.Repeat([]byte{0xff}, (bits+7)/8)
	modulus[0] >>= (8 - bits%8) % 8
	return fmt.Sprintf(`{"kty":"RSA","e":"AQAB","n":%q%s}`, base64.RawURLEncoding.EncodeToString(modulus), more)
}

func keySet(keys ...string) string { return `{"keys":[` + strings.Join(keys, ",") + `]}` }

// p256Point returns a point on P-256 whose x starts with a zero byte.
func p256Point(t *testing.T) (x, y []byte) {
	private, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), big.NewInt(379).FillBytes(make([]byte, p256Bytes)))
	if err != nil {
		t.Fatal(err)
	}
	point, err := private.PublicKey.Bytes()
	if err != nil || point[1] != 0 {
		t.Fatalf("got the point %x and the error %v, want an x with a leading zero", point, err)
	}
	return point[1 : 1+p256Bytes], point[1+p256Bytes:]
}

func ecKey(encoding *base64.Encoding, x, y []byte, more string) string {
	encode := encoding.EncodeToString
	return fmt.Sprintf(`{"kty":"EC","crv":"P-256","x":%q,"y":%q%s}`, encode(x), encode(y), more)
}

func mustParse(t *testing.T, document string) *KeySet {
	t.Helper()
	set, err := ParseKeys([]byte(document))
	if err != nil {
		t.Fatalf("%.60s…: %v", document, err)
	}
	return set
}

// Each case puts one unusable key into a key set with two good ones. The parser must keep the good keys, and report the
// bad one with the expected text, without quoting secret material. An upload of the set is rejected only if the bad key
// contains a secret.
func TestUnusableKeyIsSkippedAndReported(t *testing.T) {
	const secret = "c2VjcmV0IHZhbHVl"
	good := rsaKey(minRSABits, `,"kid":"`+strings.Repeat("k", workload.MaxKeyIDBytes)+`"`)
	for key, want := range map[string]string{
		rsaKey(minRSABits-1, `,"kid":"small"`):         `key 1 ("small") has 2047 bits`,
		rsaKey(maxRSABits+1, ""):                       "key 1 has 4097 bits",
		strings.Replace(good, "kkk", "kkkk", 1):        "an id of more than",
		strings.Replace(good, "AQAB", "AQAA", 1):       "malformed",
		strings.Replace(good, "AQAB", "AQ", 1):         "malformed",
		strings.Replace(good, "AQAB", "gAAAAQ", 1):     "malformed",
		strings.Replace(good, "AQAB", "?", 1):          "malformed",
		rsaKey(minRSABits, `,"kid":7`):                 "malformed",
		`{"kty":"RSA","x5c":["AA=="]}`:                 "malformed",
		`{"kty":"EC","crv":"P-256","x":"AA","y":"AA"}`: "malformed",
		`"text"`:                                     "malformed",
		`null`:                                       "not for RS256 or ES256",
		rsaKey(minRSABits, `,"alg":"PS256"`):         "not for RS256 or ES256",
		`{"kty":"EC","crv":"P-384"}`:                 "not for RS256 or ES256",
		`{"kty":"OKP","crv":"Ed25519"}`:              "not for RS256 or ES256",
		rsaKey(minRSABits+1, `,"d":"`+secret+`"`):    "secret key",
		`{"kid":7,"kty":"oct","k":"` + secret + `"}`: "secret key",
	} {
		document := keySet(key, good, rsaKey(maxRSABits, ""))
		set := mustParse(t, document)
		report := fmt.Sprint(set.Skipped)
		if len(set.Keys) != 2 || len(set.Skipped) != 1 {
			t.Errorf("%.60s…: got %d keys and the report %s, want 2 keys and one line", key, len(set.Keys), report)
		}
		if !strings.Contains(report, want) || strings.Contains(report, secret) {
			t.Errorf("%.60s…: the report is %s, want %q and no secret", key, report, want)
		}
		if _, err := ParseUploadedKeys([]byte(document)); (err != nil) != (want == "secret key") {
			t.Errorf("%.60s…: the upload returned %v, want an error only for a secret key", key, err)
		}
		withoutUsableKey := mustParse(t, keySet(key, rsaKey(minRSABits, `,"use":"enc"`)))
		if err := withoutUsableKey.CheckCount(); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%.60s…: a set without a usable key has the error %v, want %q", key, err, want)
		}
	}

	// The report lists ten unusable keys, and only counts the rest.
	many := mustParse(t, keySet(slices.Repeat([]string{"{}"}, 1000)...)).Skipped
	if len(many) != maxSkippedLines+1 || !strings.HasPrefix(many[maxSkippedLines], "990 more") {
		t.Errorf("1000 unusable keys have the report %q, want %d lines and a count of the rest", many, maxSkippedLines)
	}
}

func TestOnlyAKeySetIsParsed(t *testing.T) {
	for _, document := range []string{"", "{}", "[]", `{"keys":null}`, `{"keys":{}}`, `{"keys":[`, "<html>", rsaKey(2048, "")} {
		if set, err := ParseKeys([]byte(document)); err == nil {
			t.Errorf("%.60q: got %v, want an error", document, set)
		}
	}
}

// The JSON field "keys" appears twice. The decoder keeps the valid list from the first, and reports an error for the
// second. ParseKeys must reject the whole set.
func TestPartlyDecodedKeySetIsRejected(t *testing.T) {
	_, err := ParseKeys([]byte(`{"keys":[` + rsaKey(minRSABits, "") + `],"keys":7}`))
	if want := "it is not a JSON Web Key Set"; !strings.HasPrefix(fmt.Sprint(err), want) {
		t.Errorf("got the error %v, want one that starts with %q", err, want)
	}
}

func TestKeySetsOfRealIssuersAreParsed(t *testing.T) {
	x, y := p256Point(t)
	const certificate = `,"x5c":["TUlJQw=="],"x5t":"dGh1bWI=","x5t#S256":"dGh1bWI"`
	for issuer, document := range map[string]string{
		"Dex": keySet(rsaKey(2048, `,"use":"sig","kid":"a","alg":"RS256"`)),
		"Keycloak": keySet(
			rsaKey(2048, `,"kid":"b","alg":"RSA-OAEP","use":"enc"`+certificate),
			rsaKey(2048, `,"kid":"a","alg":"RS256","use":"sig"`+certificate)),
		"Entra": keySet(rsaKey(2048, `,"use":"sig","kid":"a"`+certificate+
			`,"cloud_instance_name":"login.test","issuer":"https://login.test/{tenantid}/v2.0"`)),
		"SPIRE's discovery provider": keySet(ecKey(base64.RawURLEncoding, x, y, `,"kid":"a","alg":"ES256"`)),
		"SPIRE's bundle": `{"spiffe_sequence":3,` + keySet(
			ecKey(base64.RawURLEncoding, x, y, `,"use":"x509-svid"`+certificate),
			ecKey(base64.RawURLEncoding, x, y, `,"use":"jwt-svid","kid":"a"`))[1:],
		"a file with a byte order mark": "\uFEFF" + keySet(rsaKey(2048, `,"kid":"a"`)),
	} {
		if set := mustParse(t, document); len(set.Keys) != 1 || set.Keys[0].Id != "a" || set.Skipped != nil {
			t.Errorf("%s: got the keys %v and the report %q; want only the key a", issuer, set.Keys, set.Skipped)
		}
	}
}

// Issuers write a key's numbers in several variants of Base64, and with or without leading zero bytes. All must parse
// to the same keys.
func TestEncodingsOfANumberGiveTheSameKey(t *testing.T) {
	x, y := p256Point(t)
	modulus := slices.Repeat([]byte{0xff}, minRSABits/8)
	want := mustParse(t, keySet(rsaKey(minRSABits, ""), ecKey(base64.RawURLEncoding, x, y, ""))).Keys
	for _, encoding := range []*base64.Encoding{base64.URLEncoding, base64.StdEncoding, base64.RawStdEncoding} {
		for _, zeros := range [][]byte{nil, {0}} {
			set := mustParse(t, keySet(
				fmt.Sprintf(`{"kty":"RSA","e":"AAEAAQ==","n":%q}`, encoding.EncodeToString(slices.Concat(zeros, modulus))),
				ecKey(encoding, x[1:], slices.Concat(zeros, y), "")))
			if len(want) != 2 || slices.CompareFunc(set.Keys, want, compareKeys) != 0 {
				t.Errorf("got the keys %v and the report %q; want %v", set.Keys, set.Skipped, want)
			}
		}
	}
}

// An OIDC issuer publishes more signing keys than a region can store. The region must prefer the keys that it already
// has, so that tokens signed with them keep working. New keys get only the room that is left.
func TestOversizedSetKeepsTheStoredKeysThatItStillHas(t *testing.T) {
	var keys []string
	for i := range workload.MaxKeys + 2 {
		keys = append(keys, rsaKey(minRSABits, fmt.Sprintf(`,"kid":"%02d"`, i)))
	}
	// The limit is 32 keys, and the region has stored the keys with the ids 02 to 33.
	full := mustParse(t, keySet(keys[2:]...))
	full.limit(nil)
	if err := full.CheckCount(); err != nil || full.Skipped != nil {
		t.Errorf("a set at the limit has the error %v and the report %q, want neither", err, full.Skipped)
	}
	// The issuer then drops the key with id 02, and adds 00 and 01. That makes 33 keys, one too many.
	set := mustParse(t, keySet(slices.Delete(keys, 2, 3)...))
	if set.CheckCount() == nil {
		t.Error("an oversized set can be uploaded")
	}
	set.limit(full.Keys)
	if set.Keys[0].Id != "00" || slices.CompareFunc(set.Keys[1:], full.Keys[1:], compareKeys) != 0 || len(set.Skipped) != 1 {
		t.Errorf("got the keys %v and the report %q; want 00, and 03 to 33", set.Keys, set.Skipped)
	}
}

// ParseKeys sorts the keys. Otherwise an issuer that lists them in a changing order would cause a write at every poll.
func TestParseKeysIgnoresTheOrder(t *testing.T) {
	a := oidctest.NewKey(t, "a")
	b := oidctest.NewKey(t, "b")
	if keys := mustParse(t, oidctest.KeySet(t, b, a)).Keys; keys[0].Id != "a" || keys[1].Id != "b" {
		t.Errorf("got the keys %v, want a and then b", keys)
	}
}

func FuzzParseKeys(f *testing.F) {
	f.Add(oidctest.KeySet(f, oidctest.NewKey(f, "first")))
	f.Add(keySet(rsaKey(minRSABits, `,"kid":"a","alg":"RS256","use":"sig"`)))
	f.Add(keySet(`{"kty":"RSA","n":"","e":""}`))
	f.Fuzz(func(t *testing.T, document string) {
		set, err := ParseKeys([]byte(document))
		if err != nil {
			return
		}
		set.limit(nil)
		if len(set.Keys) > workload.MaxKeys {
			t.Fatalf("got %d keys, want at most %d", len(set.Keys), workload.MaxKeys)
		}
		for _, k := range set.Keys {
			if _, err := x509.ParsePKIXPublicKey(k.Public); err != nil {
				t.Errorf("an accepted key cannot be used: %v", err)
			}
		}
	})
}

func TestKeyWhosePrivatePartIsPublishedIsNeverUsed(t *testing.T) {
	// This is the generator of P-256, whose private key is 1.
	const public = `{"kty":"EC","crv":"P-256","x":"axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY",` +
		`"y":"T-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU"}`
	secret := strings.Replace(public, "{", `{"d":"AQ",`, 1)
	for keys, want := range map[string]int{public: 1, public + "," + secret: 0, secret + "," + public: 0} {
		if set, err := ParseKeys([]byte(`{"keys":[` + keys + `]}`)); err != nil || len(set.Keys) != want {
			t.Errorf("%s: got %v, %v; want %d keys", keys, set, err, want)
		}
	}
}

// A "keys" list that holds no JSON objects must be an error. Read as an empty key set, it would remove all stored keys.
func TestListOfOtherThingsIsNoKeySet(t *testing.T) {
	for _, document := range []string{`{"keys":["a","b"]}`, `{"Keys":[1]}`, `{"keys":[null]}`} {
		if set, err := ParseKeys([]byte(document)); err == nil {
			t.Errorf("%s: got %v, which would withdraw all keys; want an error", document, set)
		}
	}
}
