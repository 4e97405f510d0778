package replicate

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/base/wait"
	"meridian/cluster/keys"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
)

// region is a simulated region with a real store and a real keyring. It models two nodes. The fast node applies a
// command as soon as it is committed, and serves all reads of the Service. The slow node applies it only just before
// Propose returns.
//
// A restore makes a new region with the same name, so that the former nodes can keep running.
type region struct {
	*crypto.Keyring
	*Service
	w            *world
	name         string
	skew         time.Duration
	transportKey *crypto.TransportKey
	store        *store.Store
	ctx          context.Context // done once the region's nodes have stopped
	stop         context.CancelFunc

	sealed, exportOff atomic.Bool
	// If diskLow is set, the region neither stores key versions from other regions, nor makes such a version primary.
	diskLow atomic.Bool

	// The remaining fields are guarded by w.mu.
	rng        *mathrand.Rand
	fast, slow nodeState
	lag        time.Duration          // an extra delay before the lagging node applies a command
	onPropose  func(*storepb.Command) // runs before a command enters the log, and may block
	syncer     *Syncer                // nil while the region has no leader
	endTerm    context.CancelFunc
	largest    int // the size of the largest command
}

// nodeState is the state, on one node, of the keys that the simulation tracks.
type nodeState struct {
	index uint64
	keys  map[crypto.KeyID]*keyState
}

// keyState is a key with its unwrapped material.
type keyState struct {
	*store.Key
	material map[crypto.VersionID]string
}

// newRegion opens an empty store. The caller must fill it.
func (w *world) newRegion(name string, ring *crypto.Keyring, transportKey *crypto.TransportKey) *region {
	r := &region{Keyring: ring, w: w, name: name, transportKey: transportKey}
	w.locked(func() {
		w.opened++
		r.rng = w.newRand(fmt.Sprint("region", w.opened))
		r.skew = w.skews[name]
		path := filepath.Join(w.dir, fmt.Sprint(w.opened), "state.db")
		r.store = must.Get(store.Open(store.Config{Path: path, InitialMmapSize: 64 << 20}))
	})
	w.t.Cleanup(func() { must.Do(r.store.Close()) })
	r.ctx, r.stop = context.WithCancel(w.ctx)
	r.Service = New(Config{
		RegionID:       name,
		Account:        "1234567890123456",
		Region:         r,
		Transport:      endpoint{r},
		ExportKeys:     func() bool { return !r.exportOff.Load() },
		RecordTransfer: r.recordTransfer,
		Now:            r.now,
	})
	return r
}

// initialize writes the first commands of a new region into its empty store.
func (r *region) initialize() {
	initial := testcmd.InitRegion(store.FloorLevel).GetInitRegion()
	initial.ClusterId = randomID()
	initial.DataEpoch = randomID()
	initial.Region = r.name
	initial.Account = r.cfg.Account
	r.mustApply(initial)
	wrapped := must.Get(r.Wrap(store.TransportBinding(r.name, 1), must.Get(r.transportKey.Marshal())))
	r.mustApply(&storepb.AddTransportKey{Public: r.transportKey.Public().Bytes(), Wrapped: wrapped})
}

func randomID() []byte {
	id := make([]byte, 16)
	rand.Read(id)
	return id
}

func (r *region) now() time.Time { return time.Now().Add(r.skew + time.Duration(r.w.skipped.Load())) }

func (r *region) recordTransfer(peer string, versions []VersionRef) error {
	r.w.locked(func() {
		for _, v := range versions {
			r.w.audited[transfer{peer, v}] = true
		}
	})
	return nil
}

func (r *region) Unwrap(b crypto.Binding, wrapped []byte) (crypto.Secret, error) {
	if r.sealed.Load() {
		return nil, keys.ErrSealed
	}
	return r.Keyring.Unwrap(b, wrapped)
}

func (r *region) TransportKey(v *store.View, version uint32) (*crypto.TransportKey, error) {
	_, err := v.TransportKey(version)
	return r.transportKey, err
}

func (r *region) Read(ctx context.Context, f func(*store.View) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	v, err := r.store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	return f(v)
}

var errDiskLow = &ResponseError{Err: errors.New("status 503"), Message: "the disk is nearly full"}

// Propose applies a command after a delay, and returns once the region's lagging node has applied it too. As in Raft,
// the command is still applied if the caller's context ends.
func (r *region) Propose(ctx context.Context, c *storepb.Command) (*storepb.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if r.diskLow.Load() && (len(c.GetSyncReplicas().GetVersions()) > 0 || c.GetSwitchPrimary() != nil) {
		return nil, errDiskLow
	}
	var commit, lag time.Duration
	var onPropose func(*storepb.Command)
	r.w.locked(func() {
		commit = r.w.faults.delay(r.rng)
		lag = r.w.faults.delay(r.rng) + r.lag
		onPropose = r.onPropose
	})
	done := make(chan *storepb.Result, 1)
	r.w.running.Go(func() {
		if onPropose != nil {
			onPropose(c)
		}
		if wait.Sleep(r.ctx, commit, nil) != nil {
			return
		}
		result, state := r.commit(c)
		if wait.Sleep(r.ctx, lag, nil) == nil {
			r.release(state)
			done <- result
		}
	})
	select {
	case result := <-done:
		return result, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-r.ctx.Done():
		return nil, r.ctx.Err()
	}
}

// commit applies a command on the region's up-to-date node, and checks the simulation's invariants.
func (r *region) commit(c *storepb.Command) (*storepb.Result, nodeState) {
	r.w.mu.Lock()
	defer r.w.mu.Unlock()
	c = &storepb.Command{Version: store.CommandVersion, Id: randomID(), StampUnixMs: r.now().UnixMilli(), Body: c.Body}
	data := must.Get(proto.Marshal(c))
	r.largest = max(r.largest, len(data))
	result := must.Get(r.store.Apply([]store.Entry{{Index: r.fast.index + 1, Term: 1, Data: data}}))[0]
	if enables(c) {
		r.w.enables++
	}
	before := r.fast
	r.fast = r.readState()
	r.w.checkProgress(r, before)
	r.w.checkInvariants()
	return result, r.fast
}

// release lets the region's lagging node catch up to the given state.
func (r *region) release(state nodeState) {
	r.w.locked(func() {
		if state.index > r.slow.index {
			r.slow = state
			r.w.checkInvariants()
		}
	})
}

func (r *region) readState() nodeState {
	v := must.Get(r.store.View())
	defer v.Close()
	state := nodeState{index: v.Index(), keys: map[crypto.KeyID]*keyState{}}
	for _, tracked := range r.w.keys {
		k, err := v.Key(tracked.id)
		if err == store.ErrKeyNotFound {
			continue
		}
		must.Do(err)
		// If the store's cache returns the same pointer as before, the key is unchanged.
		if old := r.fast.keys[k.ID]; old != nil && old.Key == k {
			state.keys[k.ID] = old
			continue
		}
		material := map[crypto.VersionID]string{}
		for _, version := range must.Get(v.Versions(k.ID)) {
			binding := crypto.MaterialBinding(r.name, k.ID, version.ID, version.Algorithm)
			material[version.ID] = string(must.Get(r.Keyring.Unwrap(binding, version.Wrapped)))
		}
		state.keys[k.ID] = &keyState{k, material}
	}
	return state
}

// commandOf returns the command with the given body, such as a *storepb.CreateKey.
func commandOf(body proto.Message) *storepb.Command {
	c := new(storepb.Command)
	fields := c.ProtoReflect().Descriptor().Oneofs().ByName("body").Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); field.Message() == body.ProtoReflect().Descriptor() {
			proto.Merge(c.ProtoReflect().Mutable(field).Message().Interface(), body)
		}
	}
	return c
}

// apply applies a command to both simulated nodes without delay. If the store rejects it, apply returns an error.
func (r *region) apply(body proto.Message) error {
	_, err := r.propose(r.ctx, r.proposeAtOnce, commandOf(body))
	return err
}

func (r *region) mustApply(body proto.Message) { must.Do(r.apply(body)) }

func (r *region) proposeAtOnce(_ context.Context, c *storepb.Command) (*storepb.Result, error) {
	result, state := r.commit(c)
	r.release(state)
	return result, nil
}

// elect starts a new term with a new Syncer, which runs as it does on a real leader.
func (r *region) elect() {
	r.depose()
	ctx, endTerm := context.WithCancel(r.ctx)
	syncer := r.NewSyncer()
	var phase time.Duration
	r.w.locked(func() {
		r.syncer = syncer
		r.endTerm = endTerm
		phase = time.Duration(r.rng.Int64N(int64(PollInterval)))
	})
	r.w.running.Go(func() {
		for pause := phase; wait.Sleep(ctx, pause, nil) == nil; {
			more, err := syncer.Step(ctx)
			// When the region stops, Step may return context.Canceled just before ctx itself is cancelled.
			if err != nil && ctx.Err() == nil && !errors.Is(err, context.Canceled) && !errors.Is(err, errDiskLow) {
				r.w.t.Errorf("the leader of %s fails: %v", r.name, err)
			}
			pause = PollInterval
			if more {
				pause = time.Microsecond
			}
		}
	})
}

// depose ends the leader's term, which stops the region's background replication until the next call of elect.
func (r *region) depose() {
	r.w.locked(func() {
		if r.syncer != nil {
			r.endTerm()
			r.syncer = nil
		}
	})
}

// setLimits sets the region's maximum numbers of keys, key versions and aliases. Zero means no limit.
func (r *region) setLimits(keys, versions, aliases int) {
	synctest.Wait()
	// Requests that are now asleep take this lock before they read the limits, so holding it avoids a data race.
	r.w.locked(func() {
		r.cfg.MaxKeys = keys
		r.cfg.MaxVersions = versions
		r.cfg.MaxAliases = aliases
	})
}

// key returns the key as the region's up-to-date node has it, or nil.
func (r *region) key(k *trackedKey) (state *keyState) {
	r.w.locked(func() { state = r.fast.keys[k.id] })
	return state
}

func (r *region) status() Status {
	var syncer *Syncer
	r.w.locked(func() { syncer = r.syncer })
	return syncer.Status()
}

// backup returns a copy of the region's state.
func (r *region) backup() []byte {
	var copied bytes.Buffer
	v := must.Get(r.store.Snapshot())
	defer v.Close()
	must.Do(v.Persist(&copied))
	return copied.Bytes()
}

// revocations returns the region's revocation list, which it keeps beside its backups.
func (r *region) revocations() []store.KeyRevocation {
	return must.Get(store.FromView(r.store, (*store.View).KeyRevocations))
}

// restore replaces the region with one that starts from a backup, and applies the given revocations, if any. The new
// region has no replication links to other regions. The former nodes get no more requests, but keep running until the
// caller stops them.
func (r *region) restore(backup []byte, list []store.KeyRevocation) *region {
	w := r.w
	restored := w.newRegion(r.name, r.Keyring, r.transportKey)
	must.Do(restored.store.Restore(bytes.NewReader(backup)))
	index, _ := restored.store.Applied()
	must.Do(restored.store.ForceNewCluster(&store.NewClusterConfig{
		DataEpoch:   randomID(),
		Index:       index + 1,
		Term:        1,
		At:          r.now(),
		Roster:      new(storepb.Roster),
		Withdrawals: list,
	}))
	w.locked(func() {
		w.logf("%s is restored to index %d, with a list of %d keys", r.name, index, len(list))
		restored.fast = restored.readState()
		restored.slow = restored.fast
		w.regions[r.name] = restored
		for _, k := range w.keys {
			k.forget(r.name)
		}
	})
	restored.elect()
	return restored
}

// versions returns the ids of the key's versions, sorted.
func (k *keyState) versions() []crypto.VersionID {
	return slices.SortedFunc(maps.Keys(k.material), func(a, b crypto.VersionID) int {
		return bytes.Compare(a[:], b[:])
	})
}
