package members

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
	"meridian/cluster/transport"
	"meridian/cluster/wait"
)

// callBackLimit bounds the call to a newcomer's address.
const callBackLimit = time.Second

// Identify says which process this is.
func (g *Gate) Identify() *clusterpb.Run { return g.run.Load().message() }

// Answer answers a node's greeting.
func (g *Gate) Answer(ctx context.Context, sender string, r *clusterpb.EnterRequest) (*clusterpb.EnterResponse, error) {
	if transport.Foreign(ctx) {
		g.Foreigner(sender, r.Address)
		return g.farewell(), nil
	}
	if g.cfg.Book.Removed(sender) {
		return g.farewell(sender), nil
	}
	theirs := runOf(r.Run)
	if len(theirs.Token) != tokenBytes {
		return nil, status.Errorf(codes.InvalidArgument, "token of %d bytes", len(theirs.Token))
	}
	switch err := g.learn(sender, r.Address, r.Book); {
	case errors.Is(err, errForeign):
		return g.farewell(), nil
	case err != nil:
		return nil, err
	}
	defer wait.Signal(g.greeted)
	if !g.cfg.Book.Has(sender) { // it may have joined while this node was away, and need this answer for a majority
		return g.testify(sender, new(clusterpb.EnterResponse))
	}
	answer := g.locate(ctx, protocol.Peer{ID: sender, Address: r.Address}, theirs)
	if ctx.Err() != nil {
		return nil, ctx.Err() // which says nothing about who is at the address
	}
	if answer.Copy || answer.Moved {
		g.turnAway(protocol.DuplicateNode{ID: sender, Address: r.Address, Known: answer.Called, Copy: answer.Copy})
		return g.testify(sender, answer)
	}
	if err := g.follow(protocol.Peer{ID: sender, Address: r.Address}, theirs, answer); err != nil {
		return nil, err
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

// farewell tells no more than which region this is, and who was removed.
func (g *Gate) farewell(removed ...string) *clusterpb.EnterResponse {
	p := &page{Identity: g.cfg.Book.page.Load().Identity, Removed: removed}
	return &clusterpb.EnterResponse{Book: p.text()}
}

// learn takes what another node knows of the members.
func (g *Gate) learn(id, address string, book []byte) error {
	err := g.cfg.Book.Merge(book)
	if errors.Is(err, errForeign) {
		g.Foreigner(id, address)
	}
	return err
}

// Foreigner tells of a node of another region of this name, for some seconds.
func (g *Gate) Foreigner(id, address string) {
	g.turnAway(protocol.DuplicateNode{ID: id, Address: address, Foreign: true})
}

func (g *Gate) turnAway(stray protocol.DuplicateNode) {
	if g.strays.add(stray) {
		g.cfg.Logger.Error("a node is not let in", "peer", stray.ID, "why", stray.String())
	}
}

// locate calls a node that greets: first where it is known to be, for there a copy has its original, then where it says it is.
func (g *Gate) locate(ctx context.Context, says protocol.Peer, theirs run) *clusterpb.EnterResponse {
	answer := g.callBack(ctx, protocol.Peer{ID: says.ID}, theirs)
	answer.Called = g.cfg.Book.AddressOf(says.ID)
	_, detour := g.cfg.Via[says.ID]
	switch {
	case answer.Copy, says.Address == answer.Called:
	case detour && answer.Unreached == "":
		answer.NewAddress = true
		answer.Expected = true
	default:
		there := g.callBack(ctx, says, theirs)
		answer.NewAddress = there.Unreached == "" && !there.Copy
		if answer.NewAddress {
			answer.Unreached = ""
		}
		answer.Moved = answer.Unreached != ""
	}
	return answer
}

// follow takes a node's new address once it has been let in. Until then it may be a copy that another member turns away, and the
// address serves for greetings alone.
func (g *Gate) follow(m protocol.Peer, theirs run, answer *clusterpb.EnterResponse) error {
	switch {
	case !answer.NewAddress:
		return nil
	case theirs.Start == 0:
		g.arriving.Store(m.ID, m.Address)
		return nil
	}
	g.arriving.Delete(m.ID)
	g.cfg.Logger.Info("a node has moved", "peer", m.ID, "address", m.Address, "before", answer.Called)
	return g.cfg.Book.announce(m.ID, m.Address, theirs.Start)
}

// callBack finds out whether it is a given process that answers at an address; without one, wherever the member is dialled.
func (g *Gate) callBack(ctx context.Context, m protocol.Peer, expected run) *clusterpb.EnterResponse {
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
	a.LeaderId = leader.ID
	a.LeaderAddress = leader.Address
	a.Healing = !g.entering.Load()
	a.Book = g.cfg.Book.Tell()
	a.Arriving = make(map[string]string)
	for id, address := range g.arriving.Range {
		a.Arriving[id.(string)] = address.(string)
	}
	return a, nil
}
