package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"meridian/cluster/api/client"
	"meridian/cluster/authority"
	"meridian/cmd/meridian/clitest"
	"meridian/cmd/meridian/devregion"
)

// newAuthority is a certificate and its key.
func newAuthority(t *testing.T) []byte {
	a, err := authority.New("company", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, err := a.Key()
	if err != nil {
		t.Fatal(err)
	}
	return append(a.Chain(), key...)
}

// portRows sets variables to the first of three free ports, which are reserved as devregion does: ports NAME...
func portRows(ts *testscript.TestScript, _ bool, names []string) {
	reserve := func(port int) bool {
		address := fmt.Sprint("127.0.0.1:", port)
		held, err := net.ListenPacket("udp", address)
		if err != nil {
			return false
		}
		ts.Defer(func() { _ = held.Close() })
		l, err := net.Listen("tcp", address)
		return err == nil && l.Close() == nil
	}
	for _, name := range names {
		for ts.Getenv(name) == "" {
			if port := 15_000 + rand.IntN(17_000); reserve(port) && reserve(port+1) && reserve(port+2) {
				ts.Setenv(name, strconv.Itoa(port))
			}
		}
	}
}

// until waits for a text in a file: until TEXT FILE.
func until(ts *testscript.TestScript, _ bool, args []string) {
	waitFile(ts, false, args[1:])
	if !clitest.Eventually(func() bool { return strings.Contains(ts.ReadFile(args[1]), args[0]) }) {
		ts.Fatalf("no %q in:\n%s", args[0], ts.ReadFile(args[1]))
	}
}

// Who has read a request on its way gets no token by sending it to another node.
func TestRequestForATokenIsAnsweredOnce(t *testing.T) {
	t.Parallel()
	r := startRegions(t, 1, 2)
	region := r.layout.Regions[0]
	if _, err := r.client(region).CallOwn(t.Context(), "RaiseFeatureLevel", nil, nil); err != nil {
		t.Fatal(err)
	}
	twice := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if err := request.ParseForm(); err != nil {
			t.Error(err)
		}
		for i, want := range []string{`"Token":"mer1.`, "SignatureNonceUsed"} {
			answer, err := http.PostForm("http://"+region.Nodes[i].HTTP, request.Form)
			if err != nil {
				t.Error(err)
				return
			}
			body, err := io.ReadAll(answer.Body)
			if err = errors.Join(err, answer.Body.Close()); err != nil || !strings.Contains(string(body), want) {
				t.Errorf("node %d: %s, %v; want %s", i+1, body, err, want)
			}
		}
		fmt.Fprint(w, "{}")
	}))
	defer twice.Close()
	c, err := client.New(client.Config{Endpoints: []string{twice.URL}, AccessKeyID: devregion.AccessKeyID, Secret: []byte(devregion.AccessKeySecret), Signature: client.V1})
	if err == nil {
		_, err = c.CallOwn(t.Context(), "CreateJoinToken", nil, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}
