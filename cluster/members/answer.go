package members

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/clusterpb"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
)

// callBackLimit bounds the call to a newcomer's address.
const callBackLimit = time.Second

// Identify says which process this is.
func (g *Gate) Identify() *clusterpb.Run { return g.run.Load().message() }

// Answer answers a node's greeting.
func (g *Gate) Answer(ctx context.Context, sender string, r *clusterpb.EnterRequest) (*clusterpb.EnterResponse, error) {
	theirs := runOf(r.Run)
	if len(theirs.Token) != tokenBytes {
		return nil, status.Errorf(codes.InvalidArgument, "token of %d bytes", len(theirs.Token))
	}
	wait.Signal(g.greeted)
	if !g.cfg.Book.Has(sender) { // it may have joined while this node was away, and need this answer for a majority
		return g.testify(sender, new(clusterpb.EnterResponse))
	}
	known := Member{ID: sender, Address: g.cfg.Book.AddressOf(sender)}
	if via, ok := g.cfg.Via[sender]; ok && via == r.Address { // it has moved, and this node was told
		known.Address = via
	}
	answer := g.callBack(ctx, known, theirs)
	if ctx.Err() != nil {
		return nil, ctx.Err() // which says nothing about who is at the address
	}
	answer.Moved = answer.Unreached != "" && r.Address != answer.Called
	if answer.Copy || answer.Moved {
		if stray := (Stray{ID: sender, Address: r.Address, Known: answer.Called, Copy: answer.Copy}); g.strays.add(stray) {
			g.cfg.Logger.Error("a node is not let in", "peer", sender, "why", stray.String())
		}
		return g.testify(sender, answer)
	}
	g.strays.arrived(sender)
	if answer.Unreached == "" { // else it may be a copy, for whose run the original would be blamed
		if err := g.witness.note(sender, theirs); err != nil {
			return nil, err
		}
	}
	if theirs.Start == 0 && g.cfg.Leader().ID == g.cfg.Self {
		// It fails if there is no majority without the newcomer. Then this node steps down, and is greeted again.
		answer.LetIn = g.cfg.Barrier(ctx) == nil
	}
	return g.testify(sender, answer)
}

// callBack finds out whether it is a given process that answers at a member's address.
func (g *Gate) callBack(ctx context.Context, m Member, expected run) *clusterpb.EnterResponse {
	answer := &clusterpb.EnterResponse{Called: m.Address}
	there, err := g.identify(ctx, m.ID, m.Address)
	if err == nil || knowsNoGreetings(err) {
		answer.Copy = !there.is(expected)
	} else {
		answer.Unreached, _ = transport.Explain(err)
	}
	return answer
}

func (g *Gate) identify(ctx context.Context, id, address string) (run, error) {
	ctx, cancel := context.WithTimeout(ctx, callBackLimit)
	defer cancel()
	conn, err := g.cfg.Connect(id, address)
	if err != nil {
		return run{}, err
	}
	defer conn.Close()
	there, err := clusterpb.NewInternodeClient(conn).Identify(ctx, &clusterpb.IdentifyRequest{})
	return runOf(there), err
}

func knowsNoGreetings(err error) bool { return status.Code(err) == codes.Unimplemented }

// testify adds to an answer what this node knows of the region and remembers of the sender.
func (g *Gate) testify(sender string, a *clusterpb.EnterResponse) (*clusterpb.EnterResponse, error) {
	last, applied, errRun := g.witness.recall(sender)
	end, errEnd := g.cfg.Log.End()
	term, errTerm := g.values.Term()
	if err := errors.Join(errRun, errEnd, errTerm); err != nil {
		return nil, err
	}
	leader := g.cfg.Leader()
	a.Run, a.Remembered, a.Applied = g.Identify(), last.message(), applied
	a.Term, a.LastTerm, a.LastIndex = term, end.Term, end.Index
	a.LeaderId, a.LeaderAddress, a.Healing = leader.ID, leader.Address, !g.entering.Load()
	return a, nil
}
