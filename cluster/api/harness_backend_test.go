package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/keys/custody"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
)

const (
	testRegionID = "cn-hangzhou"
	testAccount  = "1234567890123456"
)

// testRegion is a single-node region without Raft. It applies commands directly to a real store, and wraps key material
// with a real keyring. Tests set its fields to inject failures.
type testRegion struct {
	checkSpace func(*storepb.Command) (low bool, err error) // fakes the disk space check; nil means enough space
	leader     *protocol.LeaderStatus                       // if set, another node is the leader, with this status

	id, account string

	store   *store.Store
	path    string // the path of the store's file
	keyring *crypto.Keyring
	now     func() time.Time

	mu      sync.Mutex
	index   uint64
	settled uint64    // the log index of the last command whose preconditions held
	stamp   time.Time // the timestamp of the last command
	sealed  bool
	// The hook again, if set, makes every read run twice, as on a node whose first view of the state was stale. The hook
	// is called between the two runs.
	again func()
	// The hook between, if set, is called after each read. A test uses it to change the state after a request's read and
	// before its write.
	between func()
	// If set, proposeErr makes every write fail, and readErr makes every read fail.
	proposeErr, readErr error
	// errAfter, if set, is the error of every write after the next one. The next write succeeds, and moves this error to
	// proposeErr.
	errAfter    error
	proposed    func() *storepb.Result // if set, provides the result of a write, and nothing is applied
	levels      node.Levels
	levelsErr   error
	checkErr    error    // returned by SelfCheck
	checkStored error    // returned by SelfCheck only for a version that is already stored
	ready       sync.Map // the cache of unwrapped keys: version id -> crypto.Cipher or *crypto.PrivateKey

	fixed    *storepb.Result                        // if set, the result of every write
	checking func()                                 // if set, called by the method SelfCheck
	memories map[node.Topic][]node.PeerQueryHandler // the handlers of node-to-node queries, by topic and node
	trails   []*auditNode
	wraps    atomic.Int32

	steps     *[]string              // if set, records the calls that the server makes
	proposing func(*storepb.Command) // runs after a command is authorized and before it is applied
	behind    *store.View            // if set, the outdated state that stale reads see
	noLease   bool
}

func newTestRegion(tb testing.TB, now func() time.Time) *testRegion {
	return newRegionOf(tb, now, store.FloorLevel, testRegionID, testAccount)
}

func newRegionOf(tb testing.TB, now func() time.Time, level uint32, id, account string) *testRegion {
	tb.Helper()
	path := filepath.Join(memdir.New(tb), "state.db")
	s, err := store.Open(store.Config{Path: path})
	if err != nil {
		tb.Fatalf("open store: %v", err)
	}
	keyring, err := crypto.GenerateKeyring()
	if err != nil {
		tb.Fatalf("generate keyring: %v", err)
	}
	tb.Cleanup(func() {
		keyring.Close()
		if err := s.Close(); err != nil {
			tb.Errorf("close store: %v", err)
		}
	})
	r := &testRegion{id: id, account: account, store: s, path: path, keyring: keyring, now: now}
	initialize := &storepb.InitRegion{
		ClusterId:    randomID(),
		DataEpoch:    randomID(),
		Region:       id,
		Account:      account,
		FeatureLevel: level,
		Keyrings:     []*storepb.WrappedKeyring{{Provider: "test", KeyId: "root", Ciphertext: []byte("wrapped keyring")}},
		Canary:       []byte("canary"),
	}
	result, err := r.Propose(tb.Context(), &storepb.Command{Body: &storepb.Command_InitRegion{InitRegion: initialize}})
	if err != nil || result.Code != storepb.Code_OK {
		tb.Fatalf("initializing the region returned %v, %v; want OK", result, err)
	}
	return r
}

func (r *testRegion) level(tb testing.TB) uint32 {
	tb.Helper()
	region, _, err := r.store.Region()
	if err != nil {
		tb.Fatal(err)
	}
	return region.FeatureLevel
}

func (r *testRegion) CheckSpace(c *storepb.Command) (bool, error) {
	if r.checkSpace == nil {
		return false, nil
	}
	return r.checkSpace(c)
}

// Membership returns nil, because only tests with real nodes need it. The same goes for the method Backups.
func (r *testRegion) Membership() *node.Membership { return nil }

func (r *testRegion) Status() protocol.NodeStatus {
	return protocol.NodeStatus{Region: r.id, Leading: &protocol.LeaderStatus{Commits: r.leader == nil}}
}

func (r *testRegion) Members(context.Context) ([]protocol.MemberStatus, error) {
	if r.leader == nil {
		return nil, nil
	}
	return []protocol.MemberStatus{{}, {Status: &protocol.NodeStatus{Leading: r.leader}}}, nil
}

func (r *testRegion) Custody() *custody.Custody { return nil }
func (r *testRegion) Backups() *node.Backups    { return nil }

func (r *testRegion) Levels(context.Context) (node.Levels, error) { return r.levels, r.levelsErr }

func (r *testRegion) TransportKey(v *store.View, version uint32) (*crypto.TransportKey, error) {
	record, err := v.TransportKey(version)
	if err != nil {
		return nil, err
	}
	material, err := r.keyring.Unwrap(transportBinding(record.Version), record.Wrapped)
	if err != nil {
		return nil, err
	}
	return crypto.ParseTransportKey(material)
}

func (r *testRegion) NewTransportKey(expected uint32) (*storepb.AddTransportKey, error) {
	k, err := crypto.GenerateTransportKey()
	if err != nil {
		return nil, err
	}
	material, err := k.Marshal()
	if err != nil {
		return nil, err
	}
	wrapped, err := r.keyring.Wrap(transportBinding(expected+1), material)
	return &storepb.AddTransportKey{Expected: expected, Public: k.Public().Bytes(), Wrapped: wrapped}, err
}

func transportBinding(version uint32) crypto.Binding {
	return crypto.Binding{Region: testRegionID, Purpose: crypto.PurposeTransport, Name: decimal(int64(version))}
}

func randomID() []byte {
	id := make([]byte, 16)
	rand.Read(id)
	return id
}

func (r *testRegion) Applied() uint64 {
	if r.behind != nil {
		return r.behind.Index()
	}
	index, _ := r.store.Applied()
	return index
}

// The names under which stepsOf lists the three kinds of read. The first may return stale data (ReadOptions.Stale). The
// second fails at once if the node has no read lease (ReadOptions.AtOnce). The third waits for a lease.
const staleRead, readAtOnce, heldRead = "stale read", "read at once", "read that may be held"

func (r *testRegion) step(name string) {
	if r.steps != nil {
		*r.steps = append(*r.steps, name)
	}
}

// stepsOf runs the given function, and returns the calls to the backend that it has caused.
func (r *testRegion) stepsOf(f func()) (steps []string) {
	r.steps = &steps
	f()
	r.steps = nil
	return steps
}

func (r *testRegion) ReadWith(_ context.Context, o node.ReadOptions, f func(v *store.View) error) error {
	switch {
	case o.Stale:
		r.step(staleRead)
	case o.AtOnce:
		r.step(readAtOnce)
	default:
		r.step(heldRead)
	}
	switch {
	case r.readErr != nil:
		return r.readErr
	case o.Stale && r.behind != nil:
		return f(r.behind)
	case o.Stale:
		return r.view(f)
	case r.noLease:
		return node.ErrUnavailable
	}
	if r.again != nil {
		_ = r.view(f) // A real node would discard this first result as stale.
		r.again()
	}
	err := r.view(f)
	if r.between != nil {
		r.between()
	}
	return err
}

func (r *testRegion) view(f func(v *store.View) error) error {
	v, err := r.store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	return f(v)
}

func (r *testRegion) Propose(_ context.Context, c *storepb.Command) (*storepb.Result, error) {
	c.Version = cmp.Or(c.Version, store.CommandVersion)
	r.step("propose")
	if r.proposing != nil {
		r.proposing(c)
	}
	if r.fixed != nil {
		return r.fixed, nil
	}
	if r.proposeErr != nil {
		return nil, r.proposeErr
	}
	if r.proposed != nil {
		return r.proposed(), nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.errAfter != nil {
		defer func() {
			r.proposeErr = r.errAfter
			r.errAfter = nil
		}()
	}
	c.Version = store.CommandVersion
	if len(c.Id) == 0 {
		c.Id = randomID()
	}
	if at := r.now(); at.After(r.stamp) {
		r.stamp = at
	}
	c.StampUnixMs = r.stamp.UnixMilli()
	data, err := proto.Marshal(c)
	if err != nil {
		return nil, err
	}
	r.index++
	results, err := r.store.Apply([]store.Entry{{Index: r.index, Term: 1, Kind: store.Command, Data: data}})
	if err != nil {
		return nil, err
	}
	if results[0].Code != storepb.Code_OVERTAKEN {
		r.settled = r.index
	} else if r.index > r.settled+100 { // The test's clock stands still, so the retries would never time out.
		return nil, errors.New("a write has failed its preconditions 100 times")
	}
	return results[0], nil
}

func (r *testRegion) Cipher(v *store.View, k *store.Key, version crypto.VersionID) (crypto.Cipher, error) {
	return unwrapCached(r, v, k, version, crypto.NewCipher)
}

func (r *testRegion) PrivateKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.PrivateKey, error) {
	return unwrapCached(r, v, k, version, crypto.ParsePrivateKey)
}

func (r *testRegion) MACKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.MACKey, error) {
	return unwrapCached(r, v, k, version, crypto.NewMACKey)
}

// unwrapCached unwraps a key version, parses it, and caches the result.
func unwrapCached[T any](
	r *testRegion, v *store.View, k *store.Key, version crypto.VersionID, parse func(crypto.Algorithm, []byte) (T, error),
) (key T, err error) {
	r.step("use material")
	if r.sealed {
		return key, node.ErrSealed
	}
	if key, ok := r.ready.Load(version); ok {
		return key.(T), nil
	}
	record, err := v.Version(k.ID, version)
	if err != nil {
		return key, err
	}
	material, err := r.keyring.Unwrap(crypto.MaterialBinding(r.id, k.ID, version, record.Algorithm), record.Wrapped)
	if err != nil {
		return key, err
	}
	defer material.Wipe()
	key, err = parse(record.Algorithm, material)
	if err == nil {
		r.ready.Store(version, key)
	}
	return key, err
}

func (r *testRegion) binding(id crypto.KeyID, version crypto.VersionID) crypto.Binding {
	return crypto.MaterialBinding(testRegionID, id, version, crypto.AlgorithmXAES256GCM)
}

func (r *testRegion) Wrap(b crypto.Binding, material []byte) ([]byte, error) {
	r.wraps.Add(1)
	r.step("wrap")
	if r.sealed {
		return nil, node.ErrSealed
	}
	return r.keyring.Wrap(b, material)
}

func (r *testRegion) Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	r.step("unwrap")
	if r.sealed {
		return nil, node.ErrSealed
	}
	return r.keyring.Unwrap(b, wrapped)
}

func (r *testRegion) Derive(purpose crypto.Purpose) (crypto.Secret, error) {
	return r.keyring.Derive(purpose)
}

func (r *testRegion) SelfCheck(b crypto.Binding, wrapped []byte) error {
	if r.checking != nil {
		r.checking()
	}
	if r.checkErr != nil {
		return r.checkErr
	}
	lookupErr := r.view(func(v *store.View) error {
		_, err := v.Version(b.KeyID, b.VersionID)
		return err
	})
	if lookupErr == nil && r.checkStored != nil {
		return r.checkStored
	}
	return r.keyring.SelfCheck(b, wrapped)
}

func (r *testRegion) Fingerprint(b crypto.Binding, material []byte) ([]byte, error) {
	return r.keyring.Fingerprint(b, material)
}

func (r *testRegion) SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error) {
	return r.keyring.SameMaterial(b, fingerprint, material)
}

// rotate gives a key a new primary version, as the leader does when a rotation is due.
func (r *testRegion) rotate(tb testing.TB, keyID string) {
	tb.Helper()
	id, _ := crypto.ParseKeyID(keyID)
	version := crypto.NewVersionID()
	material := crypto.NewMaterial(crypto.AlgorithmXAES256GCM)
	defer material.Wipe()
	wrapped, err := r.keyring.Wrap(r.binding(id, version), material)
	if err != nil {
		tb.Fatal(err)
	}
	primary := r.key(tb, keyID).PrimaryVersion
	add := &storepb.AddKeyVersion{
		KeyId:           id[:],
		VersionId:       version[:],
		Wrapped:         wrapped,
		Algorithm:       uint32(crypto.AlgorithmXAES256GCM),
		ExpectedPrimary: primary[:],
	}
	r.mustPropose(tb, &storepb.Command{Body: &storepb.Command_AddKeyVersion{AddKeyVersion: add}})
	switchPrimary := &storepb.SwitchPrimary{KeyId: id[:], VersionId: version[:]}
	r.mustPropose(tb, &storepb.Command{Body: &storepb.Command_SwitchPrimary{SwitchPrimary: switchPrimary}})
}

// key reads a key from the state.
func (r *testRegion) key(tb testing.TB, keyID string) (k *store.Key) {
	tb.Helper()
	id, _ := crypto.ParseKeyID(keyID)
	err := r.view(func(v *store.View) (err error) {
		k, err = v.Key(id)
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	return k
}

func (r *testRegion) mustPropose(tb testing.TB, c *storepb.Command) {
	tb.Helper()
	result, err := r.Propose(tb.Context(), c)
	if err != nil || result.Code != storepb.Code_OK {
		tb.Fatalf("the command returned %v, %v; want OK", result, err)
	}
}

// fallBehind simulates a lagging node. From now on, reads that allow stale data see the state as it is at this call,
// without later writes.
func (r *testRegion) fallBehind(tb testing.TB) {
	tb.Helper()
	v, err := r.store.Snapshot()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { v.Close() })
	r.behind = v
}

func (r *testRegion) SetPurgeConfirmer(node.PurgeConfirmer) {}

func (r *testRegion) HandlePeerQuery(topic node.Topic, m node.PeerQueryHandler) {
	if r.memories == nil {
		r.memories = map[node.Topic][]node.PeerQueryHandler{}
	}
	r.memories[topic] = append(r.memories[topic], m)
}

func (r *testRegion) QueryPeers(ctx context.Context, topic node.Topic, query []byte) (all []node.PeerResponse) {
	for i, handle := range r.memories[topic] {
		response, err := handle(ctx, query)
		all = append(all, node.PeerResponse{Node: "hz-" + decimal(int64(i+1)), Answer: response, Err: err})
	}
	return all
}

// LeaderTerm returns nil, which means that the node is not the leader, so that no background work runs.
func (r *testRegion) LeaderTerm() context.Context { return nil }

func (r *testRegion) AwaitLeaderTerm(ctx context.Context) (context.Context, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
