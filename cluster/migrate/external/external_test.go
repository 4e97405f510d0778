package external

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/migrate/remote"
	"meridian/cluster/migrate/rowfile"
)

// The tests of this package use fakes of Vault and AWS KMS, for responses that the real services in tests/e2e cannot be
// made to send.

// isolate hides the user's own settings for Vault and AWS.
func isolate(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if prefix, _, _ := strings.Cut(name, "_"); prefix == "VAULT" || prefix == "BAO" || prefix == "AWS" {
			t.Setenv(name, "")
		}
	}
}

// response is what a scripted server sends.
type response struct {
	status int
	body   string
}

// script is a server that sends its responses in order, and then repeats the last.
type script struct {
	mu        sync.Mutex
	responses []response
	requests  []*http.Request
}

func (s *script) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := s.responses[min(len(s.requests), len(s.responses)-1)]
	s.requests = append(s.requests, r)
	w.WriteHeader(next.status)
	_, _ = io.WriteString(w, next.body) // If this write fails, the client under test reports the error.
}

// open opens the named source. The returned builder collects the warnings that the source prints.
func open(t *testing.T, name string) (Source, *strings.Builder) {
	t.Helper()
	warnings := &strings.Builder{}
	warn := func(format string, args ...any) { fmt.Fprintf(warnings, format+"\n", args...) }
	source, err := Open(t.Context(), Config{Name: name, Timeout: time.Minute, Warn: warn, WarnOfMove: warn})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(source.Close)
	return source, warnings
}

// secretBase64 is "secret", the plaintext of the scripted responses.
const secretBase64 = "c2VjcmV0"

// outcome decrypts one row, and describes the result. That is the plaintext, or the code of the row's error, or "stops:
// " followed by an error that would stop the whole migration.
func outcome(t *testing.T, source Source, ciphertext string) string {
	t.Helper()
	results, err := source.Decrypt(t.Context(), []*rowfile.Row{{Blob: []byte(ciphertext)}})
	switch {
	case err != nil && strings.Contains(err.Error(), secretBase64):
		t.Fatalf("the error has the plaintext: %v", err)
	case err != nil:
		return "stops: " + err.Error()
	case results[0].Err != nil:
		return results[0].Err.Code
	}
	return string(results[0].Data)
}

// A name that starts with "vault:" or "aws:" is never taken for a Meridian region, even if the rest is malformed. Opening
// it then fails with an error that shows the correct syntax.
func TestNameOfTheSourceIsChecked(t *testing.T) {
	isolate(t)
	t.Setenv("VAULT_ADDR", "http://127.0.0.1:1")
	for _, name := range []string{"vault:", "vault:key", "vault:/key", "vault:a/../key", "vault:a/k?", "aws:", "aws:a.b/"} {
		if !remote.IsExternal(name) {
			t.Errorf("%q counts as a region", name)
		}
		if _, err := Open(t.Context(), Config{Name: name}); err == nil || !strings.HasPrefix(err.Error(), "want ") {
			t.Errorf("%q: %v; want the correct form", name, err)
		}
	}
}
