package actions_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

// The test makes six requests, one second apart, and keeps their request ids. Each case then searches the audit log of
// that period with some filters, and lists the requests that must be found.
func TestAuditSearchFilters(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, other, u := h.NewKey(t), h.NewKey(t), h.NewUser(t, apitest.Allow("kms:Decrypt kms:RecordReport", "*"))
	h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": "alias/pay"})
	h.OK(t, "CreateAlias", params{"KeyId": other, "AliasName": "alias/payments"})
	id := func(r apitest.Reply) string {
		h.Clock.Advance(time.Second)
		return r.Text("RequestId")
	}
	h.Clock.Advance(time.Second)
	since := h.Clock.Now()
	context := `{"app":"pay","customer":"42"}`
	digest := strings.Repeat("0f", 32)
	encrypted := h.OK(t, "Encrypt", params{"KeyId": "alias/pay", "Plaintext": "AA==", "EncryptionContext": context})
	encrypt := id(encrypted)
	decrypt := id(u.OK(t, "Decrypt", params{"CiphertextBlob": encrypted.Text("CiphertextBlob"),
		"EncryptionContext": context}))
	denied := id(u.Fails(t, apitest.Forbidden, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="}))
	second := id(h.OK(t, "Encrypt", params{
		"KeyId":             "alias/payments",
		"Plaintext":         "AA==",
		"EncryptionContext": `{"app":"pay","customer":"43"}`,
	}))
	deleted := id(h.OK(t, "DeleteAlias", params{"AliasName": "alias/payments"}))
	recorded := id(u.OK(t, "RecordReport", params{"Digest": digest}))
	until := h.Clock.Now()
	for _, tc := range []struct {
		p    params
		want []string
	}{
		{params{"KeyId": "alias/pay"}, []string{encrypt, decrypt, denied}},
		{params{"KeyId": apitest.KMSARN + "key/" + key, "ActionName": "Encrypt"}, []string{encrypt, denied}},
		{params{"KeyId": "alias/payments"}, []string{second, deleted}},
		{params{"Who": u.User}, []string{decrypt, denied, recorded}},
		{params{"Who": u.AccessKey, "Outcome": "OK"}, []string{decrypt, recorded}},
		{params{"Who": "acs:ram::" + h.Account + ":user/" + u.User, "File": "changes"}, []string{recorded}},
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
		if got := h.Searches(t, p); !slices.Equal(got, tc.want) {
			t.Errorf("%v: found %v, want %v", tc.p, got, tc.want)
		}
	}
}

func TestAuditActionsRejectInvalidAndUnauthorizedRequests(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, p := range []params{
		{"Cursor": "x"}, {"Since": "24h"}, {"Until": "1969-12-31T23:59:59Z"}, {"Since": "9999-12-31T23:59:59-01:00"},
		{"KeyId": "pay"}, {"KeyId": "alias/a b"},
		{"EncryptionContext": "customer=42"},
	} {
		h.Fails(t, "InvalidParameter", "SearchAuditTrail", p)
	}
	h.Fails(t, "InvalidParameter.WrongRegion", "SearchAuditTrail", params{"KeyId": "acs:kms:elsewhere:1:alias/pay"})
	h.Fails(t, "Forbidden.ResourceNotFound", "SearchAuditTrail", params{"NodeId": "none"})
	for _, digest := range []string{
		strings.Repeat("a", 63), strings.Repeat("a", 65), strings.Repeat("A", 64), "a" + strings.Repeat("x", 62) + "a",
	} {
		h.Fails(t, "InvalidParameter", "RecordReport", params{"Digest": digest})
	}
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	withoutAuditLog := h.OnNewNode(t, func(c *api.Config) { c.Audit = nil })
	for _, action := range []string{"SearchAuditTrail", "GetAuditCheckpoints"} {
		u.Fails(t, apitest.Forbidden, action, nil)
		withoutAuditLog.Fails(t, "UnsupportedOperation", action, nil)
	}
	withoutAuditLog.Fails(t, "UnsupportedOperation", "RecordReport", params{"Digest": strings.Repeat("a", 64)})
}

// If a search of the audit log filters by a user that does not exist, the response says so, to explain the empty
// result. That check needs the region's state. Without a quorum the search still succeeds, but warns that it did not
// check the name.
func TestSearchWarnsIfStateIsUnreadable(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	search := params{"Who": "no-such-user"}
	r := h.OK(t, "SearchAuditTrail", search)
	if _, warned := r.Body["Warning"]; warned || !strings.Contains(r.Raw, `"no-such-user"`) {
		t.Errorf("with a readable state, want the unknown caller and no Warning: %s", r.Raw)
	}
	h.ReadErr = node.ErrUnavailable
	r = h.OK(t, "SearchAuditTrail", search)
	if !strings.Contains(r.Text("Warning"), "did not check") || strings.Contains(r.Raw, `"no-such-user"`) {
		t.Errorf("with an unreadable state, want a Warning and no unknown caller: %s", r.Raw)
	}
}

// A client may send Probe=true with a lookup that it expects to fail, such as DescribeKey. The audit log then records
// the failure with a special outcome (PROBE_...), which raises no alarm. Actions other than lookups must ignore the
// parameter, or a caller could use it to hide its denied requests.
func TestOnlyLookupsAreRecordedAsProbes(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := params{"KeyId": h.NewKey(t)}
	probe := apitest.With(key, "Probe", "true")
	missing := params{"KeyId": "alias/none", "Probe": "true"}
	u := h.NewUser(t)
	id := func(r apitest.Reply) string {
		h.Clock.Advance(time.Second)
		return r.Text("RequestId")
	}
	want := map[string][]string{
		"PROBE_NOT_FOUND": {id(h.Fails(t, "Forbidden.AliasNotFound", "DescribeKey", missing))},
		"PROBE_DENIED": {
			id(u.Fails(t, apitest.Forbidden, "DescribeKey", probe)),
			id(u.Fails(t, protocol.CodeNoPermission, "ListUsers", params{"Probe": "true"})),
		},
		apitest.Forbidden: {
			id(u.Fails(t, apitest.Forbidden, "DescribeKey", key)),
			id(u.Fails(t, apitest.Forbidden, "DisableKey", probe)),
			id(u.Fails(t, apitest.Forbidden, "Encrypt", apitest.With(probe, "Plaintext", "AA=="))),
			id(u.Fails(t, apitest.Forbidden, "SearchAuditTrail", probe)),
		},
	}
	want["refused"] = slices.Concat(want[apitest.Forbidden], want["PROBE_DENIED"])
	for outcome, requests := range want {
		got := h.Searches(t, params{"Outcome": outcome})
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(requests))) {
			t.Errorf("outcome %s: got the requests %v, want %v", outcome, got, requests)
		}
	}
}

// A search of the audit log matches request ids and workload subjects exactly. With a partial id or a wildcard it would
// find nothing, and the caller would conclude that nothing has happened. So those searches must be rejected.
func TestAuditSearchRejectsAPartialRequestIDAndAWildcard(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	id := h.OK(t, "CreateKey", nil).Text("RequestId")
	for _, malformed := range []string{id[:8], strings.ReplaceAll(id, "-", ""), "x" + id[1:]} {
		h.RejectsParam(t, "Request", "it must be one complete request id", "SearchAuditTrail", params{"Request": malformed})
	}
	h.OK(t, "SearchAuditTrail", params{"Request": id})

	h.RejectsParam(t, "Subject", "a search takes no wildcard: name the whole subject, or search by user",
		"SearchAuditTrail", params{"Subject": apitest.AnyPod})
	h.OK(t, "SearchAuditTrail", params{"Subject": apitest.PodSubject})
}

// A call that fails authentication is recorded without its user. An auditor still finds it by that user's name.
func TestSearchByUserFindsCallsThatFailedAuthentication(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u, other := h.NewUser(t), h.NewUser(t)
	auditor := h.NewUser(t, apitest.Allow("meridian:SearchAuditTrail", "*"))
	callWithWrongSecret := func(caller apitest.Harness) string {
		caller.Secret += "x"
		return caller.Fails(t, protocol.CodeSignatureDoesNotMatch, "ListKeys", nil).Text("RequestId")
	}
	ofUser := []string{callWithWrongSecret(*u)}
	ofRoot := []string{callWithWrongSecret(*h)}
	callWithWrongSecret(*other)
	h.OK(t, "UpdateAccessKey", u.Named("Status", "Inactive"))
	ofUser = append(ofUser, u.Fails(t, protocol.CodeForbiddenAccessKey, "ListKeys", nil).Text("RequestId"))
	for _, tc := range []struct {
		name     string
		searcher *apitest.Harness
		who      string
		want     []string
	}{
		{"by name", auditor, u.User, ofUser},
		{"by ARN", auditor, apitest.Principal + "user/" + u.User, ofUser},
		{"by access key", auditor, u.AccessKey, ofUser},
		{"root", h, "root", ofRoot},
	} {
		p := params{"Who": tc.who, "ActionName": "ListKeys", "Outcome": "refused", "Last": "100"}
		if got := tc.searcher.Searches(t, p); !slices.Equal(got, tc.want) {
			t.Errorf("%s: found %v, want %v", tc.name, got, tc.want)
		}
	}
}
