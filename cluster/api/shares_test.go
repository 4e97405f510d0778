package api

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

	"github.com/pires/go-proxyproto"

	"meridian/cluster"
	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/fairshare"
)

// loadedServer is a server whose callers have any address, for they come through a proxy.
type loadedServer struct {
	*Server
	t        *testing.T
	addr     string
	warnings chan string
}

var loopback = netip.MustParsePrefix("127.0.0.0/8")

const otherKey = "otherAccessKey"

func newLoadedServer(t *testing.T, limits Limits, backend actions.Backend, proxies netip.Prefix) *loadedServer {
	t.Helper()
	ids, err := access.NewRoot("1", access.RootKey{ID: faceKey, Secret: []byte(faceSecret)}, access.RootKey{ID: otherKey, Secret: []byte(faceSecret)})
	if err != nil {
		t.Fatal(err)
	}
	c := &loadedServer{t: t, warnings: make(chan string, 100)}
	c.Server, err = New(Config{
		Backend: backend, RegionID: "r", Account: "1", NodeID: "n", Identities: ids, Hosts: []string{faceHost}, Limits: limits,
		Now: func() time.Time { return bareServerNow }, Logger: slog.New(slog.NewTextHandler(c, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		c.await("all to be given back", func() bool { return c.guard.Open()+c.memory.Used() == 0 })
		c.Close()
	})
	c.addr = listen(t, c.Server, proxies)
	return c
}

func (c *loadedServer) Write(line []byte) (int, error) {
	c.warnings <- string(line)
	return len(line), nil
}

func (c *loadedServer) await(what string, reached func() bool) {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); !reached(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("waited for %s: %d connections, %d bytes", what, c.guard.Open(), c.memory.Used())
		}
	}
}

func (c *loadedServer) from(address string) net.Conn {
	c.t.Helper()
	conn, at := dial(c.t, c.addr), &net.TCPAddr{IP: net.ParseIP(address), Port: 1}
	if _, err := proxyproto.HeaderProxyFromAddrs(2, at, at).WriteTo(conn); err != nil {
		c.t.Fatal(err)
	}
	return conn
}

func (c *loadedServer) say(conn net.Conn, text string) net.Conn {
	c.t.Helper()
	if _, err := io.WriteString(conn, text); err != nil {
		c.t.Fatal(err)
	}
	return conn
}

// hears reads an answer of that status, and returns its body.
func (c *loadedServer) hears(conn net.Conn, status int) string {
	c.t.Helper()
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		c.t.Fatal(err)
	}
	body, err := io.ReadAll(answer.Body)
	if refused := status == http.StatusTooManyRequests; err != nil || answer.StatusCode != status || answer.Close != refused || refused && answer.Header.Get("Retry-After") != "1" {
		c.t.Fatalf("%s, closing: %v, %s, %v; want %d", answer.Status, answer.Close, body, err, status)
	}
	return string(body)
}

// signedHead is a request that needs nothing of a region.
func signedHead(secret string, changes ...string) string {
	return "GET " + signForBareServer(with(bareServerParams("Action", "GetRandomPassword"), changes...), secret).RequestURI + " HTTP/1.1\r\nHost: " + faceHost + "\r\n\r\n"
}

func (c *loadedServer) served(conn net.Conn) net.Conn {
	c.t.Helper()
	c.hears(c.say(conn, signedHead(faceSecret)), http.StatusOK)
	return conn
}

const unfinishedBody = "POST / HTTP/1.1\r\nHost: x\r\nContent-Type: " + wire.FormType + "\r\nContent-Length: 9\r\n\r\na"

func TestOneConnectionTooManyIsAnswered(t *testing.T) {
	c := newLoadedServer(t, Limits{ConnectionsPerAddress: 2}, noRegion{}, loopback)
	first, second := c.served(c.from("2001:db8::1")), c.served(c.from("2001:db8::2"))
	for format, want := range map[string]string{"JSON": `"Code":"Rejected.Throttling"`, "XML": "<Code>Rejected.Throttling<"} {
		body := c.hears(c.say(c.from("2001:db8::3"), signedHead(faceSecret, "Format", format)), http.StatusTooManyRequests)
		if !strings.Contains(body, want) || !strings.Contains(body, "2001:db8::/64") || !strings.Contains(body, "connections_per_address") {
			t.Errorf(`body = %+v; want it to contain %q and "2001:db8::/64" and "connections_per_address"`, body, want)
		}
	}
	if len(c.warnings) != 1 || c.guard.Rejected() != 2 {
		t.Errorf("%d lines of the log for %d refusals", len(c.warnings), c.guard.Rejected())
	}
	c.served(first)
	c.served(second).Close()
	c.await("the end of one", func() bool { return c.guard.Open() == 1 })
	c.served(c.from("2001:db8::3"))
	c.served(c.from("2001:db8:0:1::1"))
}

func TestOneAddressLeavesConnectionsToOthers(t *testing.T) {
	c := newLoadedServer(t, Limits{Connections: 16}, noRegion{}, loopback)
	for range 14 {
		c.served(c.from("192.0.2.1"))
	}
	c.hears(c.say(c.from("192.0.2.1"), signedHead(faceSecret)), http.StatusTooManyRequests)
	c.served(c.from("192.0.2.2"))
	c.served(c.from("192.0.2.3"))
}

func TestOnlyProxiesSpeakForOthers(t *testing.T) {
	const named = "PROXY TCP4 192.0.2.1 192.0.2.9 1 9410\r\n"
	c := newLoadedServer(t, Limits{ConnectionsPerAddress: 1}, noRegion{}, loopback)
	for _, header := range []string{"", "PROXY TCP4 192.0.2.1\r\n", "PROXY " + strings.Repeat("x", 200)} {
		if status, err := ask(t, dial(t, c.addr), header+signedHead(faceSecret)); err == nil {
			t.Errorf("after %q: status = %d; want an error", header, status)
		}
	}
	if line := <-c.warnings; !strings.Contains(line, "sent no PROXY header") {
		t.Errorf(`line = %+v; want it to contain "sent no PROXY header"`, line)
	}
	c.hears(c.say(dial(t, c.addr), named+signedHead(faceSecret)), http.StatusOK)
	c.hears(c.say(c.from("192.0.2.1"), signedHead(faceSecret)), http.StatusTooManyRequests)
	c.served(c.say(dial(t, c.addr), "PROXY UNKNOWN\r\n"))

	c = newLoadedServer(t, Limits{}, noRegion{}, netip.MustParsePrefix("10.0.0.0/8"))
	c.served(dial(t, c.addr))
	if status, err := ask(t, dial(t, c.addr), named+signedHead(faceSecret)); err == nil && status != http.StatusBadRequest {
		t.Errorf("from one that is no proxy: %d", status)
	}
}

// Of four connections one may wait for its header. The others are anybody's, and so wait for that place.
func TestProxyWaitsForAPlace(t *testing.T) {
	c := newLoadedServer(t, Limits{Connections: 4}, noRegion{}, loopback)
	silent, slow, last := dial(t, c.addr), dial(t, c.addr), c.from("192.0.2.1")
	silent.Close()
	c.served(c.say(slow, "PROXY UNKNOWN\r\n"))
	c.served(last)
}

func TestSlowBodiesGiveWay(t *testing.T) {
	c := newLoadedServer(t, Limits{RequestMemory: 1 << 20}, noRegion{}, loopback)
	var slow []net.Conn
	for before := 0; before < 800<<10; before = c.memory.Used() {
		slow = append(slow, c.say(c.from("192.0.2.1"), unfinishedBody))
		c.await("a body", func() bool { return c.memory.Used() >= before+20<<10 })
	}
	c.served(c.from("192.0.2.2"))
	var large fairshare.Claim
	c.await("room", func() bool { return c.memory.Acquire(&large, "another", 300<<10, nil) })
	c.memory.Release(&large)
	if body := c.hears(slow[0], http.StatusTooManyRequests); !strings.Contains(body, "limits.request_memory") {
		t.Errorf(`body = %+v; want it to contain "limits.request_memory"`, body)
	}
	c.hears(c.say(slow[len(slow)-1], "=1234567"), http.StatusBadRequest)
}

func TestHeadersAreChargedWhatTheyCost(t *testing.T) {
	const bytesPerHeader = 100

	t.Run("while they arrive", func(t *testing.T) {
		const headers = 490   // Go 1.27 rejects more than 500.
		const uncharged = 100 // These fit into the first 512 bytes, which are free.
		c := newLoadedServer(t, Limits{}, noRegion{}, loopback)
		conn := c.say(c.from("192.0.2.1"), "GET / HTTP/1.1\r\n"+strings.Repeat("a:b\r\n", headers))
		c.await("the charge for unfinished headers", func() bool {
			return c.memory.Used() > bytesPerHeader*(headers-uncharged)
		})
		// Headers that net/http rejects are charged briefly too, and would get a 431.
		c.hears(c.say(conn, "Host: x\r\n\r\n"), http.StatusBadRequest)
	})

	t.Run("while the request runs", func(t *testing.T) {
		const headers = 10_000 // The handler is called directly, so net/http's limit does not apply.
		var s *loadedServer
		charged := 0
		region := faultyRegion{read: func() error {
			charged = s.memory.Used()
			return cluster.ErrUnavailable
		}}
		s = newLoadedServer(t, Limits{}, region, loopback)
		r := signForBareServer(bareServerParams(), faceSecret)
		r.Header["A"] = make([]string, headers)
		serve(t, s.Server, r)
		if charged < bytesPerHeader*headers {
			t.Errorf("a request is charged %d bytes; want at least %d", charged, bytesPerHeader*headers)
		}
	})
}

// What a connection was charged for one request is not carried over to the next.
func TestOldConnectionsCostNothing(t *testing.T) {
	c := newLoadedServer(t, Limits{}, noRegion{}, loopback)
	conn := c.from("192.0.2.1")
	for i := range 200 {
		c.hears(c.say(conn, signedHead(faceSecret, "Filling", strings.Repeat("x", 40*i))), http.StatusOK)
	}
	c.await("nothing to be charged", func() bool { return c.memory.Used() == 0 })
	c.served(conn)
}

func TestAnswerIsChargedUntilItHasLeft(t *testing.T) {
	c := newLoadedServer(t, Limits{}, noRegion{}, loopback)
	const sent, told = 6000, 5 * 6000
	form := signForBareServer(bareServerParams("Filling", strings.Repeat("!", sent)), "wrong").URL.RawQuery + strings.Repeat("&", 40_000)
	w := stalledWriter{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
	defer close(w.gone)
	go c.ServeHTTP(w, newRequest(http.MethodPost, form))
	<-w.arrived
	if charged := c.memory.Used(); charged < requestBytes+told || charged > requestBytes+told+len(form)/2 {
		t.Errorf("%d bytes are charged for an answer of %d to a body of %d; want charged >= %d and charged <= %d",
			charged, told, len(form), requestBytes+told, requestBytes+told+len(form)/2)
	}
}

func TestOneAccessKeyLeavesMemoryToOthers(t *testing.T) {
	held, free, refused := make(chan struct{}), make(chan struct{}), make(chan errorResponse, 100)
	c := newLoadedServer(t, Limits{RequestMemory: 1 << 20}, faultyRegion{read: func() error { held <- struct{}{}; <-free; return cluster.ErrUnavailable }}, loopback)
	var flood sync.WaitGroup
	defer flood.Wait()
	defer close(free)
	for {
		flood.Go(func() { _, e := serve(t, c.Server, signForBareServer(bareServerParams(), faceSecret)); refused <- e })
		select {
		case <-held:
		case e := <-refused:
			if e.Code != protocol.CodeRejectedThrottling || !strings.Contains(e.Message, faceKey) {
				t.Errorf("serve() returned %+v; want Code = RejectedThrottling and Message to contain %q", e, faceKey)
			}
			if _, e := serve(t, c.Server, signForBareServer(bareServerParams("AccessKeyId", otherKey, "Action", "GetRandomPassword"), faceSecret)); e.Code != "" {
				t.Errorf(`another key from the same address: %+v; want Code = ""`, e)
			}
			return
		}
	}
}
