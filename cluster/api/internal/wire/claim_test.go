package wire

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Each header maps to a part of the problem that the parser must report, or to "" if the header is valid.
func TestParseAuthorization(t *testing.T) {
	for header, want := range map[string]string{
		"ACS3-HMAC-SHA256 Credential=a,SignedHeaders=b;c,Signature=d":    "",
		"ACS3-HMAC-SHA256 Credential=a, SignedHeaders=b;c , Signature=d": "",
		"ACS3-HMAC-SHA256 Signature=d,Credential=a,SignedHeaders=b;c":    "",
		"ACS3-HMAC-SHA256": "no Credential",
		"ACS3-HMAC-SHA256 Credential=a,SignedHeaders=b":  "no Signature",
		"ACS3-HMAC-SHA256 Credential=a,Signature=d":      "no SignedHeaders",
		"ACS3-HMAC-SHA256 Credential=,SignedHeaders=b":   "no Credential",
		"ACS3-HMAC-SHA256 Credential=a,Credential=a":     "Credential twice",
		"ACS3-HMAC-SHA256 Credential=a,Other=b":          "not Credential",
		"ACS3-HMAC-SHA256 Credential=a,,SignedHeaders=b": "not Credential",
	} {
		var c Claim
		algorithm, reason := c.ParseAuthorization(header)
		if algorithm != V3Algorithm || (reason == "") != (want == "") || !strings.Contains(reason, want) {
			t.Errorf("%q: got the algorithm %q and the problem %q, want %s and %q", header, algorithm, reason, V3Algorithm, want)
		}
		if want == "" && (c.AccessKeyID != "a" || c.SignedHeaders != "b;c" || c.Signature != "d") {
			t.Errorf(`%q was parsed as %+v; want the access key "a", the signed headers "b;c" and the signature "d"`,
				header, c)
		}
	}
}

func TestNonceMustBeUTF8(t *testing.T) {
	for nonce, want := range map[string]bool{"plain": true, "café": true, "caf\xc3": false, "\xff": false} {
		if got := validateNonce("SignatureNonce", nonce) == nil; got != want {
			t.Errorf("%q: accepted is %t, want %t", nonce, got, want)
		}
	}
}

func TestSecondAuthorizationHeaderIsRejected(t *testing.T) {
	signed := []string{"x-acs-action", "x-acs-content-sha256", "x-acs-date", "x-acs-signature-nonce", "x-acs-version"}
	authorization := V3Algorithm + " Credential=id,Signature=00,SignedHeaders=host;" + strings.Join(signed, ";")
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	for _, name := range signed {
		r.Header.Set(name, "value")
	}
	r.Header.Add("Authorization", authorization)
	if e := new(Request).readClaimV3(r); e != nil {
		t.Fatalf("one header is rejected: %v", e)
	}
	r.Header.Add("Authorization", authorization)
	if new(Request).readClaimV3(r) == nil {
		t.Error("two headers are accepted")
	}
}
