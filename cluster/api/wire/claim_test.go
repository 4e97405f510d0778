package wire

import (
	"strings"
	"testing"
)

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
			t.Errorf("%q: %q %q, want %q", header, algorithm, reason, want)
		}
		if want == "" && (c.AccessKeyID != "a" || c.SignedHeaders != "b;c" || c.Signature != "d") {
			t.Errorf(`%q was parsed as %+v; want the access key "a", the signed headers "b;c" and the signature "d"`,
				header, c)
		}
	}
}
