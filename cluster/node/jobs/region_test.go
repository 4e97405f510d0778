package jobs

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/testcmd"
)

const (
	day          = 24 * time.Hour
	writeTimeout = 10 * time.Second
)

var errInjected = errors.New("injected failure")

// region is a real store and keyring, with the jobs of its leader. It records the steps that the jobs take, and can
// make one of them fail. At most one key may be due for rotation, because the record has no lock.
type region struct {
	*Jobs
	t     *testing.T
	ring  *crypto.Keyring
	key   crypto.KeyID
	now   time.Time
	since time.Duration // the time since the host's boot

	isSealed, isDiskLow bool
	steps               []string // the calls of the jobs; a proposal is named for its command
	failingStep         int      // the number of the step that fails, counted from 1
	failure             error    // the error of that step; if nil, the step is a proposal and returns the code INVALID
	afterStep           func()
	plaintexts          [][]byte // the key material that the jobs have passed to Wrap
}

// newRegion returns a region that has neither a key nor a transport key.
func newRegion(t *testing.T) *region {
	r := &region{t: t, key: crypto.NewKeyID(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), failure: errInjected}
	var err error
	r.ring, err = crypto.GenerateKeyring()
	r.check(err)
	t.Cleanup(r.ring.Close)
	state, err := store.Open(store.Config{Path: filepath.Join(memdir.New(t), "state.db"), InitialMmapSize: 1 << 20})
	r.check(err)
	t.Cleanup(func() { _ = state.Close() })
	r.Jobs = New(t.Context(), Config{
		Region:       "r1",
		Account:      "1",
		WriteTimeout: writeTimeout,
		BootTime:     func() time.Duration { return r.since },
		Logger:       slog.New(slog.DiscardHandler),
		Metrics:      NewMetrics(prometheus.NewRegistry()),
		Store:        state,
		Keys:         r,
		Propose:      r.propose,
		WaitReleased: func(context.Context, uint64) error { return r.step("WaitReleased") },
		DiskLow:      func() bool { return r.isDiskLow },
	})
	r.mustApply(testcmd.InitRegion(store.FeatureLevel))
	return r
}

func (r *region) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// step records a call, and returns an error if it is the one to fail.
func (r *region) step(name string) error {
	r.steps = append(r.steps, name)
	if r.afterStep != nil {
		defer r.afterStep()
	}
	if len(r.steps) == r.failingStep {
		return errInjected
	}
	return nil
}

func (r *region) Sealed() bool { return r.isSealed }

func (r *region) Wrap(b crypto.Binding, material []byte) ([]byte, error) {
	r.plaintexts = append(r.plaintexts, material)
	if err := r.step("Wrap"); err != nil {
		return nil, err
	}
	return r.ring.Wrap(b, material)
}

func (r *region) SelfCheck(b crypto.Binding, wrapped []byte) error {
	if err := r.step("SelfCheck"); err != nil {
		return err
	}
	return r.ring.SelfCheck(b, wrapped)
}

func (r *region) NewTransportKey(expected uint32) (*storepb.AddTransportKey, error) {
	if err := r.step("NewTransportKey"); err != nil {
		return nil, err
	}
	k, err := crypto.GenerateTransportKey()
	if err != nil {
		return nil, err
	}
	return &storepb.AddTransportKey{Expected: expected, Public: k.Public().Bytes(), Wrapped: []byte("wrapped")}, nil
}

func (r *region) propose(_ context.Context, c *storepb.Command) (*storepb.Result, error) {
	message := c.ProtoReflect()
	body := message.WhichOneof(message.Descriptor().Oneofs().ByName("body"))
	if r.step("propose "+string(body.Message().Name())) == nil {
		return r.apply(c)
	}
	if r.failure != nil {
		return nil, r.failure
	}
	return &storepb.Result{Code: storepb.Code_INVALID}, nil
}

func isProposal(step string) bool { return strings.HasPrefix(step, "propose ") }

func (r *region) apply(c *storepb.Command) (*storepb.Result, error) {
	id := crypto.NewKeyID()
	c.Id = id[:]
	c.Version = store.CommandVersion
	c.StampUnixMs = r.now.UnixMilli()
	c.Origin = &storepb.Origin{Node: "n1"}
	data, err := proto.Marshal(c)
	if err != nil {
		return nil, err
	}
	last, _ := r.Store.Applied()
	results, err := r.Store.Apply([]store.Entry{{Index: last + 1, Term: 1, Data: data}})
	if err != nil {
		return nil, err
	}
	return results[0], nil
}

func (r *region) mustApply(c *storepb.Command) {
	r.t.Helper()
	result, err := r.apply(c)
	r.check(err)
	if result.Code != storepb.Code_OK {
		r.t.Fatalf("a command of the set-up returned %v, want OK", result)
	}
}

// advance moves the clock, and applies a command so that the state's timestamp is recent.
func (r *region) advance(d time.Duration) {
	r.now = r.now.Add(d)
	r.mustApply(&storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}})
}

func (r *region) runDue() error {
	_, err := r.RunDue(r.now, true)
	return err
}

// readKey returns the key that the set-up has created.
func (r *region) readKey() (*store.Key, error) {
	return store.FromView(r.Store, func(v *store.View) (*store.Key, error) { return v.Key(r.key) })
}

// newVersion returns a new version of the region's key.
func (r *region) newVersion() keys.NewVersion {
	binding := crypto.MaterialBinding("r1", r.key, crypto.NewVersionID(), crypto.AlgorithmXAES256GCM)
	wrapped, err := r.ring.Wrap(binding, crypto.NewMaterial(binding.Algorithm))
	r.check(err)
	return keys.NewVersion{Place: binding, Wrapped: wrapped}
}

func (r *region) createKey(rotation time.Duration) {
	version := r.newVersion()
	r.mustApply(&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
		KeyId:              r.key[:],
		VersionId:          version.Place.VersionID[:],
		Algorithm:          uint32(version.Place.Algorithm),
		Wrapped:            version.Wrapped,
		Creator:            "1",
		RotationIntervalMs: rotation.Milliseconds(),
	}}})
}

// abandonRotation creates a key with a pending version, which the leader has seen for as long as the write timeout.
func (r *region) abandonRotation(version keys.NewVersion) {
	r.createKey(0)
	k, err := r.readKey()
	r.check(err)
	r.mustApply(keys.AddVersion(k, version))
	r.check(r.runDue())
	r.since += writeTimeout
}

func (r *region) makeRotationDue() {
	r.createKey(30 * day)
	r.advance(30 * day)
}

func (r *region) makeExpiryDue() {
	r.mustApply(&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
		KeyId:   r.key[:],
		Origin:  "EXTERNAL",
		Creator: "1",
	}}})
	version := r.newVersion()
	r.mustApply(&storepb.Command{Body: &storepb.Command_ImportKeyMaterial{ImportKeyMaterial: &storepb.ImportKeyMaterial{
		KeyId:       r.key[:],
		VersionId:   version.Place.VersionID[:],
		Algorithm:   uint32(version.Place.Algorithm),
		Wrapped:     version.Wrapped,
		Fingerprint: []byte("fingerprint"),
		ExpiresMs:   r.now.Add(day).UnixMilli(),
	}}})
	r.advance(day)
}

func (r *region) makeDeletionDue() {
	r.createKey(0)
	deletion := &storepb.ScheduleKeyDeletion{KeyId: r.key[:], Days: 7}
	r.mustApply(&storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{ScheduleKeyDeletion: deletion}})
	r.advance(7 * day)
}

func (r *region) makePurgeDue() {
	r.makeDeletionDue()
	r.check(r.runDue())
	r.advance(store.UndeleteWindow)
}
