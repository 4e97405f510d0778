package oidc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
	"meridian/store/storetest/tier"
	"meridian/store/workload"
)

var polledID = workload.IssuerIDPrefix + strings.Repeat("A", 20)

// scriptedRegion is a Region whose state never changes. The test chooses the results of its proposals.
type scriptedRegion struct {
	state     *store.Store
	results   []storepb.Code // the results of successive proposals; the last one repeats
	proposals int
}

func (*scriptedRegion) Derive(crypto.Purpose) (crypto.Secret, error) {
	return crypto.Secret("key"), nil
}

func (*scriptedRegion) LeaderTerm() context.Context { return nil }

func (r *scriptedRegion) ReadWith(_ context.Context, _ node.ReadOptions, read func(*store.View) error) error {
	_, err := store.FromView(r.state, func(v *store.View) (struct{}, error) { return struct{}{}, read(v) })
	return err
}

func (r *scriptedRegion) Propose(context.Context, *storepb.Command) (*storepb.Result, error) {
	code := r.results[min(r.proposals, len(r.results)-1)]
	r.proposals++
	return &storepb.Result{Code: code, What: "the reason"}, nil
}

// stateWithIssuer returns a store that holds one OIDC issuer, whose id is polledID. The issuer now publishes a signing
// key that differs from the stored one.
func stateWithIssuer(t *testing.T) *store.Store {
	state, err := store.Open(store.Config{Path: filepath.Join(memdir.New(t), "state.db"), InitialMmapSize: 1 << 20})
	must.OK(t, err)
	t.Cleanup(func() { must.OK(t, state.Close()) })
	issuer := &storepb.Issuer{Id: polledID, Name: "ci", KeySet: publish(t, keySet(rsaKey(minRSABits, `,"kid":"new"`)))}
	issuer.KeySet.SetIn = "r1"
	issuer.KeySet.Keys = mustParse(t, keySet(rsaKey(minRSABits, `,"kid":"old"`))).Keys
	must.OK(t, SetMACs(new(scriptedRegion), issuer))
	for i, c := range []*storepb.Command{
		testcmd.InitRegion(store.FeatureLevel),
		{Body: &storepb.Command_SetIssuer{SetIssuer: &storepb.SetIssuer{Issuer: issuer, Limit: 1}}},
	} {
		id := crypto.NewKeyID()
		c.Id = id[:]
		c.Version = store.CommandVersion
		c.StampUnixMs = time.Now().UnixMilli()
		c.Origin = &storepb.Origin{Node: "n1"}
		data, err := proto.Marshal(c)
		must.OK(t, err)
		results, err := state.Apply([]store.Entry{{Index: uint64(i + 1), Term: 1, Data: data}})
		must.OK(t, err)
		if results[0].Code != storepb.Code_OK {
			t.Fatalf("a command returned %v, want OK", results[0])
		}
	}
	return state
}

// An OIDC issuer publishes a new signing key, so the next poll proposes a Raft command that stores it. Each case gives
// the results that those proposals get. After a conflict with another write, the poll tries once more.
func TestPollSucceedsOnlyIfTheNewKeysAreStored(t *testing.T) {
	const ok, conflict = storepb.Code_OK, storepb.Code_OVERTAKEN
	state := stateWithIssuer(t)
	for name, tc := range map[string]struct {
		id            string // the id of the issuer to poll
		results       []storepb.Code
		wantSuccess   bool
		wantProposals int
		wantProblems  []string
	}{
		"the keys are stored":             {polledID, []storepb.Code{ok}, true, 1, nil},
		"a conflict is retried":           {polledID, []storepb.Code{conflict, ok}, true, 2, nil},
		"a second conflict ends the poll": {polledID, []storepb.Code{conflict, conflict, ok}, false, 2, nil},
		"an unknown issuer is not polled": {"unknown", []storepb.Code{ok}, false, 0, nil},
		"a rejection is reported": {
			polledID, []storepb.Code{storepb.Code_INVALID}, false, 1, []string{"storing the new keys: INVALID the reason"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			region := &scriptedRegion{state: state, results: tc.results}
			p := NewPoller(region, time.Now, slog.New(slog.DiscardHandler))
			if got := p.pollIssuer(t.Context(), tc.id); got != tc.wantSuccess {
				t.Errorf("the poll has succeeded: %t, want %t", got, tc.wantSuccess)
			}
			if region.proposals != tc.wantProposals {
				t.Errorf("the poll has proposed %d commands, want %d", region.proposals, tc.wantProposals)
			}
			var problems []string
			for _, problem := range p.Problems() {
				problems = append(problems, problem.Error)
			}
			if !slices.Equal(problems, tc.wantProblems) {
				t.Errorf("got the problems %q, want %q", problems, tc.wantProblems)
			}
		})
	}
}

// The polls of an issuer have a series of results, one each minute. After each, the node must report the current
// problem and since when it has lasted. It logs a problem only if that differs from the previous one.
func TestProblemOfAnIssuerFollowsItsPolls(t *testing.T) {
	tier.Slow(t)
	start := time.Date(2026, 11, 24, 8, 0, 0, 0, time.UTC)
	now := start
	var log strings.Builder
	region := &scriptedRegion{state: stateWithIssuer(t)}
	p := NewPoller(region, func() time.Time { return now }, slog.New(slog.NewTextHandler(&log, nil)))
	issuer := p.findPolled(t.Context(), polledID)
	usable := &KeySet{Keys: issuer.KeySet.Keys}
	partly := &KeySet{Keys: issuer.KeySet.Keys, Skipped: []string{"key 2 is short"}}

	const failed, skipped = "issuer.poll_failed", "issuer.keys_skipped"
	for minute, poll := range []struct {
		set         *KeySet
		err         error
		problem     string
		sinceMinute time.Duration
		event       string
	}{
		{nil, errors.New("refused"), "refused", 0, failed},
		{nil, errors.New("refused"), "refused", 0, ""},
		{nil, errors.New("timed out"), "timed out", 0, failed},
		{partly, nil, "key 2 is short", 3, skipped},
		{partly, nil, "key 2 is short", 3, ""},
		{usable, nil, "", 0, ""},
		{partly, nil, "key 2 is short", 6, skipped},
		{new(KeySet), nil, "the set has no signing key for RS256 or ES256", 7, failed},
	} {
		now = start.Add(time.Duration(minute) * time.Minute)
		log.Reset()
		p.noteResult(issuer, poll.set, poll.err)

		var want []protocol.IssuerProblem
		if poll.problem != "" {
			want = append(want, protocol.IssuerProblem{
				ID:            polledID,
				Name:          "ci",
				Error:         poll.problem,
				Since:         start.Add(poll.sinceMinute * time.Minute),
				OnlySkipsKeys: poll.set == partly,
			})
		}
		if got := p.Problems(); !slices.Equal(got, want) {
			t.Errorf("minute %d: got the problems %+v, want %+v", minute, got, want)
		}
		if got := log.String(); !strings.Contains(got, poll.event) || poll.event == "" && got != "" {
			t.Errorf("minute %d: the log is %q, want the event %q", minute, got, poll.event)
		}
	}

	// Another node has changed the issuer since this node's poll failed, which ends the problem.
	otherRevision := proto.CloneOf(issuer)
	otherRevision.Revision += 1 << 32
	p.noteResult(otherRevision, nil, errors.New("refused"))
	if got := p.Problems(); len(got) > 0 {
		t.Errorf("after a failure with another revision: got the problems %+v, want none", got)
	}
}

// A node forgets the problem of an issuer that it no longer polls.
func TestPollForgetsTheProblemOfARemovedIssuer(t *testing.T) {
	tier.Slow(t)
	p := NewPoller(&scriptedRegion{state: stateWithIssuer(t)}, time.Now, slog.New(slog.DiscardHandler))
	p.noteResult(&storepb.Issuer{Id: "removed", KeySet: new(storepb.KeySet)}, nil, errors.New("refused"))
	if len(p.problems) != 1 {
		t.Fatalf("before the poll, the node has the problems %+v, want one", p.problems)
	}
	p.Poll(t.Context(), false)
	if len(p.problems) > 0 {
		t.Errorf("the node keeps the problems %+v, want none", p.problems)
	}
}

// The node shuts down during an early poll. The waiting caller must return at Drain. Run must return only after the
// poll, because the node closes its state next.
func TestShutdownReleasesCallersAndWaitsForThePoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPoller(new(scriptedRegion), time.Now, slog.New(slog.DiscardHandler))
		const pollTime = 3 * time.Second
		p.early.poll = func(context.Context, string) bool {
			time.Sleep(pollTime)
			return true
		}
		ctx, stop := context.WithCancel(t.Context())
		start := time.Now()
		stopped := make(chan time.Duration)
		go func() {
			p.Run(ctx)
			stopped <- time.Since(start)
		}()

		time.AfterFunc(time.Second, p.Drain)
		isCurrent := p.Refresh(t.Context(), "client", []*storepb.Issuer{{Id: polledID}})
		if waited := time.Since(start); isCurrent || waited != time.Second {
			t.Errorf("Refresh returned %t after %v, want false after 1s", isCurrent, waited)
		}
		stop()
		if got := <-stopped; got != pollTime {
			t.Errorf("Run returned after %v, want %v", got, pollTime)
		}
	})
}

// An issuer publishes one key more than a region can store. The poll must keep as many as fit, and not fail.
func TestPollStoresOnlyAsManyKeysAsFit(t *testing.T) {
	tier.Slow(t)
	var keys []string
	for i := range workload.MaxKeys + 1 {
		keys = append(keys, rsaKey(minRSABits, fmt.Sprintf(`,"kid":"key %d"`, i)))
	}
	p := NewPoller(&scriptedRegion{results: []storepb.Code{storepb.Code_OK}}, time.Now, slog.New(slog.DiscardHandler))
	set, err := p.update(t.Context(), &storepb.Issuer{Id: polledID, KeySet: publish(t, keySet(keys...))})
	if err != nil {
		t.Fatal(err)
	}
	if len(set.Keys) != workload.MaxKeys {
		t.Errorf("the poll has kept %d keys, want %d", len(set.Keys), workload.MaxKeys)
	}
}

// unreadableRegion is a Region that counts its reads, all of which fail.
type unreadableRegion struct {
	scriptedRegion
	reads atomic.Int32
}

func (r *unreadableRegion) ReadWith(context.Context, node.ReadOptions, func(*store.View) error) error {
	r.reads.Add(1)
	return node.ErrUnavailable
}

// Each poll begins with a read of the issuers. A failed one does not end the series.
func TestRunPollsOnceInEachInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		region := new(unreadableRegion)
		ctx, cancel := context.WithTimeout(t.Context(), 3*PollInterval+time.Second)
		defer cancel()
		NewPoller(region, time.Now, slog.New(slog.DiscardHandler)).Run(ctx)
		if got := region.reads.Load(); got != 3 {
			t.Errorf("%d polls have begun, want 3", got)
		}
	})
}
