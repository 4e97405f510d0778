package apitest

import (
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/store"
)

const (
	AccessKey = "testAccessKeyId"
	Secret    = "testAccessKeySecret0000000000001"
	Host      = "kms.test"
)

// Harness is a server on a real store, together with a client. The client has its own implementation of request
// signing, independent of the server's.
type Harness struct {
	*Region
	Server   *api.Server
	Identity *access.Identity
	Clock    *Clock
	Peers    actions.Peers // the export and replication settings that NewServer gives to a server
	shared   map[string]string
	// The credentials that sign requests. If they are empty, the root user signs.
	User, AccessKey, Secret, SessionToken string
}

// Clock is a clock that moves only when Advance is called.
type Clock struct{ At atomic.Int64 }

func (c *Clock) Now() time.Time          { return time.Unix(0, c.At.Load()).UTC() }
func (c *Clock) Advance(d time.Duration) { c.At.Add(int64(d)) }

// NewHarness returns a region with one node, at store.FeatureLevel, whose clock stands still. Requests are signed as root.
func NewHarness(tb testing.TB, limits api.Limits) *Harness {
	return NewHarnessOf(tb, limits, RegionID, Account)
}

func NewHarnessOf(tb testing.TB, limits api.Limits, region, account string) *Harness {
	tb.Helper()
	return NewHarnessAt(tb, store.FeatureLevel, limits, region, account)
}

// NewHarnessAt returns a region at a feature level. Unlike a real one, it accepts writes below store.FloorLevel, so that
// a test can give it the data of such a region.
func NewHarnessAt(tb testing.TB, level uint32, limits api.Limits, region, account string) *Harness {
	tb.Helper()
	clock := new(Clock)
	clock.At.Store(time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC).UnixNano())
	h := &Harness{
		Region: NewRegionOf(tb, clock.Now, level, region, account),
		Clock:  clock,
		Peers:  actions.Peers{Regions: []string{"cn-shanghai-self"}, ExportToAny: true, ExportKeys: true},
		shared: map[string]string{},
	}
	h.Server, h.Identity = h.NewServer(tb, limits)
	return h
}

// NewServer starts another node on the same region.
func (h *Harness) NewServer(
	tb testing.TB, limits api.Limits, changes ...func(*api.Config),
) (*api.Server, *access.Identity) {
	tb.Helper()
	ids, err := access.NewRoot(h.Account, access.RootKey{ID: AccessKey, Secret: []byte(Secret)})
	if err != nil {
		tb.Fatal(err)
	}
	limits.NoncesPerKey = 1 << 16
	limits.Nonces = 1 << 17
	if limits.VersionInterval == 0 {
		limits.VersionInterval = -1
	}
	cfg := api.Config{
		Backend: h.Region, RegionID: h.ID, Account: h.Account, NodeID: "hz-1", Peers: h.Peers,
		Identities: ids, Limits: limits, Hosts: []string{Host}, Now: h.Clock.Now, GenerateKey: fewPairs(),
		Audit: h.newRecorder(tb), AWS: true,
	}
	for _, change := range changes {
		change(&cfg)
	}
	s, err := api.New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(s.Close)
	identity, _ := ids.Lookup(AccessKey)
	return s, identity
}

// AllowManyNonces raises the harness's low limits on stored nonces. A test with many calls needs that, because the
// harness's clock stands still, so nonces never expire.
func (h *Harness) AllowManyNonces() {
	h.Server.Parts().Nonces.PerKey = protocol.DefaultNoncesPerKey
	h.Server.Parts().Nonces.Total = protocol.DefaultNoncesPerKey
}

// OnNewNode returns a copy of the harness that sends its requests to a new node.
func (h *Harness) OnNewNode(tb testing.TB, changes ...func(*api.Config)) *Harness {
	tb.Helper()
	other := *h
	other.Server, other.Identity = h.NewServer(tb, api.Limits{}, changes...)
	return &other
}
