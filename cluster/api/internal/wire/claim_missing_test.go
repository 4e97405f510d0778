package wire

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"testing"

	"meridian/cluster/protocol"
)

// testPart is a required parameter or header, with a valid value and the error code for its absence.
type testPart struct{ name, value, code string }

func TestErrorNamesEveryMissingParameter(t *testing.T) {
	checkEachSubset(t, []testPart{
		{"Action", "Encrypt", protocol.CodeMissingParameter},
		{"Version", protocol.KMSVersion, protocol.CodeMissingParameter},
		{"AccessKeyId", "id", protocol.CodeMissingParameter},
		{"SignatureMethod", methodSHA256, protocol.CodeMissingParameter},
		{"SignatureVersion", "1.0", protocol.CodeMissingParameter},
		{"SignatureNonce", "1", protocol.CodeMissingParameter},
		{"Timestamp", "2027-01-01T00:00:00Z", protocol.CodeIllegalTimestamp},
		{"Signature", "AA==", protocol.CodeIncompleteSignature},
	}, func(r *http.Request, sent url.Values) { r.URL.RawQuery = sent.Encode() })
}

func TestErrorNamesEveryMissingHeader(t *testing.T) {
	checkEachSubset(t, []testPart{
		{"x-acs-action", "Encrypt", protocol.CodeMissingParameter},
		{"x-acs-version", protocol.KMSVersion, protocol.CodeMissingParameter},
		{"x-acs-signature-nonce", "1", protocol.CodeMissingParameter},
		{"x-acs-date", "2027-01-01T00:00:00Z", protocol.CodeIllegalTimestamp},
	}, func(r *http.Request, sent url.Values) {
		r.Header.Set("Authorization", V3Algorithm+" Credential=id,SignedHeaders=host,Signature=00")
		for name := range sent {
			r.Header.Set(name, sent.Get(name))
		}
	})
}

// checkEachSubset parses a request for each incomplete subset of parts. The error must have the code of the first
// missing part, and name exactly the missing parts.
func checkEachSubset(t *testing.T, parts []testPart, fill func(*http.Request, url.Values)) {
	for subset := range 1<<len(parts) - 1 {
		sent := url.Values{}
		wantCode := ""
		for i, part := range parts {
			if subset&(1<<i) != 0 {
				sent.Set(part.name, part.value)
			} else if wantCode == "" {
				wantCode = part.code
			}
		}
		r := httptest.NewRequest(http.MethodGet, "/", nil)
		fill(r, sent)
		e := new(Request).Parse(r, func(int) *Error { return nil })
		if e == nil || e.Code != wantCode {
			t.Fatalf("with %v: got %v; want %s", sent, e, wantCode)
		}
		for _, part := range parts {
			isNamed := regexp.MustCompile(`\b` + part.name + `\b`).MatchString(e.Message)
			if isNamed == sent.Has(part.name) {
				t.Errorf("with %v: %q names %s: got %t", sent, e.Message, part.name, isNamed)
			}
		}
	}
}
