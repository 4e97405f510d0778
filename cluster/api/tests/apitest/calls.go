package apitest

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
)

// RequestStyle selects a request's HTTP method, signature version and response format.
type RequestStyle struct {
	Method string
	V3     bool
	XML    bool
}

func (w RequestStyle) String() string {
	text := w.Method + " V1 JSON"
	if w.V3 {
		text = w.Method + " V3"
	} else if w.XML {
		text = w.Method + " V1 XML"
	}
	return text
}

// RequestStyles lists all supported request styles.
var RequestStyles = []RequestStyle{
	{Method: http.MethodGet}, {Method: http.MethodPost},
	{Method: http.MethodGet, XML: true}, {Method: http.MethodPost, XML: true},
	{Method: http.MethodGet, V3: true}, {Method: http.MethodPost, V3: true},
}

type Params = map[string]string

// With returns a copy of the parameters, with some of them changed. The changes are given as alternating names and
// values. The value "-" removes the parameter.
func With(p Params, changes ...string) Params {
	p = maps.Clone(p)
	if p == nil {
		p = Params{}
	}
	for i := 0; i < len(changes); i += 2 {
		if changes[i+1] == "-" {
			delete(p, changes[i])
		} else {
			p[changes[i]] = changes[i+1]
		}
	}
	return p
}

// Reply is a parsed response. Its body has the same structure whether the server sent JSON or XML.
type Reply struct {
	Status int
	Code   string // empty for success
	Raw    string
	Header http.Header
	Body   map[string]any
}

// Text returns the string field at a dotted path, or "" if there is none.
func (r Reply) Text(path string) string {
	var at any = r.Body
	for _, name := range strings.Split(path, ".") {
		object, _ := at.(map[string]any)
		at = object[name]
	}
	text, _ := at.(string)
	return text
}

func (r Reply) Message() string { return r.Text("Message") }

// MessageIs requires that an error has exactly this message.
func (r Reply) MessageIs(tb testing.TB, want string) {
	tb.Helper()
	if got := r.Message(); got != want {
		tb.Errorf("the error message is %q, want %q", got, want)
	}
}

// MessageContains requires that an error's message contains each of the given strings.
func (r Reply) MessageContains(tb testing.TB, parts ...string) {
	tb.Helper()
	for _, part := range parts {
		if !strings.Contains(r.Message(), part) {
			tb.Errorf("the response is %s; want its message to contain %q", r.Raw, part)
		}
	}
}

// Omits requires that none of the given strings occurs anywhere in the response's body.
func (r Reply) Omits(tb testing.TB, parts ...string) {
	tb.Helper()
	for _, part := range parts {
		if strings.Contains(r.Raw, part) {
			tb.Errorf("the response is %s; want it not to contain %q", r.Raw, part)
		}
	}
}

// StatusIs requires that the response has this HTTP status.
func (r Reply) StatusIs(tb testing.TB, want int) {
	tb.Helper()
	if r.Status != want {
		tb.Errorf("the status is %d, want %d: %s", r.Status, want, r.Raw)
	}
}

// Number returns a numeric field of a JSON response.
func (r Reply) Number(name string) int {
	n, _ := r.Body[name].(float64)
	return int(n)
}

// List returns one string field of each item in a list that is nested two levels deep in the response. For example,
// list("Keys", "Key", "KeyId") returns all key ids.
func (r Reply) List(outer, inner, member string) []string {
	object, _ := r.Body[outer].(map[string]any)
	items, _ := object[inner].([]any)
	texts := []string{}
	for _, item := range items {
		text, _ := item.(map[string]any)[member].(string)
		texts = append(texts, text)
	}
	return texts
}

// Call sends an action as POST with a V1 signature, and asks for JSON.
func (h *Harness) Call(tb testing.TB, action string, p Params) Reply {
	tb.Helper()
	return h.CallWithStyle(tb, RequestStyle{Method: http.MethodPost}, action, p)
}

// CallWithStyle sends an action in the given request style. It fails the test if the response has an error code that
// the table of actions does not list for this action. If a batch action has no Items, the given parameters are sent as
// its only item.
func (h *Harness) CallWithStyle(tb testing.TB, w RequestStyle, action string, p Params) Reply {
	tb.Helper()
	if _, hasItems := p["Items"]; !hasItems && protocol.IsBatch(action) {
		r := h.callAsItem(tb, w, action, p)
		checkCode(tb, Entry(action).Single.Name, r.Code)
		return r
	}
	r := h.Serve(tb, h.Server, w, h.Request(w, action, p))
	// On a busy machine, generating a key pair may take so long that the call is throttled. Retry it then.
	end := time.Now().Add(time.Minute)
	for strings.Contains(r.Raw, "are arriving faster than this node can process them") && time.Now().Before(end) {
		r = h.Serve(tb, h.Server, w, h.Request(w, action, p))
	}
	checkCode(tb, action, r.Code)
	return r
}

// OK sends an action that must succeed.
func (h *Harness) OK(tb testing.TB, action string, p Params) Reply {
	tb.Helper()
	r := h.Call(tb, action, p)
	if r.Code != "" {
		tb.Fatalf("%s %v: the response is %s; want success", action, slices.Sorted(maps.Keys(p)), r.Raw)
	}
	return r
}

// Fails sends an action that must fail with the given error code, and returns the response. An empty code means that
// the action must succeed.
func (h *Harness) Fails(tb testing.TB, code, action string, p Params) Reply {
	tb.Helper()
	r := h.Call(tb, action, p)
	if r.Code != code {
		tb.Fatalf("%s %v: the response is %s; want code %s", action, p, r.Raw, code)
	}
	return r
}

// Serve passes a request to a server and parses the response. It also requires that the server's audit log has matching
// records for the request.
func (h *Harness) Serve(tb testing.TB, s *api.Server, w RequestStyle, request *http.Request) Reply {
	tb.Helper()
	recorder := httptest.NewRecorder()
	s.ServeHTTP(recorder, request)
	r := Reply{Status: recorder.Code, Raw: recorder.Body.String(), Header: recorder.Header()}
	var err error
	switch {
	case r.Header.Get("Content-Type") == rows.ContentType, r.Header.Get("Content-Type") == actions.BackupContentType:
	case w.XML:
		r.Body, err = ReadXML(r.Raw)
	default:
		err = json.Unmarshal(recorder.Body.Bytes(), &r.Body)
	}
	if err != nil {
		tb.Fatalf("cannot parse the response %q: %v", r.Raw, err)
	}
	r.Code = r.Text("Code")
	if (r.Code == "") != (r.Status == http.StatusOK) {
		tb.Fatalf("got status %d with the code %q; want a code exactly if the status is not 200", r.Status, r.Code)
	}
	checkAuditRecords(tb, s, r)
	return r
}

// FailsBeforeWriting sends an action that must fail with exactly this code and message, and propose no command.
func (h *Harness) FailsBeforeWriting(tb testing.TB, code, message, action string, p Params) {
	tb.Helper()
	before := h.Applied()
	h.Fails(tb, code, action, p).MessageIs(tb, message)
	if after := h.Applied(); after != before {
		tb.Errorf("after the rejected %s, the log index is %d, want %d", action, after, before)
	}
}

// RejectsParam sends an action that must fail because of one parameter, and propose no command.
func (h *Harness) RejectsParam(tb testing.TB, name, reason, action string, p Params) {
	tb.Helper()
	message := "The value of " + name + " is not allowed: " + reason + "."
	h.FailsBeforeWriting(tb, protocol.CodeInvalidParameter, message, action, p)
}

// AfterNextRead runs f once, when the next read of the state has finished.
func (h *Harness) AfterNextRead(f func()) {
	h.Between = func() {
		h.Between = nil
		f()
	}
}
