package apitest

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

	"meridian/cluster/api"
	"meridian/cluster/protocol"
	"meridian/store"
)

// The regions of the tests for multi-region keys. RegionA is also the region of NewHarness, and the one in KMSARN.
const RegionA, RegionB, RegionC = RegionID, "cn-beijing", "cn-chengdu"

const (
	RejectedReplication = protocol.CodeRejectedReplication
	ReplicationPending  = protocol.CodeRejectedReplicationPending
)

// Peer is a region that other regions reach over TLS. The leader's background replication does not run in it, so a test
// calls CatchUp instead.
type Peer struct {
	*Harness
	Listener *httptest.Server
	Down     atomic.Bool // the region drops every request from another region

	mu       sync.Mutex
	received []PeerMessage
	// alter, if set, changes the body of each response to another region.
	alter func(response []byte) []byte
}

// PeerMessage is a request from another region.
type PeerMessage struct {
	Header http.Header
	Body   []byte
}

// NewPeer starts a region that other regions can call.
func NewPeer(tb testing.TB, region string, limits api.Limits) *Peer {
	tb.Helper()
	return AsPeer(tb, NewHarnessOf(tb, limits, region, Account))
}

// AsPeer serves a region over TLS, and gives the region a transport key.
func AsPeer(tb testing.TB, h *Harness) *Peer {
	tb.Helper()
	p := &Peer{Harness: h}
	p.Listener = httptest.NewTLSServer(p)
	tb.Cleanup(p.Listener.Close)
	if h.Call(tb, "GetTransportKey", nil).Code != "" {
		h.OK(tb, "RotateTransportKey", nil)
	}
	return p
}

func (p *Peer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || p.Down.Load() {
		panic(http.ErrAbortHandler)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	p.mu.Lock()
	defer p.mu.Unlock()
	p.received = append(p.received, PeerMessage{r.Header.Clone(), body})
	if p.alter == nil {
		p.Server.ServeHTTP(w, r)
		return
	}
	recorder := httptest.NewRecorder()
	p.Server.ServeHTTP(recorder, r)
	w.Header().Set("Content-Type", recorder.Header().Get("Content-Type"))
	w.WriteHeader(recorder.Code)
	_, _ = w.Write(p.alter(recorder.Body.Bytes())) // If this fails, the sender gets an error.
}

// TakeMessages returns the requests that other regions have sent since the last call.
func (p *Peer) TakeMessages() []PeerMessage {
	p.mu.Lock()
	defer p.mu.Unlock()
	messages := p.received
	p.received = nil
	return messages
}

func (p *Peer) AlterResponses(alter func([]byte) []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.alter = alter
}

func (p *Peer) SetExportKeys(on bool) {
	peers := p.Peers
	peers.ExportKeys = on
	p.Server.SetPeers(peers)
}

// TrustParams returns the parameters that describe this region in another region's call of TrustRegion or LinkRegion.
func (p *Peer) TrustParams(tb testing.TB) Params {
	tb.Helper()
	key := p.OK(tb, "GetTransportKey", nil)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Listener.Certificate().Raw})
	return Params{
		"Region":              p.ID,
		"PublicKey":           key.Text("PublicKey"),
		"TransportKeyVersion": fmt.Sprint(key.Body["TransportKeyVersion"]),
		"Fingerprint":         fmt.Sprintf("sha256:%x", sha256.Sum256(Unb64(tb, key.Text("PublicKey")))),
		"Endpoints":           p.Listener.URL,
		"CA":                  string(ca),
	}
}

func TrustPeer(tb testing.TB, a, b *Peer) {
	tb.Helper()
	a.OK(tb, "TrustRegion", b.TrustParams(tb))
	b.OK(tb, "TrustRegion", a.TrustParams(tb))
}

// Link makes two regions trust each other, and gives them the shared secret with which they replicate keys.
func Link(tb testing.TB, a, b *Peer) {
	tb.Helper()
	TrustPeer(tb, a, b)
	invitation := a.OK(tb, "LinkRegion", b.TrustParams(tb)).Text("Invitation")
	b.OK(tb, "LinkRegion", With(a.TrustParams(tb), "Invitation", invitation))
}

// LinkedPair returns two linked regions. The second has the given limits.
func LinkedPair(tb testing.TB, limits api.Limits) (a, b *Peer) {
	tb.Helper()
	a = NewPeer(tb, RegionA, api.Limits{})
	b = NewPeer(tb, RegionB, limits)
	Link(tb, a, b)
	return a, b
}

// Replicate adds replicas of a key, and returns the key.
func (p *Peer) Replicate(tb testing.TB, key string, to ...*Peer) string {
	tb.Helper()
	for _, other := range to {
		p.OK(tb, "ReplicateKey", Params{"KeyId": key, "Region": other.ID})
	}
	return key
}

// CatchUp does the replication work of a newly elected leader. It compares each key with its copies in other regions,
// and delivers the changes that they lack.
func (p *Peer) CatchUp(tb testing.TB) {
	tb.Helper()
	syncer := p.Server.Parts().Replication.NewSyncer()
	for range 2 { // The first step may update local keys, and the second replicates those updates.
		if _, err := syncer.Step(tb.Context()); err != nil {
			tb.Fatal(err)
		}
	}
}

// AsLink returns a harness whose calls to this region appear to come from the given linked region. It signs with the
// secret that the two regions share for replication.
func (p *Peer) AsLink(tb testing.TB, from *Peer) *Harness {
	tb.Helper()
	secret, _, err := from.Server.Parts().Replication.Secret(tb.Context(), p.ID)
	if err != nil {
		tb.Fatal(err)
	}
	h := p.Root()
	h.AccessKey = protocol.LinkKeyPrefix + from.ID
	h.Secret = string(secret)
	return h
}

// state returns the region's keys and aliases, and the regions that it trusts, as one string. A test can compare two
// such strings to detect any change.
func (p *Peer) state(tb testing.TB) string {
	tb.Helper()
	var text []byte
	err := p.View(func(v *store.View) error {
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
	return fmt.Sprint(string(text), p.OK(tb, "ListAliases", nil).Body["Aliases"])
}

// Unchanged runs f, and fails the test if that changes any region's keys, aliases, or the regions that it trusts and
// replicates to.
func Unchanged(tb testing.TB, regions []*Peer, f func()) {
	tb.Helper()
	var before []string
	for _, p := range regions {
		before = append(before, p.state(tb))
	}
	f()
	for i, p := range regions {
		if after := p.state(tb); after != before[i] {
			tb.Errorf("%s has changed from\n%s\nto\n%s", p.ID, before[i], after)
		}
	}
}

// FailsSaying is like fails, and also requires a message of one line that contains text.
func (h *Harness) FailsSaying(tb testing.TB, code, text, action string, p Params) {
	tb.Helper()
	r := h.Call(tb, action, p)
	if r.Code != code || !strings.Contains(r.Message(), text) || strings.Contains(r.Message(), "\n") {
		tb.Errorf("%s in %s: %.600s\nwant %s, saying %q", action, h.ID, r.Raw, code, text)
	}
}

func WantKeyState(tb testing.TB, key, want string, regions ...*Peer) {
	tb.Helper()
	for _, p := range regions {
		if got := p.OK(tb, "DescribeKey", Params{"KeyId": key}).Text("KeyMetadata.KeyState"); got != want {
			tb.Errorf("the key is %s in %s, want %s", got, p.ID, want)
		}
	}
}

// WantTexts compares the values at a path of a response, such as Regions.Region[].Result.
func WantTexts(tb testing.TB, r Reply, path string, want ...string) {
	tb.Helper()
	var got []string
	for _, value := range FieldsAt(r.Body, strings.Split(path, ".")) {
		got = append(got, fmt.Sprint(value))
	}
	if !slices.Equal(got, want) {
		tb.Errorf("%s is %q, want %q, in %s", path, got, want, r.Raw)
	}
}
