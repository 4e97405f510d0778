package replicate

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// These tests show that disabling or deleting a key reaches its replicas even while other changes are stuck.

// addKeys creates keys that have a replica in the given region, and returns their sorted ids. The simulation's checks
// of invariants do not cover these keys.
func (r *region) addKeys(count int, replica *region) (ids []crypto.KeyID) {
	for range count {
		id := crypto.NewKeyID()
		r.storeKey(id, symmetric)
		r.mustApply(&storepb.AddReplica{KeyId: id[:], Region: replica.name})
		ids = append(ids, id)
	}
	time.Sleep(2 * time.Second)
	slices.SortFunc(ids, compareIDs)
	return ids
}

func (r *region) storedKey(id crypto.KeyID) *store.Key {
	return must.Get(store.FromView(r.store, func(v *store.View) (*store.Key, error) { return v.Key(id) }))
}

// startGlobalChanges records, for each key, a change of its state that applies in all of the key's regions. The first
// argument gives the kind of change, such as disabling the key. The region's leader then delivers the changes in the
// background.
func (r *region) startGlobalChanges(like *storepb.GiveOrder, ids ...crypto.KeyID) {
	for _, id := range ids {
		r.mustApply(&storepb.GiveOrder{KeyId: id[:], Kind: like.Kind, Days: like.Days})
	}
}

// startRotations starts a rotation of each key, by adding a version that is not yet in use. The leader finishes the
// rotations in the background.
func (r *region) startRotations(ids ...crypto.KeyID) {
	for _, id := range ids {
		r.mustApply(r.addVersionCommand(r.storedKey(id), symmetric).GetAddKeyVersion())
	}
}

func (w *world) requireStates(r *region, want store.KeyState, ids ...crypto.KeyID) {
	w.t.Helper()
	for _, id := range ids {
		got := r.storedKey(id).State
		w.require(got == want, "key %s is %s in %s, want %s", id, got, r.name, want)
	}
}

// requireOnlyProblem checks that region a reports exactly one problem, and returns it. The problem must concern
// region b, and have the given kind, number of keys and text.
func (s *scene) requireOnlyProblem(kind protocol.ReplicaProblem, keys int, text string) ProblemCount {
	s.t.Helper()
	problems := s.a.status().Problems
	s.require(len(problems) == 1 && problems[0].Keys == keys, "a reports %+v, want one problem of %d keys", problems, keys)
	s.requireProblem(s.a, "b", kind, text)
	return problems[0]
}

var symmetricOnly = []keyKind{symmetric}

// Region b cannot accept new key versions, so key rotations are stuck. There are enough of them to fill more than two
// replication requests. Then one key is disabled in all its regions, and another is scheduled for deletion. Both
// changes must still reach region b.
func TestLowDiskHoldsBackNoRevocation(t *testing.T) {
	for name, c := range map[string]struct {
		start  func(*scene)
		reason string
	}{
		"the disk is low":  {func(s *scene) { s.b.diskLow.Store(true) }, errDiskLow.Message},
		"material is lost": {func(s *scene) { s.dropMaterial(s.b) }, errNoResponse.Error()},
	} {
		t.Run(name, func(t *testing.T) {
			schedule(t, symmetricOnly, func(s *scene) {
				ids := s.a.addKeys(2*MaxKeysPerRequest+2, s.b)
				rotated := ids[:2*MaxKeysPerRequest+1]
				disabled := rotated[len(rotated)-1]
				deleted := ids[len(ids)-1]
				s.cut(s.b)
				s.a.startRotations(rotated...)
				s.a.startGlobalChanges(disable, disabled)
				s.a.startGlobalChanges(destroy, deleted)
				time.Sleep(retryTime)
				c.start(s)
				s.reconnect()
				time.Sleep(2 * retryTime)
				s.requireStates(s.b, store.Disabled, disabled)
				s.requireStates(s.b, store.PendingDeletion, deleted)
				s.requireStates(s.b, store.Enabled, rotated[:len(rotated)-1]...)
				s.requireOnlyProblem(protocol.ReplicaRefused, len(rotated), c.reason)

				s.b.diskLow.Store(false)
				s.setIntercept(nil)
				s.converge(s.a)
			})
		})
	}
}

// The primary region (region a) is low on disk space, so its key rotations are stuck. There are enough of them to fill
// one replication request. Another key is then disabled in all its regions, and that change must still reach region b.
// Enabling the key again must reach region b too, even if region a elects a new leader meanwhile.
func TestLowDiskOfThePrimaryRegionHoldsBackNoRevocation(t *testing.T) {
	schedule(t, symmetricOnly, func(s *scene) {
		ids := s.a.addKeys(MaxKeysPerRequest+1, s.b)
		s.a.diskLow.Store(true)
		s.a.startRotations(ids[:MaxKeysPerRequest]...)
		s.cut(s.b)
		s.a.startGlobalChanges(disable, ids[MaxKeysPerRequest])
		time.Sleep(retryTime)
		s.reconnect()
		time.Sleep(retryTime)
		s.requireStates(s.b, store.Disabled, ids[MaxKeysPerRequest])

		s.a.startGlobalChanges(enable, ids[MaxKeysPerRequest])
		s.a.elect()
		time.Sleep(2 * time.Second)
		s.requireStates(s.b, store.Enabled, ids[MaxKeysPerRequest])
		s.a.diskLow.Store(false)
		s.converge(s.a)
	})
}

// Ten keys are disabled in all their regions at once. Region b rejects every request that contains one particular key,
// as an older build would for an unknown key spec. The other nine must still be disabled in region b, and region a must
// report the rejected key. Once region b accepts that key, it must be disabled there too.
func TestRejectedKeyHoldsBackNoOther(t *testing.T) {
	schedule(t, allKinds, func(s *scene) {
		s.replicate(s.b)
		ids := s.a.addKeys(10, s.b)
		rejected := ids[3]
		others := slices.Concat(ids[:3], ids[4:])
		s.b.rejectKeys(rejected)
		s.cut(s.b)
		s.a.startGlobalChanges(disable, ids...)
		s.mustChangeEverywhere(s.a, destroy, "b unknown")
		s.reconnect()
		s.converge(s.a)
		s.requireStates(s.b, store.Disabled, others...)
		s.requireStates(s.b, store.Enabled, rejected)
		problem := s.requireOnlyProblem(protocol.ReplicaRefused, 1, "b has not confirmed the key's revocation")
		s.require(problem.Key == rejected && strings.Contains(problem.Text, unknownSpec),
			"a reports %+v, want the key %s and b's reason", problem, rejected)

		_, outcomes, err := s.a.Order(s.ctx, &storepb.GiveOrder{KeyId: rejected[:], Kind: disable.Kind}, s.a.Propose)
		s.ok(err)
		result, reason := outcomes[0].OrderResult()
		s.require(result == protocol.OrderRefused && strings.Contains(reason, unknownSpec),
			"the result is %s: %s; want a rejection with b's reason", result, reason)

		s.b.rejectKeys()
		s.converge(s.a)
		s.requireStates(s.b, store.Disabled, rejected)
	})
}

// Four keys are disabled in all their regions. Region b responds with status 500 to every request that contains the
// first key. The other three must still be disabled in region b.
func TestKeyThatFailsInTheReplicaHoldsBackNoRevocation(t *testing.T) {
	schedule(t, symmetricOnly, func(s *scene) {
		ids := s.a.addKeys(4, s.b)
		s.setIntercept(func(m message) (Reply, error) {
			if store.SharesByKey(m.decoded().Keys)[ids[0]] != nil {
				return Reply{}, &ResponseError{Err: errors.New("status 500"), Message: "an internal error"}
			}
			return s.serve(m)
		})
		s.a.startGlobalChanges(disable, ids...)
		time.Sleep(time.Second)
		s.requireStates(s.b, store.Disabled, ids[1:]...)
		s.requireOnlyProblem(protocol.ReplicaRefused, 1, "an internal error")
	})
}

// Region b rejects changes to five keys, and region a's status names only one of them as an example. The example must
// be a key that region b has yet to disable, rather than one that only waits for a rotation.
func TestStatusNamesARevocationBeforeOtherKeys(t *testing.T) {
	schedule(t, symmetricOnly, func(s *scene) {
		ids := s.a.addKeys(5, s.b)
		s.b.rejectKeys(ids...)
		s.a.startRotations(ids...)
		s.a.startGlobalChanges(disable, ids[2:4]...)
		time.Sleep(time.Second)
		problem := s.requireOnlyProblem(protocol.ReplicaRefused, len(ids), "revocation")
		s.require(problem.Key == ids[2], "a names key %s, want %s", problem.Key, ids[2])
	})
}

// Region b rejects enough keys to fill three batches. Each retry may send only one batch. The sender keeps halving a
// rejected batch to find the bad keys, which costs at most two requests per key. The retries cycle through the batches,
// so any key must arrive once region b accepts it. The test checks that for the last key and for the first.
func TestRejectedKeysHaveABoundedCost(t *testing.T) {
	schedule(t, symmetricOnly, func(s *scene) {
		ids := s.a.addKeys(3*MaxKeysPerRequest, s.b)
		s.b.rejectKeys(ids...)
		s.a.startGlobalChanges(disable, ids...)
		time.Sleep(retryTime)
		s.takeSent()
		time.Sleep(maxRetryDelay)
		sent := len(s.takeSent())
		s.require(sent > 0 && sent <= 2*MaxKeysPerRequest, "a retry took %d requests, want at most 128", sent)

		for _, accepted := range []int{len(ids) - 1, 0} {
			s.b.rejectKeys(slices.Delete(slices.Clone(ids), accepted, accepted+1)...)
			time.Sleep(4 * maxRetryDelay)
			s.requireStates(s.b, store.Disabled, ids[accepted])
		}
	})
}

// Region b rejects every request from region a, whichever keys the request contains. Region a must give up after two
// requests, instead of retrying each key of the batch separately.
func TestRejectedLinkIsNotTriedForEachKey(t *testing.T) {
	schedule(t, symmetricOnly, func(s *scene) {
		ids := s.a.addKeys(MaxKeysPerRequest, s.b)
		s.setIntercept(func(message) (Reply, error) { return Reply{}, reject("b does not accept the link") })
		s.takeSent()
		s.a.startGlobalChanges(disable, ids...)
		time.Sleep(minRetryDelay / 2)
		sent := len(s.takeSent())
		s.require(sent == 2, "a has sent %d requests, want 2", sent)
		s.requireOnlyProblem(protocol.ReplicaRefused, len(ids), "does not accept the link")
	})
}

// Region b keeps rejecting one key, so the delay between region a's retries grows long. A second key is then disabled
// in all its regions, and sending that change fails with a network error. That change must be retried after the minimum
// delay, not after the long one.
func TestRejectedKeyDelaysNoRetry(t *testing.T) {
	schedule(t, symmetricOnly, func(s *scene) {
		ids := s.a.addKeys(2, s.b)
		s.b.rejectKeys(ids[0])
		s.a.startRotations(ids[0])
		time.Sleep(retryTime)
		// Wait until region a's next retry has sent a request.
		for s.takeSent(); len(s.takeSent()) == 0; {
			time.Sleep(time.Second)
		}
		time.Sleep(time.Second)
		s.setIntercept(func(message) (Reply, error) { return Reply{}, errors.New("connection refused") })
		s.a.startGlobalChanges(disable, ids[1])
		time.Sleep(minRetryDelay / 2)
		s.requireStates(s.b, store.Enabled, ids[1])
		s.setIntercept(nil)
		time.Sleep(2 * minRetryDelay)
		s.requireStates(s.b, store.Disabled, ids[1])
	})
}

// Changes for region b pile up, either while it is unreachable or while region a has no leader. First some keys are
// rotated, and then others are disabled in all their regions. When delivery resumes, all the disabled keys must be sent
// before any rotated key.
func TestRevocationGoesAheadOfABacklog(t *testing.T) {
	for name, c := range map[string]struct{ pause, resume func(*scene) }{
		"of retries": {func(s *scene) { s.cut(s.b) }, func(s *scene) { s.reconnect() }},
		"of changes": {func(s *scene) { s.a.depose() }, func(s *scene) { s.a.elect() }},
	} {
		t.Run(name, func(t *testing.T) {
			schedule(t, symmetricOnly, func(s *scene) {
				ids := s.a.addKeys(3*MaxKeysPerRequest, s.b)
				rotated := ids[:MaxKeysPerRequest]
				revoked := ids[MaxKeysPerRequest+1:]
				c.pause(s)
				s.a.startRotations(rotated...)
				s.a.startGlobalChanges(disable, revoked...)
				time.Sleep(retryTime)
				s.takeSent()
				c.resume(s)
				s.converge(s.a)
				var sent []crypto.KeyID
				for _, m := range s.takeSent() {
					for _, share := range m.decoded().Keys {
						sent = append(sent, crypto.KeyID(share.KeyId))
					}
				}
				first := slices.SortedFunc(slices.Values(sent[:len(revoked)]), compareIDs)
				s.require(slices.Equal(first, revoked), "another key was sent before the last revocation")
			})
		})
	}
}

// A key's aliases are too large for a replication request, or region b rejects them. That blocks the key's rotations.
// Three other changes must still reach region b: scheduling the key's deletion, canceling the deletion, and disabling
// the key.
func TestGlobalChangeIsDeliveredDespiteAliasesThatCannotBeSent(t *testing.T) {
	for name, enlarge := range map[string]func(*scene){
		"too many": func(s *scene) {
			// 450 aliases of 256 bytes each exceed MaxShareBytes.
			for i := range 450 {
				s.a.mustApply(&storepb.CreateAlias{Name: fmt.Sprintf("alias/%0250d", i), KeyId: s.k.id[:]})
			}
		},
		"rejected": func(s *scene) {
			s.a.mustApply(&storepb.CreateAlias{Name: "alias/new", KeyId: s.k.id[:]})
			s.setIntercept(func(m message) (Reply, error) {
				if keys := m.decoded().Keys; len(keys) > 0 && len(keys[0].Aliases) > 0 {
					return Reply{}, reject("b rejects the aliases")
				}
				return s.serve(m)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			schedule(t, allKinds, func(s *scene) {
				s.replicate(s.b)
				enlarge(s)
				s.mustChangeEverywhere(s.a, destroy, "b done")
				s.requireState(s.b, store.PendingDeletion)
				s.mustChangeEverywhere(s.a, undelete, "b done")
				s.requireState(s.b, store.Enabled)
				if s.k.kind != imported {
					s.stuckRotation(s.a, "aliases")
				}

				s.cut(s.b)
				s.mustChangeEverywhere(s.a, disable, "b unknown")
				s.reconnect()
				time.Sleep(retryTime)
				s.requireState(s.b, store.Disabled)
				problem := s.requireOnlyProblem(protocol.ReplicaRefused, 1, "aliases")
				s.require(!strings.Contains(problem.Text, "revocation"), "a reports %q, want no pending revocation", problem.Text)
			})
		})
	}
}

// A key is disabled in all its regions, but has too many versions for one replication request. Region b must still
// learn that the key is disabled, from a request that omits versions. Region a must not take the response as an
// acknowledgement of the omitted versions.
func TestGlobalChangeReachesAKeyWithTooManyVersions(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		tracked := a.createKey(symmetric)
		w.ok(a.addReplica(tracked, b))
		a.startGlobalChanges(disable, tracked.id)
		k := must.Get(a.snapshotOf(a.ctx, tracked.id))
		k.share.Versions = append(k.share.Versions, newShare(5000).Versions...)
		o := a.deliver(a.ctx, "b", []*snapshot{k}, modeConfirm)[0]
		w.requireRejected(o.Err, "too many versions")
		w.require(o.hasOrder(), "b has not acknowledged the global change: %v", o.Report)
		w.require(!o.holdsAllVersions(), "b has acknowledged versions that it lacks")
		w.requireStates(b, store.Disabled, tracked.id)
	})
}
