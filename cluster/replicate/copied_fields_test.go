package replicate

import (
	"testing"

	"meridian/store/storepb"
	"meridian/store/storetest/fields"
)

func TestCommandForReplicasHasEveryLimit(t *testing.T) {
	s := &Service{cfg: *fields.Filled[Config]()}
	fields.WantAllSet(t, s.newSync("peer", []*storepb.KeyShare{fields.Filled[storepb.KeyShare]()}), "Versions", "UseVersions")
}

func TestStatusHasEveryFieldOfAHandover(t *testing.T) {
	describe := func(h *storepb.Handover) any { return handoverOf(h) }
	fields.WantAllUsed(t, describe, "Next")
}
