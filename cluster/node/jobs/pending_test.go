package jobs

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// A node that lacks the new version could not decrypt with it. So the leader must wait for an index that has it.
func TestAbandonedRotationWaitsForTheIndexOfItsVersion(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	r.check(r.EnsureTransportKey())
	r.abandonRotation(r.newVersion())
	added, _ := r.Store.Applied()
	var awaited uint64
	r.WaitReleased = func(_ context.Context, index uint64) error {
		awaited = index
		return nil
	}
	r.check(r.finishAbandonedRotations())
	if awaited != added {
		t.Errorf("the leader waited for index %d, want %d", awaited, added)
	}
}

// The damaged version of a disabled key stays pending, so every pass finds it. It must raise only one alarm.
func TestDamagedPendingVersionIsReportedOnce(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t)
	var log strings.Builder
	r.Logger = slog.New(slog.NewTextHandler(&log, nil))
	version := r.newVersion()
	version.Wrapped[len(version.Wrapped)-1] ^= 1
	r.abandonRotation(version)
	r.mustApply(&storepb.Command{Body: &storepb.Command_DisableKey{DisableKey: &storepb.DisableKey{KeyId: r.key[:]}}})
	for range 3 {
		r.check(r.runDue())
	}
	if got := strings.Count(log.String(), "level=ERROR"); got != 1 {
		t.Errorf("%d errors were logged, want 1:\n%s", got, &log)
	}
}
