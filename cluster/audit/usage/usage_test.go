package usage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
)

const day = 24 * time.Hour

var (
	key, other = crypto.KeyID{1}, crypto.KeyID{2}
	v1, v2     = crypto.VersionID{1}, crypto.VersionID{2}
	began      = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
)

// region is a real store with nodes that consist only of a Counter.
type region struct {
	tb    testing.TB
	store *store.Store
	index uint64
	now   time.Time
	nodes []*node
	asked func() // runs when all have answered
}

type node struct {
	*Counter
	silent bool
}

func newRegion(tb testing.TB, nodes int) *region {
	s, err := store.Open(store.Config{Path: filepath.Join(memdir.New(tb), "state.db")})
	must(tb, err)
	tb.Cleanup(func() { must(tb, s.Close()) })
	r := &region{tb: tb, store: s, now: began}
	r.apply(&storepb.Command{Body: &storepb.Command_InitRegion{InitRegion: &storepb.InitRegion{
		ClusterId: key[:], DataEpoch: key[:], Region: "r", Account: "1", FeatureLevel: store.FeatureLevel,
		Keyrings: []*storepb.WrappedKeyring{{Provider: "p", KeyId: "k", Ciphertext: []byte("c")}}, Canary: []byte("c"),
	}}})
	for range nodes {
		r.join()
	}
	return r
}

func must(tb testing.TB, err error) {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
}

func (r *region) apply(c *storepb.Command) {
	r.tb.Helper()
	r.index++
	c.Version, c.Id, c.StampUnixMs = store.CommandVersion, binary.BigEndian.AppendUint64(make([]byte, 8), r.index), r.now.UnixMilli()
	data, err := proto.Marshal(c)
	must(r.tb, err)
	results, err := r.store.Apply([]store.Entry{{Index: r.index, Term: 1, Kind: store.Command, Data: data}})
	if err != nil || results[0].Code != storepb.Code_OK {
		r.tb.Fatalf("Apply returned %+v, %v; want results[0].Code = OK and no error", results, err)
	}
}

func (r *region) makeKey(id crypto.KeyID) {
	r.apply(&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
		KeyId: id[:], Spec: "Aliyun_AES_256", Usage: "ENCRYPT/DECRYPT", Origin: "EXTERNAL", ProtectionLevel: "SOFTWARE", Creator: "1",
	}}})
}

func (r *region) setMemberRole(revision uint64, role storepb.Seat_Role) {
	r.apply(&storepb.Command{Body: &storepb.Command_SetRoster{SetRoster: &storepb.SetRoster{Roster: &storepb.Roster{
		Revision: revision, Seats: []*storepb.Seat{{Id: "old", Role: role}},
	}}}})
}

func (r *region) join() *node {
	n := new(node)
	r.start(n, Config{
		Path: filepath.Join(memdir.New(r.tb), "usage.db"), Process: 1, First: true, State: r, Now: func() time.Time { return r.now }, Logger: slog.New(slog.DiscardHandler),
	})
	r.nodes = append(r.nodes, n)
	return n
}

func (r *region) start(n *node, cfg Config) {
	n.Counter = Open(cfg)
	r.tb.Cleanup(n.Counter.Close)
}

// restart reopens the node an hour and the given number of processes later. Without a Close before it, it simulates a
// crash.
func (r *region) restart(n *node, processes uint64) {
	cfg := n.cfg
	r.now, cfg.First, cfg.Process = r.now.Add(time.Hour), false, cfg.Process+processes
	r.start(n, cfg)
}

func (r *region) ReadWith(_ context.Context, _ cluster.ReadOptions, f func(*store.View) error) error {
	v, err := r.store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	return f(v)
}

func (r *region) QueryPeers(ctx context.Context, _ cluster.Topic, question []byte) (all []cluster.PeerResponse) {
	for i, n := range r.nodes {
		answer, err := n.HandleQuery(ctx, question)
		if len(answer) >= 1<<20 {
			r.tb.Errorf("an answer of %d bytes; want less than %d", len(answer), 1<<20)
		}
		if n.silent {
			answer, err = nil, errors.New("away")
		}
		all = append(all, cluster.PeerResponse{Node: fmt.Sprint("n", i), Answer: answer, Err: err})
	}
	if r.asked != nil {
		r.asked()
	}
	return all
}

func (r *region) gather(q Query) *Report {
	r.tb.Helper()
	report, err := Gather(context.Background(), r, q)
	must(r.tb, err)
	return report
}

// want gathers the report for key, checks its callers (such as "app:2") and its Since, and returns it.
func (r *region) want(callers string, since time.Time) *Report {
	r.tb.Helper()
	report := r.gather(Query{Key: &key})
	var got []string
	for _, u := range report.Uses {
		got = append(got, fmt.Sprint(u.Who, ":", u.Calls))
	}
	if strings.Join(got, " ") != callers || !report.Since.Equal(since) {
		r.tb.Errorf("%q since %v, want %q since %v", got, report.Since, callers, since)
	}
	return report
}

var always time.Time

func TestSavedAndUnsavedOfAllNodesAddUp(t *testing.T) {
	r := newRegion(t, 2)
	a, b := r.nodes[0], r.nodes[1]
	for range 2 {
		a.Count(key, v1, "app", 1, began)
		a.Count(other, v1, "app", 7, began)
		must(t, a.runExclusive(t.Context(), a.save))
	}
	a.Count(key, v2, "app", 500, began.Add(time.Second))
	b.Count(key, v1, "app", 1, began.Add(-day))
	b.Count(key, v2, "app2", 1, began.Add(time.Minute))
	report := r.want("app2:1 app:503", always)
	if !report.LastUse(v1).Equal(began) || !report.LastUse(v2).Equal(began.Add(time.Minute)) || !report.Last.Equal(report.LastUse(v2)) || !report.IsCompleteSince(began) {
		t.Errorf("report = %+v; want report.LastUse(v1) = %v, report.LastUse(v2) = %v, Last = report.LastUse(v2) and "+
			"report.IsCompleteSince(began) = true", report, began, began.Add(time.Minute))
	}
	want := []KeyUsage{{"app", key, 503, began.Unix() + 1}, {"app", other, 14, began.Unix()}}
	if got := r.gather(Query{Who: []string{"app"}}).Uses; !slices.Equal(got, want) {
		t.Errorf("by user: %v; want %v", got, want)
	}
	b.silent = true
	if report := r.want("app:502", always); report.IsCompleteSince(began) || !slices.Equal(report.Unreachable, []string{"n1"}) {
		t.Errorf(`report = %+v; want report.IsCompleteSince(began) = false and Unreachable = {"n1"}`, report)
	}
}

func TestWhatLeavesAGap(t *testing.T) {
	damage := func(f func([]byte) []byte) func(*region, *node) {
		return func(r *region, n *node) {
			n.Close()
			text, err := os.ReadFile(n.cfg.Path)
			must(r.tb, errors.Join(err, os.WriteFile(n.cfg.Path, f(text), 0o600)))
			r.restart(n, 1)
		}
	}
	for name, tt := range map[string]struct {
		happens func(*region, *node)
		callers string
		gap     bool
	}{
		"a stop":                      {func(r *region, n *node) { n.Close(); r.restart(n, 1) }, "app:2", false},
		"a kill":                      {func(r *region, n *node) { r.restart(n, 1) }, "app:1", true},
		"a build that does not count": {func(r *region, n *node) { n.Close(); r.restart(n, 2) }, "app:2", true},
		"no file":                     {func(r *region, n *node) { n.Close(); must(r.tb, os.Remove(n.cfg.Path)); r.restart(n, 1) }, "", true},
		"a file that goes meanwhile":  {func(r *region, n *node) { must(r.tb, os.Remove(n.cfg.Path)) }, "app:1", true},
		"an empty file":               {damage(func([]byte) []byte { return nil }), "", true},
		"a file that is cut":          {damage(func(b []byte) []byte { return b[:2*os.Getpagesize()] }), "", true},
		"a changed name":              {damage(func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("app"), []byte("apq")) }), "", true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRegion(t, 1)
			n := r.nodes[0]
			n.Count(key, v1, "app", 1, began)
			must(t, n.runExclusive(t.Context(), n.save))
			n.Count(key, v1, "app", 1, began)
			tt.happens(r, n)
			since := map[bool]time.Time{true: r.now}[tt.gap]
			if report := r.want(tt.callers, since); report.IsCompleteSince(began.Add(-time.Second)) == tt.gap || !report.IsCompleteSince(r.now) {
				t.Errorf("report = %+v; want report.IsCompleteSince(began.Add(-time.Second)) != %v and "+
					"report.IsCompleteSince(r.now) = true", report, tt.gap)
			}
			n.Close()
			r.restart(n, 1)
			r.want(tt.callers, since) // the gap is kept, and does not grow
		})
	}
}

func TestANodeThatLeavesTakesItsCounts(t *testing.T) {
	r := newRegion(t, 1)
	r.setMemberRole(1, storepb.Seat_LEAVING)
	if report := r.want("", always); !slices.Equal(report.Unreachable, []string{"old"}) {
		t.Errorf(`report = %+v; want Unreachable = {"old"}`, report)
	}
	r.asked = func() { r.asked = nil; r.setMemberRole(2, storepb.Seat_REMOVED) }
	r.want("", began)
	must(t, r.nodes[0].maintain(t.Context()))
	r.now = r.now.Add(day)
	r.join() // which notices it only now
	r.want("", began)
}

func TestARestoreLeavesAGap(t *testing.T) {
	r := newRegion(t, 1)
	must(t, r.store.ForceNewCluster(&store.NewClusterConfig{DataEpoch: other[:], Index: 9, Term: 2, At: began.Add(day), Roster: new(storepb.Roster)}))
	r.want("", began.Add(day))
}

func TestOldDaysAndDestroyedKeysGo(t *testing.T) {
	r := newRegion(t, 1)
	n := r.nodes[0]
	r.makeKey(key)
	n.Count(key, v1, "app", 1, began)
	n.Count(other, v1, "app", 1, began) // which is not there
	kept := func(want string) {
		t.Helper()
		must(t, n.maintain(t.Context()))
		if s, err := n.nextSweepBatch(); err != nil || fmt.Sprint(len(s.versions), s.oldestDay != nil) != want {
			t.Errorf("versions and days: %v, want %s (%v)", s, want, err)
		}
	}
	kept("2 true")
	r.now = began.Add(Days * day)
	r.setMemberRole(1, storepb.Seat_VOTER)
	kept("1 true")
	r.want("app:1", always)
	r.now = r.now.Add(day)
	kept("1 true") // by this clock alone
	r.want("", always)
	r.setMemberRole(2, storepb.Seat_VOTER)
	kept("1 false")
	if report := r.want("", always); !report.LastUse(v1).Equal(began) {
		t.Errorf("the last use is gone: %+v", report)
	}
}

func TestASaveThatFailsLosesNothing(t *testing.T) {
	r := newRegion(t, 1)
	n := r.nodes[0]
	n.Count(key, v1, "app", 1, began)
	must(t, n.runExclusive(t.Context(), n.save))
	n.Count(key, v1, "app", 1, began)
	err := n.runExclusive(t.Context(), func() error {
		return n.transact(true, func(*fileTx) error { return errors.New("file resize error: no space left on device") })
	})
	if err == nil {
		t.Error("the error is swallowed")
	}
	r.want("app:2", always)
}

func TestBounds(t *testing.T) {
	r := newRegion(t, 0)
	n := &node{Counter: Open(Config{First: true, State: r, Now: func() time.Time { return r.now }})}
	r.nodes = []*node{n}
	count := func(id crypto.KeyID, from, to int) {
		for i := from; i < to; i++ {
			n.Count(id, crypto.VersionID{byte(i), byte(i >> 8), byte(i >> 16)}, fmt.Sprintf("%0100d", min(i, MaxRows)), 1, began.Add(-time.Duration(i)*time.Second))
		}
	}
	count(key, 0, MaxRows)
	if report := r.gather(Query{Key: &key}); len(report.Uses) != MaxRows || report.Truncated || !report.Since.IsZero() {
		t.Errorf("%d uses, truncated %v, since %v; "+
			"want len(report.Uses) = MaxRows, Truncated = false and a zero Since",
			len(report.Uses), report.Truncated, report.Since)
	}
	count(key, MaxRows, MaxRows+1)
	if report := r.gather(Query{Key: &key}); len(report.Uses) != MaxRows || !report.Truncated || report.IsCompleteSince(began.Add(-MaxRows*time.Second)) {
		t.Errorf("%d uses, truncated %v, since %v", len(report.Uses), report.Truncated, report.Since)
	}
	count(other, MaxRows+1, MaxUnsaved)
	if since := r.gather(Query{}).Since; !since.IsZero() || len(n.saveEarly) != 1 {
		t.Errorf("since %v; saves brought forward: %d; want a zero since and len(n.saveEarly) = 1",
			since, len(n.saveEarly))
	}
	count(other, MaxUnsaved, MaxUnsaved+1)
	if since := r.gather(Query{}).Since; !since.Equal(began) || len(n.unsaved) != MaxUnsaved {
		t.Errorf("since %v, with %d counts; want since = %v and len(n.unsaved) = MaxUnsaved",
			since, len(n.unsaved), began)
	}
}

func TestCountAllocatesNothing(t *testing.T) {
	c := Open(Config{First: true})
	if n := testing.AllocsPerRun(100, func() { c.Count(key, v1, "app", 1, began) }); n != 0 {
		t.Errorf("got %v allocations; want 0", n)
	}
}

// The values of the file, the answer of another node, and its question.
func FuzzUsage(f *testing.F) {
	f.Add(encodeValue(metaKey, 1, 2))
	f.Add([]byte(`{"Key":"01000000-0000-0000-0000-000000000000","Who":["a"],"Since":1,"Uses":[{"Who":"a","Calls":1}],"Versions":[{"Version":"AQ==","Last":1}]}`))
	f.Add([]byte(`{"WithDays":true,"Uses":[{"Who":"a","Calls":1}],"LastUses":[1],"ByDay":{"Days":[1],"Calls":[[1]]}}`))
	c := Open(Config{First: true, State: newRegion(f, 0), Now: time.Now})
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, err := decodeStats(metaKey, data); err == nil && !bytes.Equal(encodeValue(metaKey, got.calls, uint64(got.last)), data) {
			t.Errorf("%v is written otherwise", got)
		}
		for _, q := range []Query{{}, {Keys: []crypto.KeyID{key}}, {Key: &key, WithDays: true}} {
			mergeResponses(q, []cluster.PeerResponse{{Answer: data}}).Days(1)
		}
		if answer, err := c.HandleQuery(t.Context(), data); err == nil && len(mergeResponses(Query{}, []cluster.PeerResponse{{Answer: answer}}).Unreachable) > 0 {
			t.Errorf("%s is not understood", answer)
		}
	})
}
