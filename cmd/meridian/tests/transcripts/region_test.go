package transcripts

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/daemon"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/target"
	"meridian/store/storetest/memdir"
)

// region is a server of a region with one node. A proxy takes its place on the API port, and records the requests.
type region struct {
	*devregion.Region
	t        *testing.T
	events   *eventLog
	settings []string
	denied   sync.Map // has the names of the actions whose next request is rejected
	stop     func()
}

// startRegions starts the regions, and defines $HOST1 and so on as the directories of their hosts.
func (s *shell) startRegions(count int, settings []string) {
	layout, err := devregion.Prepare(devregion.Options{Dir: memdir.New(s.t), Regions: count, Nodes: 1})
	check(s.t, err)
	s.t.Cleanup(layout.Close)
	for i, files := range layout.Regions {
		r := &region{Region: files, t: s.t, events: &s.events, settings: settings}
		s.regions[r.ID] = r
		s.names.define(fmt.Sprint("HOST", i+1), r.Dir)
		s.names.define(fmt.Sprint("API", i+1), r.Nodes[0].API)
		r.start()
	}
	for _, r := range s.regions {
		r.waitUntilReady()
	}
	s.t.Setenv(target.DirVariable, layout.Regions[0].Dir)
}

func (r *region) start() {
	node := r.Nodes[0]
	moved := []string{"listen.api.address=" + node.HTTP, "listen.api.advertise=" + node.API, "listen.http.address="}
	load := func() (*config.Loaded, error) {
		return config.Load(config.Options{File: node.ConfigFile, Set: append(moved, r.settings...)})
	}
	logFile, err := os.Create(node.LogFile)
	check(r.t, err)
	stopProxy := r.startProxy(node.API, node.HTTP)
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan error, 1)
	go func() { stopped <- daemon.Run(ctx, daemon.Options{LoadConfig: load, Log: logFile}) }()
	r.stop = sync.OnceFunc(func() {
		stopProxy()
		cancel()
		if err := <-stopped; err != nil {
			r.t.Errorf("%s failed: %v%s", r.ID, err, node.LogTail())
		}
		check(r.t, logFile.Close())
	})
	r.t.Cleanup(r.stop)
}

func (r *region) waitUntilReady() {
	isReady := func() bool {
		response, err := http.Get(r.Nodes[0].OpsURL() + "/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	}
	if !clitest.Eventually(isReady) {
		r.t.Fatalf("%s is not ready%s", r.ID, r.Nodes[0].LogTail())
	}
}

// startProxy listens on the address from, with the node's certificate, and forwards requests to the address to.
func (r *region) startProxy(from, to string) (stop func()) {
	ca, err := os.ReadFile(r.CAFile)
	check(r.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	silent := log.New(io.Discard, "", 0)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: to})
	proxy.Transport = transport
	proxy.ErrorLog = silent
	server := &http.Server{ErrorLog: silent, Handler: r.recordRequests(proxy)}

	listener, err := net.Listen("tcp", from)
	check(r.t, err)
	base := filepath.Join(r.Dir, r.Nodes[0].ID)
	stopped := make(chan error, 1)
	go func() { stopped <- server.ServeTLS(listener, base+".api.crt", base+".api.key") }()
	return func() {
		check(r.t, server.Close())
		if err := <-stopped; !errors.Is(err, http.ErrServerClosed) {
			r.t.Errorf("the proxy of %s failed: %v", r.ID, err)
		}
		transport.CloseIdleConnections()
	}
}

// recordRequests records each request of a command, other than a read, and passes it to next unless it must be denied.
func (r *region) recordRequests(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		body, err := io.ReadAll(request.Body)
		if err != nil {
			return // the client has gone
		}
		request = request.Clone(request.Context())
		request.Body = io.NopCloser(bytes.NewReader(body))
		name := request.Header.Get("x-acs-action")
		action, errLookup := api.Actions().Lookup(request.Header.Get("x-acs-version"), name)
		isFromRegion := strings.Contains(request.Header.Get("Authorization"), protocol.LinkKeyPrefix)
		if errLookup != nil || isFromRegion {
			next.ServeHTTP(w, request)
			return
		}
		event := r.ID + " <- " + name + formatParameters(request, body)
		if _, isDenied := r.denied.LoadAndDelete(name); isDenied {
			r.events.add(event + " (denied)")
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprintf(w, `{"Code":%q,"Message":"The test denies this."}`, protocol.CodeForbiddenNoPermission)
			return
		}
		if action.Kind != protocol.KindRead || name == protocol.ActionCheckPermissions {
			r.events.add(event)
		}
		next.ServeHTTP(w, request)
	})
}

// formatParameters returns a request's parameters, sorted by name. It leaves out a body of rows.
func formatParameters(request *http.Request, body []byte) string {
	parameters := request.URL.Query()
	if strings.HasPrefix(request.Header.Get("Content-Type"), "application/x-www-form-urlencoded") {
		form, _ := url.ParseQuery(string(body)) // the server reports an error
		maps.Copy(parameters, form)
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		fmt.Fprintf(&text, " %s=%s", name, strings.Join(strings.Fields(parameters.Get(name)), " "))
	}
	return text.String()
}
