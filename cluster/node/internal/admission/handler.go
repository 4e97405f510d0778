package admission

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/base/wait"
	"meridian/cluster/membership/clusterpb"
	"meridian/cluster/membership/transport"
	"meridian/cluster/protocol"
)

// callbackTimeout bounds the call that checks which process listens at a starting node's address. The call opens a
// connection, and so takes four round trips: a second between the farthest sites.
const callbackTimeout = 2 * time.Second

// Identify returns the run of this process, by which a caller can tell it from another process with the same node id.
func (a *Admitter) Identify() *clusterpb.Run { return a.run.Load().toProto() }

// HandleHandshake serves the Enter RPC, the handshake that the node sender makes at start-up and repeats later.
//
// It merges the sender's peer list and calls the sender back to detect a duplicate process or a changed address. If the
// sender still waits for admission and this node is the leader, it commits a barrier and admits the sender.
//
// A sender that is not a known member gets a response, but no callback and no admission. A node that was removed, or
// that belongs to another region, receives only a minimal rejection. A rejection is a response, not an error.
func (a *Admitter) HandleHandshake(ctx context.Context, sender string, r *clusterpb.EnterRequest) (*clusterpb.EnterResponse, error) {
	if transport.IsForeign(ctx) {
		a.ReportForeignNode(sender, r.Address)
		return a.rejection(), nil
	}
	if a.cfg.Peers.IsRemoved(sender) {
		return a.rejection(sender), nil
	}
	senderRun := runFromProto(r.Run)
	if len(senderRun.Token) != tokenBytes {
		return nil, status.Errorf(codes.InvalidArgument, "token has an invalid length of %d bytes", len(senderRun.Token))
	}
	switch err := a.mergePeerList(sender, r.Address, r.Book); {
	case errors.Is(err, errForeign):
		return a.rejection(), nil
	case err != nil:
		return nil, err
	}
	defer wait.Signal(a.handshakeReceived)
	// An unknown sender may have joined while this node was down, and may need this response to reach a quorum.
	if !a.cfg.Peers.Has(sender) {
		return a.completeResponse(sender, new(clusterpb.EnterResponse))
	}
	resp := a.verifyAddress(ctx, protocol.Peer{ID: sender, Address: r.Address}, senderRun)
	if ctx.Err() != nil {
		return nil, ctx.Err() // a cancelled callback proves nothing about the sender's address
	}
	if resp.Copy || resp.Moved {
		a.recordRejection(protocol.DuplicateNode{ID: sender, Address: r.Address, Known: resp.Called, Copy: resp.Copy})
		return a.completeResponse(sender, resp)
	}
	if err := a.acceptNewAddress(protocol.Peer{ID: sender, Address: r.Address}, senderRun, resp); err != nil {
		return nil, err
	}
	a.rejected.clearMoved(sender)
	// Record the run only if the callback reached the sender. Otherwise the sender may be a duplicate, and the real
	// node would later look rolled back because its disk lacks that run.
	if resp.Unreached == "" {
		if err := a.peerRuns.record(sender, senderRun); err != nil {
			return nil, err
		}
	}
	if senderRun.Start == 0 && a.cfg.Leader().ID == a.cfg.Self {
		// The barrier fails if there is no quorum without the sender. This node then steps down, and the sender
		// retries.
		resp.LetIn = a.cfg.Barrier(ctx) == nil
	}
	return a.completeResponse(sender, resp)
}

// rejection builds a response that reveals only the region's identity and the given ids of removed nodes.
func (a *Admitter) rejection(removed ...string) *clusterpb.EnterResponse {
	p := &peerData{Identity: a.cfg.Peers.current.Load().Identity, Removed: removed}
	return &clusterpb.EnterResponse{Book: p.marshal()}
}

// mergePeerList merges the encoded peer list of another node into the local one. If that node turns out to belong to
// another region, it is also reported as foreign.
func (a *Admitter) mergePeerList(id, address string, encoded []byte) error {
	err := a.cfg.Peers.Merge(encoded)
	if errors.Is(err, errForeign) {
		a.ReportForeignNode(id, address)
	}
	return err
}

// ReportForeignNode lists a node of another region with the same name in RejectedNodes for a few seconds.
func (a *Admitter) ReportForeignNode(id, address string) {
	a.recordRejection(protocol.DuplicateNode{ID: id, Address: address, Foreign: true})
}

// recordRejection adds a process to RejectedNodes, and logs it unless it is already listed.
func (a *Admitter) recordRejection(node protocol.DuplicateNode) {
	if a.rejected.add(node) {
		a.cfg.Logger.Error("a node was denied admission", "peer", node.ID, "why", node.String())
	}
}

// verifyAddress calls back the sender of a handshake and returns a response with the findings.
//
// It first calls the address on record: if another process with the sender's id responds there, the sender is a
// duplicate (Copy). If the sender claims a different address, that one is called next. NewAddress means that the sender
// was reached under its new address, and Moved that it was reached at neither. Expected means that it was reached
// at an address that the operator configured on this node, as a dial override or in the list of peers.
func (a *Admitter) verifyAddress(
	ctx context.Context, claimed protocol.Peer, senderRun processRun,
) *clusterpb.EnterResponse {
	resp := a.callBack(ctx, protocol.Peer{ID: claimed.ID}, senderRun)
	resp.Called = a.cfg.Peers.AddressOf(claimed.ID)
	_, overridden := a.cfg.DialOverrides[claimed.ID]
	switch {
	case resp.Copy, claimed.Address == resp.Called:
	case overridden && resp.Unreached == "":
		resp.NewAddress = true
		resp.Expected = true
	default:
		atClaimed := a.callBack(ctx, claimed, senderRun)
		resp.NewAddress = atClaimed.Unreached == "" && !atClaimed.Copy
		if resp.NewAddress {
			resp.Unreached = ""
			resp.Expected = slices.Contains(a.cfg.Listed, claimed.Address)
		}
		resp.Moved = resp.Unreached != ""
	}
	return resp
}

// acceptNewAddress stores a node's verified new address in the peer list once the node has been admitted. Until then
// the node may be a duplicate that another member rejects, so the address is only kept as pending and used for
// handshakes.
func (a *Admitter) acceptNewAddress(m protocol.Peer, senderRun processRun, resp *clusterpb.EnterResponse) error {
	switch {
	case !resp.NewAddress:
		return nil
	case senderRun.Start == 0:
		a.pendingAddresses.Store(m.ID, m.Address)
		return nil
	}
	a.pendingAddresses.Delete(m.ID)
	a.cfg.Logger.Info("a node's address changed", "peer", m.ID, "address", m.Address, "before", resp.Called)
	return a.cfg.Peers.announceAddress(m.ID, m.Address, senderRun.Start)
}

// callBack checks whether the process that responds as member m is the expected run. It sets Copy if another process
// responds, and Unreached if none does. With an empty m.Address, it calls the address at which the member is normally
// dialed.
func (a *Admitter) callBack(ctx context.Context, m protocol.Peer, expected processRun) *clusterpb.EnterResponse {
	resp := &clusterpb.EnterResponse{Called: m.Address}
	found, err := a.identifyAt(ctx, m.ID, m.Address)
	if err == nil {
		resp.Copy = !found.equal(expected)
	} else {
		resp.Unreached, _ = transport.Explain(err)
	}
	return resp
}

// identifyAt asks the process that listens as node id at address for its run.
func (a *Admitter) identifyAt(ctx context.Context, id, address string) (processRun, error) {
	ctx, cancel := context.WithTimeout(ctx, callbackTimeout)
	defer cancel()
	conn, err := a.cfg.Connect(id, address)
	if err != nil {
		return processRun{}, err
	}
	defer conn.Close()
	found, err := clusterpb.NewInternodeClient(conn).Identify(ctx, &clusterpb.IdentifyRequest{})
	return runFromProto(found), err
}

// completeResponse adds to resp this node's term, log position, leader and peer list, and the last run and applied
// index that it remembers for the sender. The sender compares these with its own disk to detect a rollback.
func (a *Admitter) completeResponse(sender string, resp *clusterpb.EnterResponse) (*clusterpb.EnterResponse, error) {
	last, applied, errRun := a.peerRuns.lookup(sender)
	end, errEnd := a.cfg.Log.End()
	term, errTerm := a.values.Term()
	if err := errors.Join(errRun, errEnd, errTerm); err != nil {
		return nil, err
	}
	leader := a.cfg.Leader()
	resp.Run = a.Identify()
	resp.Remembered = last.toProto()
	resp.Applied = applied
	resp.Term = term
	resp.LastTerm = end.Term
	resp.LastIndex = end.Index
	resp.LeaderId = leader.ID
	resp.LeaderAddress = leader.Address
	resp.Healing = !a.admissionStarted.Load()
	resp.Book = a.cfg.Peers.Marshal()
	resp.Arriving = make(map[string]string)
	for id, address := range a.pendingAddresses.Range {
		resp.Arriving[id.(string)] = address.(string)
	}
	return resp, nil
}
