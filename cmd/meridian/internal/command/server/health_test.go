package server

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/target"
)

// startOps starts an ops listener whose /readyz responds with status and text, and returns its address.
func startOps(t *testing.T, status int, text string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" {
			http.Error(w, "healthy", http.StatusOK)
			return
		}
		http.Error(w, text, status)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// writeNode writes a node's configuration file, with the given value of listen.ops.address.
func writeNode(t *testing.T, ops string) {
	text := `
node: {id: n1, data: data}
region: {id: here, account: "1"}
listen:
  api: {tls: {cert: api.crt, key: api.key}}
  cluster: {advertise: "n1.invalid:9411", tls: {cert: node.crt, key: node.key, ca: nodes.crt}}
  ops: {address: "` + ops + `"}
access: {root: {id: root, secret: "file://root.secret"}}
seal: {path: root.key}`
	if err := os.WriteFile(filepath.Join(os.Getenv(target.DirVariable), "n1.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// writeDevFile writes the file by which commands find a `meridian dev` instance. It lists one server for each ops address.
func writeDevFile(t *testing.T, path string, addresses ...string) {
	f := target.ReadyFile{PID: os.Getpid(), Regions: []target.ReadyRegion{{ID: "cn-local-1"}}}
	for _, address := range addresses {
		f.Regions[0].Nodes = append(f.Regions[0].Nodes, target.ReadyNode{Ops: "http://" + address})
	}
	if err := f.WriteDevFile(path); err != nil {
		t.Fatal(err)
	}
}

// The health command finds the ops listener through the environment, the node's configuration or a dev instance. It
// checks /healthz, or /readyz with --ready. Exit code 5 means unavailable, and 2 is a usage error.
func TestHealth(t *testing.T) {
	ready := startOps(t, http.StatusOK, "ready")
	waiting := startOps(t, http.StatusServiceUnavailable, "not ready: waiting for n2")
	foreign := startOps(t, http.StatusOK, "<html>")
	stopped := httptest.NewServer(nil)
	stopped.Close()
	for _, tt := range []struct {
		name      string
		node, env string   // listen.ops.address in the file and in the environment
		dev       []string // the ops addresses of the servers that "meridian dev" runs
		starting  bool     // "meridian dev" is still starting
		flag      string
		code      int
		want      string
	}{
		{name: "a ready node", node: ready, flag: "--ready", want: "ready"},
		{name: "a wildcard address", node: strings.TrimPrefix(ready, "127.0.0.1"), flag: "--ready", want: "ready"},
		{name: "the environment overrides the file", node: waiting, env: ready, flag: "--ready", want: "ready"},
		{name: "a waiting node is healthy", env: waiting, want: "healthy"},
		{name: "a waiting node is not ready", env: waiting, flag: "--ready", code: 5, want: "waiting for n2"},
		{name: "a stopped node", node: stopped.Listener.Addr().String(), code: 5, want: "no node responds"},
		{name: "another program", node: foreign, flag: "--ready", code: 5, want: "did not respond like"},
		{name: "an address without a port", env: "localhost", code: 2, want: "needs a host:port"},
		{name: "a dev instance", dev: []string{ready, ready}, flag: "--ready", want: "ready"},
		{name: "every dev server counts", dev: []string{ready, waiting}, flag: "--ready", code: 5, want: waiting},
		{name: "a dev instance that starts", env: ready, starting: true, flag: "--ready", code: 5, want: "starting"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			clitest.Isolate(t)
			if tt.node != "" {
				writeNode(t, tt.node)
			}
			if tt.env != "" {
				t.Setenv(opsVariable, tt.env)
			}
			if tt.dev != nil {
				writeDevFile(t, target.SharedDevFile(), tt.dev...)
			}
			if tt.starting {
				writeDevFile(t, target.StartingDevFile())
			}
			var out strings.Builder
			c := NewHealthCommand()
			c.SetArgs(append([]string{}, strings.Fields(tt.flag)...))
			c.SetOut(&out)
			c.SetErr(io.Discard)
			code := 0
			err := c.ExecuteContext(t.Context())
			got := out.String()
			if err != nil {
				code = clierr.ExitCode(err)
				got = err.Error()
			}
			if code != tt.code || !strings.Contains(got, tt.want) {
				t.Errorf("got exit code %d and %q, want %d and %q", code, got, tt.code, tt.want)
			}
		})
	}
}
