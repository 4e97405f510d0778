package replicate

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/replica"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// A write normally waits until Deliver has sent it to the partner, region b. If region b is known to be unreachable,
// Deliver must send nothing, and report that the change has yet to reach that region. Once region b counts as reachable
// again, Deliver sends the change.
func TestWriteDoesNotWaitForAPartnerThatIsAway(t *testing.T) {
	tests := []struct {
		name            string
		leave, comeBack func(a *region)
	}{
		{
			"the leader has recorded it as away",
			func(a *region) { a.recordPartnerAway(true) },
			func(a *region) { a.recordPartnerAway(false) },
		},
		{
			"a request has just timed out",
			func(a *region) { a.changeMemory(func(m *partnerMemory) { m.hungAt = a.now() }) },
			func(*region) { time.Sleep(ReplyTimeout) },
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			withPair(t, func(w *world, a, b *region) {
				items := []*storepb.PairItem{store.KeyItem(a.newKey(symmetric))}
				test.leave(a)
				w.takeSent()
				pendingIn := must.Get(a.Deliver(a.ctx, items))
				w.require(pendingIn == "b", "the change is pending in %q, want b", pendingIn)
				w.wantNothingSent()

				test.comeBack(a)
				pendingIn = must.Get(a.Deliver(a.ctx, items))
				w.require(pendingIn == "", "the change is pending in %q, want it delivered", pendingIn)
				b.wantKeys(1)
			})
		})
	}
}

func TestUnpairedOrRestoredRegionCallsNoPartner(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		call := func(r *region) error {
			_, err := r.callPartner(r.ctx, pairCall{changes: true})
			return err
		}
		wantRejection(w.t, call(a), "a sends nothing to a partner")
		w.wantNothingSent()

		a.pairWith(b)
		w.ok(call(a))

		restored := a.restore(a.backup(), nil)
		restored.depose()
		w.takeSent()
		wantRejection(w.t, call(restored), "a sends nothing to a partner")
		w.wantNothingSent()
	})
}

// The partner region reports that it has declared this region lost, and has taken over from it. If the report is
// well-formed, this region must set its own pairing state to LOST. A malformed report must be rejected, and change
// nothing.
func TestMalformedReportOfThePartnerIsIgnored(t *testing.T) {
	withPair(t, func(w *world, a, _ *region) {
		callWithReport := func(report *storepb.PairReport) error {
			w.respondWith(&storepb.SyncResponse{Pair: report})
			_, err := a.callPartner(a.ctx, pairCall{})
			return err
		}
		takeover := func(problems, asked []*storepb.PairProblem) *storepb.PairReport {
			return &storepb.PairReport{State: storepb.Pair_SURVIVOR, Generation: 1, Problems: problems, Asked: asked}
		}
		valid := []*storepb.PairProblem{{Item: store.KeyItem(crypto.KeyID{1})}}
		shortID := []*storepb.PairProblem{{Item: &storepb.PairItem{Kind: storepb.PairItem_KEY, Name: []byte{1}}}}
		for name, report := range map[string]*storepb.PairReport{
			"no report":                          nil,
			"a short key id in a problem":        takeover(shortID, valid),
			"a short key id in an asked problem": takeover(valid, shortID),
		} {
			if err := w.withoutCommands(func() error { return callWithReport(report) }); !errors.Is(err, errForged) {
				w.t.Errorf("%s: got the error %v, want %v", name, err, errForged)
			}
		}

		w.ok(callWithReport(takeover(valid, valid)))
		state := a.pairRecord().State
		w.require(state == storepb.Pair_LOST, "after a well-formed report, the state is %s, want LOST", state)
	})
}

// mayBeSuperseded tells the sender whether the partner region may have ignored a request, because another node's
// request got there first. The evidence is the partner's cursor: the position in this region's queue of changes up to
// which the partner has received them.
//
// The request here carries changes up to position 4, but asks to move the cursor only to 2, because the partner rejects
// the next change. So only a cursor beyond 2 shows that another request has moved it.
func TestRequestMayBeSupersededOnlyIfTheCursorHasPassedItsEnd(t *testing.T) {
	at := func(position byte) *storepb.PairCursor { return &storepb.PairCursor{Keys: []byte{position}} }
	for received, want := range map[byte]bool{1: false, 2: false, 3: true} {
		x := &pairExchange{
			request: &storepb.PairRequest{AsOf: []byte{4}, Through: at(2)},
			through: at(4),
			report:  &storepb.PairReport{Received: at(received)},
		}
		if got := x.mayBeSuperseded(); got != want {
			t.Errorf("with the partner's cursor at %d, mayBeSuperseded is %t, want %t", received, got, want)
		}
	}
}

// corruptText changes one byte of each copy of a text in the first MiB of a file.
func corruptText(path, text string) {
	f := must.Get(os.OpenFile(path, os.O_RDWR, 0))
	defer func() { must.Do(f.Close()) }()
	content := must.Get(io.ReadAll(io.LimitReader(f, 1<<20)))
	for i := range content {
		if bytes.HasPrefix(content[i:], []byte(text)) {
			must.Get(f.WriteAt([]byte{^content[i]}, int64(i)))
		}
	}
}

// A key's record is corrupt on the only node of region a, so nothing can repair it. At first, region a fails to send
// any changes to its partner. Once it has received a status report from the partner, it sends its changes without that
// key.
func TestCorruptChangeIsLeftOutOnlyAfterAReportOfThePartner(t *testing.T) {
	withLinkedRegions(t, func(w *world, a, b *region) {
		a.pairWith(b)
		b.pairWith(a)
		const description = "the description of a corrupt key"
		id := crypto.KeyID(randomID())
		a.mustApply(&storepb.CreateKey{KeyId: id[:], Origin: replica.OriginExternal, Description: description})
		corruptText(filepath.Join(w.dir, "1", "state.db"), description) // Directory 1 holds the data of region a.
		a.store.SetLastCopyCheck(func() bool { return true })

		_, err := a.callPartner(a.ctx, pairCall{changes: true})
		wantError(w.t, err, store.ErrCorrupt.Error()+": the key "+id.String()+" cannot be sent")
		w.wantNothingSent()

		must.Get(a.callPartner(a.ctx, pairCall{}))
		x, err := a.callPartner(a.ctx, pairCall{changes: true})
		w.ok(err)
		w.require(x.rejected.has(store.KeyItem(id)), "the request leaves out %v, want the corrupt key", x.rejected)
	})
}

// The partner rejects a request with two changes, so the sender halves the request to find the rejected one. Meanwhile
// the sender's own store becomes unreadable. It must stop with a local error, and not blame either change: both are
// delivered once the faults are gone.
func TestSearchForRejectedChangeStopsAtALocalError(t *testing.T) {
	withPair(t, func(w *world, a, b *region) {
		a.newKey(symmetric)
		a.newKey(symmetric)
		w.setIntercept(func(m message) (Reply, error) {
			if len(m.decoded().Pair.Changes) > 0 {
				return Reply{}, reject("b rejects the message")
			}
			a.cfg.Region = unreadableRegion{a}
			return w.serve(m)
		})

		_, err := a.callPartner(a.ctx, pairCall{changes: true})
		wantError(w.t, err, "no leader")
		w.require(errors.As(err, new(localError)), "the error is a %T, want a localError", err)
		b.wantKeys(0)

		a.cfg.Region = a
		w.setIntercept(nil)
		a.sendChanges()
		b.wantKeys(2)
	})
}

// Region b has rejected a second key from region a, because it allows only one. That limit is then raised. To retry,
// region a makes two requests: it asks for the list of rejected objects, and it sends the key again. If either request
// fails, the retry must report no progress, and the next retry must deliver the key.
func TestRetryOfProblemsStopsAtAFailedRequest(t *testing.T) {
	for name, fails := range map[string]func(message) bool{
		"the request for the list": func(m message) bool { return len(m.decoded().Pair.Changes) == 0 },
		"the request with the key": func(m message) bool { return len(m.decoded().Pair.Changes) > 0 },
	} {
		t.Run(name, func(t *testing.T) {
			withPair(t, func(w *world, a, b *region) {
				retry := func() (hasProgressed bool) {
					syncer := a.NewPairSyncer()
					return syncer.retry(a.ctx, must.Get(syncer.read(a.ctx)))
				}
				b.setLimits(1, 0, 0) // Region b now allows only one key, but any number of versions and aliases.
				a.newKey(symmetric)
				a.newKey(symmetric)
				a.sendChanges()
				b.setLimits(2, 0, 0)

				w.failRequests(fails)
				w.require(!retry(), "the failed retry reports progress, want none")
				b.wantKeys(1)

				w.setIntercept(nil)
				w.require(retry(), "the next retry reports no progress, want some")
				b.wantKeys(2)
			})
		})
	}
}

// exchangeWith returns a request without changes, to which the partner has responded with a report.
func exchangeWith(report *storepb.PairReport) *pairExchange {
	return &pairExchange{request: new(storepb.PairRequest), report: report}
}

// A request to the partner times out, and the next one gets a response. Writes must then wait for the partner again
// immediately, and not only after ReplyTimeout.
func TestResponseEndsThePauseAfterATimeout(t *testing.T) {
	withPair(t, func(w *world, a, _ *region) {
		p := a.pairRecord()
		a.changeMemory(func(m *partnerMemory) { m.remember(p, exchangeWith(nil), context.DeadlineExceeded, a.now()) })
		wantError(w.t, a.checkPartnerResponds(p), errPartnerAway.Error())

		must.Get(a.callPartner(a.ctx, pairCall{}))
		wantError(w.t, a.checkPartnerResponds(p), "")
	})
}

// A node remembers how far it has sent changes and revocations beyond the partner's cursor. If that cursor moves back,
// the partner has lost data. The node must then forget both positions, so that it sends everything again.
func TestNodeForgetsWhatItHasSentIfThePartnersCursorMovesBack(t *testing.T) {
	at := func(position byte) *storepb.PairCursor { return &storepb.PairCursor{Keys: []byte{position}} }
	for received, want := range map[byte]bool{1: false, 2: true, 3: true} {
		m := partnerMemory{report: &storepb.PairReport{Received: at(2)}, passed: at(5), revocationsSent: at(6)}
		m.remember(new(storepb.Pair), exchangeWith(&storepb.PairReport{Received: at(received)}), nil, time.Unix(1, 0))
		if got := m.passed != nil; got != want {
			t.Errorf("from cursor 2 to %d: the position of the changes is kept: %t, want %t", received, got, want)
		}
		if got := m.revocationsSent != nil; got != want {
			t.Errorf("from cursor 2 to %d: the position of the revocations is kept: %t, want %t", received, got, want)
		}
	}
}

// The status says how long a handover has been idle. Only a report that shows progress restarts that time.
func TestProgressOfThePartnerRestartsTheIdleTimeOfAHandover(t *testing.T) {
	var m partnerMemory
	for _, step := range []struct{ advancedMs, now, want int64 }{{1, 10, 10}, {1, 20, 10}, {2, 30, 30}} {
		report := &storepb.PairReport{Handover: &storepb.Handover{AdvancedMs: step.advancedMs}}
		m.remember(new(storepb.Pair), exchangeWith(report), nil, time.Unix(step.now, 0))
		if got := m.handoverAdvancedAt.Unix(); got != step.want {
			t.Errorf("at second %d, the last progress is dated %d, want %d", step.now, got, step.want)
		}
	}
}

// revocationsIn counts the changes in those requests that carry revocations ahead of their place in the outbox.
func revocationsIn(sent []message) (count int) {
	for _, m := range sent {
		if r := m.decoded().Pair; !r.Complete && proto.Equal(r.From, r.Through) {
			count += len(r.Changes)
		}
	}
	return count
}

// A key is disabled behind a backlog that takes several requests. Its revocation goes ahead of them, and only once.
func TestRevocationIsSentAheadOfABacklogOnce(t *testing.T) {
	tier.Slow(t)
	withPair(t, func(w *world, a, _ *region) {
		id := a.newKey(symmetric)
		a.sendChanges()
		for range 3 {
			a.newKey(symmetric)
		}
		a.mustApply(&storepb.GiveOrder{KeyId: id[:], Kind: storepb.Order_DISABLE})
		a.cfg.MaxPairChanges = 1
		for i, want := range []int{1, 0, 0} {
			w.takeSent()
			must.Get(a.callPartner(a.ctx, pairCall{changes: true}))
			got := revocationsIn(w.takeSent())
			w.require(got == want, "%d revocations went ahead of request %d, want %d", got, i+1, want)
		}
	})
}

// The partner fails every request that describes a key. A revocation is normally sent with its key. After one
// failure it must go ahead on its own, so that it does not keep failing together with the rest.
func TestRevocationIsSentAloneAfterAFailedRequest(t *testing.T) {
	tier.Slow(t)
	withPair(t, func(w *world, a, b *region) {
		id := a.newKey(symmetric)
		a.sendChanges()
		a.mustApply(&storepb.GiveOrder{KeyId: id[:], Kind: storepb.Order_DISABLE})
		w.failRequests(func(m message) bool { return len(m.decoded().Keys) > 0 })
		for range 2 {
			_, err := a.callPartner(a.ctx, pairCall{changes: true})
			wantError(w.t, err, errReset.Error())
		}
		state := must.Get(b.snapshotOf(b.ctx, id)).State
		w.require(state == store.Disabled, "the key in b is %s, want Disabled", state)
	})
}
