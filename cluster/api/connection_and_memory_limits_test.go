package api_test

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	proxyproto "github.com/pires/go-proxyproto"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/base/fairshare"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
)

// loadedServer is a server on a real socket, for the tests of its limits on connections and memory. It accepts the
// PROXY protocol, so that a test can connect from any address.
type loadedServer struct {
	*api.Server
	t        *testing.T
	addr     string
	warnings chan string
}

const otherKey = "otherAccessKey"

func newLoadedServer(t *testing.T, limits api.Limits, backend actions.Backend, proxies netip.Prefix) *loadedServer {
	t.Helper()
	ids, err := access.NewRoot("1",
		access.RootKey{ID: faceKey, Secret: []byte(faceSecret)},
		access.RootKey{ID: otherKey, Secret: []byte(faceSecret)})
	if err != nil {
		t.Fatal(err)
	}
	c := &loadedServer{t: t, warnings: make(chan string, 100)}
	c.Server, err = api.New(api.Config{
		Backend:    backend,
		RegionID:   "r",
		Account:    "1",
		NodeID:     "n",
		Identities: ids,
		Hosts:      []string{faceHost},
		Limits:     limits,
		Now:        func() time.Time { return bareServerNow },
		Logger:     slog.New(slog.NewTextHandler(c, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.await("all connections and memory to be released", func() bool { return c.Guard().Open()+c.Memory().Used() == 0 })
		c.Close()
	})
	c.addr = apitest.Listen(t, c.Server, proxies)
	return c
}

// Write collects the server's log lines.
func (c *loadedServer) Write(line []byte) (int, error) {
	c.warnings <- string(line)
	return len(line), nil
}

func (c *loadedServer) await(what string, reached func() bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); !reached(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("timed out waiting for %s; %d connections and %d bytes are in use", what, c.Guard().Open(), c.Memory().Used())
		}
	}
}

// dialFrom opens a connection whose PROXY header names the given client address.
func (c *loadedServer) dialFrom(address string) net.Conn {
	c.t.Helper()
	conn := apitest.Dial(c.t, c.addr)
	at := &net.TCPAddr{IP: net.ParseIP(address), Port: 1}
	if _, err := proxyproto.HeaderProxyFromAddrs(2, at, at).WriteTo(conn); err != nil {
		c.t.Fatal(err)
	}
	return conn
}

func (c *loadedServer) send(conn net.Conn, text string) net.Conn {
	c.t.Helper()
	if _, err := io.WriteString(conn, text); err != nil {
		c.t.Fatal(err)
	}
	return conn
}

// wantStatus reads a response with the given status, and returns its body. A 429 must close the connection and have
// Retry-After. Any other response must keep the connection open.
func (c *loadedServer) wantStatus(conn net.Conn, status int) string {
	c.t.Helper()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	body, err := io.ReadAll(response.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	if response.StatusCode != status {
		c.t.Fatalf("got %s %s, want the status %d", response.Status, body, status)
	}
	isThrottled := status == http.StatusTooManyRequests
	if response.Close != isThrottled {
		c.t.Fatalf("%s closes the connection: %v, want %v", response.Status, response.Close, isThrottled)
	}
	if got := response.Header.Get("Retry-After"); isThrottled && got != "1" {
		c.t.Fatalf("Retry-After is %q, want 1", got)
	}
	return string(body)
}

// signedGET returns the bytes of a signed request that succeeds without a backend.
func signedGET(secret string, changes ...string) string {
	r := signForBareServer(apitest.With(bareServerParams("Action", "GetRandomPassword"), changes...), secret)
	return "GET " + r.RequestURI + " HTTP/1.1\r\nHost: " + faceHost + "\r\n\r\n"
}

// WantServed requires that a request on the connection succeeds, and returns the connection.
func (c *loadedServer) wantServed(conn net.Conn) net.Conn {
	c.t.Helper()
	c.wantStatus(c.send(conn, signedGET(faceSecret)), http.StatusOK)
	return conn
}

// unfinishedBody is a request that lacks the last eight bytes of its body.
const unfinishedBody = "POST / HTTP/1.1\r\nHost: x\r\nContent-Type: " + wire.FormType + "\r\nContent-Length: 9\r\n\r\na"

// With a limit of two connections per address, a third gets a 429 that names the setting, until one of the others
// closes. All addresses of an IPv6 /64 count as one. Repeated rejections are logged once.
func TestConnectionAboveTheLimitOfAnAddressGetsAnErrorResponse(t *testing.T) {
	c := newLoadedServer(t, api.Limits{ConnectionsPerAddress: 2}, noRegion{}, apitest.Loopback)
	first := c.wantServed(c.dialFrom("2001:db8::1"))
	second := c.wantServed(c.dialFrom("2001:db8::2"))
	for format, code := range map[string]string{"JSON": `"Code":"Rejected.Throttling"`, "XML": "<Code>Rejected.Throttling<"} {
		conn := c.send(c.dialFrom("2001:db8::3"), signedGET(faceSecret, "Format", format))
		body := c.wantStatus(conn, http.StatusTooManyRequests)
		for _, want := range []string{code, "2001:db8::/64", "connections_per_address"} {
			if !strings.Contains(body, want) {
				t.Errorf("got %s, want it to contain %q", body, want)
			}
		}
	}
	if len(c.warnings) != 1 || c.Guard().Rejected() != 2 {
		t.Errorf("got %d log lines for %d rejections, want 1 for 2", len(c.warnings), c.Guard().Rejected())
	}
	c.wantServed(first)
	c.wantServed(second).Close()
	c.await("the second connection to close", func() bool { return c.Guard().Open() == 1 })
	c.wantServed(c.dialFrom("2001:db8::3"))
	c.wantServed(c.dialFrom("2001:db8:0:1::1"))
}

// Of 16 connections in total, one address may take 14. The remaining two stay available to other addresses.
func TestOneAddressLeavesConnectionsToOthers(t *testing.T) {
	c := newLoadedServer(t, api.Limits{Connections: 16}, noRegion{}, apitest.Loopback)
	for range 14 {
		c.wantServed(c.dialFrom("192.0.2.1"))
	}
	c.wantStatus(c.send(c.dialFrom("192.0.2.1"), signedGET(faceSecret)), http.StatusTooManyRequests)
	c.wantServed(c.dialFrom("192.0.2.2"))
	c.wantServed(c.dialFrom("192.0.2.3"))
}

func TestPROXYHeaderIsRequiredFromProxiesAndRejectedFromOthers(t *testing.T) {
	const proxyHeader = "PROXY TCP4 192.0.2.1 192.0.2.9 1 9410\r\n"

	t.Run("from a proxy", func(t *testing.T) {
		c := newLoadedServer(t, api.Limits{ConnectionsPerAddress: 1}, noRegion{}, apitest.Loopback)
		for _, header := range []string{"", "PROXY TCP4 192.0.2.1\r\n", "PROXY " + strings.Repeat("x", 200)} {
			if status, err := apitest.Ask(t, apitest.Dial(t, c.addr), header+signedGET(faceSecret)); err == nil {
				t.Errorf("after the header %q: got the status %d, want a closed connection", header, status)
			}
		}
		if line := <-c.warnings; !strings.Contains(line, "sent no PROXY header") {
			t.Errorf("the log says %q, want a warning about the missing header", line)
		}
		// Versions 1 and 2 of the PROXY header both count against the connection limit of the address that they name.
		c.wantStatus(c.send(apitest.Dial(t, c.addr), proxyHeader+signedGET(faceSecret)), http.StatusOK)
		c.wantStatus(c.send(c.dialFrom("192.0.2.1"), signedGET(faceSecret)), http.StatusTooManyRequests)
		c.wantServed(c.send(apitest.Dial(t, c.addr), "PROXY UNKNOWN\r\n"))
	})

	t.Run("from another address", func(t *testing.T) {
		c := newLoadedServer(t, api.Limits{}, noRegion{}, netip.MustParsePrefix("10.0.0.0/8"))
		c.wantServed(apitest.Dial(t, c.addr))
		status, err := apitest.Ask(t, apitest.Dial(t, c.addr), proxyHeader+signedGET(faceSecret))
		if err == nil && status != http.StatusBadRequest {
			t.Errorf("got the status %d, want 400 or a closed connection", status)
		}
	})
}

// With a limit of four connections, the server waits for the PROXY header of only one connection at a time. It must
// queue further connections from the proxy, and not reject them, because it cannot tell yet which client they belong
// to.
func TestConnectionsFromAProxyQueueForTheirHeaderToBeRead(t *testing.T) {
	c := newLoadedServer(t, api.Limits{Connections: 4}, noRegion{}, apitest.Loopback)
	idle := apitest.Dial(t, c.addr)
	slow := apitest.Dial(t, c.addr)
	last := c.dialFrom("192.0.2.1")
	idle.Close()
	c.wantServed(c.send(slow, "PROXY UNKNOWN\r\n"))
	c.wantServed(last)
}

// One client address sends unfinished bodies, which fill most of the server's memory budget for requests. When another
// client needs memory, the oldest of those requests must be evicted with a 429. The newest must still be able to
// finish.
func TestUnfinishedBodiesAreEvictedWhenAnotherClientNeedsMemory(t *testing.T) {
	c := newLoadedServer(t, api.Limits{RequestMemory: 1 << 20}, noRegion{}, apitest.Loopback)
	var slow []net.Conn
	for before := 0; before < 800<<10; before = c.Memory().Used() {
		slow = append(slow, c.send(c.dialFrom("192.0.2.1"), unfinishedBody))
		c.await("the body to be charged", func() bool { return c.Memory().Used() >= before+20<<10 })
	}
	c.wantServed(c.dialFrom("192.0.2.2"))
	var large fairshare.Claim
	c.await("memory to be freed", func() bool { return c.Memory().Acquire(&large, "another", 300<<10, nil) })
	c.Memory().Release(&large)
	if body := c.wantStatus(slow[0], http.StatusTooManyRequests); !strings.Contains(body, "limits.request_memory") {
		t.Errorf("the evicted request gets %s, want it to name limits.request_memory", body)
	}
	// Send the last eight bytes of the newest request. That request is unsigned, so a 400 shows that the server has
	// read it to the end.
	c.wantStatus(c.send(slow[len(slow)-1], "=1234567"), http.StatusBadRequest)
}

func TestHeadersCountAgainstRequestMemory(t *testing.T) {
	const bytesPerHeader = 100

	t.Run("while they arrive", func(t *testing.T) {
		const headers = 490   // net/http rejects a request with more than 500 headers.
		const uncharged = 100 // This many headers fit into the first 512 bytes, which the server does not count.
		c := newLoadedServer(t, api.Limits{}, noRegion{}, apitest.Loopback)
		conn := c.send(c.dialFrom("192.0.2.1"), "GET / HTTP/1.1\r\n"+strings.Repeat("a:b\r\n", headers))
		c.await("the charge for unfinished headers", func() bool {
			return c.Memory().Used() > bytesPerHeader*(headers-uncharged)
		})
		// Finish the request, which is unsigned and so gets a 400. A 431 would mean that net/http had rejected the
		// headers, in which case the server might have counted their memory only for a moment.
		c.wantStatus(c.send(conn, "Host: x\r\n\r\n"), http.StatusBadRequest)
	})

	t.Run("while the request runs", func(t *testing.T) {
		const headers = 10_000 // The handler is called directly, so net/http's limit does not apply.
		var s *loadedServer
		charged := 0
		region := faultyRegion{read: func() error {
			charged = s.Memory().Used()
			return node.ErrUnavailable
		}}
		s = newLoadedServer(t, api.Limits{}, region, apitest.Loopback)
		r := signForBareServer(bareServerParams(), faceSecret)
		r.Header["A"] = make([]string, headers)
		serve(t, s.Server, r)
		if charged < bytesPerHeader*headers {
			t.Errorf("a request is charged %d bytes; want at least %d", charged, bytesPerHeader*headers)
		}
	})
}

// The memory that a request has taken from the server's budget is released when the request ends, even if its
// connection stays open.
func TestIdleConnectionHoldsNoRequestMemory(t *testing.T) {
	c := newLoadedServer(t, api.Limits{}, noRegion{}, apitest.Loopback)
	conn := c.dialFrom("192.0.2.1")
	for i := range 200 {
		c.wantStatus(c.send(conn, signedGET(faceSecret, "Filling", strings.Repeat("x", 40*i))), http.StatusOK)
	}
	c.await("nothing to be charged", func() bool { return c.Memory().Used() == 0 })
	c.wantServed(conn)
}

// While a response is being written, it counts against the server's memory budget for requests. The request's body no
// longer counts by then.
func TestResponseIsChargedUntilItIsWritten(t *testing.T) {
	c := newLoadedServer(t, api.Limits{}, noRegion{}, apitest.Loopback)
	// The error for a wrong signature repeats the parameters, and escapes each "!" as five bytes.
	const sent, responseBytes = 6000, 5 * 6000
	signed := signForBareServer(bareServerParams("Filling", strings.Repeat("!", sent)), "wrong")
	form := signed.URL.RawQuery + strings.Repeat("&", 40_000)
	w := stalledWriter{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
	defer close(w.gone)
	go c.ServeHTTP(w, apitest.NewRequest(http.MethodPost, form))
	<-w.arrived
	wantMin := api.RequestBytes + responseBytes
	wantMax := wantMin + len(form)/2
	if charged := c.Memory().Used(); charged < wantMin || charged > wantMax {
		t.Errorf("%d bytes are charged, want between %d and %d", charged, wantMin, wantMax)
	}
}

// Requests of one access key block in the backend and hold memory, until further requests of that access key are
// throttled. Another access key must then still be served.
func TestOneAccessKeyLeavesMemoryToOthers(t *testing.T) {
	blocked := make(chan struct{})
	release := make(chan struct{})
	rejected := make(chan errorResponse, 100)
	backend := faultyRegion{read: func() error {
		blocked <- struct{}{}
		<-release
		return node.ErrUnavailable
	}}
	c := newLoadedServer(t, api.Limits{RequestMemory: 1 << 20}, backend, apitest.Loopback)
	var flood sync.WaitGroup
	defer flood.Wait()
	defer close(release)
	for {
		flood.Go(func() {
			_, e := serve(t, c.Server, signForBareServer(bareServerParams(), faceSecret))
			rejected <- e
		})
		select {
		case <-blocked:
		case e := <-rejected:
			if e.Code != protocol.CodeRejectedThrottling || !strings.Contains(e.Message, faceKey) {
				t.Errorf("got %+v, want Rejected.Throttling for the access key %s", e, faceKey)
			}
			other := signForBareServer(bareServerParams("AccessKeyId", otherKey, "Action", "GetRandomPassword"), faceSecret)
			if _, e := serve(t, c.Server, other); e.Code != "" {
				t.Errorf("another access key from the same address gets %+v, want success", e)
			}
			return
		}
	}
}

// ListKeyUsers reserves memory from the caller's quota while it builds its response, and must stop if a reservation
// fails. The test calls the handler directly. Through the server, the request would be rejected for lack of memory even
// if the handler ran to its end.
func TestListKeyUsersStopsWhenTheCallerHasNoMemoryLeft(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	h.NewUser(t, apitest.Allow("kms:Encrypt", "*"))
	list := func(rejection *wire.Error) error {
		c := h.Server.NewCall(new(wire.Response))
		c.Response.BeginDocument(wire.JSON, "")
		c.Action = apitest.Entry("ListKeyUsers")
		c.Identity = h.Identity
		c.Params = wire.Params{{Name: "KeyId", Value: key}}
		c.ReserveMemory = func(int) *wire.Error { return rejection }
		return c.Action.Handle(t.Context(), c)
	}
	if err := list(nil); err != nil {
		t.Errorf("with enough memory, got the error %v, want none", err)
	}
	throttled := wire.Throttled("no memory is left", time.Second)
	if err := list(throttled); err != throttled {
		t.Errorf("without memory, got the error %v, want %v", err, throttled)
	}
}
