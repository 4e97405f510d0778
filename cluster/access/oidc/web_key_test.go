package oidc

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"testing"
)

func TestECKeyNeedsTwoCoordinatesOfAtMost256Bits(t *testing.T) {
	x, y := p256Point(t)
	for name, tc := range map[string]struct {
		x, y []byte
		want error
	}{
		"a valid point":    {x, y, nil},
		"no x":             {nil, y, errMalformedKey},
		"no y":             {x, nil, errMalformedKey},
		"an x of 257 bits": {slices.Concat([]byte{1}, x), y, errMalformedKey},
		"a y of 257 bits":  {x, slices.Concat([]byte{1}, y), errMalformedKey},
	} {
		if _, err := parseWebKey([]byte(ecKey(base64.RawURLEncoding, tc.x, tc.y, ""))); !errors.Is(err, tc.want) {
			t.Errorf("%s: got the error %v, want %v", name, err, tc.want)
		}
	}
}

func TestRSAKeyNeedsAnOddModulus(t *testing.T) {
	leading := slices.Repeat([]byte{0xff}, minRSABits/8-1)
	for name, tc := range map[string]struct {
		modulus []byte
		want    error
	}{
		"an odd modulus":  {modulus: slices.Concat(leading, []byte{1}), want: nil},
		"an even modulus": {modulus: slices.Concat(leading, []byte{2}), want: errMalformedKey},
		"no modulus":      {modulus: nil, want: errMalformedKey},
	} {
		key := fmt.Sprintf(`{"kty":"RSA","e":"AQAB","n":%q}`, base64.RawURLEncoding.EncodeToString(tc.modulus))
		if _, err := parseWebKey([]byte(key)); !errors.Is(err, tc.want) {
			t.Errorf("%s: got the error %v, want %v", name, err, tc.want)
		}
	}
}
