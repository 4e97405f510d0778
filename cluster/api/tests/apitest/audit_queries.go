package apitest

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func (h *Harness) LastAuditRecord(tb testing.TB, r Reply) AuditRecord {
	tb.Helper()
	records := AuditRecordsOf(tb, h.Server, r)
	if len(records) == 0 {
		tb.Fatalf("the audit log has no record for the response %s", r.Raw)
	}
	return records[len(records)-1]
}

// MisplacedSecret stands for a secret that a caller sends in the wrong place.
const MisplacedSecret = "hunter2"

// WantCause checks the audit record of a rejected request. The record must name the given parameter. Its description of
// the problem must contain the given text, and must not contain MisplacedSecret. The action ExplainRefusal must report
// the same cause.
func (h *Harness) WantCause(t *testing.T, r Reply, parameter, part string) {
	t.Helper()
	record := AuditRecordsOf(t, h.Server, r)[0]
	if record.Parameter != parameter || !strings.Contains(record.Problem, part) {
		t.Errorf("%s is recorded as %s, want the parameter %q and a problem with %q", r.Raw, record.Raw, parameter, part)
	}
	if strings.Contains(record.Problem, MisplacedSecret) {
		t.Errorf("the problem %q quotes the request", record.Problem)
	}
	h.Explain(t, r).Has(t, Params{"Parameter": parameter, "Problem": record.Problem})
}

// WithLineBreak breaks Base64 after 76 characters, as the base64 command does.
func WithLineBreak(text string) string { return text[:76] + "\n" + text[76:] }

// Searches searches the audit log, and returns the request ids of the matching records.
func (h *Harness) Searches(t *testing.T, p Params) (requests []string) {
	t.Helper()
	var response struct{ Lines struct{ Line []string } }
	if err := json.Unmarshal([]byte(h.OK(t, "SearchAuditTrail", With(p, "OnlyRequests", "true")).Raw),
		&response); err != nil {
		t.Fatal(err)
	}
	for _, text := range response.Lines.Line {
		var l struct{ Request string }
		if err := json.Unmarshal([]byte(text), &l); err != nil {
			t.Fatal(err)
		}
		requests = append(requests, l.Request)
	}
	return slices.Compact(requests)
}

// Explain calls ExplainRefusal for a rejected request.
func (h *Harness) Explain(t *testing.T, rejection Reply) Reply {
	t.Helper()
	return h.OK(t, "ExplainRefusal", Params{"Request": rejection.Header.Get("X-Acs-Request-Id")})
}

// Has requires that the response has these string fields, by their dotted paths.
func (r Reply) Has(t *testing.T, want Params) {
	t.Helper()
	for path, text := range want {
		if got := r.Text(path); got != text {
			t.Errorf("%s is %q, want %q, in %s", path, got, text, r.Raw)
		}
	}
}
