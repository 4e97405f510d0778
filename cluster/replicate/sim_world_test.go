package replicate

// The simulation runs real stores, keyrings, Services and Syncers on a simulated clock and a simulated network. It
// checks the invariants of package replica after every command; see sim_invariants_test.go.

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

// retryTime is long enough for a leader to retry a replication request twice. It is shorter than the interval at which
// the leader compares its keys with their replicas.
const retryTime = 2*maxRetryDelay + 2*attemptTimeout

// world is a set of regions with the network between them.
type world struct {
	t       *testing.T
	seed    uint64
	dir     string
	start   time.Time
	ctx     context.Context
	running sync.WaitGroup
	skipped atomic.Int64 // how far the test has moved all regions' clocks forward

	mu        sync.Mutex
	regions   map[string]*region
	skews     map[string]time.Duration
	opened    int
	enables   int // the number of applied commands that can put a key back into use
	keys      []*trackedKey
	faults    faults
	cuts      map[[2]string]bool
	linkRands map[string]*rand.Rand
	intercept func(message) (Reply, error)
	sent      []message
	events    []string
	violated  map[string]bool
	audited   map[transfer]bool
	// rejects lists keys for each region. The region rejects every request that includes one of them.
	rejects map[string]map[crypto.KeyID]bool
}

// transfer is an audit record of key material that was sent.
type transfer struct {
	to      string
	version VersionRef
}

// simulate runs a test on a simulated clock and network, to which the test adds its regions. If the test fails,
// simulate prints the recorded events.
func simulate(t *testing.T, seed uint64, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		w := &world{
			t:         t,
			seed:      seed,
			dir:       memdir.New(t),
			start:     time.Now(),
			ctx:       ctx,
			regions:   map[string]*region{},
			skews:     map[string]time.Duration{},
			cuts:      map[[2]string]bool{},
			linkRands: map[string]*rand.Rand{},
			violated:  map[string]bool{},
			audited:   map[transfer]bool{},
			rejects:   map[string]map[crypto.KeyID]bool{},
		}
		defer func() {
			stop()
			w.running.Wait()
			if t.Failed() {
				t.Logf("events:\n%s", strings.Join(w.events, "\n"))
			}
		}()
		test(w)
	})
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

func (w *world) newRand(name string) *rand.Rand {
	return rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, w.seed, name))))
}

// logf records an event. The caller must hold the mutex.
func (w *world) logf(format string, args ...any) {
	w.events = append(w.events, fmt.Sprintf("%9.3f ", time.Since(w.start).Seconds())+fmt.Sprintf(format, args...))
}

// addRegion starts a region, and links it with all others.
func (w *world) addRegion(name string) *region {
	ring := must.Get(crypto.GenerateKeyring())
	w.t.Cleanup(ring.Close)
	r := w.newRegion(name, ring, must.Get(crypto.GenerateTransportKey()))
	r.initialize()
	w.locked(func() { w.regions[name] = r })
	r.linkAll()
	r.elect()
	return r
}

func (w *world) region(name string) (r *region) {
	w.locked(func() { r = w.regions[name] })
	return r
}

// all returns the regions, sorted by name.
func (w *world) all() (all []*region) {
	w.locked(func() {
		for _, name := range slices.Sorted(maps.Keys(w.regions)) {
			all = append(all, w.regions[name])
		}
	})
	return all
}

func (r *region) peers() []*region {
	return slices.DeleteFunc(r.w.all(), func(other *region) bool { return other.name == r.name })
}

func (r *region) linkAll() {
	for _, peer := range r.peers() {
		peer.linkTo(r, r.linkTo(peer, nil))
	}
}

func (r *region) linkTo(peer *region, invitation []byte) []byte {
	public := peer.transportKey.Public()
	pin := public.Fingerprint()
	r.mustApply(&storepb.TrustRegion{Region: &storepb.TrustedRegion{Id: peer.name, TransportKey: pin[:]}, Limit: 16})
	request := LinkRequest{Peer: peer.name, TransportKey: public, TransportVersion: 1, Invitation: invitation}
	return must.Get(r.Link(r.ctx, request, r.proposeAtOnce))
}

// keyKind distinguishes the kinds of keys that replicate differently.
type keyKind string

const (
	symmetric  keyKind = "symmetric"
	asymmetric keyKind = "asymmetric"
	imported   keyKind = "imported"
)

func (kind keyKind) algorithm() crypto.Algorithm {
	if kind == asymmetric {
		return crypto.AlgorithmECP256
	}
	return crypto.AlgorithmXAES256GCM
}

func (kind keyKind) newMaterial() crypto.Secret {
	if kind == asymmetric {
		return must.Get(must.Get(crypto.GenerateKey(kind.algorithm())).Marshal())
	}
	return crypto.NewMaterial(kind.algorithm())
}

// createKey creates a key with material, for which the simulation checks the invariants.
func (r *region) createKey(kind keyKind) *trackedKey {
	k := newTrackedKey(kind)
	r.w.locked(func() {
		k.id[0] = byte(len(r.w.keys)) // makes the order repeatable, because replication sends keys sorted by id
		k.name = fmt.Sprint(kind, len(r.w.keys))
		r.w.keys = append(r.w.keys, k)
	})
	r.storeKey(k.id, kind)
	return k
}

func (r *region) storeKey(id crypto.KeyID, kind keyKind) {
	version := crypto.NewVersionID()
	if kind == imported {
		r.mustApply(&storepb.CreateKey{KeyId: id[:], Origin: replica.OriginExternal})
		must.Do(r.importMaterial(id, version, kind.newMaterial()))
		return
	}
	wrapped := must.Get(r.Wrap(crypto.MaterialBinding(r.name, id, version, kind.algorithm()), kind.newMaterial()))
	c := &storepb.CreateKey{KeyId: id[:], VersionId: version[:], Algorithm: uint32(kind.algorithm()), Wrapped: wrapped}
	if kind == asymmetric {
		c.Spec = "EC_P256"
		c.Usage = "SIGN/VERIFY"
	}
	r.mustApply(c)
}

func (r *region) importMaterial(id crypto.KeyID, version crypto.VersionID, material []byte) error {
	binding := crypto.MaterialBinding(r.name, id, version, imported.algorithm())
	return r.apply(&storepb.ImportKeyMaterial{
		KeyId:       id[:],
		VersionId:   version[:],
		Algorithm:   uint32(binding.Algorithm),
		Wrapped:     must.Get(r.Wrap(binding, material)),
		Fingerprint: must.Get(r.Fingerprint(binding, material)),
	})
}

// record logs the start of an operation. The returned function logs its result, and returns the same error.
func (r *region) record(k *trackedKey, format string, args ...any) func(error) error {
	what := fmt.Sprintf("%s: %s: %s", r.name, k.name, fmt.Sprintf(format, args...))
	r.w.locked(func() { r.w.logf("%s ...", what) })
	return func(err error) error {
		r.w.locked(func() {
			r.w.logf("%s: error %v", what, err)
			r.w.checkInvariants()
		})
		return err
	}
}

// addReplica simulates "meridian key replica add".
func (r *region) addReplica(k *trackedKey, target *region) error {
	done := r.record(k, "add %s", target.name)
	var finish func(confirmed bool)
	var checkReturn func()
	r.w.locked(func() {
		finish = k.beginAdd(r, target.name)
		checkReturn = r.w.beginReturn(k, r, target.name)
	})
	_, err := r.Add(r.ctx, AddRequest{Key: k.id, Region: target.name}, r.Propose)
	r.w.locked(func() {
		finish(err == nil)
		if err == nil {
			checkReturn()
		}
	})
	return done(err)
}

// addReturningReplica simulates "meridian key replica add --take-over". If the target region already has the key, the
// target first accepts this region as the key's primary region. The target is then added as a replica.
func (r *region) addReturningReplica(k *trackedKey, target *region) error {
	if target.key(k) != nil {
		if err := target.follow(k, r); err != nil {
			return err
		}
	}
	return r.addReplica(k, target)
}

// removeReplica simulates "meridian key replica remove".
func (r *region) removeReplica(k *trackedKey, target *region) error {
	done := r.record(k, "remove %s", target.name)
	var finish func(known bool)
	r.w.locked(func() { finish = k.beginRemove(r, target.name) })
	_, err := r.Remove(r.ctx, k.id, target.name, r.Propose)
	r.w.locked(func() { finish(err == nil) })
	return done(err)
}

func (r *region) follow(k *trackedKey, primary *region) error {
	done := r.record(k, "follow %s", primary.name)
	return done(r.Follow(r.ctx, k.id, primary.name, r.Propose))
}

// promoteHere makes this region the key's primary region, without telling the key's other regions.
func (r *region) promoteHere(k *trackedKey, lost ...string) error {
	done := r.record(k, "promote, lost %v", lost)
	return done(r.Promote(r.ctx, k.id, lost, false, r.Propose))
}

// promote simulates "meridian key promote", which makes this region the key's primary region. It starts with a dry run.
// It then tells the key's other regions, except those given as lost, to accept the new primary region. It promotes this
// region last.
func (r *region) promote(k *trackedKey, lost ...string) error {
	if err := r.Promote(r.ctx, k.id, lost, true, r.Propose); err != nil {
		return r.record(k, "dry run of promote, lost %v", lost)(err)
	}
	for _, peer := range r.peers() {
		isListed := slices.Contains(r.key(k).Replication.GetRegions(), peer.name)
		if isListed && !slices.Contains(lost, peer.name) && peer.key(k) != nil {
			if err := peer.follow(k, r); err != nil {
				return err
			}
		}
	}
	return r.promoteHere(k, lost...)
}

func (r *region) addVersionCommand(k *store.Key, kind keyKind) *storepb.Command {
	binding := crypto.MaterialBinding(r.name, k.ID, crypto.NewVersionID(), kind.algorithm())
	return keys.AddVersion(k, keys.NewVersion{Place: binding, Wrapped: must.Get(r.Wrap(binding, kind.newMaterial()))})
}

// startRotation adds a key version, as automatic rotation does. The leader later makes it the primary version.
func (r *region) startRotation(k *trackedKey) (crypto.VersionID, error) {
	done := r.record(k, "add a version")
	c := r.addVersionCommand(r.key(k).Key, k.kind)
	_, err := r.propose(r.ctx, r.Propose, c)
	return crypto.VersionID(c.GetAddKeyVersion().VersionId), done(err)
}

// rotate simulates CreateKeyVersion: it adds a version unless one is pending, and tries to finish the rotation.
func (r *region) rotate(k *trackedKey) (version crypto.VersionID, err error) {
	version = r.key(k).NextVersion
	if version.IsZero() {
		version, err = r.startRotation(k)
	} else {
		_, err = r.Propose(r.ctx, commandOf(new(storepb.UseNonce)))
	}
	if err != nil {
		return version, err
	}
	done := r.record(k, "finish the rotation to %.8s", version)
	return version, done(r.FinishRotation(r.ctx, k.id, version, r.Propose))
}

// The changes of a key's state that the command line can make in all of the key's regions at once.
var (
	enable   = &storepb.GiveOrder{Kind: storepb.Order_ENABLE}
	disable  = &storepb.GiveOrder{Kind: storepb.Order_DISABLE}
	destroy  = &storepb.GiveOrder{Kind: storepb.Order_DELETE, Days: 7}
	undelete = &storepb.GiveOrder{Kind: storepb.Order_ENABLE, CancelDeletion: true}
)

// changeEverywhere changes a key's state in all of its regions. It returns the name of each other region with the
// result there, such as "b done, c unknown".
func (r *region) changeEverywhere(k *trackedKey, like *storepb.GiveOrder) (string, error) {
	done := r.record(k, "global change %v", like)
	before := r.w.all()
	order := &storepb.GiveOrder{KeyId: k.id[:], Kind: like.Kind, Days: like.Days, CancelDeletion: like.CancelDeletion}
	key, outcomes, err := r.Order(r.ctx, order, r.Propose)
	var results []string
	r.w.locked(func() {
		for _, o := range outcomes {
			result, _ := o.OrderResult()
			results = append(results, o.Region+" "+string(result))
			wasRestored := !slices.Contains(before, r.w.regions[o.Region])
			if result == protocol.OrderDone && like.Kind != storepb.Order_ENABLE && !wasRestored {
				k.disabledAt[o.Region] = max(k.disabledAt[o.Region], key.Replication.Order.Revision)
			}
		}
		r.w.logf("%s: %s: results %v", r.name, k.name, results)
	})
	return strings.Join(results, ", "), done(err)
}

// destroyDue deletes a key if its waiting period is over, as the leader does, and reports whether it is gone.
func (r *region) destroyDue(k *trackedKey) bool {
	r.w.locked(func() { k.forget(r.name) })
	must.Get(r.proposeAtOnce(r.ctx, commandOf(&storepb.DestroyKeys{KeyIds: [][]byte{k.id[:]}})))
	return r.key(k) == nil
}

// ok fails the test at an error.
func (w *world) ok(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// requireRejected fails the test unless err is a *RejectedError with the given text in it.
func (w *world) requireRejected(err error, text string) {
	w.t.Helper()
	if !isRejected(err) || !strings.Contains(err.Error(), text) {
		w.t.Fatalf("got the error %v, want a rejection with %q", err, text)
	}
}

// requireIncomplete fails the test unless err is an *IncompleteError with the given text in it.
func (w *world) requireIncomplete(err error, text string) {
	w.t.Helper()
	if !errors.As(err, new(*IncompleteError)) || !strings.Contains(err.Error(), text) {
		w.t.Fatalf("got the error %v, want an incomplete operation with %q", err, text)
	}
}

// require fails the test unless a condition holds.
func (w *world) require(holds bool, format string, args ...any) {
	w.t.Helper()
	if !holds {
		w.t.Fatalf(format, args...)
	}
}
