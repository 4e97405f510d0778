package members

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"meridian/cluster/api/protocol"
	"meridian/cluster/internal/clusterpb"
)

const (
	// greetingLimit bounds a greeting, with the call back and the barrier in it.
	greetingLimit = 5 * time.Second
	// termStep bounds the step over terms that the node may have forgotten.
	termStep = 1 << 20
	// preferNewest is for how long the newest log gets the only vote of a node that has forgotten nothing, as far as anybody
	// knows, in heartbeat timeouts. It has an end because that log's node may have gone again.
	preferNewest = 10
)

// Enter greets the members until the node is let in, and readies its data folder for Raft. waits is told why not yet, whenever
// that changes. Errors: ErrCopy, ErrRemoved, and those of ctx and the disk.
func (g *Gate) Enter(ctx context.Context, waits func(why string)) error {
	g.entering.Store(true)
	h, err := g.newHearing()
	if err != nil {
		return err
	}
	grounds, err := g.hear(ctx, h, waits)
	if err != nil {
		return err
	}
	if err := g.begin(h, grounds); err != nil {
		return err
	}
	g.obstacle.Store(nil)
	g.cfg.Logger.Info("the node is let in", "by", grounds.String(), "start", g.Start())
	if h.oldDisk {
		g.rolledBack.Store(time.Now().Unix())
		g.cfg.Logger.Warn("the disk of this node had gone back to an earlier state: it catches up with the others", "writes_may_be_lost", grounds == byMajority)
	}
	// Those who are there note the run before it promises anything. Stay tells the rest.
	there := slices.DeleteFunc(g.cfg.Book.Others(g.cfg.Self), func(m protocol.Peer) bool { return h.replies[m.ID].EnterResponse == nil })
	_, err = g.greetAll(ctx, there)
	return err
}

func (g *Gate) newHearing() (*hearing, error) {
	h := &hearing{cfg: &g.cfg, began: time.Now(), replies: make(map[string]reply)}
	var errEnd, errTerm error
	h.end, errEnd = g.cfg.Log.End()
	h.term, errTerm = g.values.Term()
	err := errors.Join(errEnd, errTerm, g.values.Load(keyHistory, &h.history))
	h.oldDisk = h.end.Before(h.history.Owed)
	h.seat(g.cfg.Book.All())
	return h, err
}

// hear greets each member again and again, none waiting for another, until the replies let the node in.
func (g *Gate) hear(ctx context.Context, h *hearing, waits func(why string)) (admission, error) {
	replies := make(chan reply)
	over := make(chan struct{})
	defer close(over)
	underWay := make(map[string]bool)
	greet := func(again bool) {
		for _, m := range h.members {
			if answered := h.replies[m.ID].EnterResponse != nil; underWay[m.ID] || answered && (!again || m.ID == g.cfg.Self) {
				continue
			}
			underWay[m.ID] = true
			g.cfg.Go(func(ctx context.Context) { // one that is broken off would leave a complaint in the member's log
				select {
				case replies <- g.greet(ctx, m):
				case <-over:
				}
			})
		}
	}
	ticker := time.NewTicker(g.cfg.Heartbeat / 2)
	defer ticker.Stop()
	quiet := time.Now().Add(g.cfg.Heartbeat) // an ordinary start is over by then
	for greet(true); ; {
		select {
		case <-ctx.Done():
			return notYet, fmt.Errorf("waiting to be let in: %w", ctx.Err())
		case <-ticker.C:
			greet(true)
		case <-g.greeted:
			greet(false)
		case r := <-replies:
			delete(underWay, r.from)
			if err := g.ends(r); err != nil {
				for range underWay { // it is the members who tell of a copy, so each has to see it
					<-replies
				}
				return notYet, err
			}
			h.take(r)
			h.seat(g.cfg.Book.All())
		}
		grounds, obstacle := h.decide(time.Now())
		if grounds != notYet {
			return grounds, nil
		}
		if time.Now().After(quiet) && g.report(obstacle) {
			waits(obstacle.Text)
		}
	}
}

// report publishes why the node may not take part, and says whether that is news.
func (g *Gate) report(o *Obstacle) bool {
	if old := g.obstacle.Swap(o); o == nil || old != nil && *old == *o {
		return false
	}
	g.cfg.Logger.Warn("the node may not take part", "reason", o.Reason, "why", o.Text)
	return true
}

// greet greets one member. The node itself has nothing to tell, but for who answers at its address.
func (g *Gate) greet(ctx context.Context, m protocol.Peer) reply {
	this := *g.run.Load()
	if m.ID == g.cfg.Self {
		return reply{m.ID, g.callBack(ctx, m, this), nil}
	}
	answer, err := g.greetAt(ctx, m.ID, "")
	if address, ok := g.arriving.Load(m.ID); ok && status.Code(err) == codes.Unavailable {
		answer, err = g.greetAt(ctx, m.ID, address.(string))
		if err != nil {
			g.arriving.CompareAndDelete(m.ID, address)
		}
	}
	if err == nil {
		err = g.learn(m.ID, m.Address, answer.Book)
	}
	if err == nil {
		err = g.witness.note(m.ID, runOf(answer.Run))
	}
	if err != nil {
		return reply{from: m.ID, err: err}
	}
	for id, address := range answer.Arriving {
		if this.Start == 0 && id != g.cfg.Self { // nodes that have moved at once need each other's answers
			g.arriving.LoadOrStore(id, address)
		}
	}
	return reply{m.ID, answer, nil}
}

func (g *Gate) greetAt(ctx context.Context, id, address string) (*clusterpb.EnterResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, greetingLimit)
	defer cancel()
	conn, err := g.cfg.Connect(id, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return clusterpb.NewInternodeClient(conn).Enter(ctx, &clusterpb.EnterRequest{Run: g.Identify(), Address: g.cfg.Address, Book: g.cfg.Book.Tell()})
}

// ends returns why the node can't go on after a reply: ErrRemoved, ErrCopy.
func (g *Gate) ends(r reply) error {
	switch {
	case g.cfg.Book.Removed(g.cfg.Self):
		return ErrRemoved
	case r.GetCopy():
		return fmt.Errorf("%w: %s", ErrCopy, r.stray(&g.cfg))
	}
	return nil
}

// begin writes what has to be on disk before Raft starts.
func (g *Gate) begin(h *hearing, grounds admission) error {
	term := h.term
	// An older build does not tell of its leader, whom a step would depose.
	_, older := h.find(func(r reply) bool { return knowsNoGreetings(r.err) })
	// A node that knows no others can't know whether some have joined since its disk was written.
	if alone := len(h.members) == 1 && len(h.history.Runs) > 0; alone || grounds == byMajority && !older {
		term += 1 + rand.Uint64N(termStep)
	}
	if err := g.values.Abstain(term); err != nil {
		return err
	}
	h.history.Owed = protocol.LogPosition{}
	h.history.Address = g.cfg.Address
	switch {
	case grounds == byLeader:
	case h.oldDisk && !g.cfg.Restored:
		h.history.Owed = h.newest
		g.floor.Store(&floor{end: h.newest, at: h.newestAt})
	default:
		g.prefer(h.newest)
	}
	if err := g.beginRun(&h.history); err != nil || slices.ContainsFunc(h.members, h.otherVoter) {
		return err
	}
	return g.cfg.Book.announce(g.cfg.Self, g.cfg.Address, g.Start()) // else the members do, once they have reached it there
}

// beginRun numbers this run above all of a history, and adds it.
func (g *Gate) beginRun(h *history) error {
	last, err := g.values.Number(keyStart)
	if err != nil {
		return err
	}
	for _, r := range h.Runs {
		last = max(last, r.Start)
	}
	this := run{Start: last + 1, Token: g.run.Load().Token}
	if err := g.values.Raise(keyStart, this.Start); err != nil {
		return err
	}
	h.add(this)
	if err := g.values.Save(keyHistory, h); err != nil {
		return err
	}
	g.run.Store(&this)
	return nil
}

// floor is the oldest log that the node votes for. The log of every later leader is above it, so it is never taken away.
type floor struct {
	end   protocol.LogPosition
	at    string    // the member that has it
	until time.Time // zero: for good
}

// prefer keeps the node's vote for a log, for a while from now.
func (g *Gate) prefer(end protocol.LogPosition) {
	g.floor.Store(&floor{end: end, until: time.Now().Add(preferNewest * g.cfg.Heartbeat)})
}

// Electable reports whether a log that ends with this entry may get the node's vote.
func (g *Gate) Electable(term, index uint64) bool {
	f := g.floor.Load()
	lapsed := !f.until.IsZero() && time.Now().After(f.until)
	return lapsed || !protocol.LogPosition{Term: term, Index: index}.Before(f.end)
}
