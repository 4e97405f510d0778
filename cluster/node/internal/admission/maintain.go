package admission

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"meridian/cluster/base/wait"
	"meridian/cluster/protocol"
)

// handshakeIntervalHeartbeats is the time between the handshakes of an admitted node, in heartbeat timeouts.
const handshakeIntervalHeartbeats = 4

// Maintain keeps handshaking after WaitForAdmission has succeeded, and keeps NotReady up to date. It contacts:
//
//   - the members that have not recorded this run;
//   - all members while no leader is known, because they may be calling another process or another address;
//   - on the leader, the members that renew no lease, because their disks may not know this node.
//
// It returns nil when ctx is cancelled, and ErrDuplicateNode or ErrRemoved if the node must exit.
func (a *Admitter) Maintain(ctx context.Context) error {
	for leaderless := false; ; leaderless = a.cfg.Leader().ID == "" {
		canSkip := func(m protocol.Peer) bool {
			_, notified := a.notified.Load(m.ID)
			_, renewed := a.renewed.LoadAndDelete(m.ID)
			if !renewed && a.cfg.Leader().ID == a.cfg.Self {
				return false
			}
			return notified && !leaderless && !a.cfg.Peers.IsRemoved(a.cfg.Self)
		}
		replies, err := a.handshakeAll(ctx, slices.DeleteFunc(a.cfg.Peers.Others(a.cfg.Self), canSkip))
		if err != nil {
			return err
		}
		if leaderless {
			a.setNotReady(cmp.Or(a.checkReachable(replies), a.checkVoteFloor(replies)))
		} else {
			a.setNotReady(nil)
		}
		if wait.Sleep(ctx, handshakeIntervalHeartbeats*a.cfg.Heartbeat, nil) != nil {
			return nil
		}
	}
}

// handshakeAll handshakes with the given members concurrently, and remembers which of them have recorded this run. It
// returns ErrDuplicateNode or ErrRemoved if a reply requires the node to exit.
func (a *Admitter) handshakeAll(ctx context.Context, members []protocol.Peer) ([]handshakeReply, error) {
	replies := make([]handshakeReply, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { replies[i] = a.handshake(ctx, m) })
	}
	wg.Wait()
	for _, r := range replies {
		if err := a.fatalError(r); err != nil {
			return nil, err
		}
		if a.run.Load().equal(runFromProto(r.GetRemembered())) {
			a.notified.Store(r.from, true)
		}
	}
	return replies, nil
}

// checkReachable returns a reason if some member has reported that it cannot reach this node, and otherwise nil.
func (a *Admitter) checkReachable(replies []handshakeReply) *NotReady {
	for _, r := range replies {
		switch {
		case r.GetMoved():
			return &NotReady{Unreachable, r.asDuplicate(&a.cfg).String()}
		case r.GetUnreached() != "":
			return &NotReady{Unreachable, fmt.Sprintf(
				"%s cannot reach this node at %s (%s). Check the firewall for that port, and cluster.dial on %[1]s",
				r.from, r.Called, r.Unreached)}
		}
	}
	return nil
}

// checkVoteFloor returns a reason if this node's log is below its vote floor and the node is waiting for a specific
// member with a newer log. While such a member is rebuilding its state, checkVoteFloor also extends a temporary floor.
func (a *Admitter) checkVoteFloor(replies []handshakeReply) *NotReady {
	f := a.voteFloor.Load()
	// End fails briefly while a leader truncates the log. Any other log error terminates the process anyway.
	if end, err := a.cfg.Log.End(); err != nil || !end.Before(f.end) {
		return nil
	}
	if f.until.IsZero() {
		return &NotReady{OldDisk, rolledBackAdvice(f.nodeID)}
	}
	for _, r := range replies {
		if r.GetHealing() && !r.logEnd().Before(f.end) {
			a.preferLog(f.end)
			return &NotReady{Waiting, r.from + " has the newest log, and will become the leader once it has rebuilt " +
				"its state. To continue without the writes that only that node has, stop it"}
		}
	}
	return nil
}
