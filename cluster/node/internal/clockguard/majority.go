package clockguard

import (
	"context"
	"slices"
	"time"

	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/protocol"
)

// MajorityOffset asks the voters for their clocks, and returns how far the time on which a majority agrees is ahead of
// this node's. The offset is zero if this node shares that time. ok is false if no majority responds and agrees.
func (g *Guard) MajorityOffset(ctx context.Context) (offset time.Duration, ok bool) {
	voters := slices.DeleteFunc(g.cfg.Members.All(), func(m protocol.Peer) bool { return !m.Voter })
	var offsets []time.Duration
	for _, v := range voters {
		if offset, err := g.voterOffset(ctx, v.ID); err == nil { // status reports a voter that does not respond
			offsets = append(offsets, offset)
		}
	}
	return majorityOffset(offsets, len(voters)/2+1)
}

func (g *Guard) voterOffset(ctx context.Context, id string) (time.Duration, error) {
	if id == g.cfg.NodeID {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Heartbeat)
	defer cancel()
	response, err := g.cfg.Peers.Client(id).Confirm(ctx, new(clusterpb.ConfirmRequest))
	return time.UnixMilli(response.GetWallUnixMs()).Sub(g.cfg.Now()), err
}

// majorityOffset returns zero if a quorum is within Tolerance of this node, and otherwise the median of a quorum whose
// offsets are within Tolerance of each other.
func majorityOffset(offsets []time.Duration, quorum int) (offset time.Duration, ok bool) {
	slices.Sort(offsets)
	for i := range len(offsets) - quorum + 1 {
		group := offsets[i : i+quorum]
		if group[0] >= -Tolerance && group[quorum-1] <= Tolerance {
			return 0, true
		}
		if group[quorum-1]-group[0] <= Tolerance {
			offset = group[quorum/2]
		}
	}
	return offset, offset != 0
}
