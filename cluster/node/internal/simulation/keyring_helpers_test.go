package simulation

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"meridian/cluster/backup"
	"meridian/cluster/keys/custody"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/seal"
	"meridian/store/storepb"
)

func (n *simNode) nodeKeyFile() string       { return n.region.file(n.id + ".node-key") }
func (n *simNode) custody() *custody.Custody { return n.open.Load().Custody() }

// copyOfNodeKey returns a copy of the key with which the node currently unseals. It stands for what a thief of the
// node's disk would have.
func (r *region) copyOfNodeKey(n *simNode) seal.Provider {
	r.Helper()
	key, err := seal.OpenFile(n.nodeKeyFile())
	r.must(err)
	r.Cleanup(func() { r.must(key.Close()) })
	return key
}

func (r *region) newKey() *seal.Key {
	key, err := seal.GenerateKey()
	r.must(err)
	r.Cleanup(func() { r.must(key.Close()) })
	return key
}

func (r *region) holderOf(key seal.Provider) seal.Holder {
	r.Helper()
	h, err := seal.HolderOf(key)
	r.must(err)
	return h
}

func (r *region) describe(at *simNode) *protocol.Keyring {
	r.Helper()
	r.awaitService(at)
	k, err := at.custody().Describe(r.Context())
	r.must(err)
	return k
}

func holderNames(holders []protocol.KeyHolder) (names []string) {
	for _, h := range holders {
		names = append(names, h.Name)
	}
	slices.Sort(names)
	return names
}

func (r *region) checkNames(what string, holders []protocol.KeyHolder, want ...string) {
	r.Helper()
	if got := holderNames(holders); !slices.Equal(got, want) {
		r.Errorf("%s are %v, want %v", what, got, want)
	}
}

func (r *region) startRotation(at *simNode) {
	r.Helper()
	_, err := at.custody().Rotate(r.Context(), false, false)
	r.must(err)
}

// step returns the current step of the keyring's rotation, or "" if none is running.
func (n *simNode) step() protocol.RotationStep {
	if k := n.status().Keyring; k != nil && k.Rotation != nil {
		return k.Rotation.Step
	}
	return ""
}

// awaitRotation waits until no rotation of the keyring is running, and checks that only one KEK is left.
func (r *region) awaitRotation(at *simNode) {
	r.Helper()
	r.await("the rotation ends", func() bool { return at.serves() && at.step() == "" })
	k := r.describe(at)
	if k.Rotation != nil || k.OldestKEK != k.CurrentKEK || k.CurrentKEK == 1 {
		r.Fatalf("after the rotation, the keyring is %+v; want no running rotation, and a single, new KEK", k)
	}
}

func (r *region) rotate(at *simNode) {
	r.Helper()
	r.startRotation(at)
	r.awaitRotation(at)
}

func (r *region) tryAdd(at *simNode, name string, key, by seal.Provider) error {
	request, err := custody.NewAddRequest(regionName, name, protocol.HolderRecovery, r.holderOf(key), r.holderOf(by))
	r.must(err)
	_, err = at.custody().Add(r.Context(), request, false)
	return err
}

func (r *region) addRecoveryKey(at *simNode, name string, by seal.Provider) *seal.Key {
	r.Helper()
	key := r.newKey()
	r.must(r.tryAdd(at, name, key, by))
	return key
}

func (r *region) tryRemove(at *simNode, key, kept seal.Provider) error {
	request, err := custody.NewRemoveRequest(regionName, r.holderOf(key).KeyID, r.holderOf(kept))
	r.must(err)
	_, err = at.custody().Remove(r.Context(), request, false)
	return err
}

// replaceRootKey adds a recovery key, removes the root key, and waits for the keyring rotation that follows. After
// that, the keyring can be decrypted only with the returned recovery key, or with one of the nodes' own keys.
func (r *region) replaceRootKey(at *simNode) *seal.Key {
	r.Helper()
	recovery := r.addRecoveryKey(at, "recovery", r.seal)
	r.await("the root key can be removed", func() bool { return r.tryRemove(at, r.seal, recovery) == nil })
	r.awaitRotation(at)
	return recovery
}

func (r *region) backupFile(n *simNode) []byte {
	r.Helper()
	stream, err := n.backups().Open(r.Context(), false)
	r.must(err)
	defer stream.Close()
	file, err := io.ReadAll(stream)
	r.must(err)
	return file
}

// open decrypts and verifies a backup with a key. It returns an error if any secret in the backup does not unwrap.
func (r *region) open(file []byte, key seal.Provider, list *backup.RevocationFile) (savedBackup, error) {
	c, err := backup.Check(r.Context(), bytes.NewReader(file), key, list)
	if err != nil {
		return savedBackup{}, err
	}
	r.Cleanup(c.Close)
	return savedBackup{c, file}, c.UnwrapError()
}

func (r *region) mustOpen(file []byte, key seal.Provider, list *backup.RevocationFile) savedBackup {
	r.Helper()
	b, err := r.open(file, key, list)
	r.must(err)
	return b
}

func (r *region) newestBackup(at *simNode) []byte {
	r.Helper()
	statuses, err := at.open.Load().Members(r.Context())
	r.must(err)
	var newest protocol.BackupInfo
	for _, m := range statuses {
		if m.Status != nil && m.Status.Backups.Newest.Index > newest.Index {
			newest = m.Status.Backups.Newest
		}
	}
	file, err := os.ReadFile(newest.File)
	r.must(err)
	return file
}

// material unwraps the primary version of a key, bypassing the node's cache.
func material(ctx context.Context, n *node.Node, id crypto.KeyID) (plaintext crypto.Secret, err error) {
	err = n.Read(ctx, func(v *store.View) error {
		k, err := v.Key(id)
		if err != nil {
			return err
		}
		version, err := v.Version(id, k.PrimaryVersion)
		if err != nil {
			return err
		}
		plaintext, err = n.Unwrap(crypto.MaterialBinding(regionName, id, version.ID, version.Algorithm), version.Wrapped)
		return err
	})
	return plaintext, err
}

// createKeys creates keys concurrently, and returns a function that checks that a node still has their material.
func (r *region) createKeys(at *simNode, count int) (check func(*simNode)) {
	r.Helper()
	ids := make([]crypto.KeyID, count)
	materials := make([]crypto.Secret, count)
	errs := make([]error, count)
	var wg sync.WaitGroup
	for i := range count {
		wg.Go(func() {
			ids[i], errs[i] = clustertest.CreateKey(r.Context(), at.open.Load(), regionName)
			if errs[i] == nil {
				materials[i], errs[i] = material(r.Context(), at.open.Load(), ids[i])
			}
		})
	}
	wg.Wait()
	r.must(errors.Join(errs...))
	r.keys = append(r.keys, ids...)
	return func(n *simNode) {
		r.Helper()
		r.awaitService(n)
		for i, id := range ids {
			if got, err := material(r.Context(), n.open.Load(), id); err != nil || !got.Equal(materials[i]) {
				r.Fatalf("%s has lost the material of key %d: %v", n.id, i, err)
			}
		}
	}
}

// load creates and uses keys through a node until stop is called. Any error fails the test.
func (r *region) load(n *simNode) (stop func()) {
	open := n.open.Load()
	var stopped atomic.Bool
	var wg sync.WaitGroup
	var ids []crypto.KeyID
	wg.Go(func() {
		for ; !stopped.Load(); time.Sleep(25 * time.Millisecond) {
			id, err := clustertest.CreateKey(r.Context(), open, regionName)
			if err == nil {
				ids = append(ids, id)
				_, err = material(r.Context(), open, ids[len(ids)/2])
			}
			if err != nil {
				r.Errorf("a call to %s has failed: %v", n.id, err)
				return
			}
		}
	})
	r.Cleanup(func() { stopped.Store(true) })
	return func() {
		stopped.Store(true)
		wg.Wait()
		r.keys = append(r.keys, ids...)
		for _, id := range ids {
			_, err := material(r.Context(), open, id)
			r.must(err)
		}
	}
}

// The behaviors of a testProvider.
const (
	works int32 = iota
	hangs
	returnsGarbage
)

// testProvider stands in for an external service, such as Vault, that encrypts a node's key file. It "encrypts" by
// inverting the key.
type testProvider struct{ behavior atomic.Int32 }

func (*testProvider) Name() string { return "test" }

func (p *testProvider) Protect(ctx context.Context, key crypto.Secret) ([]byte, error) {
	return p.Unprotect(ctx, key)
}

func (p *testProvider) Unprotect(ctx context.Context, protected []byte) (crypto.Secret, error) {
	switch p.behavior.Load() {
	case hangs:
		<-ctx.Done()
		return nil, ctx.Err()
	case returnsGarbage:
		return make(crypto.Secret, crypto.KeyBytes), nil
	}
	inverted := bytes.Clone(protected)
	for i := range inverted {
		inverted[i] ^= 0xff
	}
	return inverted, nil
}

// catch waits until a condition holds. It polls more often than the method await, so that it sees every step of a
// keyring rotation that slowDownKeyring has slowed.
func (r *region) catch(what string, holds func() bool) {
	r.Helper()
	for limit := time.Now().Add(2 * time.Second); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(limit) {
			r.Fatalf("never: %s", what)
		}
	}
}

// slowRecorder takes the place of the audit recorder, and delays each change of the keyring. Without it, a whole
// keyring rotation would take no simulated time.
type slowRecorder struct{}

func (slowRecorder) Open(*node.Node) error { return nil }

func (slowRecorder) Steps(_, _ string) (func(error), error) { return func(error) {}, nil }

func (slowRecorder) Proposes(c *storepb.Command) (func(*storepb.Result, error), error) {
	if c.GetSetKeyring() != nil {
		time.Sleep(10 * time.Millisecond)
	}
	return func(*storepb.Result, error) {}, nil
}

func (r *region) slowDownKeyring() {
	for _, n := range r.nodes {
		n.configure = func(c *node.Config) { c.Recorder = slowRecorder{} }
	}
	r.restart(r.nodes...)
	r.awaitService(r.nodes...)
}
