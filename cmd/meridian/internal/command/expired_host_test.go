package command

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/membership/authority"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/storetest/must"
)

const expiredHostConfig = `
node: {id: n1, data: data}
region: {id: here, account: "1"}
listen:
  api: {address: %q, tls: {cert: api.pem, key: api.pem, ca: ca.crt}}
  cluster: {advertise: "127.0.0.1:9411", tls: {cert: node.crt, key: node.key, ca: nodes.crt}}
access: {root: {id: root, secret: "file://root.secret"}}
seal: {path: root.key}`

// A node serves an expired certificate. On the node's host, the commands that diagnose or repair this must still
// connect, provided that the served certificate is the one in the node's certificate file. No request may be sent if
// that file has another certificate, if --endpoint is given, or if the command is of any other kind.
func TestOnlyRepairsOnTheHostAcceptItsExpiredCertificate(t *testing.T) {
	// The CA is so old that it has expired, and so has each certificate that the function below issues.
	ca := must.Get(authority.New("expired", time.Now().AddDate(-11, 0, 0)))
	issue := func() []byte {
		key, keyPEM, err := authority.NewKey()
		s := authority.Subject{Key: must.Get(key, err).Public(), Node: "n1", Hosts: []string{"127.0.0.1"}}
		return append(keyPEM, authority.Encode(must.Get(ca.Issue(s, ca.NotAfter().Add(-time.Hour), authority.Lifetime))...)...)
	}
	served := issue()
	var requests atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, "{}")
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{must.Get(tls.X509KeyPair(served, served))}}
	server.StartTLS()
	defer server.Close()

	clitest.Isolate(t)
	dir := os.Getenv(target.DirVariable)
	write := func(name string, text []byte) { must.Get(0, os.WriteFile(filepath.Join(dir, name), text, 0o600)) }
	write("n1.yaml", fmt.Appendf(nil, expiredHostConfig, server.Listener.Addr()))
	write("ca.crt", ca.Chain())
	write("root.secret", []byte("the root secret of this host"))
	t.Chdir(dir)
	for _, test := range []struct {
		command   string
		inFile    []byte // the certificate in the node's file api.pem
		wantError string // empty if the request must arrive
	}{
		{"cluster authority import --cert api.pem --key api.pem", served, ""},
		{"cluster renew", served, ""},
		{"cluster status", served, ""},
		{"cluster renew", issue(), "untrusted CA"},
		{"cluster renew --endpoint " + server.URL, served, "on a node's host"},
		{"key list", served, "on a node's host"},
	} {
		write("api.pem", test.inFile)
		root := NewRoot()
		root.SetArgs(strings.Fields(test.command))
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		err := root.ExecuteContext(t.Context())
		hasArrived := requests.Swap(0) > 0
		if hasArrived != (test.wantError == "") || !strings.Contains(fmt.Sprint(err), test.wantError) {
			t.Errorf("%s: a request arrived: %t, and the error is %v; want %q", test.command, hasArrived, err, test.wantError)
		}
	}
}
