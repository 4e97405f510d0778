package apitest

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cluster/replicate"
)

// FailoverFixture is a pair of regions for tests of a failover. Clients address region a, but their requests arrive in
// region b. The field "lost" is region a, and the field "partner" is region b. Region a keeps running unless a test
// stops it.
type FailoverFixture struct {
	Lost, Partner           *Peer
	Paired, Local           string // key ids; the first key is in both regions, the second only in region b
	LostDefault, OwnDefault string // the ids of the keys behind alias/default in region a and in region b
}

func NewFailoverFixture(t *testing.T) *FailoverFixture {
	partner := AsPeer(t, NewHarnessOf(t, api.Limits{}, RegionB, OtherAccount))
	return NewFailoverFixtureOf(t, NewPeer(t, RegionA, api.Limits{}), partner)
}

const OtherAccount = "6543210987654321"

func NewFailoverFixtureOf(t *testing.T, lost, partner *Peer) *FailoverFixture {
	f := &FailoverFixture{Lost: lost, Partner: partner}
	f.Paired = f.Lost.NewKeyWithAlias(t, "alias/paired", nil)
	f.LostDefault = f.Lost.NewKeyWithAlias(t, protocol.FirstAlias, nil)
	f.OwnDefault = f.Partner.NewKeyWithAlias(t, protocol.FirstAlias, nil)
	f.Local = f.Partner.NewKeyWithAlias(t, "alias/local", Params{"Local": "true"})
	Link(t, f.Lost, f.Partner)
	f.Lost.OK(t, "PairRegion", Params{"Region": RegionB, "Account": f.Partner.Account, "Generation": "1"})
	f.Partner.OK(t, "PairRegion", Params{"Region": RegionA, "Account": f.Lost.Account, "Generation": "1"})
	f.Settle(t)
	return f
}

// Settle runs the background work of both regions' leaders, until each region has marked its keys, users and policies
// as paired, and has sent them to the other region.
func (f *FailoverFixture) Settle(t *testing.T) {
	for _, p := range []*Peer{f.Lost, f.Partner, f.Lost, f.Partner} {
		syncer := p.Server.Parts().Replication.NewPairSyncer()
		for pause := time.Duration(0); pause == 0; {
			var err error
			pause, err = syncer.Step(t.Context())
			if err != nil {
				t.Fatal(err)
			}
		}
	}
}

func (h *Harness) NewKeyWithAlias(t *testing.T, alias string, p Params) string {
	id := h.OK(t, "CreateKey", p).Text("KeyMetadata.KeyId")
	h.OK(t, "CreateAlias", Params{"KeyId": id, "AliasName": alias})
	return id
}

func (h *Harness) ARN(resource string) string {
	return "acs:kms:" + h.ID + ":" + h.Account + ":" + resource
}

func (h *Harness) ARNInAWS(resource string) string {
	return "arn:aws:kms:" + h.ID + ":" + protocol.AWSAccount(h.Account) + ":" + resource
}

// PairedPeers returns two paired regions with different accounts that talk over TLS.
func PairedPeers(t *testing.T) (a, b *Peer) {
	a = NewPeer(t, RegionA, api.Limits{})
	b = AsPeer(t, NewHarnessOf(t, api.Limits{}, RegionB, "6543210987654321"))
	PairPeers(t, a, b)
	return a, b
}

func PairPeers(t *testing.T, a, b *Peer) {
	Link(t, a, b)
	a.OK(t, "PairRegion", Params{"Region": b.ID, "Account": b.Account, "Generation": "1"})
	b.OK(t, "PairRegion", Params{"Region": a.ID, "Account": a.Account, "Generation": "1"})
	// Run one step of each leader's background work, which marks the existing keys, users and policies as paired.
	for _, p := range []*Peer{a, b} {
		if _, err := p.Server.Parts().Replication.NewPairSyncer().Step(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
}

const SharedName = "kms.example.internal"

// SetNodes replaces the region's nodes with simulated ones, one for each argument. Each argument is a function that
// edits the settings that its node reports to the partner region. A nil argument stands for a node that is down.
func (p *Peer) SetNodes(changes ...func(*replicate.NodeProfile)) {
	p.Memories[ProfileQuery] = nil
	for i, change := range changes {
		p.HandlePeerQuery(ProfileQuery, func(context.Context, []byte) ([]byte, error) {
			if change == nil {
				return nil, errors.New("the node is down")
			}
			node := replicate.NodeProfile{
				ID:        p.ID + "-" + Decimal(int64(i+1)),
				Endpoint:  p.Listener.URL,
				HostNames: []string{p.ID + ".example.internal", SharedName},
				AWS:       true,
				Limits:    map[string]int64{"limits.keys": 100},
			}
			change(&node)
			return json.Marshal(node)
		})
	}
}

// Usual is the argument to pass to SetNodes for a node that keeps the default settings.
func Usual(*replicate.NodeProfile) {}

func (p *Peer) PairStatus(t *testing.T) (status protocol.PairStatus) {
	t.Helper()
	if err := json.Unmarshal([]byte(p.OK(t, "DescribePair", nil).Text("Status")), &status); err != nil {
		t.Fatal(err)
	}
	return status
}

var (
	ReplicaActions = []string{"ReplicateKey", "RemoveKeyReplica", "UpdatePrimaryRegion"}
	// OrderActions lists the actions that change a key's state in all its regions if they are called with Scope=all.
	// Called in this order, they all succeed on a key that starts out enabled.
	OrderActions = []string{"DisableKey", "EnableKey", "ScheduleKeyDeletion", "CancelKeyDeletion"}
)

// Everywhere returns the parameters that make an action such as DisableKey apply to the key in all its regions.
func Everywhere(key string) Params {
	return Params{"KeyId": key, "Scope": "all", "PendingWindowInDays": "7"}
}

// NewTrusting returns a region that trusts no other region yet. It also returns the parameters of a TrustRegion call
// for a region named "other". For simplicity, both regions have the same transport key (the public key to which data
// keys are exported). The configuration file lists one more region, named "configured".
func NewTrusting(t *testing.T) (*Batches, Params) {
	b := NewBatches(t)
	b.Server.SetPeers(actions.Peers{Regions: []string{"configured"}})
	p := Params{
		"Region":      "other",
		"Fingerprint": fmt.Sprintf("sha256:%x", sha256.Sum256(b.Public)),
		"Endpoints":   "https://a:1,https://b",
	}
	return b, p
}

// NoRejection is the result of ErrorCode for a nil error.
const NoRejection = "<nil>"

// Own calls one of Meridian's own actions through the Go client, and requires the given error code.
func (b *Batches) Own(t *testing.T, code, action string, p Params) {
	t.Helper()
	if _, err := b.Client.CallMeridian(t.Context(), action, p, nil); ErrorCode(err) != code {
		t.Errorf("%s %.80v: %v; want %s", action, p, err, code)
	}
}
