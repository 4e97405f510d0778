package daemon

import (
	"context"
	"log/slog"
	"time"

	"meridian/cluster/base/wait"
	"meridian/cluster/node"
	"meridian/store"
	"meridian/store/storepb"
)

// logPairEvents follows the region's record of its pair until ctx is done. Every node does, so that a change of leader
// loses no event.
func (s *server) logPairEvents(ctx context.Context) {
	var last *storepb.Pair
	for pause := time.Duration(0); wait.Sleep(ctx, pause, nil) == nil; pause = time.Second / 2 {
		var current *storepb.Pair
		err := s.node.ReadWith(ctx, node.ReadOptions{Stale: true}, func(v *store.View) (err error) {
			current, err = v.Pair()
			return err
		})
		if err == nil { // the node itself reports a state that it cannot read
			logPairChange(s.log, last, current)
			last = current
		}
	}
}

// logPairChange logs the events between two records, either of which may be nil.
func logPairChange(log *slog.Logger, old, next *storepb.Pair) {
	if !old.Exists() || !next.Exists() {
		return
	}
	partner := slog.String("partner", next.Partner)
	switch {
	case old.AwaySinceMs == 0 && next.AwaySinceMs != 0:
		log.Warn("The partner is unreachable.", "event", "partner_unreachable", partner)
	case old.AwaySinceMs != 0 && next.AwaySinceMs == 0:
		log.Info("The partner is reachable again.", "event", "partner_reachable", partner)
	}
	switch {
	case next.TakeoverMs > old.TakeoverMs:
		log.Warn("Takeover: this region has taken over from its partner.", "event", "pair_takeover", partner)
	case next.State == storepb.Pair_LOST && old.State != storepb.Pair_LOST:
		log.Warn("Takeover: the partner has taken over from this region.", "event", "pair_takeover_by_partner", partner)
	case next.State == storepb.Pair_ACTIVE && old.State != storepb.Pair_ACTIVE:
		log.Info("The rejoin is complete.", "event", "pair_rejoin", partner)
	}
	h := next.Handover
	isNew := h.GetId() != old.Handover.GetId() || h.GetPhase() != old.Handover.GetPhase()
	if isNew && h.GetPhase() == storepb.Handover_DONE {
		log.Info("The handover is complete.", "event", "pair_handover", partner, "to", h.To)
	}
}
