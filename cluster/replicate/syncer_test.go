package replicate

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// The leader compares a key with its replica, and finds no difference. That must add nothing to either region's log.
func TestStepWritesNothingIfReplicasAreCurrent(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		a.newKey(symmetric, b)
		w.takeSent()

		w.ok(w.withoutCommands(func() error {
			_, err := a.NewSyncer().Step(a.ctx)
			return err
		}))
		sent := len(w.takeSent())
		w.require(sent == 1, "%d requests were sent, want 1", sent)
	})
}

// Syncer.Step reads the store several times before it sends a key to another region. If one of those reads fails, Step
// must return the error and send nothing, even if the later reads would succeed.
func TestStepStopsAtAFailedRead(t *testing.T) {
	// The reads are listed in the order in which Step makes them.
	reads := []string{"the linked regions", "the changed keys", "the revoked keys", "the keys to send"}
	for earlierReads, name := range reads {
		t.Run(name, func(t *testing.T) {
			withLinkedRegions(t, func(w *world, a, b *region) {
				a.newKey(symmetric, b)
				w.takeSent()
				count := 0
				failOnce := func() error {
					count++
					if count == earlierReads+1 {
						return errors.New("no leader")
					}
					return nil
				}
				a.cfg.Region = flakyRegion{Region: a, fault: failOnce}

				_, err := a.NewSyncer().Step(a.ctx)
				wantError(w.t, err, "no leader")
				w.wantNothingSent()
			})
		})
	}
}

// stepUntilIdle lets a syncer do all the work that is due.
func (r *region) stepUntilIdle(syncer *Syncer) {
	for must.Get(syncer.Step(r.ctx)) {
	}
}

// pausesOf steps a syncer once in each PollInterval for the given time. It returns the whole seconds before each step
// that has sent a request, counted from the previous such step or from the call.
func (r *region) pausesOf(syncer *Syncer, duration time.Duration) (seconds []int) {
	start := time.Now()
	last := start
	for time.Since(start) < duration {
		time.Sleep(PollInterval)
		r.w.takeSent()
		began := time.Now()
		r.stepUntilIdle(syncer)
		if len(r.w.takeSent()) > 0 {
			seconds = append(seconds, int(began.Sub(last)/time.Second))
			last = time.Now()
		}
	}
	return seconds
}

func (w *world) wantPauses(situation string, got []int, want ...int) {
	w.t.Helper()
	if !slices.Equal(got, want) {
		w.t.Errorf("%s: the pauses between the attempts are %v s, want %v s", situation, got, want)
	}
}

func anyMessage(message) bool { return true }

// The pause between the attempts to reach a region doubles. It starts over after the regions are linked again. It also
// starts over in each new outage, even if it has grown meanwhile because the region rejects a key.
func TestRetriesBackOffAndStartOver(t *testing.T) {
	tier.Slow(t)
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric, b)
		syncer := a.NewSyncer()
		w.failRequests(anyMessage)
		w.wantPauses("in the first outage", a.pausesOf(syncer, 18*time.Second), 0, 1, 2, 4, 8)

		b.linkTo(a, a.linkTo(b, nil))
		w.wantPauses("after a new link", a.pausesOf(syncer, 8*time.Second), 0, 2, 4)

		b.rejectKeys(id)
		w.setIntercept(nil)
		a.pausesOf(syncer, 10*time.Second)
		w.requireProblemOf(syncer, protocol.ReplicaRefused)

		w.failRequests(anyMessage)
		a.mustApply(&storepb.GiveOrder{KeyId: id[:], Kind: storepb.Order_DISABLE})
		w.wantPauses("in the second outage", a.pausesOf(syncer, 9*time.Second), 0, 1, 2, 4)
	})
}

// requireProblemOf returns the only entry in the syncer's list of problems, which must be of the given kind.
func (w *world) requireProblemOf(syncer *Syncer, kind protocol.ReplicaProblem) ProblemCount {
	w.t.Helper()
	problems := syncer.Status().Problems
	if len(problems) != 1 || problems[0].Kind != kind {
		w.t.Fatalf("got the problems %+v, want one of the kind %s", problems, kind)
	}
	return problems[0]
}

// Alerts depend on the age of a problem. It must count from the first failure, through retries and changes of its kind.
func TestProblemKeepsItsAgeThroughRetries(t *testing.T) {
	tier.Slow(t)
	withLinkedRegions(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric, b)
		syncer := a.NewSyncer()
		w.failRequests(anyMessage)
		a.stepUntilIdle(syncer)
		first := w.requireProblemOf(syncer, protocol.ReplicaUnreachable).Since
		w.require(first.Equal(a.now()), "the new problem is dated %v, want %v", first, a.now())

		b.rejectKeys(id)
		w.setIntercept(nil)
		time.Sleep(maxRetryDelay)
		a.stepUntilIdle(syncer)
		since := w.requireProblemOf(syncer, protocol.ReplicaRefused).Since
		w.require(since.Equal(first), "after a retry, the problem is dated %v, want %v", since, first)
	})
}

// A rotation waits for a replica that is unreachable. Once that replica is removed from the key, the status must no
// longer show its problem, the pending version, or that the key has replicas.
func TestStatusForgetsARemovedReplica(t *testing.T) {
	tier.Slow(t)
	withLinkedRegions(t, func(w *world, a, b *region) {
		k := a.createKey(symmetric)
		w.ok(a.addReplica(k, b))
		must.Get(a.startRotation(k))
		syncer := a.NewSyncer()
		w.failRequests(anyMessage)
		a.stepUntilIdle(syncer)
		w.requireProblemOf(syncer, protocol.ReplicaUnreachable)
		status := syncer.Status()
		w.require(status.PendingKeys == 1, "%d keys are pending, want 1", status.PendingKeys)
		w.require(status.HasReplicas, "the status shows no replicas, want some")
		created := a.key(k).LastRotation
		w.require(status.OldestPending.Equal(created), "the version is dated %v, want %v", status.OldestPending, created)

		a.mustApply(&storepb.RemoveReplica{KeyId: k.id[:], Region: "b"})
		a.stepUntilIdle(syncer)
		if diff := cmp.Diff(Status{}, syncer.Status()); diff != "" {
			w.t.Errorf("the status after the removal (-want +got):\n%s", diff)
		}
		w.require(len(syncer.peers) == 0, "the syncer keeps retries for %d regions, want none", len(syncer.peers))
	})
}

// unwritableRegion is a Region whose proposals fail.
type unwritableRegion struct{ Region }

func (unwritableRegion) Propose(context.Context, *storepb.Command) (*storepb.Result, error) {
	return nil, errors.New("no quorum")
}

// The replica has acknowledged a new version, but the leader cannot put it into use. Step reports that error. A later
// Step must finish the rotation, and no longer report the error.
func TestFailedEndOfARotationIsRetried(t *testing.T) {
	tier.Slow(t)
	withLinkedRegions(t, func(w *world, a, b *region) {
		k := a.createKey(symmetric)
		w.ok(a.addReplica(k, b))
		version := must.Get(a.startRotation(k))
		syncer := a.NewSyncer()
		a.cfg.Region = unwritableRegion{a}
		_, err := syncer.Step(a.ctx)
		wantError(w.t, err, "no quorum")

		a.cfg.Region = a
		time.Sleep(maxRetryDelay)
		_, err = syncer.Step(a.ctx)
		wantError(w.t, err, "")
		primary := a.key(k).PrimaryVersion
		w.require(primary == version, "the primary version is %s, want %s", primary, version)
	})
}

// Several keys have the same problem. The status names a revoked key before any other, and dates the problem by the
// oldest key. The keys are in a map, so the test repeats the call to cover several orders.
func TestStatusNamesARevocationAndTheOldestDate(t *testing.T) {
	const kind = protocol.ReplicaUnreachable
	syncer := New(Config{}).NewSyncer()
	syncer.peers["b"] = &peerState{problems: map[crypto.KeyID]problem{
		{1}: {kind: kind, text: "first", since: time.Unix(20, 0)},
		{2}: {kind: kind, text: "revoked", since: time.Unix(30, 0), isRevocation: true},
		{3}: {kind: kind, text: "oldest", since: time.Unix(10, 0)},
		{4}: {since: time.Unix(1, 0)}, // This key only waits for another region.
	}}
	want := []ProblemCount{
		{Region: "b", Kind: kind, Keys: 3, Key: crypto.KeyID{2}, Text: "revoked", Since: time.Unix(10, 0)},
	}
	for range 50 {
		if diff := cmp.Diff(want, syncer.Status().Problems); diff != "" {
			t.Fatalf("the problems (-want +got):\n%s", diff)
		}
	}
}
