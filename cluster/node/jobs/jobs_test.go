package jobs

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storetest/tier"
)

// A dueJob is a situation in which one job has work to do.
type dueJob struct {
	name    string
	prepare func(*region)
	alone   func(*region) error // runs only this job
	steps   []string

	atStartUp       bool // RunDue does not include the job
	needsTime       bool // it waits until a quorum has confirmed the time
	needsKeyring    bool
	runsOnAFullDisk bool
	isCounted       bool // CountOverdue counts its key
}

func batchJob(job func(*Jobs, time.Time) (bool, error)) func(*region) error {
	return func(r *region) error {
		_, err := job(r.Jobs, r.now)
		return err
	}
}

// dueJobs has an entry for each job of the package.
var dueJobs = []dueJob{
	{
		name:      "first key",
		prepare:   func(*region) {},
		alone:     (*region).CreateFirstKey,
		steps:     []string{"Wrap", "SelfCheck", "propose CreateKey", "propose CreateAlias"},
		atStartUp: true,
	},
	{
		name:         "transport key",
		alone:        (*region).EnsureTransportKey,
		steps:        []string{"NewTransportKey", "propose AddTransportKey"},
		needsKeyring: true,
	},
	{
		name:         "rotation",
		prepare:      (*region).makeRotationDue,
		alone:        batchJob((*Jobs).rotateDue),
		steps:        []string{"Wrap", "SelfCheck", "propose AddKeyVersion", "SelfCheck", "propose SwitchPrimary"},
		needsTime:    true,
		needsKeyring: true,
		isCounted:    true,
	},
	{
		name:         "abandoned rotation",
		prepare:      func(r *region) { r.abandonRotation(r.newVersion()) },
		alone:        (*region).finishAbandonedRotations,
		steps:        []string{"WaitReleased", "SelfCheck", "propose SwitchPrimary"},
		needsKeyring: true,
	},
	{
		name: "abandoned rotation with a damaged version",
		prepare: func(r *region) {
			version := r.newVersion()
			version.Wrapped[len(version.Wrapped)-1] ^= 1
			r.abandonRotation(version)
		},
		alone: (*region).finishAbandonedRotations,
		steps: []string{
			"WaitReleased", "SelfCheck", "Wrap", "SelfCheck", "propose AddKeyVersion", "SelfCheck", "propose SwitchPrimary",
		},
		needsKeyring: true,
	},
	{
		name:            "expiry",
		prepare:         (*region).makeExpiryDue,
		alone:           batchJob((*Jobs).expireDue),
		steps:           []string{"propose ExpireKeyMaterial"},
		needsTime:       true,
		runsOnAFullDisk: true,
		isCounted:       true,
	},
	{
		name:      "deletion",
		prepare:   (*region).makeDeletionDue,
		alone:     batchJob((*Jobs).deleteDue),
		steps:     []string{"propose DestroyKeys"},
		needsTime: true,
		isCounted: true,
	},
	{
		name:      "purge",
		prepare:   (*region).makePurgeDue,
		alone:     batchJob((*Jobs).PurgeDue),
		steps:     []string{"propose PurgeKeys"},
		needsTime: true,
		isCounted: true,
	},
	{
		name:      "timestamp",
		prepare:   func(r *region) { r.now = r.now.Add(time.Hour + time.Millisecond) },
		alone:     func(r *region) error { return r.refreshTimestamp(r.now) },
		steps:     []string{"propose UseNonce"},
		needsTime: true,
	},
}

// newRegion returns a region in which only this job is due.
func (job dueJob) newRegion(t *testing.T) *region {
	r := newRegion(t)
	if job.prepare != nil {
		r.check(r.EnsureTransportKey())
		job.prepare(r)
	}
	r.steps = nil
	return r
}

// run runs the job as the leader does.
func (job dueJob) run(r *region) error {
	if job.atStartUp {
		return job.alone(r)
	}
	return r.runDue()
}

// wantSteps checks the steps since its last call, and that the jobs have wiped the key material that they generated.
func (r *region) wantSteps(want []string) {
	r.t.Helper()
	if diff := cmp.Diff(want, r.steps); diff != "" {
		r.t.Errorf("the steps of the jobs (-want +got):\n%s", diff)
	}
	r.steps = nil
	for _, material := range r.plaintexts {
		if slices.Max(material) != 0 {
			r.t.Error("the material of a new version is left in memory: wipe it once it is wrapped")
		}
	}
}

func forEachJob(t *testing.T, test func(*testing.T, dueJob)) {
	for _, job := range dueJobs {
		t.Run(job.name, func(t *testing.T) { test(t, job) })
	}
}

func TestDueWorkIsDoneOnce(t *testing.T) {
	tier.Slow(t)
	forEachJob(t, func(t *testing.T, job dueJob) {
		r := job.newRegion(t)
		r.check(job.run(r))
		r.wantSteps(job.steps)
		r.since += writeTimeout
		r.check(r.runDue())
		r.wantSteps(nil)
	})
}

// A job must report a failed step and go no further: it would otherwise store a version that failed its self-check, for
// example. Later passes must finish the work.
func TestJobStopsAtAFailedStep(t *testing.T) {
	tier.Slow(t)
	forEachJob(t, func(t *testing.T, job dueJob) {
		for i, step := range job.steps {
			t.Run(fmt.Sprintf("%d %s", i+1, step), func(t *testing.T) {
				r := job.newRegion(t)
				r.failingStep = i + 1
				if err := job.run(r); !errors.Is(err, errInjected) {
					t.Errorf("got the error %v, want that of the failed step", err)
				}
				r.wantSteps(job.steps[:i+1])

				r.failingStep = 0
				r.check(job.run(r))
				r.since += writeTimeout
				r.check(r.runDue())
				if last := job.steps[len(job.steps)-1]; !slices.Contains(r.steps, last) {
					t.Errorf("the next passes took the steps %q, want %q among them", r.steps, last)
				}
			})
		}
	})
}

func TestJobStopsAtARejectedCommand(t *testing.T) {
	tier.Slow(t)
	forEachJob(t, func(t *testing.T, job dueJob) {
		for i, step := range job.steps {
			if !isProposal(step) || step == "propose UseNonce" { // That command has no effect that could be rejected.
				continue
			}
			t.Run(step, func(t *testing.T) {
				r := job.newRegion(t)
				r.failingStep = i + 1
				r.failure = nil
				if job.run(r) == nil {
					t.Error("got no error, want one for the code INVALID")
				}
				r.wantSteps(job.steps[:i+1])
			})
		}
	})
}

func TestJobReportsAnUnreadableStore(t *testing.T) {
	tier.Slow(t)
	forEachJob(t, func(t *testing.T, job dueJob) {
		r := job.newRegion(t)
		r.check(r.Store.Close())
		if err := job.alone(r); !errors.Is(err, store.ErrClosed) {
			t.Errorf("got the error %v, want that of the store", err)
		}
		r.wantSteps(nil)
	})
	t.Run("count of overdue keys", func(t *testing.T) {
		r := newRegion(t)
		r.check(r.Store.Close())
		if err := r.CountOverdue(r.now); !errors.Is(err, store.ErrClosed) {
			t.Errorf("got the error %v, want that of the store", err)
		}
	})
	t.Run("in the middle of a rotation", func(t *testing.T) {
		r := dueJob{prepare: (*region).makeRotationDue}.newRegion(t)
		r.afterStep = func() { _ = r.Store.Close() }
		if _, err := r.rotateDue(r.now); !errors.Is(err, store.ErrClosed) {
			t.Errorf("got the error %v, want that of the store", err)
		}
		r.wantSteps([]string{"Wrap", "SelfCheck"})
	})
}

func TestJobWaitsForItsPreconditions(t *testing.T) {
	tier.Slow(t)
	forEachJob(t, func(t *testing.T, job dueJob) {
		if job.atStartUp {
			return
		}
		for _, tc := range []struct {
			name                                   string
			isTimeUnconfirmed, isSealed, isDiskLow bool
			wantWait                               bool
		}{
			{name: "unconfirmed time", isTimeUnconfirmed: true, wantWait: job.needsTime},
			{name: "sealed node", isSealed: true, wantWait: job.needsKeyring},
			{name: "full disk", isDiskLow: true, wantWait: !job.runsOnAFullDisk},
		} {
			t.Run(tc.name, func(t *testing.T) {
				r := job.newRegion(t)
				r.isSealed = tc.isSealed
				r.isDiskLow = tc.isDiskLow
				_, err := r.RunDue(r.now, !tc.isTimeUnconfirmed)
				r.check(err)
				if tc.wantWait {
					r.wantSteps(nil)
				} else {
					r.wantSteps(job.steps)
				}
			})
		}
	})
}

func TestJobDoesNothingJustBeforeItIsDue(t *testing.T) {
	tier.Slow(t)
	forEachJob(t, func(t *testing.T, job dueJob) {
		if job.atStartUp || job.prepare == nil { // These jobs are due from the start.
			return
		}
		r := job.newRegion(t)
		r.now = r.now.Add(-time.Millisecond)
		r.since -= time.Millisecond
		r.check(r.runDue())
		r.wantSteps(nil)
	})
}

func TestKeyIsOverdueUntilItsJobHasRun(t *testing.T) {
	tier.Slow(t)
	forEachJob(t, func(t *testing.T, job dueJob) {
		if !job.isCounted {
			return
		}
		r := job.newRegion(t)
		wantOverdue := func(when string, want int) {
			t.Helper()
			r.check(r.CountOverdue(r.now))
			if got := r.Metrics.OverdueKeys(); got != want {
				t.Errorf("%s: %d keys are overdue, want %d", when, got, want)
			}
		}
		wantOverdue("when the job becomes due", 0)
		r.advance(protocol.OverdueAfter)
		wantOverdue("when the job is late", 1)
		r.check(r.runDue())
		wantOverdue("after the job", 0)
	})
}
