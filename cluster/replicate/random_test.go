package replicate

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

var seeds = flag.Uint64("replicate.seeds", 1, "the number of random schedules of each mix")

// mix selects the optional events of a random test run. Every run also adds and removes replicas, rotates keys, and
// changes the keys' state in all regions.
type mix struct {
	name                 string
	promotions, restores bool
	outages              bool // a region declares all others lost, disables or deletes a key, and adds one back
	rejection            bool // region b rejects all requests about one extra key, including its deletion
}

var mixes = []mix{
	{name: "network"},
	{name: "rejection", rejection: true},
	{name: "promotions", promotions: true},
	{name: "restores", promotions: true, restores: true},
	{name: "outages", promotions: true, outages: true},
}

// TestRandomSchedules runs random concurrent operations on a faulty network, then ends the faults and checks that the
// regions converge. To repeat one run, pass -run TestRandomSchedules/MIX/SEED$, and raise the number of seeds so that
// it includes SEED. The repeat may still differ, because two events at the same instant can happen in either order.
func TestRandomSchedules(t *testing.T) {
	tier.Slow(t)
	for _, mix := range mixes {
		for seed := range *seeds {
			t.Run(fmt.Sprint(mix.name, "/", seed), func(t *testing.T) {
				simulate(t, seed, func(w *world) {
					run := &randomRun{world: w, mix: mix, rng: w.newRand(mix.name), backups: map[string][][]byte{}}
					run.start()
					for range 120 {
						run.step()
						time.Sleep(time.Duration(run.rng.ExpFloat64() * float64(time.Second)))
					}
					if mix.rejection {
						run.revokeDuringCut()
					}
					run.heal()
				})
			})
		}
	}
}

type randomRun struct {
	*world
	mix        mix
	rng        *rand.Rand
	backups    map[string][][]byte
	operations sync.WaitGroup
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

func (run *randomRun) start() {
	names := []string{"a", "b", "c", "d"}[:3+run.rng.IntN(2)]
	maxSkew := pick(run.rng, []time.Duration{time.Millisecond, 10 * time.Second})
	for _, name := range names {
		run.locked(func() { run.skews[name] = time.Duration(run.rng.Int64N(int64(maxSkew))) })
		run.addRegion(name)
	}
	a := run.region("a")
	for _, kind := range []keyKind{symmetric, pick(run.rng, []keyKind{asymmetric, asymmetric, imported})} {
		a.createKey(kind)
	}
	for _, r := range run.all() {
		run.backups[r.name] = append(run.backups[r.name], r.backup())
	}
	for _, k := range run.keys {
		run.ok(a.addReplica(k, run.region("b")))
	}
	if run.mix.rejection {
		rejected := a.addKeys(1, run.region("b"))
		run.region("b").rejectKeys(rejected...)
		// When region b rejects the key's deletion, region a retries it in a request without the key's aliases. Give
		// the key an alias, because otherwise there is no such retry.
		a.mustApply(&storepb.CreateAlias{Name: "alias/rejected", KeyId: rejected[0][:]})
		a.startGlobalChanges(destroy, rejected...)
	}
	level := pick(run.rng, []float64{0.02, 0.05, 0.15})
	run.locked(func() { run.faults = faults{loss: level, duplicate: 2 * level, stall: level / 2} })
}

// step causes one fault, or starts one operation.
func (run *randomRun) step() {
	r := pick(run.rng, run.all())
	switch n := run.rng.IntN(100); {
	case n < 3:
		run.cut(r)
	case n < 5:
		run.cut(r, pick(run.rng, r.peers()))
	case n < 15:
		run.reconnect()
	case n < 20:
		r.elect()
	case n < 25:
		run.locked(func() { run.replay(pick(run.rng, run.sent), 0) })
	case n < 28 && run.mix.restores:
		run.backups[r.name] = append(run.backups[r.name], r.backup())
	case n < 31 && run.mix.restores:
		var list []store.KeyRevocation
		if run.rng.IntN(2) == 0 {
			list = r.revocations()
		}
		r.stop()
		r.restore(pick(run.rng, run.backups[r.name]), list).linkAll()
	default:
		operation := run.chooseOperation(r)
		run.operations.Go(func() { _ = operation() }) // it may fail, and the invariants must hold even so
	}
}

// chooseOperation returns a random operation on a random key. The operation runs in the given region, or in one that
// considers itself the key's primary region.
func (run *randomRun) chooseOperation(r *region) func() error {
	k := pick(run.rng, run.keys)
	if r.key(k) == nil {
		return func() error { return nil }
	}
	primary := r
	if primaries := run.primaries(k); len(primaries) > 0 {
		primary = pick(run.rng, primaries)
	}
	target := pick(run.rng, primary.peers())
	if run.mix.outages && run.rng.IntN(8) == 0 {
		return run.chooseOutage(k, r)
	}
	switch n := run.rng.IntN(100); {
	case n < 6 && run.mix.promotions:
		return func() error { return r.promote(k) }
	case n < 9 && run.mix.promotions:
		return func() error { return r.promoteHere(k) }
	case n < 12 && run.mix.promotions:
		lost := pick(run.rng, r.peers()).name
		return func() error { return r.promote(k, lost) }
	case n < 20 && run.mix.promotions:
		return func() error { return primary.addReturningReplica(k, target) }
	case n < 38:
		return func() error { return primary.addReplica(k, target) }
	case n < 45:
		return func() error { return primary.removeReplica(k, target) }
	case n < 62:
		return func() error {
			_, err := primary.rotate(k)
			return err
		}
	case n < 70:
		return func() error {
			_, err := primary.startRotation(k)
			return err
		}
	case n < 92:
		order := pick(run.rng,
			[]*storepb.GiveOrder{enable, enable, enable, undelete, undelete, disable, disable, destroy})
		return func() error {
			_, err := primary.changeEverywhere(k, order)
			return err
		}
	case n < 94:
		return func() error { return r.apply(&storepb.DisableKey{KeyId: k.id[:]}) }
	case n < 96:
		return func() error { return r.apply(&storepb.CancelKeyDeletion{KeyId: k.id[:]}) }
	}
	return func() error { return r.apply(&storepb.EnableKey{KeyId: k.id[:]}) }
}

// chooseOutage returns an operation in which one region (the survivor) declares all others lost, disables or deletes
// the key, and then adds one of the lost regions back as a replica.
func (run *randomRun) chooseOutage(k *trackedKey, survivor *region) func() error {
	revoke := pick(run.rng, revocations).revoke
	returning := pick(run.rng, survivor.peers())
	var lost []string
	for _, peer := range survivor.peers() {
		lost = append(lost, peer.name)
	}
	return func() error {
		if err := survivor.promote(k, lost...); err != nil {
			return err
		}
		if err := revoke(survivor, k); err != nil {
			return err
		}
		return survivor.addReturningReplica(k, returning)
	}
}

func (w *world) holders(k *trackedKey) []*region {
	return slices.DeleteFunc(w.all(), func(r *region) bool { return r.key(k) == nil })
}

func (w *world) primaries(k *trackedKey) []*region {
	return slices.DeleteFunc(w.holders(k), func(r *region) bool {
		return !replica.IsPrimary(r.key(k).Replication, r.name)
	})
}

// revokeDuringCut deletes each of the run's keys in all its regions, while region b is cut off. Region a must then
// retry these deletions together with the deletion of the extra key that region b always rejects (see mix.rejection).
func (run *randomRun) revokeDuringCut() {
	run.operations.Wait()
	run.cut(run.region("b"))
	for _, k := range run.keys {
		run.region("a").startGlobalChanges(destroy, k.id)
	}
	time.Sleep(batchTimeout)
}

// heal ends the faults, and checks that the regions converge without losing a key version. If no replica was promoted
// to primary during the run, they must converge by themselves. Otherwise a key may have several primary regions, and
// heal first reduces them to one, as the alerts would advise an operator to do.
func (run *randomRun) heal() {
	run.locked(func() { run.faults = faults{} })
	run.reconnect()
	run.operations.Wait()
	time.Sleep(retryTime)
	primaries := map[*trackedKey]*region{}
	for _, k := range run.keys {
		primaries[k] = run.region("a")
		if run.mix.promotions {
			primaries[k] = run.merge(k)
		} else if state := primaries[k].key(k); !replica.IsShared(state.Replication, "a") &&
			!state.NextVersion.IsZero() {
			// The simulation does not run the job that finishes the rotation of a key without replicas.
			primaries[k].mustApply(&storepb.SwitchPrimary{KeyId: k.id[:], VersionId: state.NextVersion[:]})
		}
	}
	if run.mix.promotions {
		time.Sleep(retryTime)
	}
	for k, primary := range primaries {
		run.requireConverged(k, primary)
	}
	if run.mix.rejection {
		run.requireProblem(run.region("a"), "b", protocol.ReplicaRefused, unknownSpec)
	}
}

// merge picks one region as the key's primary region, and makes all others its replicas. As long as a replica's key
// versions differ from the primary's, it then promotes that replica. It returns the final primary region.
func (run *randomRun) merge(k *trackedKey) *region {
	holders := run.holders(k)
	primary := slices.MaxFunc(holders, func(a, b *region) int {
		x := a.key(k)
		y := b.key(k)
		return cmp.Or(cmp.Compare(x.Replication.GetRevision(), y.Replication.GetRevision()),
			cmp.Compare(x.Versions, y.Versions))
	})
	for _, r := range holders {
		if r.key(k).State == store.PendingDeletion {
			r.mustApply(&storepb.CancelKeyDeletion{KeyId: k.id[:]})
		}
	}
	for _, r := range holders {
		if r != primary {
			run.ok(r.follow(k, primary))
		}
	}
	time.Sleep(retryTime) // Let messages from former primary regions arrive before the promotion.
	run.ok(primary.promote(k))
	// enableEverywhere enables the key in all regions, by deleting and then undeleting it. That overrides any change of
	// the key's state that a former primary region has requested.
	enableEverywhere := func() {
		for _, change := range []*storepb.GiveOrder{destroy, undelete} {
			_, err := primary.changeEverywhere(k, change)
			run.ok(err)
		}
	}
	enableEverywhere()
	for _, r := range primary.peers() {
		run.ok(primary.addReplica(k, r))
	}
	enableEverywhere()
	for range 2 * len(holders) {
		time.Sleep(maxRetryDelay + time.Second)
		ahead := slices.DeleteFunc(slices.Clone(holders), func(r *region) bool {
			return maps.Equal(r.key(k).material, primary.key(k).material) &&
				slices.Equal(r.key(k).inUse(), primary.key(k).inUse())
		})
		if len(ahead) == 0 {
			break
		}
		primary = slices.MaxFunc(ahead, func(a, b *region) int {
			return cmp.Compare(a.key(k).Versions, b.key(k).Versions)
		})
		run.ok(primary.promote(k))
	}
	return primary
}
