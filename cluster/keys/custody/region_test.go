package custody

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
)

func newKey(t *testing.T) *seal.Key {
	key := must.Get(seal.GenerateKey())
	t.Cleanup(func() { _ = key.Close() })
	return key
}

// wantRejected checks that err is a *RejectedError with the given text.
func wantRejected(t *testing.T, err error, want string) {
	t.Helper()
	if rejected, ok := errors.AsType[*RejectedError](err); !ok || rejected.Text != want {
		t.Errorf("got the error %v (%[1]T), want the rejection %q", err, want)
	}
}

// testRegion is a region with the single node n1. It applies commands directly to its store, without Raft.
type testRegion struct {
	*Custody
	root    *seal.Key
	nodeKey *seal.NodeKey // the node's own key, whose file does not exist at first
	state   *store.Store
	index   uint64 // the log index of the last command
}

// newSealedRegion returns a region whose node has not opened the keyring yet.
func newSealedRegion(t *testing.T) *testRegion {
	dir := memdir.New(t)
	r := &testRegion{
		root:    newKey(t),
		nodeKey: seal.NewNodeKey(filepath.Join(dir, "node.key"), nil),
		state:   must.Get(store.Open(store.Config{Path: filepath.Join(dir, "state.db"), InitialMmapSize: 1 << 20})),
	}
	logger := slog.New(slog.DiscardHandler)
	state := func() *store.Store { return r.state }
	unsealer := must.Get(keys.New(keys.Config{
		Region:   "r1",
		Account:  "1",
		HostKeys: keys.HostKeys{NodeKey: r.nodeKey, Seal: r.root},
		Logger:   logger,
		State:    state,
	}))
	t.Cleanup(func() {
		unsealer.Close()
		_ = r.nodeKey.Close()
		_ = r.state.Close()
	})
	r.Custody = New(Config{
		NodeID: "n1",
		Keys:   unsealer,
		Now:    time.Now,
		Logger: logger,
		State:  state,
		Read: func(_ context.Context, read func(*store.View) error) error {
			_, err := store.FromView(r.state, func(v *store.View) (struct{}, error) { return struct{}{}, read(v) })
			return err
		},
		Propose: func(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
			defer unsealer.Refresh(ctx)
			return r.apply(c), nil
		},
		WaitApplied: func(context.Context, uint64) error { return nil },
		MemberIDs:   func() []string { return []string{"n1"} },
	})

	command := testcmd.InitRegion(store.FeatureLevel)
	initial := command.GetInitRegion()
	w, canary, err := keys.Generate(t.Context(), r.root, "r1", initial.ClusterId)
	initial.Keyrings = []*storepb.WrappedKeyring{{Provider: w.Provider, KeyId: w.KeyID, Ciphertext: w.Ciphertext}}
	initial.Canary = must.Get(canary, err)
	r.mustApply(t, command)
	return r
}

// newRegion returns an unsealed region whose keyring only the root key can unwrap.
func newRegion(t *testing.T) *testRegion {
	r := newSealedRegion(t)
	r.cfg.Keys.Refresh(t.Context())
	r.mustEdit(t, func(d *draft) error {
		d.markProved(d.Content.Holders[0])
		return nil
	})
	return r
}

func (r *testRegion) apply(c *storepb.Command) *storepb.Result {
	id := crypto.NewKeyID()
	c.Id = id[:]
	c.Version = store.CommandVersion
	c.StampUnixMs = time.Now().UnixMilli()
	c.Origin = &storepb.Origin{Node: "n1"}
	r.index++
	return must.Get(r.state.Apply([]store.Entry{{Index: r.index, Term: 1, Data: must.Get(proto.Marshal(c))}}))[0]
}

func (r *testRegion) mustApply(t *testing.T, c *storepb.Command) {
	t.Helper()
	if result := r.apply(c); result.Code != storepb.Code_OK {
		t.Fatalf("a command returned %v, want OK", result)
	}
}

func (r *testRegion) mustEdit(t *testing.T, change func(*draft) error) {
	t.Helper()
	if err := r.editAsOperator(t.Context(), false, change); err != nil {
		t.Fatal(err)
	}
}

// currentDraft returns an editable copy of the region's keyring. The copy is closed at the end of the test.
func (r *testRegion) currentDraft(t *testing.T) *draft {
	d := must.Get(r.read(t.Context()))
	t.Cleanup(d.Close)
	return d
}
