package apitest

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
	"meridian/store/storetest/testcmd"
)

const (
	RegionID = "cn-hangzhou"
	Account  = "1234567890123456"
)

// Region is a single-node region without Raft. It applies commands directly to a real store, and wraps key material
// with a real keyring. Tests set its fields to inject failures.
type Region struct {
	SpaceCheck func(*storepb.Command) (low bool, err error) // fakes the disk space check; nil means enough space
	Leader     *protocol.LeaderStatus                       // if set, another node is the leader, with this status

	ID, Account string

	Store   *store.Store
	Path    string // the path of the store's file
	Keyring *crypto.Keyring
	Now     func() time.Time

	mu      sync.Mutex
	Index   uint64
	Settled uint64    // the log index of the last command whose preconditions held
	Stamp   time.Time // the timestamp of the last command
	Sealed  bool
	// The hook Again, if set, makes every read run twice, as on a node whose first view of the state was stale. The hook
	// is called between the two runs.
	Again func()
	// The hook Between, if set, is called after each read. A test uses it to change the state after a request's read and
	// before its write.
	Between func()
	// If set, ProposeErr makes every write fail, and ReadErr makes every read fail.
	ProposeErr, ReadErr error
	// ErrAfter, if set, is the error of every write after the next one. The next write succeeds, and moves this error to
	// ProposeErr.
	ErrAfter    error
	Proposed    func() *storepb.Result // if set, provides the result of a write, and nothing is applied
	NodeLevels  node.Levels
	LevelsErr   error
	CheckErr    error    // returned by SelfCheck
	CheckStored error    // returned by SelfCheck only for a version that is already stored
	ready       sync.Map // the cache of unwrapped keys: version id -> crypto.Cipher or *crypto.PrivateKey

	Fixed    *storepb.Result                        // if set, the result of every write
	Checking func()                                 // if set, called by the method SelfCheck
	Memories map[node.Topic][]node.PeerQueryHandler // the handlers of node-to-node queries, by topic and node
	trails   []*auditNode
	wraps    atomic.Int32

	steps     *[]string              // if set, records the calls that the server makes
	Proposing func(*storepb.Command) // runs after a command is authorized and before it is applied
	behind    *store.View            // if set, the outdated state that stale reads see
	NoLease   bool
}

func NewTestRegion(tb testing.TB, now func() time.Time) *Region {
	return NewRegionOf(tb, now, store.FeatureLevel, RegionID, Account)
}

func NewRegionOf(tb testing.TB, now func() time.Time, level uint32, id, account string) *Region {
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
	r := &Region{ID: id, Account: account, Store: s, Path: path, Keyring: keyring, Now: now}
	command := testcmd.InitRegion(level)
	initial := command.GetInitRegion()
	initial.ClusterId = RandomID()
	initial.DataEpoch = RandomID()
	initial.Region = id
	initial.Account = account
	result, err := r.Propose(tb.Context(), command)
	if err != nil || result.Code != storepb.Code_OK {
		tb.Fatalf("initializing the region returned %v, %v; want OK", result, err)
	}
	return r
}

func (r *Region) Level(tb testing.TB) uint32 {
	tb.Helper()
	region, _, err := r.Store.Region()
	if err != nil {
		tb.Fatal(err)
	}
	return region.FeatureLevel
}

func (r *Region) CheckSpace(c *storepb.Command) (bool, error) {
	if r.SpaceCheck == nil {
		return false, nil
	}
	return r.SpaceCheck(c)
}

// Membership returns nil, because only tests with real nodes need it. The same goes for the method Backups.
func (r *Region) Membership() *node.Membership { return nil }

func (r *Region) Status() protocol.NodeStatus {
	return protocol.NodeStatus{Region: r.ID, Leading: &protocol.LeaderStatus{Commits: r.Leader == nil}}
}

func (r *Region) Members(context.Context) ([]protocol.MemberStatus, error) {
	if r.Leader == nil {
		return nil, nil
	}
	return []protocol.MemberStatus{{}, {Status: &protocol.NodeStatus{Leading: r.Leader}}}, nil
}

func (r *Region) Custody() *custody.Custody { return nil }
func (r *Region) Backups() *node.Backups    { return nil }

func (r *Region) Levels(context.Context) (node.Levels, error) { return r.NodeLevels, r.LevelsErr }

func (r *Region) TransportKey(v *store.View, version uint32) (*crypto.TransportKey, error) {
	record, err := v.TransportKey(version)
	if err != nil {
		return nil, err
	}
	material, err := r.Keyring.Unwrap(transportBinding(record.Version), record.Wrapped)
	if err != nil {
		return nil, err
	}
	return crypto.ParseTransportKey(material)
}

func (r *Region) NewTransportKey(expected uint32) (*storepb.AddTransportKey, error) {
	k, err := crypto.GenerateTransportKey()
	if err != nil {
		return nil, err
	}
	material, err := k.Marshal()
	if err != nil {
		return nil, err
	}
	wrapped, err := r.Keyring.Wrap(transportBinding(expected+1), material)
	return &storepb.AddTransportKey{Expected: expected, Public: k.Public().Bytes(), Wrapped: wrapped}, err
}

func transportBinding(version uint32) crypto.Binding {
	return crypto.Binding{Region: RegionID, Purpose: crypto.PurposeTransport, Name: Decimal(int64(version))}
}

func RandomID() []byte {
	id := make([]byte, 16)
	rand.Read(id)
	return id
}

func (r *Region) Applied() uint64 {
	if r.behind != nil {
		return r.behind.Index()
	}
	index, _ := r.Store.Applied()
	return index
}

// The names under which StepsOf lists the three kinds of read. The first may return stale data (ReadOptions.Stale). The
// second fails at once if the node has no read lease (ReadOptions.AtOnce). The third waits for a lease.
const StaleRead, ReadAtOnce, HeldRead = "stale read", "read at once", "read that may be held"

func (r *Region) step(name string) {
	if r.steps != nil {
		*r.steps = append(*r.steps, name)
	}
}

// StepsOf runs the given function, and returns the calls to the backend that it has caused.
func (r *Region) StepsOf(f func()) (steps []string) {
	r.steps = &steps
	f()
	r.steps = nil
	return steps
}

func (r *Region) ReadWith(_ context.Context, o node.ReadOptions, f func(v *store.View) error) error {
	switch {
	case o.Stale:
		r.step(StaleRead)
	case o.AtOnce:
		r.step(ReadAtOnce)
	default:
		r.step(HeldRead)
	}
	switch {
	case r.ReadErr != nil:
		return r.ReadErr
	case o.Stale && r.behind != nil:
		return f(r.behind)
	case o.Stale:
		return r.View(f)
	case r.NoLease:
		return node.ErrUnavailable
	}
	if r.Again != nil {
		_ = r.View(f) // A real node would discard this first result as stale.
		r.Again()
	}
	err := r.View(f)
	if r.Between != nil {
		r.Between()
	}
	return err
}

func (r *Region) View(f func(v *store.View) error) error {
	v, err := r.Store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	return f(v)
}

func (r *Region) Propose(_ context.Context, c *storepb.Command) (*storepb.Result, error) {
	c.Version = cmp.Or(c.Version, store.CommandVersion)
	r.step("propose")
	if r.Proposing != nil {
		r.Proposing(c)
	}
	if r.Fixed != nil {
		return r.Fixed, nil
	}
	if r.ProposeErr != nil {
		return nil, r.ProposeErr
	}
	if r.Proposed != nil {
		return r.Proposed(), nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ErrAfter != nil {
		defer func() {
			r.ProposeErr = r.ErrAfter
			r.ErrAfter = nil
		}()
	}
	c.Version = store.CommandVersion
	if len(c.Id) == 0 {
		c.Id = RandomID()
	}
	if at := r.Now(); at.After(r.Stamp) {
		r.Stamp = at
	}
	c.StampUnixMs = r.Stamp.UnixMilli()
	data, err := proto.Marshal(c)
	if err != nil {
		return nil, err
	}
	r.Index++
	results, err := r.Store.Apply([]store.Entry{{Index: r.Index, Term: 1, Kind: store.Command, Data: data}})
	if err != nil {
		return nil, err
	}
	if results[0].Code != storepb.Code_OVERTAKEN {
		r.Settled = r.Index
	} else if r.Index > r.Settled+100 { // The test's clock stands still, so the retries would never time out.
		return nil, errors.New("a write has failed its preconditions 100 times")
	}
	return results[0], nil
}

func (r *Region) Cipher(v *store.View, k *store.Key, version crypto.VersionID) (crypto.Cipher, error) {
	return unwrapCached(r, v, k, version, crypto.NewCipher)
}

func (r *Region) PrivateKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.PrivateKey, error) {
	return unwrapCached(r, v, k, version, crypto.ParsePrivateKey)
}

func (r *Region) MACKey(v *store.View, k *store.Key, version crypto.VersionID) (*crypto.MACKey, error) {
	return unwrapCached(r, v, k, version, crypto.NewMACKey)
}

// unwrapCached unwraps a key version, parses it, and caches the result.
func unwrapCached[T any](
	r *Region, v *store.View, k *store.Key, version crypto.VersionID, parse func(crypto.Algorithm, []byte) (T, error),
) (key T, err error) {
	r.step("use material")
	if r.Sealed {
		return key, node.ErrSealed
	}
	if key, ok := r.ready.Load(version); ok {
		return key.(T), nil
	}
	record, err := v.Version(k.ID, version)
	if err != nil {
		return key, err
	}
	material, err := r.Keyring.Unwrap(crypto.MaterialBinding(r.ID, k.ID, version, record.Algorithm), record.Wrapped)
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

func (r *Region) Binding(id crypto.KeyID, version crypto.VersionID) crypto.Binding {
	return crypto.MaterialBinding(RegionID, id, version, crypto.AlgorithmXAES256GCM)
}

func (r *Region) Wrap(b crypto.Binding, material []byte) ([]byte, error) {
	r.wraps.Add(1)
	r.step("wrap")
	if r.Sealed {
		return nil, node.ErrSealed
	}
	return r.Keyring.Wrap(b, material)
}

func (r *Region) Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	r.step("unwrap")
	if r.Sealed {
		return nil, node.ErrSealed
	}
	return r.Keyring.Unwrap(b, wrapped)
}

func (r *Region) Derive(purpose crypto.Purpose) (crypto.Secret, error) {
	return r.Keyring.Derive(purpose)
}

func (r *Region) SelfCheck(b crypto.Binding, wrapped []byte) error {
	if r.Checking != nil {
		r.Checking()
	}
	if r.CheckErr != nil {
		return r.CheckErr
	}
	lookupErr := r.View(func(v *store.View) error {
		_, err := v.Version(b.KeyID, b.VersionID)
		return err
	})
	if lookupErr == nil && r.CheckStored != nil {
		return r.CheckStored
	}
	return r.Keyring.SelfCheck(b, wrapped)
}

func (r *Region) Fingerprint(b crypto.Binding, material []byte) ([]byte, error) {
	return r.Keyring.Fingerprint(b, material)
}

func (r *Region) SameMaterial(b crypto.Binding, fingerprint, material []byte) (bool, error) {
	return r.Keyring.SameMaterial(b, fingerprint, material)
}

// Rotate gives a key a new primary version, as the leader does when a rotation is due.
func (r *Region) Rotate(tb testing.TB, keyID string) {
	tb.Helper()
	id, _ := crypto.ParseKeyID(keyID)
	version := crypto.NewVersionID()
	material := crypto.NewMaterial(crypto.AlgorithmXAES256GCM)
	defer material.Wipe()
	wrapped, err := r.Keyring.Wrap(r.Binding(id, version), material)
	if err != nil {
		tb.Fatal(err)
	}
	primary := r.Key(tb, keyID).PrimaryVersion
	add := &storepb.AddKeyVersion{
		KeyId:           id[:],
		VersionId:       version[:],
		Wrapped:         wrapped,
		Algorithm:       uint32(crypto.AlgorithmXAES256GCM),
		ExpectedPrimary: primary[:],
	}
	r.MustPropose(tb, &storepb.Command{Body: &storepb.Command_AddKeyVersion{AddKeyVersion: add}})
	switchPrimary := &storepb.SwitchPrimary{KeyId: id[:], VersionId: version[:]}
	r.MustPropose(tb, &storepb.Command{Body: &storepb.Command_SwitchPrimary{SwitchPrimary: switchPrimary}})
}

// Key reads a key from the state.
func (r *Region) Key(tb testing.TB, keyID string) (k *store.Key) {
	tb.Helper()
	id, _ := crypto.ParseKeyID(keyID)
	err := r.View(func(v *store.View) (err error) {
		k, err = v.Key(id)
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}
	return k
}

func (r *Region) MustPropose(tb testing.TB, c *storepb.Command) {
	tb.Helper()
	result, err := r.Propose(tb.Context(), c)
	if err != nil || result.Code != storepb.Code_OK {
		tb.Fatalf("the command returned %v, %v; want OK", result, err)
	}
}

// FallBehind simulates a lagging node. From now on, reads that allow stale data see the state as it is at this call,
// without later writes.
func (r *Region) FallBehind(tb testing.TB) {
	tb.Helper()
	v, err := r.Store.Snapshot()
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { v.Close() })
	r.behind = v
}

func (r *Region) SetPurgeConfirmer(node.PurgeConfirmer) {}

func (r *Region) HandlePeerQuery(topic node.Topic, m node.PeerQueryHandler) {
	if r.Memories == nil {
		r.Memories = map[node.Topic][]node.PeerQueryHandler{}
	}
	r.Memories[topic] = append(r.Memories[topic], m)
}

func (r *Region) QueryPeers(ctx context.Context, topic node.Topic, query []byte) (all []node.PeerResponse) {
	for i, handle := range r.Memories[topic] {
		response, err := handle(ctx, query)
		all = append(all, node.PeerResponse{Node: "hz-" + Decimal(int64(i+1)), Answer: response, Err: err})
	}
	return all
}

// LeaderTerm returns nil, which means that the node is not the leader, so that no background work runs.
func (r *Region) LeaderTerm() context.Context { return nil }

func (r *Region) AwaitLeaderTerm(ctx context.Context) (context.Context, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}
