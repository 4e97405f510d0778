package admission

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/protocol"
)

const (
	// handshakeTimeout bounds one handshake, including the receiver's barrier and up to two callbacks.
	handshakeTimeout = 3*time.Second + 2*callbackTimeout
	// maxTermJump bounds the random number of terms that a node skips to get past terms it may have forgotten.
	maxTermJump = 1 << 20
	// preferNewestHeartbeats is how long, in heartbeat timeouts, a node with no sign of a rollback votes only for logs
	// as new as the newest it has heard of. The restriction expires because the node with that log may have gone down
	// again.
	preferNewestHeartbeats = 10
	// minPreferNewest is the least time for that restriction, because the node with that log may have a longer heartbeat
	// timeout. A starting node campaigns within two and a half timeouts, so this allows for timeouts below 4 s.
	minPreferNewest = 10 * time.Second
)

// WaitForAdmission handshakes with the members until this node is admitted, and then prepares the stable store so that
// Raft can start. Once it has waited for one heartbeat timeout, it calls onWait, which must not be nil, with each new
// reason.
//
// It returns ErrDuplicateNode, ErrRemoved, a context error or a storage error.
func (a *Admitter) WaitForAdmission(ctx context.Context, onWait func(why string)) error {
	a.admissionStarted.Store(true)
	attempt, err := a.newAttempt()
	if err != nil {
		return err
	}
	searching, stopSearch := context.WithCancel(ctx)
	if attempt.hasMoved() { // a node that has not moved is found by the others
		a.cfg.Go(func(context.Context) { a.searchMovedMembers(searching) })
	}
	basis, err := a.collectReplies(ctx, attempt, onWait)
	stopSearch()
	if err != nil {
		return err
	}
	if err := a.prepareForRaft(attempt, basis); err != nil {
		return err
	}
	a.notReady.Store(nil)
	a.cfg.Logger.Info("the node was admitted", "by", basis.String(), "start", a.StartCount())
	if attempt.rolledBack {
		a.rolledBackAt.Store(time.Now().Unix())
		a.cfg.Logger.Warn("this node's disk was rolled back: catching up with the other nodes",
			"writes_may_be_lost", basis == byMajority)
	}
	// Have the members that responded record this run before Raft votes or acknowledges anything. Maintain notifies the
	// rest.
	responders := slices.DeleteFunc(a.cfg.Peers.Others(a.cfg.Self), func(m protocol.Peer) bool {
		return attempt.replies[m.ID].EnterResponse == nil
	})
	_, err = a.handshakeAll(ctx, responders)
	return err
}

// searchMovedMembers looks for members among the configured peers until ctx is done, and keeps new addresses as pending.
// That is how nodes find each other after all of them have moved. The findings are unauthenticated, but the handshake
// verifies them.
func (a *Admitter) searchMovedMembers(ctx context.Context) {
	for a.cfg.Search != nil && wait.Sleep(ctx, a.cfg.Heartbeat, nil) == nil {
		for _, m := range a.cfg.Search(ctx) {
			if m.ID != a.cfg.Self && a.cfg.Peers.Has(m.ID) && m.Address != a.cfg.Peers.AddressOf(m.ID) {
				a.pendingAddresses.LoadOrStore(m.ID, m.Address)
			}
		}
	}
}

// newAttempt starts an admission attempt from the log position, term and run history on disk.
func (a *Admitter) newAttempt() (*admissionAttempt, error) {
	attempt := &admissionAttempt{cfg: &a.cfg, started: time.Now(), replies: make(map[string]handshakeReply)}
	var errEnd, errTerm error
	attempt.logEnd, errEnd = a.cfg.Log.End()
	attempt.term, errTerm = a.values.Term()
	err := errors.Join(errEnd, errTerm, a.values.Load(keyHistory, &attempt.history))
	attempt.rolledBack = attempt.logEnd.Before(attempt.history.RequiredLog)
	attempt.setMembers(a.cfg.Peers.All())
	return attempt, err
}

// collectReplies handshakes with all members concurrently and repeatedly until their replies admit the node, and
// returns the basis of the admission. A slow member does not delay the handshakes with the others.
func (a *Admitter) collectReplies(
	ctx context.Context, attempt *admissionAttempt, onWait func(why string),
) (admissionBasis, error) {
	replies := make(chan handshakeReply)
	done := make(chan struct{})
	defer close(done)
	inFlight := make(map[string]bool)
	// startHandshakes contacts each member that has no handshake in flight. Members that have already responded are
	// contacted again only if repeat is set, and this node itself is not.
	startHandshakes := func(repeat bool) {
		for _, m := range attempt.members {
			responded := attempt.replies[m.ID].EnterResponse != nil
			skip := responded && (!repeat || m.ID == a.cfg.Self)
			if inFlight[m.ID] || skip {
				continue
			}
			inFlight[m.ID] = true
			// Use the node's context, so that the handshake outlives this function: the member would log a cancelled
			// one as a failure.
			a.cfg.Go(func(ctx context.Context) {
				select {
				case replies <- a.handshake(ctx, m):
				case <-done:
				}
			})
		}
	}
	ticker := time.NewTicker(a.cfg.Heartbeat / 2)
	defer ticker.Stop()
	reportAfter := time.Now().Add(a.cfg.Heartbeat) // a normal start has finished by then
	startHandshakes(true)
	for {
		select {
		case <-ctx.Done():
			return notAdmitted, fmt.Errorf("waiting to be admitted: %w", ctx.Err())
		case <-ticker.C:
			startHandshakes(true)
		case <-a.handshakeReceived:
			startHandshakes(false)
		case r := <-replies:
			delete(inFlight, r.from)
			if err := a.fatalError(r); err != nil {
				// Let the remaining handshakes finish: the members report duplicates, so each must see this one.
				for range inFlight {
					<-replies
				}
				return notAdmitted, err
			}
			attempt.addReply(r)
			attempt.setMembers(a.cfg.Peers.All())
		}
		basis, notReady := attempt.decide(time.Now())
		if basis != notAdmitted {
			return basis, nil
		}
		if time.Now().After(reportAfter) && a.setNotReady(notReady) {
			onWait(notReady.Text)
		}
	}
}

// setNotReady publishes why the node cannot take part, or clears the reason if it is nil. It logs a reason that differs
// from the previous one, and reports whether it did.
func (a *Admitter) setNotReady(reason *NotReady) bool {
	old := a.notReady.Swap(reason)
	if reason == nil || old != nil && *old == *reason {
		return false
	}
	a.cfg.Logger.Warn("the node cannot participate", "reason", reason.Reason, "why", reason.Text)
	return true
}

// handshake performs one handshake with member m, merges its peer list and records its run. If m is unreachable and has
// a pending address, that address is tried too. If m is this node, handshake only checks which process listens at its
// address.
func (a *Admitter) handshake(ctx context.Context, m protocol.Peer) handshakeReply {
	current := *a.run.Load()
	if m.ID == a.cfg.Self {
		return handshakeReply{m.ID, a.callBack(ctx, m, current), nil}
	}
	resp, err := a.handshakeAt(ctx, m.ID, "")
	if address, ok := a.pendingAddresses.Load(m.ID); ok && status.Code(err) == codes.Unavailable {
		resp, err = a.handshakeAt(ctx, m.ID, address.(string))
		if err != nil {
			a.pendingAddresses.CompareAndDelete(m.ID, address)
		}
	}
	if err == nil {
		err = a.mergePeerList(m.ID, m.Address, resp.Book)
	}
	if err == nil {
		err = a.peerRuns.record(m.ID, runFromProto(resp.Run))
	}
	if err != nil {
		return handshakeReply{from: m.ID, err: err}
	}
	for id, address := range resp.Arriving {
		// Nodes that have moved at the same time need each other's responses to be admitted.
		if current.Start == 0 && id != a.cfg.Self {
			a.pendingAddresses.LoadOrStore(id, address)
		}
	}
	return handshakeReply{m.ID, resp, nil}
}

// handshakeAt calls Enter on node id at address, or at its usual address if address is empty.
func (a *Admitter) handshakeAt(ctx context.Context, id, address string) (*clusterpb.EnterResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := a.cfg.Connect(id, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	req := &clusterpb.EnterRequest{Run: a.Identify(), Address: a.cfg.Address, Book: a.cfg.Peers.Marshal()}
	return clusterpb.NewInternodeClient(conn).Enter(ctx, req)
}

// fatalError returns ErrRemoved or ErrDuplicateNode if the node must exit after reply r, and otherwise nil.
func (a *Admitter) fatalError(r handshakeReply) error {
	switch {
	case a.cfg.Peers.IsRemoved(a.cfg.Self):
		return ErrRemoved
	case r.GetCopy():
		return fmt.Errorf("%w: %s", ErrDuplicateNode, r.asDuplicate(&a.cfg))
	}
	return nil
}

// prepareForRaft does what must precede the start of Raft once the node is admitted: it gives up the vote in the
// highest known term, sets the vote floor unless the leader admitted the node, and records the run. A restarted sole
// member, or a node that only a majority admitted, first skips a random number of terms.
func (a *Admitter) prepareForRaft(attempt *admissionAttempt, basis admissionBasis) error {
	term := attempt.term
	// A restarted node that knows no other member cannot tell whether some have joined since its disk was written.
	alone := len(attempt.members) == 1 && len(attempt.history.Runs) > 0
	if alone || basis == byMajority {
		term += 1 + rand.Uint64N(maxTermJump)
	}
	if err := a.values.Abstain(term); err != nil {
		return err
	}
	attempt.history.RequiredLog = protocol.LogPosition{}
	attempt.history.Address = a.cfg.Address
	switch {
	case basis == byLeader:
	case attempt.rolledBack && !a.cfg.Restored:
		attempt.history.RequiredLog = attempt.newestLog
		a.voteFloor.Store(&voteFloor{end: attempt.newestLog, nodeID: attempt.newestLogNode})
	default:
		a.preferLog(attempt.newestLog)
	}
	if err := a.recordRun(&attempt.history); err != nil || slices.ContainsFunc(attempt.members, attempt.isOtherVoter) {
		return err
	}
	// This node has no other voter, so it records its address itself. Otherwise the members do that once they have
	// reached it there.
	return a.cfg.Peers.announceAddress(a.cfg.Self, a.cfg.Address, a.StartCount())
}

// recordRun gives this run a number above the stored counter and all runs in h, adds it to h, and persists both.
func (a *Admitter) recordRun(h *runHistory) error {
	last, err := a.values.Uint64(keyStart)
	if err != nil {
		return err
	}
	for _, r := range h.Runs {
		last = max(last, r.Start)
	}
	current := processRun{Start: last + 1, Token: a.run.Load().Token}
	if err := a.values.Raise(keyStart, current.Start); err != nil {
		return err
	}
	h.add(current)
	if err := a.values.Save(keyHistory, h); err != nil {
		return err
	}
	a.run.Store(&current)
	return nil
}

// voteFloor is the oldest log position for which the node votes. It never needs to be cleared, because the log of every
// later leader is above it.
type voteFloor struct {
	end    protocol.LogPosition
	nodeID string    // the member that has this log
	until  time.Time // when the floor expires; zero means never
}

// preferLog sets a temporary vote floor at end.
func (a *Admitter) preferLog(end protocol.LogPosition) {
	period := max(preferNewestHeartbeats*a.cfg.Heartbeat, minPreferNewest)
	a.voteFloor.Store(&voteFloor{end: end, until: time.Now().Add(period)})
}

// Electable reports whether this node may vote for a log whose last entry has the given term and index: the log is not
// older than the vote floor, or the floor has expired. That applies to the node's own log too.
func (a *Admitter) Electable(term, index uint64) bool {
	f := a.voteFloor.Load()
	lapsed := !f.until.IsZero() && time.Now().After(f.until)
	return lapsed || !protocol.LogPosition{Term: term, Index: index}.Before(f.end)
}
