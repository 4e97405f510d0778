package replicate

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

var (
	allKinds      = []keyKind{symmetric, asymmetric, imported}
	rotatingKinds = []keyKind{symmetric, asymmetric}
)

// scene is the start of a schedule: three linked regions, and a key in a that has no replicas yet.
type scene struct {
	*world
	a, b, c *region
	k       *trackedKey
}

// schedule runs a test once for each kind of key.
func schedule(t *testing.T, kinds []keyKind, test func(*scene)) {
	for _, kind := range kinds {
		t.Run(string(kind), func(t *testing.T) {
			simulate(t, 1, func(w *world) {
				s := &scene{world: w, a: w.addRegion("a"), b: w.addRegion("b"), c: w.addRegion("c")}
				s.k = s.a.createKey(kind)
				test(s)
			})
		})
	}
}

// replicate adds replicas, and lets the leaders finish their work.
func (s *scene) replicate(regions ...*region) {
	s.t.Helper()
	for _, r := range regions {
		s.ok(s.a.add(s.k, r))
	}
	time.Sleep(time.Second)
}

func (s *scene) mustRotate(r *region) crypto.VersionID {
	s.t.Helper()
	version, err := r.rotate(s.k)
	s.ok(err)
	return version
}

// stuckRotation starts a rotation that cannot finish for the given reason.
func (s *scene) stuckRotation(r *region, reason string) crypto.VersionID {
	s.t.Helper()
	version, err := r.rotate(s.k)
	s.incomplete(err, reason)
	return version
}

func (s *scene) mustOrder(r *region, order *storepb.GiveOrder, want string) {
	s.t.Helper()
	got, err := r.order(s.k, order)
	s.ok(err)
	s.require(got == want, "the results of the order are %q, want %q", got, want)
}

func (s *scene) holds(r *region, version crypto.VersionID) bool {
	return r.key(s.k) != nil && r.key(s.k).material[version] != ""
}

func (s *scene) uses(r *region, version crypto.VersionID) bool {
	return slices.Contains(r.key(s.k).inUse(), version)
}

func (s *scene) requireUse(want bool, version crypto.VersionID, regions ...*region) {
	s.t.Helper()
	for _, r := range regions {
		s.require(s.uses(r, version) == want, "%s uses version %s: %t, want %t", r.name, version, !want, want)
	}
}

func (s *scene) requireState(r *region, want store.KeyState) {
	s.t.Helper()
	s.require(r.key(s.k) != nil && r.key(s.k).State == want, "the key in %s is %v, want %s", r.name, r.key(s.k), want)
}

func (s *scene) requireProblem(r *region, peer string, kind protocol.ReplicaProblem, text string) {
	s.t.Helper()
	status := r.status()
	found := slices.ContainsFunc(status.Problems, func(p ProblemCount) bool {
		return p.Region == peer && p.Kind == kind && strings.Contains(p.Text, text)
	})
	s.require(found, "%s reports %+v, want the problem %s in %s with %q", r.name, status, kind, peer, text)
}

// converge waits for the leaders' retries, and checks the result.
func (s *scene) converge(primary *region) {
	s.t.Helper()
	time.Sleep(retryTime)
	s.requireConverged(s.k, primary)
}

// dropSwitch loses every request that would tell a region of the switch to a version.
func (s *scene) dropSwitch() {
	s.setIntercept(func(m message) (Reply, error) {
		if len(m.decoded().Keys[0].PendingVersion) == 0 {
			return Reply{}, errNoResponse
		}
		return s.serve(m)
	})
}

// dropMaterial loses every request with key material for a region.
func (s *scene) dropMaterial(r *region) {
	s.setIntercept(func(m message) (Reply, error) {
		if m.to == r.name && len(m.decoded().SealedMaterial) > 0 {
			return Reply{}, errNoResponse
		}
		return s.serve(m)
	})
}

func TestReplicasOpenOldAndNewCiphertexts(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.a.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: s.k.id[:]})
		if s.k.kind != imported {
			s.mustRotate(s.a)
		}
		s.replicate(s.b, s.c)
		if s.k.kind != imported {
			s.requireUse(true, s.mustRotate(s.a), s.a, s.b, s.c)
		}
		s.converge(s.a)
		s.requireState(s.b, store.Enabled)
		s.require(s.c.alias("alias/payments") == s.k.id, "the alias has not followed the key")
	})
}

func (r *region) alias(name string) crypto.KeyID {
	return must(store.FromView(r.store, func(v *store.View) (crypto.KeyID, error) { return v.Alias(name) }))
}

func TestPrimaryIsLostBeforeReplicaHearsOfSwitch(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.dropSwitch()
		v2 := s.mustRotate(s.a)
		s.a.stop()
		s.setIntercept(nil)
		s.requireUse(false, v2, s.b)
		s.require(s.holds(s.b, v2), "b lacks the version")
		s.rejected(s.b.promote(s.k), "--lost a")
		s.ok(s.b.promote(s.k, "a"))
		s.mustRotate(s.b)
		s.converge(s.b)
	})
}

func TestReplicaIsCutOffDuringRotation(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.cut(s.b)
		v2 := s.stuckRotation(s.a, "cannot reach b")
		s.require(s.stuckRotation(s.a, "cannot reach b") == v2, "a retry has added a second version")
		time.Sleep(retryTime)
		s.requireUse(false, v2, s.a, s.c)
		s.requireProblem(s.a, "b", protocol.ReplicaUnreachable, "cannot reach b")
		s.require(s.a.status().PendingKeys == 1, "a does not report the pending version")
		s.reconnect()
		s.converge(s.a)
		s.requireUse(true, v2, s.a, s.b, s.c)
	})
}

// Each leader is killed a little later than the previous one, so that every step of a rotation is hit.
func TestLeaderIsKilledAtEachStepOfRotation(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		for life := time.Duration(0); life < 2*PollInterval; life += 20 * time.Millisecond {
			s.a.depose()
			version := must(s.a.startRotation(s.k))
			s.cut(s.b)
			s.a.elect()
			time.Sleep(life)
			s.a.depose()
			s.requireUse(false, version, s.a, s.c)
			s.reconnect()
			s.a.elect()
			time.Sleep(life)
			s.a.elect()
			time.Sleep(2 * time.Second)
			s.requireUse(true, version, s.a, s.b, s.c)
		}
		s.requireConverged(s.k, s.a)
	})
}

func TestAcknowledgementOfRetryWaitsForSlowNode(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		s.a.depose()
		s.setIntercept(func(m message) (Reply, error) {
			if len(m.decoded().SealedMaterial) > 0 {
				s.locked(func() { s.b.lag = time.Minute })
			}
			return s.serve(m)
		})
		v2 := s.stuckRotation(s.a, "cannot reach b")
		s.require(s.holds(s.b, v2), "the fast node of b lacks the version")
		s.stuckRotation(s.a, "cannot reach b") // this request changes nothing in b
		s.locked(func() { s.b.lag = 0 })
		s.mustRotate(s.a)
		s.requireUse(true, v2, s.a, s.b)
	})
}

func TestAcknowledgementOfOrderWaitsForSlowNode(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b)
		s.locked(func() { s.b.lag = time.Minute })
		// The request arrives twice, and the response is that to the second one, which changes nothing.
		s.setIntercept(func(m message) (Reply, error) {
			s.replay(m, 0)
			time.Sleep(time.Second)
			return s.serve(m)
		})
		s.mustOrder(s.a, disable, "b unknown")
	})
}

func TestLeaderOvertakesOperation(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		s.a.depose()
		must(s.a.startRotation(s.k))
		s.locked(func() { s.b.lag = 2 * time.Second })
		s.running.Go(func() { // b gets the material while the rotation's first request waits for the slow node
			time.Sleep(time.Second)
			s.locked(func() { s.b.lag = 0 })
			s.a.deliver(s.ctx, "b", []*snapshot{must(s.a.snapshotOf(s.ctx, s.k.id))}, modeSync)
		})
		s.requireUse(true, s.mustRotate(s.a), s.a, s.b)
	})
}

func TestRegionThatDeletesItsReplicaIsNotPromoted(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		s.b.mustApply(&storepb.ScheduleKeyDeletion{KeyId: s.k.id[:], Days: 7})
		s.rejected(s.b.promote(s.k), "pending deletion in b alone")
		s.requireConverged(s.k, s.a)
	})
}

func TestLeaderWaitsForItsOwnSlowNode(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		s.locked(func() { s.a.lag = 10 * time.Second })
		v2 := must(s.a.startRotation(s.k))
		s.converge(s.a)
		s.requireUse(true, v2, s.a, s.b)
	})
}

func TestRestoredReplicaStoresVersionBeforeUsingIt(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		backup := s.b.backup()
		v2 := s.mustRotate(s.a)
		s.b.stop()
		b := s.b.restore(backup, nil)
		b.linkAll()
		s.converge(s.a)
		s.requireUse(true, v2, b)
	})
}

func TestRegionIsAddedBetweenAcknowledgementAndSwitch(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		s.a.depose()
		var once sync.Once
		s.locked(func() {
			s.a.onPropose = func(c *storepb.Command) {
				if c.GetSwitchPrimary() == nil {
					return
				}
				once.Do(func() {
					s.cut(s.c)
					s.a.mustApply(&storepb.AddReplica{KeyId: s.k.id[:], Region: "c"})
				})
			}
		})
		v2 := s.stuckRotation(s.a, "cannot reach c")
		s.requireUse(false, v2, s.a, s.b)
		s.reconnect()
		s.a.elect()
		s.converge(s.a)
		s.requireUse(true, v2, s.a, s.b, s.c)
	})
}

// The new primary region abandons the version, and the switch of the former one is applied only afterwards.
func TestFormerPrimaryDoesNotSwitch(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.a.depose()
		proposed := make(chan bool)
		resume := make(chan bool)
		s.locked(func() {
			s.a.onPropose = func(c *storepb.Command) {
				if c.GetSwitchPrimary() != nil {
					proposed <- true
					<-resume
				}
			}
		})
		var rotation sync.WaitGroup
		var v2 crypto.VersionID
		var err error
		rotation.Go(func() { v2, err = s.a.rotate(s.k) })
		<-proposed
		s.b.depose()
		s.ok(s.b.promote(s.k))
		s.b.mustApply(&storepb.RemoveReplica{KeyId: s.k.id[:], Region: "c"})
		close(resume)
		rotation.Wait()
		s.incomplete(err, "no longer the key's primary region")
		s.requireUse(false, v2, s.a)
	})
}

func TestRemovalAbandonsPendingVersion(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.dropMaterial(s.b)
		v2 := s.stuckRotation(s.a, "cannot reach b")
		s.require(s.holds(s.c, v2), "c lacks the pending version")
		s.ok(s.a.remove(s.k, s.c))
		s.setIntercept(nil)
		s.converge(s.a)
		s.requireUse(false, v2, s.a, s.b, s.c)
		v3 := s.mustRotate(s.a)
		time.Sleep(retryTime)
		s.require(v3 != v2 && !s.holds(s.c, v3), "the removed region has the new version")
	})
}

// A replica that cannot take the primary region's versions into use yet must still drop an abandoned pending version.
func TestIncompleteReplicaAbandonsPendingVersion(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b, s.c)
		s.dropMaterial(s.c)
		s.stuckRotation(s.a, "cannot reach c")
		backup := s.b.backup()
		s.ok(s.a.remove(s.k, s.c))
		s.mustRotate(s.a)
		s.b.stop()
		b := s.b.restore(backup, nil)
		s.dropMaterial(b)
		b.linkAll()
		time.Sleep(retryTime)
		s.require(len(b.key(s.k).Replication.Regions) == 2, "b has not heard of the removal")
		s.require(b.key(s.k).NextVersion.IsZero(), "b would switch to the abandoned version if it were promoted")
	})
}

func TestOldPrimaryReturnsAfterPromotion(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.cut(s.a)
		s.ok(s.b.promote(s.k, "a"))
		v2 := s.mustRotate(s.b)
		s.reconnect()
		stray := s.stuckRotation(s.a, "primary region is b")
		s.mustOrder(s.a, disable, "b refused, c refused")
		s.requireState(s.b, store.Enabled)
		s.rejected(s.b.add(s.k, s.a), "--take-over")
		s.ok(s.b.takeOver(s.k, s.a))
		s.requireUse(true, v2, s.a)
		s.requireUse(false, stray, s.a)
		time.Sleep(time.Second)
		s.requireProblem(s.b, "a", protocol.ReplicaRefused, "later order")
		s.mustOrder(s.b, enable, "a done, c done")
		time.Sleep(time.Second)
		s.requireProblem(s.b, "a", protocol.ReplicaExtraVersion, "promote it")
		s.ok(s.a.promote(s.k))
		s.converge(s.a)
	})
}

// promoteBoth promotes b and c at the same moment.
func (s *scene) promoteBoth() {
	s.t.Helper()
	s.locked(func() {
		s.b.onPropose = func(*storepb.Command) { time.Sleep(time.Second) }
		s.c.onPropose = s.b.onPropose
	})
	var errB, errC error
	var wg sync.WaitGroup
	wg.Go(func() { errB = s.b.promoteHere(s.k) })
	wg.Go(func() { errC = s.c.promoteHere(s.k) })
	wg.Wait()
	s.ok(errB)
	s.ok(errC)
	s.locked(func() {
		s.b.onPropose = nil
		s.c.onPropose = nil
	})
}

func TestTwoRegionsArePromotedAtOnce(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.ok(s.a.follow(s.k, s.b))
		s.promoteBoth()
		s.requireUse(false, s.stuckRotation(s.b, "meridian key promote"), s.a, s.b)
		version := s.stuckRotation(s.c, "meridian key promote")
		s.requireProblem(s.b, "c", protocol.ReplicaOtherPrimary, "promote")
		s.rejected(s.b.promote(s.k), "c has seen a later change")
		s.ok(s.c.promote(s.k))
		time.Sleep(retryTime)
		s.requireUse(true, version, s.a, s.b, s.c)
		s.ok(s.b.promote(s.k)) // b has a version that c lacks
		s.converge(s.b)
	})
}

func TestOrdersOfTwoPrimariesHaveSameRevision(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b, s.c)
		s.cut(s.b)
		s.b.mustApply(&storepb.SetPrimaryRegion{KeyId: s.k.id[:], Region: "b", Revision: s.b.key(s.k).Replication.Revision})
		time.Sleep(time.Second)
		s.a.mustApply(&storepb.GiveOrder{KeyId: s.k.id[:], Kind: storepb.Order_ENABLE})
		s.b.mustApply(&storepb.GiveOrder{KeyId: s.k.id[:], Kind: storepb.Order_DISABLE})
		time.Sleep(time.Second)
		s.ok(s.a.follow(s.k, s.b))
		s.ok(s.c.follow(s.k, s.b))
		s.reconnect()
		s.converge(s.b)
		s.requireState(s.c, store.Disabled)
	})
}

func TestRegionsRemoveEachOtherAndBothRotate(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		s.cut(s.a)
		s.ok(s.a.remove(s.k, s.b))
		s.ok(s.b.promote(s.k, "a"))
		inA := s.mustRotate(s.a)
		inB := s.mustRotate(s.b)
		s.reconnect()
		s.ok(s.b.takeOver(s.k, s.a))
		time.Sleep(time.Second)
		s.requireProblem(s.b, "a", protocol.ReplicaExtraVersion, "promote it")
		s.ok(s.a.promote(s.k))
		time.Sleep(time.Second)
		s.ok(s.b.promote(s.k))
		s.converge(s.b)
		s.require(s.holds(s.b, inA) && s.holds(s.a, inB), "the versions were not merged")
	})
}

func TestPrimaryIsRestoredFromOldBackup(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		backup := s.a.backup()
		v2 := s.mustRotate(s.a)
		later := s.a.createKey(s.k.kind)
		s.ok(s.a.add(later, s.b))
		s.a.stop()
		a := s.a.restore(backup, nil)
		_, err := a.rotate(s.k)
		s.rejected(err, "no primary region")
		a.linkAll()
		s.takeSent()
		time.Sleep(retryTime)
		for _, m := range s.takeSent() {
			s.require(m.from != "a" || m.decoded().Keys[0].Revision == 0, "the restored region has sent a share")
		}
		s.rejected(a.promote(s.k), "has seen a later change")
		s.ok(s.b.promote(s.k))
		s.ok(s.b.promote(later))
		s.converge(s.b)
		s.requireConverged(later, s.b)
		s.requireUse(true, v2, a)
	})
}

func TestRegionWithoutAllVersionsIsNotPromoted(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b)
		backup := s.b.backup()
		s.mustRotate(s.a)
		s.b.stop()
		b := s.b.restore(backup, nil)
		s.dropMaterial(b)
		b.linkAll()
		time.Sleep(time.Second)
		s.rejected(b.promote(s.k), "a has versions of the key that b lacks")
		s.setIntercept(nil)
		s.converge(s.a)
		s.ok(b.promote(s.k))
	})
}

func TestOldNodesStillRunAfterRestore(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		a := s.a.restore(s.a.backup(), nil)
		a.linkAll()
		version := s.stuckRotation(s.a, "does not accept the link")
		s.mustOrder(s.a, disable, "b refused, c refused")
		s.ok(a.promote(s.k))
		s.converge(a)
		s.require(!s.holds(s.b, version), "b has accepted a version from the old nodes")
		s.requireState(s.b, store.Enabled)
	})
}

func TestReplicaIsRestored(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		backup := s.b.backup()
		if s.k.kind != imported {
			s.mustRotate(s.a)
		}
		s.mustOrder(s.a, disable, "b done, c done")
		time.Sleep(time.Second)
		s.b.stop()
		b := s.b.restore(backup, nil)
		b.linkAll()
		time.Sleep(2 * time.Second)
		s.requireState(b, store.Disabled)
		s.requireConverged(s.k, s.a)
	})
}

func TestMessagesAreReplayedAndReordered(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.mustOrder(s.a, enable, "b done, c done")
		if s.k.kind != imported {
			s.mustRotate(s.a)
			s.mustRotate(s.a)
		}
		s.ok(s.a.remove(s.k, s.c))
		s.mustOrder(s.a, destroy, "b done")
		s.mustOrder(s.a, undelete, "b done")
		s.mustOrder(s.a, disable, "b done")
		s.a.depose()
		for _, m := range slices.Backward(s.takeSent()) {
			must(s.serve(m))
		}
		s.a.elect()
		s.requireConverged(s.k, s.a)
		s.requireState(s.b, store.Disabled)
	})
}

func TestAliasMovesButNotBack(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.a.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: s.k.id[:]})
		s.replicate(s.b)
		next := s.a.createKey(symmetric)
		move := &storepb.UpdateAlias{Name: "alias/payments", KeyId: next.id[:]}
		s.rejected(s.a.apply(move), "replicate the new key first")
		s.ok(s.a.add(next, s.b))
		s.a.mustApply(move)
		time.Sleep(time.Second)
		for _, m := range slices.Backward(s.takeSent()) {
			must(s.serve(m))
			s.require(s.b.alias("alias/payments") == next.id, "the alias in b names the former key")
		}
	})
}

func TestDeletionIsOrderedWhileVersionIsPendingAndCancelled(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.cut(s.c)
		v2 := s.stuckRotation(s.a, "cannot reach c")
		s.mustOrder(s.a, destroy, "b done, c unknown")
		s.skipped.Add(int64(8 * 24 * time.Hour))
		s.require(!s.a.destroyDue(s.k), "a has deleted the key before c knew")
		s.mustOrder(s.a, undelete, "b done, c unknown")
		s.reconnect()
		s.converge(s.a)
		s.requireUse(true, v2, s.a, s.b, s.c)
		s.requireState(s.b, store.Enabled)
	})
}

func TestDeletionReachesRegionThatReturns(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.rejected(s.a.apply(&storepb.ScheduleKeyDeletion{KeyId: s.k.id[:], Days: 7}), "the key has replicas")
		s.cut(s.c)
		s.mustOrder(s.a, destroy, "b done, c unknown")
		s.skipped.Add(int64(8 * 24 * time.Hour))
		s.require(s.b.destroyDue(s.k), "b keeps the key")
		s.reconnect()
		time.Sleep(retryTime)
		s.requireState(s.c, store.PendingDeletion)
		s.require(!s.c.destroyDue(s.k), "the waiting period of c has not started with the order's arrival")
		s.require(s.b.key(s.k) == nil, "the key has returned to b")
		s.require(s.a.destroyDue(s.k), "a keeps the key although all regions have the order")
	})
}

func TestProtectedReplicaMissesDisableAndRefusesDeletion(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.b.mustApply(&storepb.SetDeletionProtection{KeyId: s.k.id[:], Enabled: true})
		s.a.depose()
		s.cut(s.b)
		s.mustOrder(s.a, disable, "b unknown, c done")
		s.reconnect()
		s.mustOrder(s.a, destroy, "b refused, c done")
		s.requireState(s.b, store.Disabled)
		s.rejected(s.b.apply(&storepb.EnableKey{KeyId: s.k.id[:]}), "everywhere")
	})
}

func TestOrdersAndRegionalStateAreIndependent(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b, s.c)
		s.b.mustApply(&storepb.DisableKey{KeyId: s.k.id[:]})
		s.mustOrder(s.a, destroy, "b done, c done")
		s.c.mustApply(&storepb.CancelKeyDeletion{KeyId: s.k.id[:]})
		s.requireState(s.c, store.Disabled)
		s.mustOrder(s.a, undelete, "b done, c done")
		s.requireState(s.b, store.Disabled)
		s.requireState(s.c, store.Enabled)
	})
}

func TestDisabledReplicaIsRestoredFromBeforeItWasAdded(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		backup := s.b.backup()
		s.replicate(s.b)
		s.b.mustApply(&storepb.DisableKey{KeyId: s.k.id[:]})
		s.b.stop()
		b := s.b.restore(backup, s.b.revocations())
		b.stop() // the entry must also survive a second restore before the key has arrived
		b = b.restore(backup, b.revocations())
		b.linkAll()
		s.converge(s.a)
		s.requireState(b, store.Disabled)
	})
}

func TestPrimaryIsRestoredFromBeforeReplication(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		backup := s.a.backup()
		s.replicate(s.b)
		v2 := s.mustRotate(s.a)
		s.a.stop()
		a := s.a.restore(backup, s.a.revocations())
		_, err := a.rotate(s.k)
		s.rejected(err, "no primary region")
		s.rejected(a.promote(s.k), "not linked")
		a.linkAll()
		s.rejected(a.promote(s.k), "b has seen a later change")
		s.ok(s.b.promote(s.k))
		s.converge(s.b)
		s.requireUse(true, v2, a)
	})
}

func TestPrimaryIsRestoredFromBeforeReplicationWithoutTheList(t *testing.T) {
	schedule(t, rotatingKinds, func(s *scene) {
		backup := s.a.backup()
		s.replicate(s.b, s.c)
		s.a.stop()
		a := s.a.restore(backup, nil)
		a.linkAll()
		s.rejected(a.add(s.k, s.b), "run meridian key promote in b")
		s.ok(s.b.promote(s.k))
		s.converge(s.b)
		s.requireUse(true, s.mustRotate(s.b), a, s.c)
	})
}

func TestImportedMaterialIsDeletedInReplica(t *testing.T) {
	schedule(t, []keyKind{imported}, func(s *scene) {
		s.replicate(s.b, s.c)
		s.locked(func() { s.k.forget("b") })
		s.b.mustApply(&storepb.DeleteKeyMaterial{KeyId: s.k.id[:]})
		for _, m := range s.takeSent() {
			must(s.serve(m))
		}
		s.incomplete(s.a.add(s.k, s.b), "import it again")
		s.mustOrder(s.a, disable, "b done, c done")
		time.Sleep(CompareInterval)
		s.requireState(s.b, store.PendingImport)

		version := s.a.key(s.k).PrimaryVersion
		s.require(s.b.importMaterial(s.k.id, version, imported.newMaterial()) != nil, "b accepts other material")
		s.ok(s.b.importMaterial(s.k.id, version, []byte(s.a.key(s.k).material[version])))
		s.requireState(s.b, store.Disabled)
	})
}

func TestOtherMaterialIsImportedAfterRestore(t *testing.T) {
	simulate(t, 1, func(w *world) {
		a := w.addRegion("a")
		b := w.addRegion("b")
		k := newTrackedKey(imported)
		w.locked(func() { w.keys = append(w.keys, k) })
		a.mustApply(&storepb.CreateKey{KeyId: k.id[:], Origin: "EXTERNAL"})
		w.rejected(a.add(k, b), "import it first")
		backup := a.backup()
		w.ok(a.importMaterial(k.id, crypto.NewVersionID(), imported.newMaterial()))
		w.ok(a.add(k, b))
		a.stop()
		a = a.restore(backup, nil)
		a.linkAll()
		w.ok(a.importMaterial(k.id, crypto.NewVersionID(), imported.newMaterial()))
		w.rejected(a.add(k, b), "already has the key")
		w.ok(b.promote(k))
		w.rejected(b.add(k, a), "a different key")
	})
}

func TestPinIsRewritten(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		trusted := store.FindTrustedRegion(must(store.FromView(s.a.store, (*store.View).TrustedRegions)), "b")
		other := must(crypto.GenerateTransportKey()).Public().Bytes()
		link := &storepb.Link{TransportKey: other, TransportVersion: 1, Wrapped: bytes.Clone(trusted.Link.Wrapped)}
		s.a.mustApply(&storepb.LinkRegion{Id: "b", Link: link})
		s.rejected(s.a.add(s.k, s.b), "does not open")
		s.a.mustApply(&storepb.AddReplica{KeyId: s.k.id[:], Region: "b"})
		time.Sleep(retryTime)
		s.requireProblem(s.a, "b", protocol.ReplicaRefused, "does not open")
		s.require(len(s.takeSent()) == 0, "a request was sent")
	})
}

func TestReplicaIsFullSealedOrOlder(t *testing.T) {
	obstacles := []struct {
		name, reason string
		set          func(s *scene, on bool)
	}{
		{"full", "limits.key_versions", func(s *scene, on bool) {
			s.b.setLimits(0, map[bool]int{true: 1, false: 0}[on], 0)
		}},
		{"sealed", "sealed", func(s *scene, on bool) { s.b.sealed.Store(on) }},
		{"export is off", "export.keys", func(s *scene, on bool) { s.a.exportOff.Store(on) }},
		{"older", "older build", func(s *scene, on bool) {
			s.setIntercept(func(m message) (Reply, error) {
				if on {
					return Reply{}, reject("%s runs an older build", m.to)
				}
				return s.serve(m)
			})
		}},
	}
	for _, obstacle := range obstacles {
		t.Run(obstacle.name, func(t *testing.T) {
			schedule(t, rotatingKinds, func(s *scene) {
				s.replicate(s.b)
				obstacle.set(s, true)
				v2 := s.stuckRotation(s.a, obstacle.reason)
				second := s.a.createKey(s.k.kind)
				s.rejected(s.a.add(second, s.b), obstacle.reason)
				s.require(s.a.key(second).Replication == nil && s.b.key(second) == nil, "a rejected call has changed a region")
				time.Sleep(retryTime)
				s.requireUse(false, v2, s.a)
				obstacle.set(s, false)
				s.converge(s.a)
				s.requireUse(true, v2, s.a, s.b)
			})
		})
	}
}

func TestFullReplicaObeysOrders(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		s.replicate(s.b)
		s.b.setLimits(1, 1, 0)
		s.stuckRotation(s.a, "limits.key_versions")
		s.mustOrder(s.a, disable, "b done")
	})
}

func TestAliasConflictChangesNothing(t *testing.T) {
	schedule(t, []keyKind{symmetric}, func(s *scene) {
		unrelated := s.b.createKey(symmetric)
		s.a.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: s.k.id[:]})
		s.b.mustApply(&storepb.CreateAlias{Name: "alias/payments", KeyId: unrelated.id[:]})
		s.rejected(s.a.add(s.k, s.b), "--keep-aliases")
		s.require(s.a.key(s.k).Replication == nil && s.b.key(s.k) == nil, "a rejected call has changed a region")
		must(s.a.Add(s.ctx, AddRequest{Key: s.k.id, Region: "b", KeepConflicts: true}, s.a.Propose))
		time.Sleep(time.Second)
		s.require(s.b.alias("alias/payments") == unrelated.id, "the alias was moved")
		s.requireProblem(s.a, "b", protocol.ReplicaAliasConflict, "alias/payments")
	})
}

func TestRevisionFarAheadIsRefused(t *testing.T) {
	simulate(t, 1, func(w *world) {
		w.skews["a"] = 16 * time.Minute
		a := w.addRegion("a")
		b := w.addRegion("b")
		w.rejected(a.add(a.createKey(symmetric), b), "correct the clocks")
	})
}
