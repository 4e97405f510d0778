package daemon

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/healthcheck/healthchecktest"
	"meridian/cmd/meridian/internal/sockettest"
)

// fakeNode is an opsNode that returns fixed values.
type fakeNode struct {
	ready  error
	status protocol.NodeStatus
}

func (n *fakeNode) Ready(context.Context) error { return n.ready }
func (n *fakeNode) Status() protocol.NodeStatus { return n.status }
func (n *fakeNode) Members(context.Context) ([]protocol.MemberStatus, error) {
	return nil, errors.New("no member responds")
}

// Each case requests one path of the ops listener, and expects an HTTP status and a part of the body.
//
// Two paths are for a load balancer in front of two paired regions. /readyz/pair adds a check of the pair to the usual
// readiness, and here that check always fails with "lost". /readyz/failback says whether traffic may move back from the
// partner to this region.
//
// With ?stopping=404, a draining node responds with 404, which HAProxy takes as a graceful stop.
func TestOpsEndpointsReflectTheNodesState(t *testing.T) {
	healthy := protocol.NodeStatus{NodeID: "n1", Healthy: true}
	tests := []struct {
		name     string
		node     *fakeNode // nil if the node has not been opened yet
		draining bool
		path     string
		status   int
		body     string
	}{
		{"ready", &fakeNode{status: healthy}, false, "/readyz", 200, "ready"},
		{"healthy", &fakeNode{status: healthy}, false, "/healthz", 200, "healthy"},
		{"lost in its pair", &fakeNode{status: healthy}, false, "/readyz/pair", 503, "not ready: lost"},
		{"sealed in its pair", &fakeNode{status: healthy, ready: node.ErrSealed}, false, "/readyz/pair", 503, "sealed"},
		{"not open yet", nil, false, "/readyz", 503, "not ready: starting"},
		{"alive before it is open", nil, false, "/healthz", 200, "healthy"},
		{"sealed", &fakeNode{status: healthy, ready: node.ErrSealed}, false, "/readyz", 503, "sealed"},
		{"sealed is still healthy", &fakeNode{status: healthy, ready: node.ErrSealed}, false, "/healthz", 200, "healthy"},
		{"draining", &fakeNode{status: healthy}, true, "/readyz", 503, "not ready: stopping"},
		{"draining in its pair", &fakeNode{status: healthy}, true, "/readyz/pair", 503, "stopping"},
		{"draining behind HAProxy", &fakeNode{status: healthy}, true, "/readyz/pair?stopping=404", 404, "stopping"},
		{"lost behind HAProxy", &fakeNode{status: healthy}, false, "/readyz/pair?stopping=404", 503, "lost"},
		{"no failback before the API", &fakeNode{status: healthy}, false, "/readyz/failback", 503, "starting"},
		{"no failback while draining", &fakeNode{status: healthy}, true, "/readyz/failback", 503, "stopping"},
		{"broken disk", &fakeNode{status: protocol.NodeStatus{Fault: "input/output error"}}, false, "/healthz", 503, "input/output error"},
		{"profiles are not here", &fakeNode{status: healthy}, false, "/debug/pprof/", 404, ""},
		{"metrics", nil, false, "/metrics", 200, "go_goroutines"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			o := &opsServer{}
			if tt.node != nil {
				o.setOpenNode(tt.node)
				o.checkPair.Store(new(func(context.Context) error { return errors.New("lost") }))
			}
			if tt.draining {
				o.setStopping()
			}
			got := httptest.NewRecorder()
			o.handler(newRegistry()).ServeHTTP(got, httptest.NewRequest(http.MethodGet, tt.path, nil))
			if got.Code != tt.status || !strings.Contains(got.Body.String(), tt.body) {
				t.Errorf("%s: %d %q, want %d and %q", tt.path, got.Code, got.Body.String(), tt.status, tt.body)
			}
		})
	}
}

// The ops listener responds to the forms of health check that load balancers send. Its readiness changes from 200 to
// 503 when the node is sealed.
func TestChecksOfLoadBalancers(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	o := &opsServer{}
	o.start(listener, o.handler(prometheus.NewRegistry()), slog.New(slog.DiscardHandler))
	defer o.Close()
	healthy := protocol.NodeStatus{Healthy: true}
	o.setOpenNode(&fakeNode{status: healthy})
	healthchecktest.Expect(t, listener.Addr().String(), http.StatusOK)
	o.setOpenNode(&fakeNode{status: healthy, ready: node.ErrSealed})
	healthchecktest.Expect(t, listener.Addr().String(), http.StatusServiceUnavailable)
}

func TestOpsStatus(t *testing.T) {
	o := &opsServer{}
	getStatus := func() protocol.OpsStatus {
		t.Helper()
		got := httptest.NewRecorder()
		o.handler(prometheus.NewRegistry()).ServeHTTP(got, httptest.NewRequest(http.MethodGet, "/status", nil))
		var status protocol.OpsStatus
		if err := json.Unmarshal(got.Body.Bytes(), &status); err != nil {
			t.Fatalf("%v: %s", err, got.Body.String())
		}
		return status
	}
	starting := getStatus()
	if starting.Ready || starting.NotReady == "" {
		t.Errorf("before the node is open: got %+v, want it not ready, with a reason", starting)
	}
	if starting.Status != nil || starting.Members == nil {
		t.Errorf("before the node is open: got %+v, want no node status, and a list of members that is not null", starting)
	}
	o.setOpenNode(&fakeNode{status: protocol.NodeStatus{NodeID: "n1", Role: "leader", Healthy: true}})
	open := getStatus()
	if !open.Ready || open.Status == nil || open.Status.Role != "leader" {
		t.Errorf("with an open node: got %+v, want a ready leader", open)
	}
	if want := "no member responds"; open.Error != want {
		t.Errorf("with an open node: got the error %q, want %q", open.Error, want)
	}
}

func TestPprofSocketReplacesOnlySockets(t *testing.T) {
	dir := sockettest.Dir(t)
	start := func(path string) error {
		listen := config.Listen{Pprof: config.PprofListener{Socket: path}}
		o, err := startOps(listen, prometheus.NewRegistry(), slog.New(slog.DiscardHandler))
		if err == nil {
			o.Close()
		}
		return err
	}
	old := filepath.Join(dir, "s")
	l, err := net.Listen("unix", old)
	if err != nil {
		t.Fatal(err)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) // as a killed process leaves it
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if err := start(old); err != nil {
		t.Errorf("over an old socket: %v", err)
	}
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := start(file); err == nil || !strings.Contains(err.Error(), "listen.pprof") {
		t.Errorf(`over a file: %v; want an error that contains "listen.pprof"`, err)
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != "precious" {
		t.Errorf(`the file now holds %q, %v; want "precious" and no error`, text, err)
	}
}

func TestHealthPortAcceptsAnOptionalPROXYHeaderOnlyFromProxies(t *testing.T) {
	const (
		v1      = "PROXY TCP4 192.0.2.1 192.0.2.9 1 9412\r\n"
		v2Local = "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00"
		v2      = "\r\n\r\n\x00\r\nQUIT\n\x21\x11\x00\x0c\xc0\x00\x02\x01\xc0\x00\x02\x09\x00\x01\x24\xc4"
	)
	for _, tc := range []struct {
		proxies, header string
		isServed        bool
	}{
		{"127.0.0.0/8", "", true},
		{"127.0.0.0/8", v1, true},
		{"127.0.0.0/8", v2, true},
		{"127.0.0.0/8", v2Local, true},
		{"127.0.0.0/8", "PROXY TCP4 192.0.2.1\r\n", false},
		{"127.0.0.0/8", v1 + v1, false},
		{"192.0.2.0/24", "", true},
		{"192.0.2.0/24", v1, false},
		{"192.0.2.0/24", v2, false},
	} {
		if got := passesHealthCheck(t, tc.proxies, tc.header); got != tc.isServed {
			t.Errorf("with the proxies %s and the header %q: served is %v, want %v", tc.proxies, tc.header, got, tc.isServed)
		}
	}
}

// passesHealthCheck starts an ops listener, and reports whether it serves /healthz after the header.
func passesHealthCheck(t *testing.T, proxies, header string) bool {
	t.Helper()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var listen config.Listen
	listen.Ops.Address = free.Addr().String()
	listen.API.Proxies = []string{proxies}
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	o, err := startOps(listen, prometheus.NewRegistry(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close()
	conn, err := net.DialTimeout("tcp", listen.Ops.Address, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, header+"GET /healthz HTTP/1.0\r\n\r\n"); err != nil {
		return false // the server has reset the connection
	}
	status, err := bufio.NewReader(conn).ReadString('\n')
	return err == nil && strings.Contains(status, " 200 ")
}
