//go:build faults

package failover

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clitest"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/tests/harness"
)

type params = map[string]string

// site is a region with a client for each node. The clients use plain HTTP, so they keep working when a restore from
// backup gives the region a new CA.
type site struct {
	*devregion.Region
	clients []*client.Client
	// The flag behind is set while the region is lost, or has just been restored from a backup. The region may then lack
	// keys and key versions, and may have missed changes of key state that were sent to all regions.
	behind atomic.Bool
}

// pair is two regions under load. Keys are created in region a, and replicated to region b.
type pair struct {
	*harness.Regions
	a, b   *site
	filter atomic.Pointer[harness.Filter] // for the traffic between the regions; nil passes everything
	load   *load
}

// withEachSize runs a test twice: on regions of one node, where killing a node takes a whole region down, and on
// regions of three nodes.
func withEachSize(t *testing.T, test func(t *testing.T, nodes int)) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint("nodes=", nodes), func(t *testing.T) { test(t, nodes) })
	}
}

func startPair(t *testing.T, nodes int, set ...string) *pair {
	p := &pair{Regions: harness.StartRegions(t, 2, nodes, set...)}
	p.a = newSite(t, p.Layout.Regions[0])
	p.b = newSite(t, p.Layout.Regions[1])
	p.link()
	p.load = startLoad(t, p.a, p.b)
	return p
}

func newSite(t *testing.T, region *devregion.Region) *site {
	s := &site{Region: region}
	for _, n := range region.Nodes {
		s.clients = append(s.clients, harness.RootClient(t, n))
	}
	return s
}

func (p *pair) link() {
	filter := func(ctx context.Context, m harness.Message) bool {
		current := p.filter.Load()
		return current == nil || (*current)(ctx, m)
	}
	p.Link(p.ProxyRoute(p.a.Region, filter), p.ProxyRoute(p.b.Region, filter))
}

func (p *pair) setFilter(f harness.Filter) { p.filter.Store(&f) }

// partition blocks all messages between the regions, so that their senders get no response. The returned function drops
// the blocked messages, and lets later ones pass.
func (p *pair) partition() (heal func()) {
	healed := make(chan struct{})
	p.setFilter(func(ctx context.Context, _ harness.Message) bool {
		select {
		case <-healed:
		case <-ctx.Done():
		}
		return false
	})
	return func() {
		p.filter.Store(nil)
		close(healed)
	}
}

// isOutage reports whether a call has failed because its node is down or cannot serve for now.
func isOutage(err error) bool {
	e, ok := errors.AsType[*client.Error](err)
	if ok {
		return e.Status == http.StatusServiceUnavailable
	}
	return err != nil && !errors.Is(err, harness.ErrWrongPlaintext)
}

// addKey creates a key in region a, and encrypts the key's first ciphertext.
func (p *pair) addKey() *key {
	p.T.Helper()
	k := new(key)
	harness.Retry(p.T, "creating a key", func() error {
		created, err := p.a.clients[0].CreateKey(p.T.Context(), client.CreateKeyRequest{})
		if err == nil {
			k.id = created.KeyMetadata.KeyID
		}
		return err
	})
	p.load.keys.Add(k)
	harness.Retry(p.T, "encrypting", func() (err error) {
		k.first, err = p.load.encrypt(p.T.Context(), p.a, p.a.clients[0], k)
		return err
	})
	return k
}

func (p *pair) addReplicatedKey() *key {
	p.T.Helper()
	k := p.addKey()
	harness.Retry(p.T, "adding a replica", func() error { return p.replicate(p.a.clients[0], k, p.b) })
	return k
}

func (p *pair) replicate(c *client.Client, k *key, to *site) error {
	_, err := c.CallMeridian(p.T.Context(), protocol.ActionReplicateKey, params{"KeyId": k.id, "Region": to.ID}, nil)
	if err == nil {
		k.confirmed.Store(true)
	}
	return err
}

// rotate creates a key version. If that succeeds, the region must use the new version to encrypt.
func (p *pair) rotate(c *client.Client, k *key) error {
	var created struct{ KeyVersion struct{ KeyVersionId string } }
	if _, err := c.Call(p.T.Context(), "CreateKeyVersion", params{"KeyId": k.id}, &created); err != nil {
		return err
	}
	used, err := c.Encrypt(p.T.Context(), client.EncryptRequest{KeyID: k.id, Plaintext: []byte("x")})
	want := created.KeyVersion.KeyVersionId
	switch {
	case isOutage(err):
	case err != nil:
		p.T.Errorf("encrypting with key %s after its rotation: %v", k.id, err)
	case used.KeyVersionID != want:
		p.T.Errorf("key %s was rotated to %s, but encrypts under %s", k.id, want, used.KeyVersionID)
	}
	return nil
}

// wantPendingRotation rotates a key in region a while region b cannot receive the new version. The call must fail with
// the error code for a pending replication.
func (p *pair) wantPendingRotation(k *key) {
	p.T.Helper()
	var err error
	clitest.Eventually(func() bool {
		err = p.rotate(p.a.clients[0], k)
		return !isOutage(err)
	})
	if want := protocol.CodeRejectedReplicationPending; harness.ErrorResponse(err).Code != want {
		p.T.Fatalf("a rotation that cannot reach the replica returns %v, want %s", err, want)
	}
}

// versionInUse returns the version under which a region encrypts.
func (p *pair) versionInUse(s *site, k *key) (version string) {
	p.T.Helper()
	harness.Retry(p.T, "encrypting in "+s.ID, func() error {
		made, err := p.load.encrypt(p.T.Context(), s, s.clients[0], k)
		version = made.Version
		return err
	})
	return version
}

// waitForVersion waits until a region encrypts under a version.
func (p *pair) waitForVersion(s *site, k *key, version string) {
	p.T.Helper()
	if !clitest.Eventually(func() bool { return p.versionInUse(s, k) == version }) {
		p.T.Fatalf("%s does not start to encrypt under version %s of key %s", s.ID, version, k.id)
	}
}

// finish stops the load. For each key, it checks that the last change of state that was sent to all regions (Scope=all)
// is in effect in both, and undoes that change. It then decrypts every ciphertext in both regions.
func (p *pair) finish(primary *site) {
	p.T.Helper()
	p.load.waitForProgress()
	p.load.Stop()
	for _, k := range p.load.keys.All() {
		if k.lastChange == nil {
			continue
		}
		p.wantChangeInForce(p.a, k)
		p.wantChangeInForce(p.b, k)
		if undo := k.lastChange.undo; undo != nil {
			harness.Retry(p.T, undo.action, func() error { return p.changeEverywhere(primary.clients[0], undo, k) })
		}
	}
	made := map[*site]int{}
	for i, c := range p.load.ciphertexts.All() {
		made[c.madeIn]++
		for _, s := range []*site{p.a, p.b} {
			var err error
			clitest.Eventually(func() bool {
				err = c.Decrypt(p.T.Context(), s.clients[i%len(s.Nodes)])
				return !isOutage(err)
			})
			if err != nil {
				p.T.Fatalf("%v does not decrypt in %s: %v", c, s.ID, err)
			}
		}
	}
	p.T.Logf("%d ciphertexts of %s and %d of %s decrypt in both regions", made[p.a], p.a.ID, made[p.b], p.b.ID)
}
