package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

// searches searches the audit log, and returns the request ids of the matching records.
func (h *harness) searches(t *testing.T, p params) (requests []string) {
	t.Helper()
	var response struct{ Lines struct{ Line []string } }
	if err := json.Unmarshal([]byte(h.ok(t, "SearchAuditTrail", with(p, "OnlyRequests", "true")).raw), &response); err != nil {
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

// The test makes six requests, one second apart, and keeps their request ids. Each case then searches the audit log of
// that period with some filters, and lists the requests that must be found.
func TestAuditSearchFilters(t *testing.T) {
	h := newHarness(t, Limits{})
	key, other, u := h.newKey(t), h.newKey(t), h.newUser(t, allow("kms:Decrypt kms:RecordReport", "*"))
	h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	h.ok(t, "CreateAlias", params{"KeyId": other, "AliasName": "alias/payments"})
	id := func(r reply) string {
		h.clock.advance(time.Second)
		return r.text("RequestId")
	}
	h.clock.advance(time.Second)
	since := h.clock.now()
	context := `{"app":"pay","customer":"42"}`
	digest := strings.Repeat("0f", 32)
	encrypted := h.ok(t, "Encrypt", params{"KeyId": "alias/pay", "Plaintext": "AA==", "EncryptionContext": context})
	encrypt := id(encrypted)
	decrypt := id(u.ok(t, "Decrypt", params{"CiphertextBlob": encrypted.text("CiphertextBlob"), "EncryptionContext": context}))
	denied := id(u.fails(t, forbidden, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="}))
	second := id(h.ok(t, "Encrypt", params{
		"KeyId":             "alias/payments",
		"Plaintext":         "AA==",
		"EncryptionContext": `{"app":"pay","customer":"43"}`,
	}))
	deleted := id(h.ok(t, "DeleteAlias", params{"AliasName": "alias/payments"}))
	recorded := id(u.ok(t, "RecordReport", params{"Digest": digest}))
	until := h.clock.now()
	for _, tc := range []struct {
		p    params
		want []string
	}{
		{params{"KeyId": "alias/pay"}, []string{encrypt, decrypt, denied}},
		{params{"KeyId": kmsARN + "key/" + key, "ActionName": "Encrypt"}, []string{encrypt, denied}},
		{params{"KeyId": "alias/payments"}, []string{second, deleted}},
		{params{"Who": u.user}, []string{decrypt, denied, recorded}},
		{params{"Who": u.accessKey, "Outcome": "OK"}, []string{decrypt, recorded}},
		{params{"Who": "acs:ram::" + h.account + ":user/" + u.user, "File": "changes"}, []string{recorded}},
		{params{"Who": "root", "File": "uses"}, []string{encrypt, second}},
		{params{"Who": "meridian"}, nil},
		{params{"Request": strings.ToUpper(decrypt)}, []string{decrypt}},
		{params{"Outcome": "refused"}, []string{denied}},
		{params{"EncryptionContext": `{"customer":"42"}`}, []string{encrypt, decrypt}},
		{params{"EncryptionContext.app": "pay", "EncryptionContext.customer": "43"}, []string{second}},
		{params{"EncryptionContext": `{"app":"42"}`}, nil},
		{params{"ReportDigest": digest}, []string{recorded}},
		{params{"ReportDigest": digest[:63]}, nil},
		{params{"Until": since.Add(time.Second).Format(time.RFC3339Nano)}, []string{encrypt}},
	} {
		p := params{"Since": since.Format(time.RFC3339Nano), "Until": until.Format(time.RFC3339Nano)}
		for name, value := range tc.p {
			p[name] = value
		}
		if got := h.searches(t, p); !slices.Equal(got, tc.want) {
			t.Errorf("%v: found %v, want %v", tc.p, got, tc.want)
		}
	}
}

func TestAuditActionsRejectInvalidAndUnauthorizedRequests(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, p := range []params{
		{"Cursor": "x"}, {"Since": "24h"}, {"Until": "1969-12-31T23:59:59Z"}, {"Since": "9999-12-31T23:59:59-01:00"},
		{"KeyId": "pay"}, {"KeyId": "alias/a b"},
		{"EncryptionContext": "customer=42"},
	} {
		h.fails(t, "InvalidParameter", "SearchAuditTrail", p)
	}
	h.fails(t, "InvalidParameter.WrongRegion", "SearchAuditTrail", params{"KeyId": "acs:kms:elsewhere:1:alias/pay"})
	h.fails(t, "Forbidden.ResourceNotFound", "SearchAuditTrail", params{"NodeId": "none"})
	for _, digest := range []string{
		strings.Repeat("a", 63), strings.Repeat("a", 65), strings.Repeat("A", 64), "a" + strings.Repeat("x", 62) + "a",
	} {
		h.fails(t, "InvalidParameter", "RecordReport", params{"Digest": digest})
	}
	u := h.newUser(t, allow("kms:*", "*"))
	withoutAuditLog := h.onNewNode(t, func(c *Config) { c.Audit = nil })
	for _, action := range []string{"SearchAuditTrail", "GetAuditCheckpoints"} {
		u.fails(t, forbidden, action, nil)
		withoutAuditLog.fails(t, "UnsupportedOperation", action, nil)
	}
	withoutAuditLog.fails(t, "UnsupportedOperation", "RecordReport", params{"Digest": strings.Repeat("a", 64)})
}

// If a search of the audit log filters by a user that does not exist, the response says so, to explain the empty
// result. That check needs the region's state. Without a quorum the search still succeeds, but warns that it did not
// check the name.
func TestSearchWarnsIfStateIsUnreadable(t *testing.T) {
	h := newHarness(t, Limits{})
	search := params{"Who": "no-such-user"}
	r := h.ok(t, "SearchAuditTrail", search)
	if _, warned := r.body["Warning"]; warned || !strings.Contains(r.raw, `"no-such-user"`) {
		t.Errorf("with a readable state, want the unknown caller and no Warning: %s", r.raw)
	}
	h.readErr = node.ErrUnavailable
	r = h.ok(t, "SearchAuditTrail", search)
	if !strings.Contains(r.text("Warning"), "did not check") || strings.Contains(r.raw, `"no-such-user"`) {
		t.Errorf("with an unreadable state, want a Warning and no unknown caller: %s", r.raw)
	}
}

// A client may send Probe=true with a lookup that it expects to fail, such as DescribeKey. The audit log then records
// the failure with a special outcome (PROBE_...), which raises no alarm. Actions other than lookups must ignore the
// parameter, or a caller could use it to hide its denied requests.
func TestOnlyLookupsAreRecordedAsProbes(t *testing.T) {
	h := newHarness(t, Limits{})
	key := params{"KeyId": h.newKey(t)}
	probe := with(key, "Probe", "true")
	missing := params{"KeyId": "alias/none", "Probe": "true"}
	u := h.newUser(t)
	id := func(r reply) string {
		h.clock.advance(time.Second)
		return r.text("RequestId")
	}
	want := map[string][]string{
		"PROBE_NOT_FOUND": {id(h.fails(t, "Forbidden.AliasNotFound", "DescribeKey", missing))},
		"PROBE_DENIED": {
			id(u.fails(t, forbidden, "DescribeKey", probe)),
			id(u.fails(t, protocol.CodeNoPermission, "ListUsers", params{"Probe": "true"})),
		},
		forbidden: {
			id(u.fails(t, forbidden, "DescribeKey", key)),
			id(u.fails(t, forbidden, "DisableKey", probe)),
			id(u.fails(t, forbidden, "Encrypt", with(probe, "Plaintext", "AA=="))),
			id(u.fails(t, forbidden, "SearchAuditTrail", probe)),
		},
	}
	want["refused"] = slices.Concat(want[forbidden], want["PROBE_DENIED"])
	for outcome, requests := range want {
		got := h.searches(t, params{"Outcome": outcome})
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(requests))) {
			t.Errorf("outcome %s: got the requests %v, want %v", outcome, got, requests)
		}
	}
}

// A search of the audit log matches request ids and workload subjects exactly. With a partial id or a wildcard it would
// find nothing, and the caller would conclude that nothing has happened. So those searches must be rejected.
func TestAuditSearchRejectsAPartialRequestIDAndAWildcard(t *testing.T) {
	h := newHarness(t, Limits{})
	id := h.ok(t, "CreateKey", nil).text("RequestId")
	for _, malformed := range []string{id[:8], strings.ReplaceAll(id, "-", ""), "x" + id[1:]} {
		h.rejectsParam(t, "Request", "it must be one complete request id", "SearchAuditTrail", params{"Request": malformed})
	}
	h.ok(t, "SearchAuditTrail", params{"Request": id})

	h.rejectsParam(t, "Subject", "a search takes no wildcard: name the whole subject, or search by user",
		"SearchAuditTrail", params{"Subject": anyPod})
	h.ok(t, "SearchAuditTrail", params{"Subject": podSubject})
}

// A call that fails authentication is recorded without its user. An auditor still finds it by that user's name.
func TestSearchByUserFindsCallsThatFailedAuthentication(t *testing.T) {
	h := newHarness(t, Limits{})
	u, other := h.newUser(t), h.newUser(t)
	auditor := h.newUser(t, allow("meridian:SearchAuditTrail", "*"))
	callWithWrongSecret := func(caller harness) string {
		caller.secret += "x"
		return caller.fails(t, protocol.CodeSignatureDoesNotMatch, "ListKeys", nil).text("RequestId")
	}
	ofUser := []string{callWithWrongSecret(*u)}
	ofRoot := []string{callWithWrongSecret(*h)}
	callWithWrongSecret(*other)
	h.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
	ofUser = append(ofUser, u.fails(t, protocol.CodeForbiddenAccessKey, "ListKeys", nil).text("RequestId"))
	for _, tc := range []struct {
		name     string
		searcher *harness
		who      string
		want     []string
	}{
		{"by name", auditor, u.user, ofUser},
		{"by ARN", auditor, principal + "user/" + u.user, ofUser},
		{"by access key", auditor, u.accessKey, ofUser},
		{"root", h, "root", ofRoot},
	} {
		p := params{"Who": tc.who, "ActionName": "ListKeys", "Outcome": "refused", "Last": "100"}
		if got := tc.searcher.searches(t, p); !slices.Equal(got, tc.want) {
			t.Errorf("%s: found %v, want %v", tc.name, got, tc.want)
		}
	}
}
