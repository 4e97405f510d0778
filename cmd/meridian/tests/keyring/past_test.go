//go:build faults

package keyring

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cmd/meridian/internal/config"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/nodeconfig"
	"meridian/cmd/meridian/tests/harness"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

const day = 24 * time.Hour

// past is a fixture that runs a region's nodes in this process, on a clock that is days behind. It is needed because
// destroying a key takes ten days, and the clock of a server process cannot be set. Afterwards, real server processes
// start on the files that these nodes have left.
type past struct {
	t      *testing.T
	region *devregion.Region
	nodes  []*node.Node
	behind atomic.Int64
	stop   func()
}

func loadConfig(t testing.TB, n *devregion.Node) *config.Config {
	loaded, err := config.Load(config.Options{File: n.ConfigFile})
	must.OK(t, err)
	return &loaded.Config
}

func startInThePast(t *testing.T, region *devregion.Region, behind time.Duration, backups string) *past {
	p := &past{t: t, region: region, nodes: make([]*node.Node, len(region.Nodes))}
	p.behind.Store(int64(behind))
	p.stop = sync.OnceFunc(func() {
		must.OK(t, p.onEachNode(func(i int) error {
			if p.nodes[i] == nil {
				return nil
			}
			return p.nodes[i].Shutdown(context.Background())
		}))
	})
	t.Cleanup(p.stop)
	var configs []node.Config
	for _, n := range region.Nodes {
		settings := loadConfig(t, n)
		c := nodeconfig.From(settings)
		c.Seal = seal.Path(settings.Seal.Path)
		c.Logger = slog.New(slog.DiscardHandler)
		c.Now = func() time.Time { return time.Now().Add(-time.Duration(p.behind.Load())) }
		c.Disk.Reserve = -1
		c.Backups.To = backups
		c.Timing.Hold = 30 * time.Second
		c.Timing.Jobs = 50 * time.Millisecond
		c.Timing.SnapshotInterval = 100 * time.Millisecond
		c.Timing.SnapshotThreshold = 1
		configs = append(configs, c)
	}
	must.OK(t, p.onEachNode(func(i int) (err error) {
		p.nodes[i], err = node.Open(t.Context(), configs[i])
		return err
	}))
	for _, n := range p.nodes {
		harness.Retry(t, "waiting for a node", func() error { return n.Ready(t.Context()) })
	}
	return p
}

func (p *past) onEachNode(f func(i int) error) error {
	errs := make([]error, len(p.nodes))
	var wg sync.WaitGroup
	for i := range p.nodes {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// createKey creates a key, and returns its id and a ciphertext under it. If days is not 0, it schedules the key for
// deletion in that many days.
func (p *past) createKey(days uint32) (crypto.KeyID, harness.Ciphertext) {
	n := p.nodes[0]
	propose := func(c *storepb.Command) { must.OK(p.t, clustertest.ResultError(n.Propose(p.t.Context(), c))) }
	create, made := newKey(p.t, p.region.ID, n.Wrap)
	id := create.GetCreateKey().KeyId
	propose(create)
	if days > 0 {
		deletion := &storepb.ScheduleKeyDeletion{KeyId: id, Days: days}
		propose(&storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{ScheduleKeyDeletion: deletion}})
	}
	return crypto.KeyID(id), made
}

// newKey returns a command that creates a key, and a ciphertext of that key.
func newKey(
	t testing.TB, region string, wrap func(crypto.Binding, []byte) ([]byte, error),
) (*storepb.Command, harness.Ciphertext) {
	header := crypto.Header{
		Algorithm: crypto.AlgorithmXAES256GCM,
		Region:    region,
		KeyID:     crypto.NewKeyID(),
		VersionID: crypto.NewVersionID(),
	}
	material := crypto.NewMaterial(header.Algorithm)
	binding := crypto.MaterialBinding(header.Region, header.KeyID, header.VersionID, header.Algorithm)
	wrapped, err := wrap(binding, material)
	must.OK(t, err)
	create := &storepb.CreateKey{
		KeyId:     header.KeyID[:],
		VersionId: header.VersionID[:],
		Algorithm: uint32(header.Algorithm),
		Wrapped:   wrapped,
		Creator:   devregion.Account,
	}

	cipher, err := crypto.NewCipher(header.Algorithm, material)
	must.OK(t, err)
	made := harness.Ciphertext{Plaintext: []byte("a plaintext of " + header.KeyID.String())}
	made.Blob, err = crypto.SealBlob(nil, cipher, header, crypto.Context{}, made.Plaintext)
	must.OK(t, err)
	return &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: create}}, made
}

// advance moves the clock forward, until it lags real time by only the given duration. It then waits until the leader's
// background jobs have made the condition true.
func (p *past) advance(behind time.Duration, what string, condition func(*store.View) (bool, error)) {
	p.t.Helper()
	p.behind.Store(int64(behind))
	harness.Retry(p.t, "waiting until "+what, func() error {
		return p.nodes[0].Read(p.t.Context(), func(v *store.View) error {
			met, err := condition(v)
			if err == nil && !met {
				return errors.New("the leader's jobs have not made the change yet")
			}
			return err
		})
	})
}

func isDeleted(id crypto.KeyID) func(*store.View) (bool, error) {
	return func(v *store.View) (bool, error) {
		deleted, err := v.DeletedKeys(id, 1)
		return len(deleted) == 1 && deleted[0].ID == id, err
	}
}

func isDestroyed(id crypto.KeyID) func(*store.View) (bool, error) {
	return func(v *store.View) (bool, error) {
		destruction, err := v.Destruction(id)
		return destruction != nil, err
	}
}
