package transit

import (
	"errors"
	"net/http"
	"strings"
	"testing"
)

const testToken = "hvs.test-token"

// Vault responds to a partly failed batch with status 400 or 500, and still includes the results. parseResponse must
// return these results without an error; such cases have an empty expected error. Any other failure must give exactly
// the expected error, which shows neither the Vault token nor a plaintext.
func TestParseResponse(t *testing.T) {
	const partly = `{"data":{"batch_results":[{"plaintext":"aGk="},{"plaintext":"","error":"bad"}]}}`
	for _, tt := range []struct {
		name       string
		status     int
		body, want string
	}{
		{"a batch with a bad ciphertext", 400, partly, ""},
		{"a batch with a bad RSA ciphertext", 500, partly, ""},
		{"results beside a denial", 403, partly, "HTTP status 403"},
		{"a rejected batch", 400, `{"errors":["encryption key not found"]}`, "HTTP status 400: encryption key not found"},
		{"the token in an error", 403, `{"errors":["bad\n\t` + testToken + `"]}`, "HTTP status 403: bad [redacted]"},
		{"a proxy's page", 502, "<html>", "HTTP status 502"},
		{"a truncated response", 200, `{"data":{"plaintext":"c2VjcmV0`, ErrMalformed.Error()},
		{"a plaintext that is not Base64", 200, `{"data":{"plaintext":"top secret"}}`, ErrMalformed.Error()},
	} {
		d, err := parseResponse(tt.status, []byte(tt.body), testToken)
		switch {
		case tt.want != "" && (err == nil || err.Error() != tt.want):
			t.Errorf("%s: got the error %v, want %q", tt.name, err, tt.want)
		case tt.want == "" && (err != nil || string(d.Batch[0].Plaintext) != "hi" || d.Batch[1].Error != "bad"):
			t.Errorf("%s: got %+v and the error %v, want both results", tt.name, d, err)
		}
	}
}

// parseResponse accepts a status other than 200 only with batch results. Its errors are ErrMalformed or an *Error, and
// contain neither the token nor a line break.
func FuzzParseResponse(f *testing.F) {
	f.Add(200, []byte(`{"data": {"plaintext": "AAAA", "ciphertext": "vault:v1:AAAA"}}`))
	f.Add(400, []byte(`{"data": {"batch_results": [{"plaintext": "AAAA"}, {"error": "bad"}]}}`))
	f.Add(403, []byte(`{"errors": ["a\nb", "`+testToken+`"]}`))
	f.Fuzz(func(t *testing.T, status int, body []byte) {
		d, err := parseResponse(status, body, testToken)
		if err == nil && status != http.StatusOK && len(d.Batch) == 0 {
			t.Fatalf("accepted status %d with %+v", status, d)
		}
		if err != nil && (strings.Contains(err.Error(), testToken) || strings.Contains(err.Error(), "\n")) {
			t.Fatalf("the error %q has the token or a line break", err)
		}
		if err != nil && !errors.Is(err, ErrMalformed) && !errors.As(err, new(*Error)) {
			t.Fatalf("got an error of type %T", err)
		}
	})
}
