package replicate

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// This file lets the outbox pass the changes that the partner rejects. The package documentation explains how.

const (
	// maxRejectedChanges bounds the work that each request spends on the changes that it leaves out.
	maxRejectedChanges = 256
	// maxRetryInterval is the longest time between two attempts to deliver a rejected change.
	maxRetryInterval = time.Minute
)

// rejectedChange is an entry of the outbox that requests leave out.
type rejectedChange struct {
	entry     *storepb.OutboxEntry
	reason    string
	isWaiting bool  // the partner has not seen the change, because it needs a rejected one or is corrupt
	sinceMs   int64 // the time of the object's first change that is known to be rejected
	triedAt   time.Time
}

func (r rejectedChange) item() *storepb.PairItem { return store.ItemAt(r.entry) }

// isDue reports whether to send the change again. The interval grows with its age.
func (r rejectedChange) isDue(now time.Time) bool {
	interval := ageOf(r.sinceMs, now) / 8
	return now.Sub(r.triedAt) >= min(max(interval, problemInterval), maxRetryInterval)
}

// rejectedChanges has at most one change of each object. Its methods do not modify it, so that requests can share it.
type rejectedChanges []rejectedChange

func (all rejectedChanges) indexOf(item *storepb.PairItem) int {
	return slices.IndexFunc(all, func(r rejectedChange) bool { return proto.Equal(r.item(), item) })
}

func (all rejectedChanges) has(item *storepb.PairItem) bool { return all.indexOf(item) >= 0 }

func (all rejectedChanges) without(item *storepb.PairItem) rejectedChanges {
	if i := all.indexOf(item); i >= 0 {
		return slices.Concat(all[:i], all[i+1:])
	}
	return all
}

// with adds or replaces the change of an object. It keeps a later one, because responses can arrive in any order.
func (all rejectedChanges) with(r rejectedChange) rejectedChanges {
	r.sinceMs = store.PositionTime(r.entry.Position)
	i := all.indexOf(r.item())
	if i < 0 {
		return append(slices.Clip(all), r)
	}
	if bytes.Compare(all[i].entry.Position, r.entry.Position) > 0 {
		return all
	}
	r.sinceMs = all[i].sinceMs
	replaced := slices.Clone(all)
	replaced[i] = r
	return replaced
}

// isFull reports whether the partner has rejected as many changes as requests may leave out.
func (all rejectedChanges) isFull() bool {
	count := 0
	for _, r := range all {
		if !r.isWaiting {
			count++
		}
	}
	return count >= maxRejectedChanges
}

// pendingIn returns the changes that are still their object's last one, and that no other node has delivered.
func (all rejectedChanges) pendingIn(v *store.View, cursor *storepb.PairCursor) (pending rejectedChanges, _ error) {
	for _, r := range all {
		entry, err := v.OutboxEntry(r.item())
		if err != nil {
			return nil, err
		}
		if bytes.Equal(entry.GetPosition(), r.entry.Position) && isAfter(entry.Position, cursor, r.item().Kind) {
			pending = append(pending, r)
		}
	}
	return pending, nil
}

// isAfter reports whether a position lies after a cursor, in the queue for a kind of object.
func isAfter(position []byte, cursor *storepb.PairCursor, kind storepb.PairItem_Kind) bool {
	return bytes.Compare(position, pair.PositionIn(cursor, kind)) > 0
}

// mayLeaveOutChanges reports whether requests may pass a rejected change. A rejoin ends with a complete request, so it
// must wait for every object, unless the returning region has damage that nothing can repair.
func (m partnerMemory) mayLeaveOutChanges() bool {
	state := m.report.GetState()
	return state == storepb.Pair_ACTIVE || state == storepb.Pair_LOST ||
		state == storepb.Pair_RETURNING && m.comparison.partnerHasLastCopy
}

// leaveOutRejected removes the rejected changes from a request that was read from the outbox, except for that of retry.
// It then moves the request's end back before the first of them.
func (x *pairExchange) leaveOutRejected(retry *storepb.PairItem) {
	r := x.request
	var kept []*storepb.PairChange
	for _, c := range r.Changes {
		switch policy := x.awaitedPolicy(c); {
		case slices.Contains(x.unreadable, c):
			if entry := x.entries[c]; isAfter(entry.GetPosition(), r.From, c.Item.Kind) {
				x.rejected = x.rejected.with(rejectedChange{
					entry:     entry,
					reason:    "the sender's copy is corrupt",
					isWaiting: true,
				})
			}
		case policy != "":
			x.rejected = x.rejected.with(rejectedChange{
				entry:     x.entries[c],
				reason:    "it needs the last change of the policy " + policy,
				isWaiting: true,
			})
		case !x.rejected.has(c.Item), proto.Equal(c.Item, retry):
			x.rejected = x.rejected.without(c.Item)
			kept = append(kept, c)
		}
	}
	x.hasLeftOut = len(kept) < len(r.Changes)
	r.Changes = kept
	x.shares = slices.DeleteFunc(x.shares, func(s *storepb.KeyShare) bool {
		return x.rejected.has(&storepb.PairItem{Kind: storepb.PairItem_KEY, Name: s.KeyId})
	})
	r.Through = proto.CloneOf(x.through)
	for _, rejected := range x.rejected {
		kind := rejected.item().Kind
		if isAfter(rejected.entry.Position, r.Through, kind) {
			continue
		}
		end := positionBefore(rejected.entry.Position, r.AsOf, pair.PositionIn(r.From, kind))
		if kind == storepb.PairItem_KEY {
			r.Through.Keys = end
		} else {
			r.Through.Access = end
		}
	}
}

// awaitedPolicy returns the name of a rejected policy that must precede the change of a user's attachments, or "".
// Otherwise the partner would stop serving the user for lack of that policy, or apply an Allow without its Deny. A
// revocation waits only if the policy was attached after its rejected change.
func (x *pairExchange) awaitedPolicy(c *storepb.PairChange) string {
	entry := x.entries[c]
	if entry.GetPermissions() == nil || !isAfter(entry.Position, x.request.From, c.Item.Kind) {
		return ""
	}
	for _, a := range c.Attachments {
		i := x.rejected.indexOf(policyItem(a.Attachment.Name))
		if i < 0 || a.Attachment.System {
			continue
		}
		if entry.Revocation == nil || a.Attachment.AttachedMs >= x.rejected[i].sinceMs {
			return a.Attachment.Name
		}
	}
	return ""
}

// positionBefore returns a position between an entry's position and that of the previous entry. It is later than last,
// and different in each request, so the partner's cursor equals it only if the partner has applied this very request.
func positionBefore(position, asOf, last []byte) []byte {
	before := bytes.Clone(position)
	for i := len(before) - 1; i >= 0; i-- {
		before[i]--
		if before[i] != 0xff { // otherwise the subtraction borrows from the previous byte
			break
		}
	}
	before = slices.Concat(before, []byte{0xff}, asOf)
	var serial uint64
	if suffix, found := bytes.CutPrefix(last, before); found && len(suffix) == 8 {
		serial = binary.BigEndian.Uint64(suffix)
	}
	var step [4]byte
	rand.Read(step[:])
	return binary.BigEndian.AppendUint64(before, serial+1+uint64(binary.BigEndian.Uint32(step[:])))
}

// mayRejectOneOf reports whether one of a request's changes may be the cause of an error.
func mayRejectOneOf(changes []*storepb.PairChange, err error) bool {
	return isRejected(err) && len(changes) > 0
}

// passRejectedChange follows an exchange that has failed with err. It halves the request until the partner accepts it,
// and leaves out each change that the partner rejects alone. It returns the last exchange.
func (s *Service) passRejectedChange(
	ctx context.Context, call pairCall, x *pairExchange, err error,
) (*pairExchange, error) {
	if call.retry == nil {
		if err := s.sendOutOfOrder(ctx, x, nil); err != nil { // the partner rejects every request
			return x, err
		}
	}
	call.isHalving = true
	for mayRejectOneOf(x.request.Changes, err) {
		call.maxChanges = len(x.request.Changes) / 2
		if call.maxChanges == 0 {
			c := x.request.Changes[0]
			if !s.noteRejection(x, c, err) {
				return x, fmt.Errorf("the change of %s is rejected: %s", objectOf(c.Item, c.User.GetName()), oneLine(err))
			}
			isRejectedItem := func(item *storepb.PairItem) bool { return proto.Equal(item, c.Item) }
			call.again = slices.DeleteFunc(slices.Clone(call.again), isRejectedItem)
			call.retry = nil
		}
		next, errRead := s.readExchange(ctx, call)
		if errRead != nil {
			return x, errRead
		}
		x = next
		err = s.sendExchange(ctx, x)
	}
	return x, err
}

// noteRejection remembers a rejected change, and reports whether later requests may leave it out.
func (s *Service) noteRejection(x *pairExchange, c *storepb.PairChange, err error) (mayLeaveOut bool) {
	s.partner.update(x.pair, func(m *partnerMemory) {
		hasRoom := !x.rejected.isFull() || x.rejected.has(c.Item)
		// An object that was only sent again for its problem has no pending entry, and keeps that problem.
		if entry := x.entries[c]; hasRoom && isAfter(entry.GetPosition(), x.request.From, c.Item.Kind) {
			m.rejected = m.rejected.with(rejectedChange{entry: entry, reason: oneLine(err), triedAt: s.cfg.Now()})
		}
		mayLeaveOut = hasRoom && m.mayLeaveOutChanges()
	})
	return mayLeaveOut
}

// rememberAccepted records which changes a request has delivered or left out.
func (m *partnerMemory) rememberAccepted(x *pairExchange) {
	m.passed = pair.Later(m.passed, x.through)
	for _, r := range x.rejected {
		i := m.rejected.indexOf(r.item())
		if i < 0 || bytes.Compare(m.rejected[i].entry.Position, r.entry.Position) < 0 {
			m.rejected = m.rejected.with(r)
		}
	}
	m.rejected = slices.DeleteFunc(slices.Clone(m.rejected), func(r rejectedChange) bool {
		isSent := func(c *storepb.PairChange) bool { return proto.Equal(x.entries[c], r.entry) }
		isReceived := !isAfter(r.entry.Position, x.report.Received, r.item().Kind)
		return isReceived || slices.ContainsFunc(x.request.Changes, isSent)
	})
}

// retryRejected sends the rejected change again that has waited longest, if it is due. It reports whether the partner
// has accepted it, in which case the others are due as well.
func (y *PairSyncer) retryRejected(ctx context.Context, view pairView) bool {
	s := y.service
	if len(view.rejected) == 0 {
		y.wasRetryAccepted = false
		return false
	}
	r := slices.MinFunc(view.rejected, func(a, b rejectedChange) int { return a.triedAt.Compare(b.triedAt) })
	if !y.wasRetryAccepted && !r.isDue(s.cfg.Now()) {
		return false
	}
	r.triedAt = s.cfg.Now()
	s.partner.update(view.pair, func(m *partnerMemory) { m.rejected = m.rejected.with(r) })
	x := y.call(ctx, pairCall{changes: true, retry: r.item()})
	y.wasRetryAccepted = x != nil && x.hasAdvanced() && !x.rejected.has(r.item())
	return y.wasRetryAccepted
}

// offeredThrough returns the cursor up to which this region has received or rejected its partner's changes. A complete
// request covers the partner's whole state, even if its end lies before a rejected change.
func offeredThrough(p *storepb.Pair) *storepb.PairCursor {
	if p.State != storepb.Pair_ACTIVE || p.CatchingUp || p.Received == nil {
		return p.Received
	}
	return &storepb.PairCursor{Access: p.ReceivedAsOf, Keys: p.ReceivedAsOf}
}

// RejectedChanges returns the value of NodeProfile.Rejected.
func (s *Service) RejectedChanges(v *store.View) ([]protocol.PairProblem, error) {
	p, err := v.Pair()
	if !p.Exists() {
		return nil, err
	}
	memory := s.partner.recall(p)
	rejected, err := memory.rejected.pendingIn(v, memory.cursor(p))
	return s.describeRejected(p, rejected), err
}

// describeRejected describes the first few of the changes that the partner rejects.
func (s *Service) describeRejected(p *storepb.Pair, rejected rejectedChanges) (problems []protocol.PairProblem) {
	for _, r := range rejected[:min(len(rejected), maxExamples)] {
		text := fmt.Sprintf("it rejects the last change (%s), which stays pending in %s", r.reason, s.cfg.RegionID)
		if r.entry.Revocation != nil {
			text += ". It includes a revocation, which may not be in force in " + p.Partner
		}
		problems = append(problems, protocol.PairProblem{
			PairObject: objectOf(r.item(), r.entry.UserName),
			Text:       text,
			Age:        ageOf(r.sinceMs, s.cfg.Now()),
		})
	}
	return problems
}

// rejectedChanges returns the changes that the nodes of a partner's profile leave out, with only plain characters.
func (p profile) rejectedChanges() (all []protocol.PairProblem) {
	for _, node := range p.Nodes {
		for _, problem := range node.Rejected {
			problem.Kind = protocol.PairObjectKind(plainWords(string(problem.Kind)))
			problem.Name = plainText(problem.Name)
			problem.Text = plainWords(problem.Text)
			isSame := func(other protocol.PairProblem) bool { return other.PairObject == problem.PairObject }
			if !slices.ContainsFunc(all, isSame) && len(all) < maxExamples {
				all = append(all, problem)
			}
		}
	}
	return all
}

// plainWords applies plainText to the first words of a sentence.
func plainWords(text string) string {
	const maxWords = 100
	words := strings.Fields(text)
	words = words[:min(len(words), maxWords)]
	for i, word := range words {
		words[i] = plainText(word)
	}
	return strings.Join(words, " ")
}
