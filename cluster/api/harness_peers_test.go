package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"meridian/cluster/protocol"
	"meridian/store"
)

// The regions of the tests for multi-region keys. regionA is also the region of newHarness, and the one in kmsARN.
const regionA, regionB, regionC = testRegionID, "cn-beijing", "cn-chengdu"

const (
	rejectedReplication = protocol.CodeRejectedReplication
	replicationPending  = protocol.CodeRejectedReplicationPending
)

// peer is a region that other regions reach over TLS. The leader's background replication does not run in it, so a test
// calls catchUp instead.
type peer struct {
	*harness
	listener *httptest.Server
	down     atomic.Bool // the region drops every request from another region

	mu       sync.Mutex
	received []peerMessage
	// alter, if set, changes the body of each response to another region.
	alter func(response []byte) []byte
}

// peerMessage is a request from another region.
type peerMessage struct {
	header http.Header
	body   []byte
}

// newPeer starts a region that other regions can call.
func newPeer(tb testing.TB, region string, limits Limits) *peer {
	tb.Helper()
	return asPeer(tb, newHarnessOf(tb, limits, region, testAccount))
}

// asPeer serves a region over TLS, and gives the region a transport key.
func asPeer(tb testing.TB, h *harness) *peer {
	tb.Helper()
	p := &peer{harness: h}
	p.listener = httptest.NewTLSServer(p)
	tb.Cleanup(p.listener.Close)
	if h.call(tb, "GetTransportKey", nil).code != "" {
		h.ok(tb, "RotateTransportKey", nil)
	}
	return p
}

func (p *peer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || p.down.Load() {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.received = append(p.received, peerMessage{r.Header.Clone(), body})
	if p.alter == nil {
		p.server.ServeHTTP(w, r)
		return
	}
	recorder := httptest.NewRecorder()
	p.server.ServeHTTP(recorder, r)
	w.Header().Set("Content-Type", recorder.Header().Get("Content-Type"))
	w.WriteHeader(recorder.Code)
	_, _ = w.Write(p.alter(recorder.Body.Bytes())) // If this fails, the sender gets an error.
}

// takeMessages returns the requests that other regions have sent since the last call.
func (p *peer) takeMessages() []peerMessage {
	p.mu.Lock()
	defer p.mu.Unlock()
	messages := p.received
	p.received = nil
	return messages
}

func (p *peer) alterResponses(alter func([]byte) []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.alter = alter
}

func (p *peer) setExportKeys(on bool) {
	peers := p.peers
	peers.ExportKeys = on
	p.server.SetPeers(peers)
}

// trustParams returns the parameters that describe this region in another region's call of TrustRegion or LinkRegion.
func (p *peer) trustParams(tb testing.TB) params {
	tb.Helper()
	key := p.ok(tb, "GetTransportKey", nil)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.listener.Certificate().Raw})
	return params{
		"Region":              p.id,
		"PublicKey":           key.text("PublicKey"),
		"TransportKeyVersion": fmt.Sprint(key.body["TransportKeyVersion"]),
		"Fingerprint":         fmt.Sprintf("sha256:%x", sha256.Sum256(unb64(tb, key.text("PublicKey")))),
		"Endpoints":           p.listener.URL,
		"CA":                  string(ca),
	}
}

func trustPeer(tb testing.TB, a, b *peer) {
	tb.Helper()
	a.ok(tb, "TrustRegion", b.trustParams(tb))
	b.ok(tb, "TrustRegion", a.trustParams(tb))
}

// link makes two regions trust each other, and gives them the shared secret with which they replicate keys.
func link(tb testing.TB, a, b *peer) {
	tb.Helper()
	trustPeer(tb, a, b)
	invitation := a.ok(tb, "LinkRegion", b.trustParams(tb)).text("Invitation")
	b.ok(tb, "LinkRegion", with(a.trustParams(tb), "Invitation", invitation))
}

// linkedPair returns two linked regions. The second has the given limits.
func linkedPair(tb testing.TB, limits Limits) (a, b *peer) {
	tb.Helper()
	a = newPeer(tb, regionA, Limits{})
	b = newPeer(tb, regionB, limits)
	link(tb, a, b)
	return a, b
}

// replicate adds replicas of a key, and returns the key.
func (p *peer) replicate(tb testing.TB, key string, to ...*peer) string {
	tb.Helper()
	for _, other := range to {
		p.ok(tb, "ReplicateKey", params{"KeyId": key, "Region": other.id})
	}
	return key
}

// catchUp does the replication work of a newly elected leader. It compares each key with its copies in other regions,
// and delivers the changes that they lack.
func (p *peer) catchUp(tb testing.TB) {
	tb.Helper()
	syncer := p.server.replication.service.NewSyncer()
	for range 2 { // The first step may update local keys, and the second replicates those updates.
		if _, err := syncer.Step(tb.Context()); err != nil {
			tb.Fatal(err)
		}
	}
}

// asLink returns a harness whose calls to this region appear to come from the given linked region. It signs with the
// secret that the two regions share for replication.
func (p *peer) asLink(tb testing.TB, from *peer) *harness {
	tb.Helper()
	secret, _, err := from.server.replication.service.Secret(tb.Context(), p.id)
	if err != nil {
		tb.Fatal(err)
	}
	h := p.root()
	h.accessKey = protocol.LinkKeyPrefix + from.id
	h.secret = string(secret)
	return h
}

// state returns the region's keys and aliases, and the regions that it trusts, as one string. A test can compare two
// such strings to detect any change.
func (p *peer) state(tb testing.TB) string {
	tb.Helper()
	var text []byte
	err := p.view(func(v *store.View) error {
		keys, _, errKeys := v.Keys(0, 100, nil)
		trusted, errTrusted := v.TrustedRegions()
		var links []string
		for _, r := range trusted {
			links = append(links, fmt.Sprintf("%s %x %x", r.Id, r.TransportKey, r.Link.GetWrapped()))
		}
		var err error
		text, err = json.Marshal([]any{keys, links})
		return errors.Join(errKeys, errTrusted, err)
	})
	if err != nil {
		tb.Fatal(err)
	}
	return fmt.Sprint(string(text), p.ok(tb, "ListAliases", nil).body["Aliases"])
}

// unchanged runs f, and fails the test if that changes any region's keys, aliases, or the regions that it trusts and
// replicates to.
func unchanged(tb testing.TB, regions []*peer, f func()) {
	tb.Helper()
	var before []string
	for _, p := range regions {
		before = append(before, p.state(tb))
	}
	f()
	for i, p := range regions {
		if after := p.state(tb); after != before[i] {
			tb.Errorf("%s has changed from\n%s\nto\n%s", p.id, before[i], after)
		}
	}
}

// failsSaying is like fails, and also requires a message of one line that contains text.
func (h *harness) failsSaying(tb testing.TB, code, text, action string, p params) {
	tb.Helper()
	r := h.call(tb, action, p)
	if r.code != code || !strings.Contains(r.message(), text) || strings.Contains(r.message(), "\n") {
		tb.Errorf("%s in %s: %.600s\nwant %s, saying %q", action, h.id, r.raw, code, text)
	}
}

func wantKeyState(tb testing.TB, key, want string, regions ...*peer) {
	tb.Helper()
	for _, p := range regions {
		if got := p.ok(tb, "DescribeKey", params{"KeyId": key}).text("KeyMetadata.KeyState"); got != want {
			tb.Errorf("the key is %s in %s, want %s", got, p.id, want)
		}
	}
}

// wantTexts compares the values at a path of a response, such as Regions.Region[].Result.
func wantTexts(tb testing.TB, r reply, path string, want ...string) {
	tb.Helper()
	var got []string
	for _, value := range fieldsAt(r.body, strings.Split(path, ".")) {
		got = append(got, fmt.Sprint(value))
	}
	if !slices.Equal(got, want) {
		tb.Errorf("%s is %q, want %q, in %s", path, got, want, r.raw)
	}
}
