package pairs_test

import (
	"fmt"
	"strings"
	"time"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

func (r *simRegion) handover() *storepb.Handover { return r.pairRecord().GetHandover() }

func (w *pairWorld) isHandingOver() bool {
	return w.a.handover().IsRunning() || w.b.handover().IsRunning()
}

// areActive reports whether the two regions form an active pair. Both must record the same Generation, a number that
// rises each time they are paired. Both must also have finished marking their keys, users and policies as paired.
func (w *pairWorld) areActive() bool {
	a := w.a.pairRecord()
	b := w.b.pairRecord()
	isActive := func(p *storepb.Pair) bool { return p.GetState() == storepb.Pair_ACTIVE && p.ConvertFrom == nil }
	return isActive(a) && isActive(b) && a.Generation == b.Generation
}

// callHandover calls HandOverRegion in region r. A handover makes one region, the first parameter, the owner of all
// keys, users and policies of the pair. It needs this call in both regions, first in the new owner.
func (r *simRegion) callHandover(to *simRegion, id int64, more ...string) apitest.Reply {
	p := params{"Region": r.other().ID, "To": to.ID, "HandoverId": fmt.Sprint(id)}
	return r.write(protocol.ActionHandOverRegion, apitest.With(p, more...))
}

// handoverSteps returns the steps of "meridian handover", which moves the management of keys and users from region r to
// its partner. A step returns false if the command would stop there.
func (r *simRegion) handoverSteps() []func() bool {
	taker := r.other()
	id := max(r.handover().GetId(), taker.handover().GetId()) + 1
	if taker.handover().IsRunning() {
		id = taker.handover().Id
	}
	return []func() bool{
		func() bool { return taker.callHandover(taker, id).Code == "" },
		func() bool {
			isStarted := r.callHandover(taker, id).Code == ""
			if !isStarted {
				r.callHandover(taker, id, "Cancel", "true")
			}
			return isStarted
		},
	}
}

// startHandover starts to move the ownership of the pair's keys, users and policies from region r to its partner. It
// runs the steps of "meridian handover", but does not wait for the handover to end.
func (r *simRegion) startHandover() {
	for _, step := range r.handoverSteps() {
		if !step() {
			r.w.violate(isStuck, "%s cannot hand over", r.ID)
		}
	}
}

// cancelHandover asks region r to cancel a running "meridian handover". It takes the handover's id from the partner.
func (r *simRegion) cancelHandover() apitest.Reply {
	return r.callHandover(r.other(), max(1, r.other().handover().GetId()), "Cancel", "true")
}

// continueHandover runs the next step of "meridian handover". One time in 15, the command is killed after that step.
func (run *pairRun) continueHandover(giver *simRegion) {
	steps := run.handovers[giver]
	if len(steps) == 0 {
		steps = giver.handoverSteps()
	}
	run.handovers[giver] = steps[1:]
	if !steps[0]() || run.rng.IntN(15) == 0 {
		run.handovers[giver] = nil
	}
}

// endHandover asks both regions of an active pair to cancel a running "meridian handover", and requires that the
// handover ends. If it is too late to cancel, the handover must finish by itself.
func (w *pairWorld) endHandover() {
	if !w.isHandingOver() || !w.areActive() {
		return
	}
	for _, r := range w.regions() {
		r.cancelHandover()
	}
	w.requireHandoverEnds()
}

func (w *pairWorld) requireHandoverEnds() {
	w.t.Helper()
	w.settle()
	if w.isHandingOver() {
		w.violate(isStuck, "the handover does not end: %v and %v; %+v and %+v",
			w.a.handover(), w.b.handover(), w.a.status().MissingHere, w.b.status().MissingHere)
	}
}

// borrowPolicy attaches the second user's Deny policy to the first user. The policy and the first user may be owned by
// different regions.
func (r *simRegion) borrowPolicy(u, from *simUser) apitest.Reply {
	return r.write("AttachPolicyToUser",
		params{"UserName": u.name, "PolicyName": from.name + "-deny", "PolicyType": "Custom"})
}

// simWrite records a successful write: its index in pairWorld.events, and the value that it wrote.
type simWrite struct {
	event int
	value string
}

func (r *simRegion) setDescription(k *simKey, text string) apitest.Reply {
	write := simWrite{len(r.w.events), text}
	// Unless the regions are actively paired, this write may be lost, so expect no particular value. When they are
	// paired again, the description from the region that kept running wins (docs/operations/rejoin.md).
	if !r.w.areActive() {
		write.value = ""
	}
	reply := r.write("UpdateKeyDescription", params{"KeyId": k.id, "Description": text})
	if reply.Code == "" && write.event > k.description.event {
		k.description = write
	}
	return reply
}

// checkDescription checks that a key has the description that was last acknowledged. Call it when the regions are in
// sync.
func (w *pairWorld) checkDescription(k *simKey) {
	want := k.description.value
	if found := w.a.findKey(k); found != nil && want != "" && found.Description != want {
		w.violate(writeLost, "%s has the description %q, and not %q", k.id, found.Description, want)
	}
}

// watchHandover returns a function that checks the response to a write. A handover moves the ownership of keys and
// users between the regions, and may pause writes with a temporary error. It must not pause a write that only disables
// something. While it runs, no write may get the permanent error "its home region is ...", which names the owner.
func (r *simRegion) watchHandover(action string, p params) func(apitest.Reply) {
	isRunning := r.handover().IsRunning()
	onlyDisables := action == "DisableKey" && p["Scope"] != "all" || p["Status"] == "Inactive"
	return func(got apitest.Reply) {
		if onlyDisables && isPaused(got) || isRunning && strings.Contains(got.Message(), "its home region is") {
			r.w.violate(callFails, "%s responds to %s with %s", r.ID, action, got.Raw)
		}
	}
}

func isPaused(r apitest.Reply) bool {
	return r.Code == protocol.CodeServiceUnavailableTemporary &&
		r.Text("Details.Reason") == string(protocol.ReasonHandover)
}

// checkHandover checks two rules for a handover, which moves the ownership of a pair's keys, users and policies to one
// region. First, each of these objects has one owning (home) region. Second, no call has a different outcome because of
// the handover. These are invariants 11 and 12 in store/pair/doc.go. They are checked only in an active pair that has
// started a handover.
func (w *pairWorld) checkHandover() {
	if w.a.handover() == nil && w.b.handover() == nil || !w.areActive() {
		return
	}
	w.checkHomes()
	for _, r := range w.regions() {
		if err := r.Server.CheckServesPair(w.t.Context()); err != nil {
			w.violate(callFails, "%s: %v", r.ID, err)
		}
		for _, c := range w.calls() {
			if want, isKnown := w.undisturbedCalls[c]; isKnown && r.decide(c) != want {
				w.violate(callFails, "%s responds %q to %s, and not %q", r.ID, r.decide(c), c, want)
			}
		}
	}
}

func (w *pairWorld) checkHomes() {
	inB := w.b.homes()
	for object, home := range w.a.homes() {
		switch {
		case home == w.a.ID && inB[object] == w.b.ID:
			w.violate(twoHomes, "%s", object)
		case home == w.b.ID && inB[object] == w.a.ID && !w.isHandingOver():
			w.violate(noHome, "%s", object)
		}
	}
}

// homes returns which region owns each key, user and policy of the pair, according to the records in region r.
func (r *simRegion) homes() map[string]string {
	homes := map[string]string{}
	for _, k := range r.w.keys {
		if found := r.findKey(k); found != nil && found.Pairing.IsPaired() {
			homes["key "+k.id] = found.Replication.PrimaryRegion
		}
	}
	const all = 1000
	for _, u := range read(r, func(v *store.View) ([]*storepb.User, error) { return v.Users("", all) }) {
		homes["user "+u.Name] = u.Pairing.GetHome()
	}
	for _, p := range read(r, func(v *store.View) ([]*storepb.NamedPolicy, error) { return v.NamedPolicies("", all) }) {
		homes["policy "+p.Name] = p.Pairing.GetHome()
	}
	return homes
}

// stepUntil advances a running "meridian handover" until region r is in the given phase. It lets the leaders of the two
// regions take turns at their background work.
func (r *simRegion) stepUntil(phase storepb.Handover_Phase) {
	r.w.t.Helper()
	next := r
	for steps := 0; r.handover().GetPhase() != phase; steps++ {
		if steps == 200 {
			r.w.violate(isStuck, "%s does not reach the phase %s: %v", r.ID, phase, r.handover())
		}
		r.w.advance(200 * time.Millisecond)
		next.stepPair()
		next = next.other()
	}
}

// requireHomeOfAll waits for any running "meridian handover" to end. Both regions must then agree that region r owns
// every key, user and policy of the pair.
func (r *simRegion) requireHomeOfAll() {
	r.w.t.Helper()
	r.w.requireHandoverEnds()
	r.w.requireReady()
	for _, in := range r.w.regions() {
		for object, home := range in.homes() {
			if home != r.ID {
				r.w.violate(noHome, "according to %s, the home of %s is %s", in.ID, object, home)
			}
		}
	}
}

// wantPaused checks that each reply is the temporary error that a write gets while "meridian handover" pauses writes.
// For any other reply, it reports the given violation.
func (w *pairWorld) wantPaused(v violation, replies ...apitest.Reply) {
	w.t.Helper()
	for i, r := range replies {
		if !isPaused(r) {
			w.violate(v, "write %d is not paused: %s", i, r.Raw)
		}
	}
}
