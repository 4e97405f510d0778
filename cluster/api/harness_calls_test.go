package api

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
)

// requestStyle selects a request's HTTP method, signature version and response format.
type requestStyle struct {
	method string
	v3     bool
	xml    bool
}

func (w requestStyle) String() string {
	text := w.method + " V1 JSON"
	if w.v3 {
		text = w.method + " V3"
	} else if w.xml {
		text = w.method + " V1 XML"
	}
	return text
}

// requestStyles lists all supported request styles.
var requestStyles = []requestStyle{
	{method: http.MethodGet}, {method: http.MethodPost},
	{method: http.MethodGet, xml: true}, {method: http.MethodPost, xml: true},
	{method: http.MethodGet, v3: true}, {method: http.MethodPost, v3: true},
}

type params = map[string]string

// with returns a copy of the parameters, with some of them changed. The changes are given as alternating names and
// values. The value "-" removes the parameter.
func with(p params, changes ...string) params {
	p = maps.Clone(p)
	if p == nil {
		p = params{}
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

// reply is a parsed response. Its body has the same structure whether the server sent JSON or XML.
type reply struct {
	status int
	code   string // empty for success
	raw    string
	header http.Header
	body   map[string]any
}

// text returns the string field at a dotted path, or "" if there is none.
func (r reply) text(path string) string {
	var at any = r.body
	for _, name := range strings.Split(path, ".") {
		object, _ := at.(map[string]any)
		at = object[name]
	}
	text, _ := at.(string)
	return text
}

func (r reply) message() string { return r.text("Message") }

// messageIs requires that an error has exactly this message.
func (r reply) messageIs(tb testing.TB, want string) {
	tb.Helper()
	if got := r.message(); got != want {
		tb.Errorf("the error message is %q, want %q", got, want)
	}
}

// messageContains requires that an error's message contains each of the given strings.
func (r reply) messageContains(tb testing.TB, parts ...string) {
	tb.Helper()
	for _, part := range parts {
		if !strings.Contains(r.message(), part) {
			tb.Errorf("the response is %s; want its message to contain %q", r.raw, part)
		}
	}
}

// omits requires that none of the given strings occurs anywhere in the response's body.
func (r reply) omits(tb testing.TB, parts ...string) {
	tb.Helper()
	for _, part := range parts {
		if strings.Contains(r.raw, part) {
			tb.Errorf("the response is %s; want it not to contain %q", r.raw, part)
		}
	}
}

// statusIs requires that the response has this HTTP status.
func (r reply) statusIs(tb testing.TB, want int) {
	tb.Helper()
	if r.status != want {
		tb.Errorf("the status is %d, want %d: %s", r.status, want, r.raw)
	}
}

// number returns a numeric field of a JSON response.
func (r reply) number(name string) int {
	n, _ := r.body[name].(float64)
	return int(n)
}

// list returns one string field of each item in a list that is nested two levels deep in the response. For example,
// list("Keys", "Key", "KeyId") returns all key ids.
func (r reply) list(outer, inner, member string) []string {
	object, _ := r.body[outer].(map[string]any)
	items, _ := object[inner].([]any)
	texts := []string{}
	for _, item := range items {
		text, _ := item.(map[string]any)[member].(string)
		texts = append(texts, text)
	}
	return texts
}

// call sends an action as POST with a V1 signature, and asks for JSON.
func (h *harness) call(tb testing.TB, action string, p params) reply {
	tb.Helper()
	return h.callWithStyle(tb, requestStyle{method: http.MethodPost}, action, p)
}

// callWithStyle sends an action in the given request style. It fails the test if the response has an error code that
// the table of actions does not list for this action. If a batch action has no Items, the given parameters are sent as
// its only item.
func (h *harness) callWithStyle(tb testing.TB, w requestStyle, action string, p params) reply {
	tb.Helper()
	if _, hasItems := p["Items"]; !hasItems && protocol.IsBatch(action) {
		r := h.callAsItem(tb, w, action, p)
		checkCode(tb, entry(action).Single.Name, r.code)
		return r
	}
	r := h.send(tb, h.server, w, h.request(w, action, p))
	// On a busy machine, generating a key pair may take so long that the call is throttled. Retry it then.
	end := time.Now().Add(time.Minute)
	for strings.Contains(r.raw, "are arriving faster than this node can process them") && time.Now().Before(end) {
		r = h.send(tb, h.server, w, h.request(w, action, p))
	}
	checkCode(tb, action, r.code)
	return r
}

// ok sends an action that must succeed.
func (h *harness) ok(tb testing.TB, action string, p params) reply {
	tb.Helper()
	r := h.call(tb, action, p)
	if r.code != "" {
		tb.Fatalf("%s %v: the response is %s; want success", action, slices.Sorted(maps.Keys(p)), r.raw)
	}
	return r
}

// fails sends an action that must fail with the given error code, and returns the response. An empty code means that
// the action must succeed.
func (h *harness) fails(tb testing.TB, code, action string, p params) reply {
	tb.Helper()
	r := h.call(tb, action, p)
	if r.code != code {
		tb.Fatalf("%s %v: the response is %s; want code %s", action, p, r.raw, code)
	}
	return r
}

// send passes a request to a server and parses the response. It also requires that the server's audit log has matching
// records for the request.
func (h *harness) send(tb testing.TB, s *Server, w requestStyle, request *http.Request) reply {
	tb.Helper()
	recorder := httptest.NewRecorder()
	s.ServeHTTP(recorder, request)
	r := reply{status: recorder.Code, raw: recorder.Body.String(), header: recorder.Header()}
	var err error
	switch {
	case r.header.Get("Content-Type") == rows.ContentType, r.header.Get("Content-Type") == actions.BackupContentType:
	case w.xml:
		r.body, err = readXML(r.raw)
	default:
		err = json.Unmarshal(recorder.Body.Bytes(), &r.body)
	}
	if err != nil {
		tb.Fatalf("cannot parse the response %q: %v", r.raw, err)
	}
	r.code = r.text("Code")
	if (r.code == "") != (r.status == http.StatusOK) {
		tb.Fatalf("got status %d with the code %q; want a code exactly if the status is not 200", r.status, r.code)
	}
	checkAuditRecords(tb, s, r)
	return r
}

// failsBeforeWriting sends an action that must fail with exactly this code and message, and propose no command.
func (h *harness) failsBeforeWriting(tb testing.TB, code, message, action string, p params) {
	tb.Helper()
	before := h.Applied()
	h.fails(tb, code, action, p).messageIs(tb, message)
	if after := h.Applied(); after != before {
		tb.Errorf("after the rejected %s, the log index is %d, want %d", action, after, before)
	}
}

// rejectsParam sends an action that must fail because of one parameter, and propose no command.
func (h *harness) rejectsParam(tb testing.TB, name, reason, action string, p params) {
	tb.Helper()
	message := "The value of " + name + " is not allowed: " + reason + "."
	h.failsBeforeWriting(tb, protocol.CodeInvalidParameter, message, action, p)
}

// afterNextRead runs f once, when the next read of the state has finished.
func (h *harness) afterNextRead(f func()) {
	h.between = func() {
		h.between = nil
		f()
	}
}
