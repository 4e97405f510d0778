package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/node/internal/raftnode"
	"meridian/cluster/node/nodeerr"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

const (
	// batchDelay is how long a forwarded batch waits for more writes. It is short compared with the fsyncs that each
	// write waits for.
	batchDelay = time.Millisecond
	// maxForwardBytes and maxForwardCount limit the size and the number of the commands in one Propose RPC.
	maxForwardBytes = transport.MaxMessage - 64<<10
	maxForwardCount = 64
	// maxResultSize is an upper bound for the size of a result, in bytes. A result holds a key's record, whose
	// description has up to 8,192 characters of up to four bytes.
	maxResultSize = 64 << 10
	// responseMargin is the time reserved for the leader's response to reach the forwarding node before that node's
	// deadline. Without it, a write that was never started would end with an unknown outcome.
	responseMargin = 100 * time.Millisecond
	// reasonMeetsDamage stands for errMeetsDamage in a response. It is sent with outcomeNotLeader, so that a node that
	// does not know it reports the region as unavailable, and not an internal error.
	reasonMeetsDamage = "corrupt"
)

// forward sends the next batch of the queue to the leader, without waiting for the response. A lone write is sent
// immediately. Small RPCs cost more CPU per write, so forward first waits for the callers of a large batch that has
// just ended, or briefly for more writes while other RPCs are in flight.
func (w *writer) forward(leader *raftnode.Leader) {
	if forecast := w.returning.take(time.Now()); forecast.count > 0 {
		w.queue.gather(leader.Ctx, forecast)
	} else if w.forwardsInFlight.Load() > 0 {
		_ = wait.Sleep(leader.Ctx, batchDelay, nil) // if the leader is gone, send reports that to the callers
	}
	abandoned := func(p *proposal) bool { return p.claimed.Swap(true) }
	batch := slices.DeleteFunc(w.queue.takeBatch(maxForwardCount, maxForwardBytes), abandoned)
	if len(batch) == 0 {
		return
	}
	w.forwardsInFlight.Add(1)
	// Go fails only after the node has closed, which ends the wait of every proposal.
	w.node.life.Go(func() {
		start := time.Now()
		attempts := w.send(leader, batch)
		w.returning.add(len(batch), start, time.Now())
		w.forwardsInFlight.Add(-1)
		for i, a := range attempts {
			batch[i].done <- a
		}
	})
}

// send makes one Propose RPC and returns an attempt for each proposal of the batch.
func (w *writer) send(leader *raftnode.Leader, batch []*proposal) []attempt {
	all := func(a attempt) []attempt { return slices.Repeat([]attempt{a}, len(batch)) }
	var last time.Time
	request := new(clusterpb.ProposeRequest)
	for _, p := range batch {
		request.Commands = append(request.Commands, p.command)
		if p.deadline.After(last) {
			last = p.deadline
		}
	}
	hold := time.Until(last)
	request.HoldMs = uint32(max((hold - min(responseMargin, hold/4)).Milliseconds(), 1))
	ctx, cancel := context.WithDeadline(leader.Ctx, last)
	defer cancel()
	ctx, sent := transport.TrackSend(ctx)
	response, err := w.node.peers.Client(leader.ID).Propose(
		ctx, request, grpc.MaxCallRecvMsgSize(maxForwardCount*maxResultSize),
	)
	switch {
	case status.Code(err) == codes.PermissionDenied: // rejected before the handler ran
		return all(attempt{outcome: outcomeRejected, reason: fmt.Errorf("%w: %w", ErrRejected, err)})
	case err != nil && sent.Left():
		return all(attempt{outcome: outcomeUnknown, reason: err})
	case err != nil:
		return all(attempt{outcome: outcomeNotLeader, reason: err})
	}
	return decodeAttempts(leader.ID, response.Proposed, len(batch))
}

// decodeAttempts converts the leader's response into one attempt per command. If the number of outcomes is wrong, all
// outcomes are unknown.
func decodeAttempts(leader string, proposed []*clusterpb.Proposed, commands int) []attempt {
	if len(proposed) != commands {
		lost := attempt{
			outcome: outcomeUnknown,
			reason:  fmt.Errorf("leader %s returned %d outcomes for %d writes", leader, len(proposed), commands),
		}
		return slices.Repeat([]attempt{lost}, commands)
	}
	out := make([]attempt, commands)
	for i, p := range proposed {
		out[i] = decodeAttempt(leader, p)
	}
	return out
}

// decodeAttempt converts the leader's outcome for one command. An outcome that this build does not know counts as
// unknown.
func decodeAttempt(leader string, p *clusterpb.Proposed) attempt {
	a := attempt{outcome: p.Outcome}
	switch p.Outcome {
	case outcomeDecided:
		a.result = new(storepb.Result)
		if err := proto.Unmarshal(p.Result, a.result); err != nil {
			return attempt{outcome: outcomeUnknown, reason: fmt.Errorf("decoding the leader's result: %w", err)}
		}
	case outcomeNotLeader:
		if p.Reason == reasonMeetsDamage {
			return attempt{outcome: outcomeRejected, reason: errMeetsDamage}
		}
		a.reason = nodeerr.ErrNotLeader
	case outcomeThrottled:
		a.reason = ErrThrottled
	case outcomeDiskFull:
		a.reason = &DiskFullError{Leader: leader, Node: p.Reason}
	case outcomeRejected:
		a.reason = fmt.Errorf("%w: %s", ErrRejected, p.Reason)
	default:
		return attempt{outcome: outcomeUnknown, reason: fmt.Errorf("leader %s: %s", leader, p.Reason)}
	}
	return a
}

// Propose serves writes that a follower has forwarded. It submits all commands before it waits for the first, so that
// they reach Raft in one batch.
func (s *rpcServer) Propose(ctx context.Context, r *clusterpb.ProposeRequest) (*clusterpb.ProposeResponse, error) {
	n := s.node
	response := &clusterpb.ProposeResponse{Proposed: make([]*clusterpb.Proposed, len(r.Commands))}
	ctx, cancel := context.WithTimeout(ctx, min(time.Duration(r.HoldMs)*time.Millisecond, n.cfg.Timing.Hold))
	defer cancel()
	proposals := make([]*proposal, len(r.Commands))
	for i, command := range r.Commands {
		p := newProposal(command, deadline(ctx))
		if a, ok := n.writer.submitForwarded(transport.Sender(ctx), p); ok {
			proposals[i] = p
		} else {
			response.Proposed[i] = a.encode()
		}
	}
	for i, p := range proposals {
		if p != nil {
			response.Proposed[i] = p.wait(ctx, n.life.Ctx).encode()
		}
	}
	return response, nil
}

// submitForwarded validates a command from another node and submits it. If ok is false, a holds the rejection.
func (w *writer) submitForwarded(sender string, p *proposal) (a attempt, ok bool) {
	var c storepb.Command
	err := proto.Unmarshal(p.command, &c)
	if err == nil {
		err = validateCommand(&c)
	}
	// The log receives these bytes, which may be longer than the encoding of c that validateCommand measured.
	if err == nil && len(p.command) > maxCommandSize {
		err = fmt.Errorf("command of %d bytes exceeds the limit of %d", len(p.command), maxCommandSize)
	}
	if err == nil && c.GetOrigin().GetNode() != sender {
		err = errors.New("the command's origin does not match its sender")
	}
	if err == nil {
		err = w.checkForwarded(&c)
	}
	if err != nil {
		return attempt{outcome: outcomeRejected, reason: err}, false
	}
	// The audit record names only the principal, which a node can forge, so the sending node is logged here.
	if key := c.GetScheduleKeyDeletion().GetKeyId(); len(key) == len(crypto.KeyID{}) {
		w.node.log.Info(
			"a node forwarded a request to delete a key",
			"peer", sender, "key", crypto.KeyID(key).String(), "principal", c.Origin.Principal,
		)
	}
	return w.submit(p, &c)
}

// checkForwarded rejects commands that a correct node never forwards to its leader.
func (w *writer) checkForwarded(c *storepb.Command) error {
	// Applying a feature level that this build does not support would stop every node.
	level := max(c.GetRaiseFeatureLevel().GetLevel(), c.GetInitRegion().GetFeatureLevel())
	if level > store.FeatureLevel {
		return fmt.Errorf("feature level %d is above the leader's maximum of %d", level, store.FeatureLevel)
	}
	switch c.Body.(type) {
	case *storepb.Command_DestroyKeys, *storepb.Command_PurgeKeys, *storepb.Command_ExpireKeyMaterial:
		return errors.New("only the leader may propose scheduled deletions and expiries, based on a quorum's clocks")
	case *storepb.Command_RewrapSecrets:
		return errors.New("only the leader may rewrap secrets")
	case *storepb.Command_SetKeyring:
		return w.checkForwardedKeyring(c.GetSetKeyring())
	}
	return nil
}

// encode converts an attempt into the outcome that is sent to the forwarding node.
func (a attempt) encode() *clusterpb.Proposed {
	if errors.Is(a.reason, errMeetsDamage) {
		return &clusterpb.Proposed{Outcome: outcomeNotLeader, Reason: reasonMeetsDamage}
	}
	p := &clusterpb.Proposed{Outcome: a.outcome}
	if a.reason != nil {
		p.Reason = a.reason.Error()
	}
	var full *DiskFullError
	if errors.As(a.reason, &full) {
		p.Reason = full.Node
	}
	if a.outcome == outcomeDecided {
		data, err := proto.Marshal(a.result)
		if err != nil {
			return &clusterpb.Proposed{Outcome: outcomeUnknown, Reason: err.Error()}
		}
		p.Result = data
	}
	return p
}
