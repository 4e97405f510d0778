package harness

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/membership/transport"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/store/storetest/must"
)

// Route holds the endpoints at which other regions call a region, and the CA that they trust for those endpoints.
type Route struct {
	Region    *devregion.Region
	Endpoints []string
	CA        []byte
}

// DirectRoute returns the route to a region's own API listeners.
func (r *Regions) DirectRoute(region *devregion.Region) Route {
	r.T.Helper()
	ca, err := os.ReadFile(region.CAFile)
	must.OK(r.T, err)
	route := Route{Region: region, CA: ca}
	for _, n := range region.Nodes {
		route.Endpoints = append(route.Endpoints, n.Endpoint())
	}
	return route
}

// Message is a request to a node or that node's response, as a proxy sees it without TLS.
type Message struct {
	Node       *devregion.Node
	IsResponse bool
	Text       []byte // the whole HTTP message
	Body       []byte
}

// Filter decides whether a proxy passes a message on, or closes the connection instead. It may block; ctx is done once
// the sender of the request has gone. It is called concurrently.
type Filter func(ctx context.Context, m Message) (pass bool)

// ProxyRoute starts a proxy in front of each node of a region, and returns the route through them. The proxies
// terminate TLS, and stop when the test ends.
func (r *Regions) ProxyRoute(region *devregion.Region, filter Filter) Route {
	r.T.Helper()
	ca, err := transport.NewCA(region.ID)
	must.OK(r.T, err)
	certPEM, keyPEM, err := ca.Issue("proxy", []string{"127.0.0.1"})
	must.OK(r.T, err)
	cert, err := tls.X509KeyPair(certPEM, keyPEM)
	must.OK(r.T, err)
	upstreamTLS, err := (&client.Config{CA: r.DirectRoute(region).CA, OnlyCA: true}).TLS()
	must.OK(r.T, err)
	upstream := &http.Transport{TLSClientConfig: upstreamTLS, MaxIdleConnsPerHost: 64}
	r.T.Cleanup(upstream.CloseIdleConnections)
	route := Route{Region: region, CA: ca.CertPEM()}
	for _, n := range region.Nodes {
		p := &proxy{node: n, filter: filter, upstream: upstream}
		address := p.start(r.T, &tls.Config{Certificates: []tls.Certificate{cert}})
		route.Endpoints = append(route.Endpoints, "https://"+address)
	}
	return route
}

// AdvertiseProxies makes each spare host advertise a proxy in front of its API, so that other regions and the commands
// on other hosts call it through the filter. A proxy presents its node's certificate.
func (h *Hosts) AdvertiseProxies(filter Filter) {
	for _, n := range h.Spare {
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			ca, err := os.ReadFile(filepath.Join(HostDir(n), "ca.crt"))
			if err != nil {
				return nil, err
			}
			config, err := (&client.Config{CA: ca, OnlyCA: true}).TLS()
			if err != nil {
				return nil, err
			}
			return (&tls.Dialer{Config: config}).DialContext(ctx, network, address)
		}
		certificate := func(*tls.ClientHelloInfo) (*tls.Config, error) {
			base := filepath.Join(HostDir(n), n.ID+"-api")
			cert, err := tls.LoadX509KeyPair(base+".crt", base+".key")
			return &tls.Config{Certificates: []tls.Certificate{cert}}, err
		}
		upstream := &http.Transport{DialTLSContext: dial, MaxIdleConnsPerHost: 64}
		h.T.Cleanup(upstream.CloseIdleConnections)
		p := &proxy{node: n, filter: filter, upstream: upstream}
		h.advertised[n] = p.start(h.T, &tls.Config{GetConfigForClient: certificate})
	}
}

type proxy struct {
	node     *devregion.Node
	filter   Filter
	upstream *http.Transport
}

// start serves until the test ends, and returns the proxy's address.
func (p *proxy) start(t testing.TB, config *tls.Config) string {
	server := httptest.NewUnstartedServer(p)
	server.TLS = config
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // killed nodes interrupt handshakes
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.Listener.Addr().String()
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	abortIf := func(failed bool) {
		if failed {
			panic(http.ErrAbortHandler)
		}
	}
	ctx := request.Context()
	text, err := httputil.DumpRequest(request, true)
	abortIf(err != nil)
	body, err := io.ReadAll(request.Body)
	abortIf(err != nil || !p.filter(ctx, Message{Node: p.node, Text: text, Body: body}))

	// A request that has passed reaches the node even if its sender has died.
	forwarded, err := http.NewRequest(request.Method, p.node.Endpoint()+request.RequestURI, bytes.NewReader(body))
	abortIf(err != nil)
	forwarded.Host = request.Host // the signature covers it
	forwarded.Header = request.Header
	response, err := p.upstream.RoundTrip(forwarded)
	abortIf(err != nil)
	defer response.Body.Close()

	text, err = httputil.DumpResponse(response, true)
	abortIf(err != nil)
	body, err = io.ReadAll(response.Body)
	abortIf(err != nil || !p.filter(ctx, Message{Node: p.node, IsResponse: true, Text: text, Body: body}))
	for name, values := range response.Header {
		w.Header()[name] = values
	}
	w.WriteHeader(response.StatusCode)
	_, err = w.Write(body)
	abortIf(err != nil)
}

// Link makes two regions trust each other at the given routes, and links them so that they can replicate keys.
func (r *Regions) Link(a, b Route) {
	r.T.Helper()
	keyOfA := r.transportKey(a.Region)
	keyOfB := r.transportKey(b.Region)
	invitation := r.linkOneWay(a.Region, b, keyOfB, "")
	r.linkOneWay(b.Region, a, keyOfA, invitation)
}

// transportKey waits for a region's transport key, which a new region creates shortly after it is ready.
func (r *Regions) transportKey(region *devregion.Region) (key *client.GetTransportKeyResponse) {
	r.T.Helper()
	c := r.Client(region)
	var err error
	exists := func() bool {
		key, err = c.GetTransportKey(r.T.Context())
		return err == nil
	}
	if !clitest.Eventually(exists) {
		r.T.Fatalf("fetching the transport key still fails with %v; want success", err)
	}
	return key
}

func (r *Regions) linkOneWay(
	region *devregion.Region, peer Route, key *client.GetTransportKeyResponse, invitation string,
) string {
	r.T.Helper()
	c := r.Client(region)
	MustMeridian[struct{}](r.T, c, protocol.ActionTrustRegion, map[string]string{
		"Region":      peer.Region.ID,
		"Fingerprint": key.Fingerprint,
		"Endpoints":   strings.Join(peer.Endpoints, ","),
		"CA":          string(peer.CA),
	})
	params := map[string]string{
		"Region":              peer.Region.ID,
		"PublicKey":           base64.StdEncoding.EncodeToString(key.PublicKey),
		"TransportKeyVersion": fmt.Sprint(key.TransportKeyVersion),
	}
	if invitation != "" {
		params["Invitation"] = invitation
	}
	return MustMeridian[struct{ Invitation string }](r.T, c, protocol.ActionLinkRegion, params).Invitation
}

// OrderResponse is the response to an action such as DisableKey with Scope=all, which applies to the key's replicas
// too. It has a result for each region.
type OrderResponse struct {
	Regions struct {
		Region []struct{ RegionId, Result, Reason string }
	}
}

// Result returns the result in a region, or "" if the response does not list it.
func (o OrderResponse) Result(region *devregion.Region) protocol.OrderResult {
	for _, entry := range o.Regions.Region {
		if entry.RegionId == region.ID {
			return protocol.OrderResult(entry.Result)
		}
	}
	return ""
}
