package api

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/client"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
)

func TestConsistencyHeadersAreValidated(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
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
		for _, w := range []requestStyle{{method: http.MethodGet}, {method: http.MethodPost, v3: true}} {
			request := h.request(w, "DescribeKey", params{"KeyId": key})
			request.Header.Set(test.name, test.value)
			r := h.send(t, h.server, w, request)
			isRejected := r.code == protocol.CodeInvalidParameter && r.status == http.StatusBadRequest
			if test.valid && r.status != http.StatusOK || !test.valid && !isRejected {
				t.Errorf("%s: %q, %s: got %d %s; want 200 for a valid header, and otherwise 400 with InvalidParameter",
					test.name, test.value, w, r.status, r.raw)
			}
		}
	}
	request := h.request(requestStyle{method: http.MethodGet}, "DescribeKey", params{"KeyId": key})
	request.Header[actions.HeaderMinIndex] = []string{"1", "2"}
	if r := h.send(t, h.server, requestStyle{}, request); r.code != protocol.CodeInvalidParameter {
		t.Errorf("two values: %s; want code InvalidParameter", r.raw)
	}
}

func TestRepeatedConsistencyHeaderIsRejected(t *testing.T) {
	h := newHarness(t, Limits{})
	style := requestStyle{method: http.MethodGet}
	request := h.request(style, "DescribeKey", params{"KeyId": h.newKey(t)})
	request.Header[actions.HeaderConsistency] = []string{"linearizable", "linearizable"}
	r := h.send(t, h.server, style, request)
	r.statusIs(t, http.StatusBadRequest)
	r.messageContains(t, actions.HeaderConsistency, "the only supported value is linearizable")
}

// Every response, even an error, has headers with its region, its node and the node's applied log index.
func TestEveryAnswerNamesItsIndex(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	good := h.request(requestStyle{method: http.MethodGet}, "DescribeKey", params{"KeyId": key})
	unknown := h.request(requestStyle{method: http.MethodGet}, "DescribeKey", params{"KeyId": "00000000-0000-4000-8000-000000000000"})
	forged := h.request(requestStyle{method: http.MethodGet}, "DescribeKey", params{"KeyId": key})
	forged.URL.RawQuery += "&More=1"
	unsigned := newRequest(http.MethodGet, "Action=DescribeKey")
	write := h.request(requestStyle{method: http.MethodGet}, "DisableKey", params{"KeyId": key})
	for name, request := range map[string]*http.Request{
		"good":        good,
		"unknown key": unknown,
		"forged":      forged,
		"unsigned":    unsigned,
		"write":       write,
	} {
		r := h.send(t, h.server, requestStyle{}, request)
		index, err := strconv.ParseUint(r.header.Get("X-Meridian-Index"), 10, 64)
		if err != nil || index == 0 || index > h.Applied() {
			t.Errorf("%s: got the index %d and the error %v; want 1 to %d", name, index, err, h.Applied())
		}
		for _, header := range []string{"X-Meridian-Region", "X-Meridian-Node"} {
			if r.header.Get(header) == "" {
				t.Errorf("%s: the response lacks the header %s", name, header)
			}
		}
	}
}

func TestServerAcceptsTheClientsConsistencyHeadersUnderEachSignature(t *testing.T) {
	_, _, servers := realRegion(t, 1)
	web := httptest.NewServer(servers[0])
	defer web.Close()
	for _, signature := range []client.Signature{client.V3, client.V1, client.V1SHA256} {
		c, err := client.New(client.Config{
			Endpoints: []string{web.URL}, AccessKeyID: testAccessKey, Secret: []byte(testSecret), Signature: signature,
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

// realRegion starts a Raft cluster with an API server on each node. A test with several nodes must run in
// clustertest.Simulate, because otherwise a busy machine causes elections. A test that opens sockets cannot be
// simulated, so it must use one node.
func realRegion(t *testing.T, nodes int) (*harness, *clustertest.Cluster, []*Server) {
	t.Helper()
	region := clustertest.New(t, clustertest.Options{Nodes: nodes, Region: testRegionID, Configure: func(_ int, c *node.Config) {
		c.Timing.MinIndexWait = 200 * time.Millisecond
		c.Timing.Hold = 2 * time.Second
	}})
	h := &harness{clock: new(testClock)}
	h.clock.at.Store(time.Now().UnixNano())
	var servers []*Server
	for i := range region.Len() {
		ids, err := access.NewRoot(clustertest.Account, access.RootKey{ID: testAccessKey, Secret: []byte(testSecret)})
		if err != nil {
			t.Fatal(err)
		}
		s, err := New(Config{
			Backend: region.Node(i), RegionID: testRegionID, Account: clustertest.Account, NodeID: region.Config(i).NodeID,
			Identities: ids, Hosts: []string{testHost}, Now: h.clock.now,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		servers = append(servers, s)
	}
	return h, region, servers
}

// A write on any node must be visible at once on every node, whichever consistency headers the read has. If a node
// cannot provide the consistency that the headers ask for, the read gets a retryable error.
func TestConsistencyOnThreeNodes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := realRegion(t, 3)
		w := requestStyle{method: http.MethodPost, v3: true}
		call := func(node int, action string, p params, header ...string) reply {
			t.Helper()
			request := h.request(w, action, p)
			for i := 0; i < len(header); i += 2 {
				request.Header.Set(header[i], header[i+1])
			}
			return h.send(t, servers[node], w, request)
		}
		created := call(0, "CreateKey", nil)
		key := created.text("KeyMetadata.KeyId")
		for i := range servers {
			disabled := call(i, "DisableKey", params{"KeyId": key})
			index := disabled.header.Get("X-Meridian-Index")
			if disabled.status != http.StatusOK || index == "" {
				t.Fatalf("DisableKey returned %s with the index %q; want success and an index", disabled.raw, index)
			}
			for j := range servers {
				for _, header := range [][]string{
					nil,
					{actions.HeaderMinIndex, index},
					{actions.HeaderConsistency, actions.ConsistencyLinearizable},
					{actions.HeaderConsistency, actions.ConsistencyLinearizable, actions.HeaderMinIndex, index},
				} {
					r := call(j, "DescribeKey", params{"KeyId": key}, header...)
					readIndex, errRead := strconv.ParseUint(r.header.Get("X-Meridian-Index"), 10, 64)
					writeIndex, errWrite := strconv.ParseUint(index, 10, 64)
					if errRead != nil || errWrite != nil {
						t.Fatalf("index of the read: %v; of the write: %v; want no error", errRead, errWrite)
					}
					if state := r.text("KeyMetadata.KeyState"); state != "Disabled" || readIndex < writeIndex {
						t.Errorf("written on node %d, read on node %d with %v: got %q at index %d; want Disabled at %d or later",
							i, j, header, state, readIndex, writeIndex)
					}
					r = call(j, "Encrypt", params{"KeyId": key, "Plaintext": b64("x")}, header...)
					if r.code != protocol.CodeRejectedDisabled {
						t.Errorf("Encrypt on node %d with %v returned %s; want Rejected.Disabled", j, header, r.raw)
					}
				}
			}
			if r := call(i, "EnableKey", params{"KeyId": key}); r.status != http.StatusOK {
				t.Fatalf("EnableKey returned %s; want success", r.raw)
			}
		}

		wantRetryable := func(name string, r reply) {
			t.Helper()
			if r.status != http.StatusServiceUnavailable || r.code != protocol.CodeServiceUnavailableTemporary {
				t.Errorf("%s: got status %d and %s; want 503 and ServiceUnavailableTemporary", name, r.status, r.raw)
			}
			if r.header.Get("Retry-After") == "" {
				t.Errorf("%s: the response lacks the header Retry-After", name)
			}
		}
		far := strconv.FormatUint(region.Node(0).Applied()+1_000_000, 10)
		r := call(0, "DescribeKey", params{"KeyId": key}, actions.HeaderMinIndex, far)
		wantRetryable("an index far in the future", r)
		if r.header.Get("X-Meridian-Index") == "" {
			t.Error("an index far in the future: the response lacks the header X-Meridian-Index")
		}

		for i := 1; i < region.Len(); i++ {
			region.Kill(i)
		}
		r = call(0, "DescribeKey", params{"KeyId": key}, actions.HeaderConsistency, actions.ConsistencyLinearizable)
		wantRetryable("a linearizable read without a quorum", r)
	})
}
