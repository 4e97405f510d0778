package api

import (
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/store"
)

const (
	testAccessKey = "testAccessKeyId"
	testSecret    = "testAccessKeySecret0000000000001"
	testHost      = "kms.test"
)

// harness is a server on a real store, together with a client. The client has its own implementation of request
// signing, independent of the server's.
type harness struct {
	*testRegion
	server   *Server
	identity *access.Identity
	clock    *testClock
	peers    actions.Peers // the export and replication settings that newServer gives to a server
	shared   map[string]string
	// The credentials that sign requests. If they are empty, the root user signs.
	user, accessKey, secret, sessionToken string
}

// testClock is a clock that moves only when advance is called.
type testClock struct{ at atomic.Int64 }

func (c *testClock) now() time.Time          { return time.Unix(0, c.at.Load()).UTC() }
func (c *testClock) advance(d time.Duration) { c.at.Add(int64(d)) }

// newHarness returns a region with one node, at store.FloorLevel, whose clock stands still. Requests are signed as root.
func newHarness(tb testing.TB, limits Limits) *harness {
	return newHarnessOf(tb, limits, testRegionID, testAccount)
}

func newHarnessOf(tb testing.TB, limits Limits, region, account string) *harness {
	tb.Helper()
	return newHarnessAt(tb, store.FloorLevel, limits, region, account)
}

// newHarnessAt returns a region at a feature level. Unlike a real one, it accepts writes below store.FloorLevel, so that
// a test can give it the data of such a region.
func newHarnessAt(tb testing.TB, level uint32, limits Limits, region, account string) *harness {
	tb.Helper()
	clock := new(testClock)
	clock.at.Store(time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC).UnixNano())
	h := &harness{
		testRegion: newRegionOf(tb, clock.now, level, region, account),
		clock:      clock,
		peers:      actions.Peers{Regions: []string{"cn-shanghai-self"}, ExportToAny: true, ExportKeys: true},
		shared:     map[string]string{},
	}
	h.server, h.identity = h.newServer(tb, limits)
	return h
}

// newServer starts another node on the same region.
func (h *harness) newServer(tb testing.TB, limits Limits, changes ...func(*Config)) (*Server, *access.Identity) {
	tb.Helper()
	ids, err := access.NewRoot(h.account, access.RootKey{ID: testAccessKey, Secret: []byte(testSecret)})
	if err != nil {
		tb.Fatal(err)
	}
	limits.NoncesPerKey = 1 << 16
	limits.Nonces = 1 << 17
	if limits.VersionInterval == 0 {
		limits.VersionInterval = -1
	}
	cfg := Config{
		Backend: h.testRegion, RegionID: h.id, Account: h.account, NodeID: "hz-1", Peers: h.peers,
		Identities: ids, Limits: limits, Hosts: []string{testHost}, Now: h.clock.now, generateKey: fewPairs(),
		Audit: h.newRecorder(tb), AWS: true,
	}
	for _, change := range changes {
		change(&cfg)
	}
	s, err := New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(s.Close)
	identity, _ := ids.Lookup(testAccessKey)
	return s, identity
}

// allowManyNonces raises the harness's low limits on stored nonces. A test with many calls needs that, because the
// harness's clock stands still, so nonces never expire.
func (h *harness) allowManyNonces() {
	h.server.nonces.PerKey = protocol.DefaultNoncesPerKey
	h.server.nonces.Total = protocol.DefaultNoncesPerKey
}

// onNewNode returns a copy of the harness that sends its requests to a new node.
func (h *harness) onNewNode(tb testing.TB, changes ...func(*Config)) *harness {
	tb.Helper()
	other := *h
	other.server, other.identity = h.newServer(tb, Limits{}, changes...)
	return &other
}
