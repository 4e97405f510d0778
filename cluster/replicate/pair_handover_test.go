package replicate

import (
	"testing"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// readyStatus returns the status of a healthy pair, as region a sees it. The status allows a handover of the keys from
// region a to region b.
func readyStatus() *protocol.PairStatus {
	return &protocol.PairStatus{
		State:        protocol.PairActive,
		PartnerState: protocol.PairActive,
		Partner:      "b",
		PartnerLevel: store.FloorLevel,
	}
}

// A handover moves the ownership of keys, users and policies to the partner region, here from region a (the source) to
// region b (the target). It needs a healthy pair. Each case edits a healthy status, and gives the expected error, or ""
// if the handover is allowed. The status comes from region a, so in its field names "Here" means region a and "There"
// means region b.
func TestCheckHandover(t *testing.T) {
	type status = protocol.PairStatus
	notReady := func(reason string) string {
		return "a handover needs a ready pair, but " + reason + ": see meridian status"
	}
	const opposite = "a handover in the opposite direction is running: wait for it, or run meridian region handover " +
		"--cancel"
	problem := notReady("a region has a problem with a key, user or policy")
	backlog := notReady("changes are still on their way")
	settings := notReady("the settings keep one region from replacing the other")
	tests := []struct {
		name   string
		change func(*status)
		want   string
	}{
		{"ready", func(*status) {}, ""},
		{"the partner is unreachable", func(s *status) { s.Unreachable = true },
			notReady("the regions do not exchange changes")},
		{"the partner has a lower level", func(s *status) { s.PartnerLevel-- },
			"a handover needs feature level 10 in both regions, but b is not known to have it: upgrade that region to " +
				"this version"},
		{"an opposite handover runs here", func(s *status) {
			s.Handover = protocol.Handover{ID: 1, To: "a", Phase: protocol.HandoverExpecting}
		}, opposite},
		{"an opposite handover runs in the partner", func(s *status) {
			s.PartnerHandover = protocol.Handover{ID: 1, To: "a", Phase: protocol.HandoverGiving}
		}, opposite},
		{"an opposite handover is done", func(s *status) {
			s.Handover = protocol.Handover{ID: 1, To: "a", Phase: protocol.HandoverDone}
		}, ""},
		{"a problem in the source", func(s *status) { s.MissingHere.Problems = 1 }, problem},
		{"a problem in the target", func(s *status) { s.MissingThere.Problems = 1 }, problem},
		// A source region with corrupt data may never be able to apply some of the target's changes. That does not block
		// the handover, because the target keeps those changes.
		{"a problem in a corrupt source", func(s *status) {
			s.Corrupt = true
			s.MissingHere.Problems = 1
		}, ""},
		{"a problem in a corrupt target", func(s *status) {
			s.PartnerCorrupt = true
			s.MissingThere.Problems = 1
		}, problem},
		{"a backlog at the limit", func(s *status) { s.MissingThere.PendingAge = maxBacklogAge }, ""},
		{"an older backlog for the target", func(s *status) { s.MissingThere.PendingAge = maxBacklogAge + 1 }, backlog},
		{"an older backlog for the source", func(s *status) { s.MissingHere.PendingAge = maxBacklogAge + 1 }, backlog},
		{"export is off", func(s *status) { s.ExportOff = true }, settings},
		{"the settings differ", func(s *status) { s.Unready = []string{"b has lower limits"} }, settings},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s := readyStatus()
			test.change(s)
			wantRejection(t, CheckHandover(s, "b"), test.want)
		})
	}
}

// A handover moves the ownership of keys, users and policies from a source region to its partner, the target. It must
// be started in the target first, and its id must be higher than that of any earlier handover. Each case starts
// handover 7 in region a, whose partner is region b. The cases differ in the last handover that each region recorded.
func TestHandoverStartsOnlyInOrder(t *testing.T) {
	const (
		superseded = "the handover was cancelled, or another one came first: see meridian status"
		unexpected = "b does not expect this handover: start it there first"
	)
	last := func(id int64, to string, phase protocol.HandoverPhase) protocol.Handover {
		return protocol.Handover{ID: id, To: to, Phase: phase}
	}
	var none protocol.Handover
	tests := []struct {
		name         string
		to           string            // the target region of the new handover
		ours, theirs protocol.Handover // the last handover that region a has recorded, and that of region b
		want         string            // the error, or "" if the handover starts
	}{
		{"the target starts first", "a", none, none, ""},
		{"an earlier one is done", "a", last(6, "b", protocol.HandoverDone), last(6, "b", protocol.HandoverDone), ""},
		{"it was cancelled here", "a", last(7, "a", protocol.HandoverCancelled), none, superseded},
		{"a later one is done", "a", last(8, "a", protocol.HandoverDone), none, superseded},
		{"an earlier one runs here", "a", last(6, "a", protocol.HandoverExpecting), none, superseded},
		{"the source has cancelled it", "a", none, last(7, "a", protocol.HandoverCancelled), superseded},
		{"an earlier one runs in the source", "a", none, last(6, "a", protocol.HandoverGiven), superseded},
		{"the source starts second", "b", none, last(7, "b", protocol.HandoverExpecting), ""},
		{"the source starts first", "b", none, none, unexpected},
		{"the target expects another one", "b", none, last(6, "b", protocol.HandoverExpecting), unexpected},
		{"the target has cancelled it", "b", none, last(7, "b", protocol.HandoverCancelled), unexpected},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			status := readyStatus()
			status.Handover = test.ours
			status.PartnerHandover = test.theirs
			wantRejection(t, checkStart(status, 7, test.to), test.want)
		})
	}
}

// A handover moves the ownership of keys, users and policies from region a to region b. Only region a can cancel it,
// and only before any object has moved. Cancelling also requires that region b is known to support handovers.
func TestCancelHandover(t *testing.T) {
	cancel := func(r *region) error { return r.CancelHandover(r.ctx, handoverID, "b", r.Propose) }

	t.Run("only in the source region", func(t *testing.T) {
		withPair(t, func(w *world, a, b *region) {
			b.applyHandoverStep(storepb.ChangeHandover_START, b)
			a.applyHandoverStep(storepb.ChangeHandover_START, b)
			err := w.withoutCommands(func() error { return cancel(b) })
			wantRejection(w.t, err, "only a can cancel this handover, because it may have begun to give up its homes")
			w.ok(cancel(a))
		})
	})
	t.Run("only if the partner knows handovers", func(t *testing.T) {
		withPair(t, func(w *world, a, _ *region) {
			recordLevel := func(level uint32) {
				a.mustApply(&storepb.RecordPartner{Generation: 1, Facts: &storepb.PartnerFacts{FeatureLevel: level}})
			}
			recordLevel(store.FloorLevel - 1)
			wantRejection(w.t, w.withoutCommands(func() error { return cancel(a) }), "no handover is running")
			recordLevel(store.FloorLevel)
			w.ok(cancel(a))
		})
	})
	t.Run("not after the homes have moved", func(t *testing.T) {
		withPair(t, func(w *world, a, b *region) {
			a.applyHandoverStep(storepb.ChangeHandover_START, b)
			a.applyHandoverStep(storepb.ChangeHandover_MOVE, b)
			wantRejection(w.t, w.withoutCommands(func() error { return cancel(a) }), protocol.HandoverHasBegun)
		})
	})
}

// A handover moves the ownership of keys from one region to its partner. Meanwhile, a change to those keys fails with a
// HandoverError. Only in the phase EXPECTING does that error tell the client to retry in the partner region, because in
// that phase the partner still owns the keys.
func TestHandoverErrorNamesThePartnerOnlyWhileExpecting(t *testing.T) {
	for phase, want := range map[storepb.Handover_Phase]string{
		storepb.Handover_EXPECTING: "b",
		storepb.Handover_TAKING:    "",
		storepb.Handover_GIVING:    "",
		storepb.Handover_GIVEN:     "",
	} {
		p := &storepb.Pair{Partner: "b", Handover: &storepb.Handover{Phase: phase}}
		if got := NewHandoverError(p).HomeRegion; got != want {
			t.Errorf("in the phase %s, the home region is %q, want %q", phase, got, want)
		}
	}
}

func TestRejectionDuringHandoverIsExplained(t *testing.T) {
	err := NewRejectedError(storepb.Rejection_HANDOVER, "a", "b")
	wantError(t, err, "a handover between the paired regions has paused this change")
}
