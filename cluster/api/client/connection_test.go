package client

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"testing"
	"time"

	"meridian/crypto"
)

// resettingEndpoint starts a server that resets every connection. If reads is set, the server first waits for the
// start of a request.
func resettingEndpoint(t *testing.T, reads bool) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			if reads {
				_, _ = io.ReadAtLeast(conn, make([]byte, 1), 1)
			}
			_ = conn.(*net.TCPConn).SetLinger(0)
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}

// TestResetConnections has the first of two nodes cut new connections off, as one does that stops. Where no request can
// have reached it, the second is asked, for a write too.
func TestResetConnections(t *testing.T) {
	answered := 0
	second := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		answered++
		_, _ = io.WriteString(w, `{"RequestId":"r"}`)
	}))
	defer second.Close()
	for _, tc := range []struct {
		name, first, action string
		passed              bool
	}{
		{"write, before the handshake", "https://" + resettingEndpoint(t, false), "CreateKey", true},
		{"read, before the handshake", "https://" + resettingEndpoint(t, false), "ListKeys", true},
		{"write, with a request on it", "http://" + resettingEndpoint(t, true), "CreateKey", false},
		{"read, with a request on it", "http://" + resettingEndpoint(t, true), "ListKeys", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			answered = 0
			c, err := New(Config{Endpoints: []string{tc.first, second.URL}, AccessKeyID: "id", Secret: crypto.Secret("a secret of some length")})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			_, err = c.Call(t.Context(), tc.action, map[string]string{"Marker": "private"}, nil)
			if tc.passed {
				if err != nil || answered != 1 {
					t.Errorf("got %d answers, %v; want 1 and no error", answered, err)
				}
				return
			}
			if !errors.Is(err, ErrOutcomeUnknown) || !errors.Is(err, ErrReset) || answered != 0 {
				t.Errorf("%d answers, %v; want that the outcome is unknown and the connection was reset", answered, err)
			}
			if strings.Contains(err.Error(), "private") {
				t.Errorf("the error tells parameters: %v", err)
			}
		})
	}
}

// TestNodeGoneUnderAWrite resets the idle connection to the first node at the moment in which a write takes it: nothing was
// sent, a new connection is refused, and the second node is asked.
func TestNodeGoneUnderAWrite(t *testing.T) {
	answer := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"RequestId":"r"}`) })
	first, second := httptest.NewUnstartedServer(answer), httptest.NewServer(answer)
	first.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateNew {
			_ = conn.(*net.TCPConn).SetLinger(0) // reset, as by a host that goes away
		}
	}
	first.Start()
	defer first.Close()
	defer second.Close()
	c, err := New(Config{Endpoints: []string{first.URL, second.URL}, AccessKeyID: "id", Secret: crypto.Secret("a secret of some length")})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Call(t.Context(), "ListKeys", nil, nil); err != nil {
		t.Fatal(err)
	}
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) {
		if info.Reused {
			first.Close()
		}
	}})
	_, err = c.Call(ctx, "CreateKey", nil, nil)
	if err != nil {
		t.Errorf("the second node is not asked: %v", err)
	}
}

func TestOnlyNodeHasLongerForItsHandshake(t *testing.T) {
	const a, b = "https://a:1", "https://b:1"
	for _, test := range []struct {
		cfg  Config
		want time.Duration
	}{
		{Config{Endpoints: []string{a}}, 10 * time.Second},
		{Config{Endpoints: []string{a}, Timeout: time.Second}, dialTimeout},
		{Config{Endpoints: []string{a}, HasOthers: true}, dialTimeout},
		{Config{Endpoints: []string{a, b}}, dialTimeout},
	} {
		test.cfg.AccessKeyID, test.cfg.Secret = "id", crypto.Secret("secret")
		c, err := New(test.cfg)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.http.Transport.(*http.Transport).TLSHandshakeTimeout; got != test.want {
			t.Errorf("%+v: %v, want %v", test.cfg, got, test.want)
		}
	}
}
