package actions_test

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/client"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
)

func TestConsistencyHeadersAreValidated(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	for _, test := range []struct {
		name, value string
		valid       bool
	}{
		{actions.HeaderConsistency, "linearizable", true},
		{actions.HeaderConsistency, "strong", false},
		{actions.HeaderConsistency, "", false},
		{actions.HeaderMinIndex, "0", true},
		{actions.HeaderMinIndex, "1", true},
		{actions.HeaderMinIndex, "", false},
		{actions.HeaderMinIndex, "-1", false},
		{actions.HeaderMinIndex, "1.5", false},
		{actions.HeaderMinIndex, "18446744073709551616", false},
	} {
		for _, w := range []apitest.RequestStyle{{Method: http.MethodGet}, {Method: http.MethodPost, V3: true}} {
			request := h.Request(w, "DescribeKey", params{"KeyId": key})
			request.Header.Set(test.name, test.value)
			r := h.Serve(t, h.Server, w, request)
			isRejected := r.Code == protocol.CodeInvalidParameter && r.Status == http.StatusBadRequest
			if test.valid && r.Status != http.StatusOK || !test.valid && !isRejected {
				t.Errorf("%s: %q, %s: got %d %s; want 200 for a valid header, and otherwise 400 with InvalidParameter",
					test.name, test.value, w, r.Status, r.Raw)
			}
		}
	}
	request := h.Request(apitest.RequestStyle{Method: http.MethodGet}, "DescribeKey", params{"KeyId": key})
	request.Header[actions.HeaderMinIndex] = []string{"1", "2"}
	if r := h.Serve(t, h.Server, apitest.RequestStyle{}, request); r.Code != protocol.CodeInvalidParameter {
		t.Errorf("two values: %s; want code InvalidParameter", r.Raw)
	}
}

func TestRepeatedConsistencyHeaderIsRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	style := apitest.RequestStyle{Method: http.MethodGet}
	request := h.Request(style, "DescribeKey", params{"KeyId": h.NewKey(t)})
	request.Header[actions.HeaderConsistency] = []string{"linearizable", "linearizable"}
	r := h.Serve(t, h.Server, style, request)
	r.StatusIs(t, http.StatusBadRequest)
	r.MessageContains(t, actions.HeaderConsistency, "the only supported value is linearizable")
}

// Every response, even an error, has headers with its region, its node and the node's applied log index.
func TestEveryAnswerNamesItsIndex(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	good := h.Request(apitest.RequestStyle{Method: http.MethodGet}, "DescribeKey", params{"KeyId": key})
	unknown := h.Request(apitest.RequestStyle{Method: http.MethodGet}, "DescribeKey",
		params{"KeyId": "00000000-0000-4000-8000-000000000000"})
	forged := h.Request(apitest.RequestStyle{Method: http.MethodGet}, "DescribeKey", params{"KeyId": key})
	forged.URL.RawQuery += "&More=1"
	unsigned := apitest.NewRequest(http.MethodGet, "Action=DescribeKey")
	write := h.Request(apitest.RequestStyle{Method: http.MethodGet}, "DisableKey", params{"KeyId": key})
	for name, request := range map[string]*http.Request{
		"good":        good,
		"unknown key": unknown,
		"forged":      forged,
		"unsigned":    unsigned,
		"write":       write,
	} {
		r := h.Serve(t, h.Server, apitest.RequestStyle{}, request)
		index, err := strconv.ParseUint(r.Header.Get("X-Meridian-Index"), 10, 64)
		if err != nil || index == 0 || index > h.Applied() {
			t.Errorf("%s: got the index %d and the error %v; want 1 to %d", name, index, err, h.Applied())
		}
		for _, header := range []string{"X-Meridian-Region", "X-Meridian-Node"} {
			if r.Header.Get(header) == "" {
				t.Errorf("%s: the response lacks the header %s", name, header)
			}
		}
	}
}

func TestServerAcceptsTheClientsConsistencyHeadersUnderEachSignature(t *testing.T) {
	_, _, servers := apitest.RealRegion(t, 1)
	web := httptest.NewServer(servers[0])
	defer web.Close()
	for _, signature := range []client.Signature{client.V3, client.V1, client.V1SHA256} {
		c, err := client.New(client.Config{
			Endpoints: []string{web.URL}, AccessKeyID: apitest.AccessKey, Secret: []byte(apitest.Secret), Signature: signature,
			Linearizable: true, MinIndex: 1,
		})
		if err != nil {
			t.Fatal(err)
		}
		resp, err := c.Call(t.Context(), "ListKeys", nil, nil)
		if err != nil || resp.Index == 0 {
			t.Errorf("signature %d: ListKeys returned %+v, %v; want a response with an index", signature, resp, err)
		}
		c.Close()
	}
}

// A write on any node must be visible at once on every node, whichever consistency headers the read has. If a node
// cannot provide the consistency that the headers ask for, the read gets a retryable error.
func TestConsistencyOnThreeNodes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := apitest.RealRegion(t, 3)
		w := apitest.RequestStyle{Method: http.MethodPost, V3: true}
		call := func(node int, action string, p params, header ...string) apitest.Reply {
			t.Helper()
			request := h.Request(w, action, p)
			for i := 0; i < len(header); i += 2 {
				request.Header.Set(header[i], header[i+1])
			}
			return h.Serve(t, servers[node], w, request)
		}
		created := call(0, "CreateKey", nil)
		key := created.Text("KeyMetadata.KeyId")
		for i := range servers {
			disabled := call(i, "DisableKey", params{"KeyId": key})
			index := disabled.Header.Get("X-Meridian-Index")
			if disabled.Status != http.StatusOK || index == "" {
				t.Fatalf("DisableKey returned %s with the index %q; want success and an index", disabled.Raw, index)
			}
			for j := range servers {
				for _, header := range [][]string{
					nil,
					{actions.HeaderMinIndex, index},
					{actions.HeaderConsistency, actions.ConsistencyLinearizable},
					{actions.HeaderConsistency, actions.ConsistencyLinearizable, actions.HeaderMinIndex, index},
				} {
					r := call(j, "DescribeKey", params{"KeyId": key}, header...)
					readIndex, errRead := strconv.ParseUint(r.Header.Get("X-Meridian-Index"), 10, 64)
					writeIndex, errWrite := strconv.ParseUint(index, 10, 64)
					if errRead != nil || errWrite != nil {
						t.Fatalf("index of the read: %v; of the write: %v; want no error", errRead, errWrite)
					}
					if state := r.Text("KeyMetadata.KeyState"); state != "Disabled" || readIndex < writeIndex {
						t.Errorf("written on node %d, read on node %d with %v: got %q at index %d; want Disabled at %d or later",
							i, j, header, state, readIndex, writeIndex)
					}
					r = call(j, "Encrypt", params{"KeyId": key, "Plaintext": apitest.B64("x")}, header...)
					if r.Code != protocol.CodeRejectedDisabled {
						t.Errorf("Encrypt on node %d with %v returned %s; want Rejected.Disabled", j, header, r.Raw)
					}
				}
			}
			if r := call(i, "EnableKey", params{"KeyId": key}); r.Status != http.StatusOK {
				t.Fatalf("EnableKey returned %s; want success", r.Raw)
			}
		}

		wantRetryable := func(name string, r apitest.Reply) {
			t.Helper()
			if r.Status != http.StatusServiceUnavailable || r.Code != protocol.CodeServiceUnavailableTemporary {
				t.Errorf("%s: got status %d and %s; want 503 and ServiceUnavailableTemporary", name, r.Status, r.Raw)
			}
			if r.Header.Get("Retry-After") == "" {
				t.Errorf("%s: the response lacks the header Retry-After", name)
			}
		}
		far := strconv.FormatUint(region.Node(0).Applied()+1_000_000, 10)
		r := call(0, "DescribeKey", params{"KeyId": key}, actions.HeaderMinIndex, far)
		wantRetryable("an index far in the future", r)
		if r.Header.Get("X-Meridian-Index") == "" {
			t.Error("an index far in the future: the response lacks the header X-Meridian-Index")
		}

		for i := 1; i < region.Len(); i++ {
			region.Kill(i)
		}
		r = call(0, "DescribeKey", params{"KeyId": key}, actions.HeaderConsistency, actions.ConsistencyLinearizable)
		wantRetryable("a linearizable read without a quorum", r)
	})
}
