package client

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"meridian/cluster/protocol"
)

// detailsFrom returns the details of the error that a call to a server with this handler fails with.
func detailsFrom(t *testing.T, handler http.HandlerFunc) protocol.ErrorDetails {
	t.Helper()
	_, err := newClient(t, nil, newFakeNode(t, handler).URL).Call(t.Context(), "Decrypt", nil, nil)
	apiErr, ok := errors.AsType[*Error](err)
	if !ok {
		t.Fatalf("got error %v, want an *Error", err)
	}
	return apiErr.Details
}

// Each case gives an error response, and the Details that the client's error must have.
func TestErrorDetails(t *testing.T) {
	for name, test := range map[string]struct {
		handler http.HandlerFunc
		want    protocol.ErrorDetails
	}{
		"every field": {
			respondWith(400, `{"Code":"X","Details":{"Reason":"r","Parameter":"p","KeyId":"k","KeyOrigin":"o",
				"Region":"r1","OwnerRegion":"r2","ServerTime":"t","FromALaterRelease":1}}`),
			protocol.ErrorDetails{
				Reason: "r", Parameter: "p", KeyID: "k", KeyOrigin: "o", Region: "r1", OwnerRegion: "r2", ServerTime: "t",
			},
		},
		"none": {respondWith(404, notFoundBody), protocol.ErrorDetails{}},
		"details take precedence over the message": {
			respondWith(400, `{"Code":"X","Message":"it is sealed","Details":{"Parameter":"p"}}`),
			protocol.ErrorDetails{Parameter: "p"},
		},
		"plain HTTP on a TLS port": {
			respondWith(400, "Client sent an HTTP request to an HTTPS server.\n"),
			protocol.ErrorDetails{Reason: protocol.ReasonTLSRequired},
		},
		"the ops listener": {
			func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(protocol.HeaderListener, protocol.ListenerOps)
				http.NotFound(w, r)
			},
			protocol.ErrorDetails{Reason: protocol.ReasonOpsListener},
		},
		"a proxy's error page": {respondWith(502, "<html>Bad Gateway</html>"), protocol.ErrorDetails{}},
	} {
		if got := detailsFrom(t, test.handler); got != test.want {
			t.Errorf("%s: got %+v, want %+v", name, got, test.want)
		}
	}
}

// A call that gets no response fails with a TransportError that names the endpoint. Its outcome is unknown only if it
// is a write that was sent. An error response from the server is not a TransportError.
func TestTransportError(t *testing.T) {
	dead := deadEndpoint(t)
	aborting := newFakeNode(t, abortConnection).URL
	for _, test := range []struct {
		name, endpoint, action string
		outcomeUnknown         bool
	}{
		{"a read that is not sent", dead, "DescribeKey", false},
		{"a write that is not sent", dead, "CreateKey", false},
		{"a read without a response", aborting, "DescribeKey", false},
		{"a write without a response", aborting, "CreateKey", true},
	} {
		_, err := newClient(t, nil, test.endpoint).Call(t.Context(), test.action, nil, nil)
		transportErr, ok := errors.AsType[*TransportError](err)
		if !ok || transportErr.Endpoint != test.endpoint || !strings.HasPrefix(err.Error(), test.endpoint+": ") {
			t.Errorf("%s: got error %v, want a *TransportError that names %s", test.name, err, test.endpoint)
		}
		if got := errors.Is(err, ErrOutcomeUnknown); got != test.outcomeUnknown {
			t.Errorf("%s: matches ErrOutcomeUnknown: got %t, want %t", test.name, got, test.outcomeUnknown)
		}
	}

	c := newClient(t, nil, newFakeNode(t, respondWith(http.StatusNotFound, notFoundBody)).URL)
	if _, err := c.Call(t.Context(), "DescribeKey", nil, nil); errors.As(err, new(*TransportError)) {
		t.Errorf("the error response %v is a *TransportError", err)
	}
}

// A gateway returns an error that is not in the API's format. A write must not be retried on the next node, and after a
// 5xx status its outcome is unknown. Decrypt is retried after 502, 503 and 504 only.
func TestWriteIsNotRepeatedAfterAGatewaysFailure(t *testing.T) {
	for _, body := range []string{"", "upstream reset", "<html>", `{"message":"x"}`, `{"code":"UpstreamReset"}`} {
		for _, status := range []int{499, 500, 502, 503, 504, 599} {
			gateway := newFakeNode(t, respondWith(status, body))
			next := newFakeNode(t, respondWith(200, "{}"))
			c := newClient(t, nil, gateway.URL, next.URL)
			_, err := c.Call(t.Context(), "CreateKey", nil, nil)
			if next.requests.Load() != 0 {
				t.Errorf("%d %q: the write was repeated", status, body)
			}
			if want := status >= 500; errors.Is(err, ErrOutcomeUnknown) != want {
				t.Errorf("%d %q: got %v; want an unknown outcome: %t", status, body, err, want)
			}
			if e, ok := errors.AsType[*Error](err); !ok || e.Status != status {
				t.Errorf("%d %q: got %v; want an *Error with that status", status, body, err)
			}
			_, err = c.Call(t.Context(), "Decrypt", nil, nil)
			if want := 502 <= status && status <= 504; (err == nil) != want {
				t.Errorf("%d %q: Decrypt returned %v; want a failover: %t", status, body, err, want)
			}
		}
	}
}

func TestGetTransportKeyReturnsTheServersError(t *testing.T) {
	node := newFakeNode(t, respondWith(403, `{"Code":"Forbidden.NoPermission"}`))
	response, err := newClient(t, nil, node.URL).GetTransportKey(t.Context())
	if apiErr, ok := errors.AsType[*Error](err); !ok || apiErr.Code != "Forbidden.NoPermission" {
		t.Errorf("got the error %v, want the code Forbidden.NoPermission", err)
	}
	if response != nil {
		t.Errorf("got the response %+v, want none", response)
	}
}
