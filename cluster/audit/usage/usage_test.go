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

	"meridian/cluster/node"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/testcmd"
)

const day = 24 * time.Hour

var (
	key, other = crypto.KeyID{1}, crypto.KeyID{2}
	v1, v2     = crypto.VersionID{1}, crypto.VersionID{2}
	began      = time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
)

// region is a test region. It has a real store, but each of its nodes is only a Counter.
type region struct {
	tb         testing.TB
	store      *store.Store
	index      uint64
	now        time.Time
	nodes      []*fakeNode
	afterQuery func() // runs once all nodes have responded
}

type fakeNode struct {
	*Counter
	unreachable bool
}

func newRegion(tb testing.TB, nodes int) *region {
	s, err := store.Open(store.Config{Path: filepath.Join(memdir.New(tb), "state.db")})
	must.OK(tb, err)
	tb.Cleanup(func() { must.OK(tb, s.Close()) })
	r := &region{tb: tb, store: s, now: began}
	r.apply(testcmd.InitRegion(store.FeatureLevel))
	for range nodes {
		r.join()
	}
	return r
}

func (r *region) apply(c *storepb.Command) {
	r.tb.Helper()
	r.index++
	c.Version = store.CommandVersion
	c.Id = binary.BigEndian.AppendUint64(make([]byte, 8), r.index)
	c.StampUnixMs = r.now.UnixMilli()
	data, err := proto.Marshal(c)
	must.OK(r.tb, err)
	results, err := r.store.Apply([]store.Entry{{Index: r.index, Term: 1, Kind: store.Command, Data: data}})
	if err != nil || results[0].Code != storepb.Code_OK {
		r.tb.Fatalf("Apply returned %+v, %v; want OK", results, err)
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

func (r *region) join() {
	n := new(fakeNode)
	r.start(n, Config{
		Path: filepath.Join(memdir.New(r.tb), "usage.db"), Process: 1, First: true, State: r,
		Now: func() time.Time { return r.now }, Logger: slog.New(slog.DiscardHandler),
	})
	r.nodes = append(r.nodes, n)
}

func (r *region) start(n *fakeNode, cfg Config) {
	n.Counter = Open(cfg)
	r.tb.Cleanup(n.Counter.Close)
}

// restart reopens the node an hour later. Unless the node was closed first, this simulates a crash. A node numbers its
// starts, and the last parameter is added to that number. Pass 1 for a plain restart, or 2 to simulate that the node
// was started once more in between.
func (r *region) restart(n *fakeNode, processes uint64) {
	cfg := n.cfg
	r.now = r.now.Add(time.Hour)
	cfg.First = false
	cfg.Process += processes
	r.start(n, cfg)
}

func (r *region) ReadWith(_ context.Context, _ node.ReadOptions, f func(*store.View) error) error {
	v, err := r.store.View()
	if err != nil {
		return err
	}
	defer v.Close()
	return f(v)
}

func (r *region) QueryPeers(ctx context.Context, _ node.Topic, question []byte) (all []node.PeerResponse) {
	for i, n := range r.nodes {
		response, err := n.HandleQuery(ctx, question)
		if len(response) >= 1<<20 {
			r.tb.Errorf("a response has %d bytes; want fewer than %d", len(response), 1<<20)
		}
		if n.unreachable {
			response, err = nil, errors.New("away")
		}
		all = append(all, node.PeerResponse{Node: fmt.Sprint("n", i), Answer: response, Err: err})
	}
	if r.afterQuery != nil {
		r.afterQuery()
	}
	return all
}

func (r *region) gather(q Query) *Report {
	r.tb.Helper()
	report, err := Gather(context.Background(), r, q)
	must.OK(r.tb, err)
	return report
}

// want gathers the usage report for the test's main key, checks it, and returns it. The first parameter lists the
// expected calls as CALLER:CALLS, such as "app:2". The second is the time from which the report must say that its
// counts are complete.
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

// always is the zero time. It is the value of a report's field Since if no usage counts were ever lost.
var always time.Time

func TestReportAddsUpSavedAndUnsavedCountsOfAllNodes(t *testing.T) {
	r := newRegion(t, 2)
	a, b := r.nodes[0], r.nodes[1]
	for range 2 {
		a.Count(key, v1, "app", 1, began)
		a.Count(other, v1, "app", 7, began)
		must.OK(t, a.runExclusive(t.Context(), a.save))
	}
	a.Count(key, v2, "app", 500, began.Add(time.Second))
	b.Count(key, v1, "app", 1, began.Add(-day))
	b.Count(key, v2, "app2", 1, began.Add(time.Minute))

	// The caller "app" has used this key 503 times: node a has 2 saved calls and 500 unsaved ones, and node b has 1.
	report := r.want("app2:1 app:503", always)
	if got := report.LastUse(v1); !got.Equal(began) {
		t.Errorf("version 1 was last used at %v; want %v", got, began)
	}
	if want := began.Add(time.Minute); !report.LastUse(v2).Equal(want) || !report.Last.Equal(want) {
		t.Errorf("version 2 was last used at %v, and the key at %v; want %v for both",
			report.LastUse(v2), report.Last, want)
	}
	if !report.IsCompleteSince(began) {
		t.Errorf("the report is %+v; want it complete", report)
	}

	// A query for the user "app" lists both keys that this user has used.
	want := []KeyUsage{{"app", key, 503, began.Unix() + 1}, {"app", other, 14, began.Unix()}}
	if got := r.gather(Query{Who: []string{"app"}}).Uses; !slices.Equal(got, want) {
		t.Errorf("by user: %v; want %v", got, want)
	}

	// While node b is unreachable, the report lacks that node's calls, and is incomplete.
	b.unreachable = true
	report = r.want("app:502", always)
	if report.IsCompleteSince(began) || !slices.Equal(report.Unreachable, []string{"n1"}) {
		t.Errorf("the report is %+v; want it incomplete, with n1 unreachable", report)
	}
}

// A node has counted two calls, and saved only one to disk. Then something happens that may lose counts, such as a
// crash. The usage report must give the time from which its counts are complete, so that nobody mistakes a used key for
// an unused one.
func TestEventsThatMayLoseCountsLeaveAGap(t *testing.T) {
	damage := func(f func([]byte) []byte) func(*region, *fakeNode) {
		return func(r *region, n *fakeNode) {
			n.Close()
			text, err := os.ReadFile(n.cfg.Path)
			must.OK(r.tb, errors.Join(err, os.WriteFile(n.cfg.Path, f(text), 0o600)))
			r.restart(n, 1)
		}
	}
	for name, tt := range map[string]struct {
		happens func(*region, *fakeNode)
		callers string
		gap     bool
	}{
		"a graceful stop": {func(r *region, n *fakeNode) {
			n.Close()
			r.restart(n, 1)
		}, "app:2", false},
		"a kill": {func(r *region, n *fakeNode) { r.restart(n, 1) }, "app:1", true},
		"a run of a build that does not count": {func(r *region, n *fakeNode) {
			n.Close()
			r.restart(n, 2)
		}, "app:2", true},
		"a file that is removed between runs": {func(r *region, n *fakeNode) {
			n.Close()
			must.OK(r.tb, os.Remove(n.cfg.Path))
			r.restart(n, 1)
		}, "", true},
		"a file that is removed during a run": {func(r *region, n *fakeNode) { must.OK(r.tb, os.Remove(n.cfg.Path)) }, "app:1", true},
		"an empty file":                       {damage(func([]byte) []byte { return nil }), "", true},
		"a truncated file":                    {damage(func(b []byte) []byte { return b[:2*os.Getpagesize()] }), "", true},
		"a corrupt name of a user": {damage(func(b []byte) []byte {
			return bytes.ReplaceAll(b, []byte("app"), []byte("apq"))
		}), "", true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRegion(t, 1)
			n := r.nodes[0]
			n.Count(key, v1, "app", 1, began)
			must.OK(t, n.runExclusive(t.Context(), n.save))
			n.Count(key, v1, "app", 1, began)
			tt.happens(r, n)
			since := always
			if tt.gap {
				since = r.now
			}
			report := r.want(tt.callers, since)
			if hasGap := !report.IsCompleteSince(began.Add(-time.Second)); hasGap != tt.gap {
				t.Errorf("the report %+v has a gap: %v; want %v", report, hasGap, tt.gap)
			}
			if !report.IsCompleteSince(r.now) {
				t.Errorf("the report is %+v; want it complete from now on", report)
			}
			n.Close()
			r.restart(n, 1)
			r.want(tt.callers, since) // another restart must not change the report's Since
		})
	}
}

// The key usage counts of a removed node are lost. A report must therefore say that it is complete only from the time
// of the removal.
func TestRemovalOfANodeLeavesAGap(t *testing.T) {
	r := newRegion(t, 1)
	r.setMemberRole(1, storepb.Seat_LEAVING)
	if report := r.want("", always); !slices.Equal(report.Unreachable, []string{"old"}) {
		t.Errorf("the report is %+v; want the leaving node listed as unreachable", report)
	}
	r.afterQuery = func() {
		r.afterQuery = nil
		r.setMemberRole(2, storepb.Seat_REMOVED)
	}
	r.want("", began)
	must.OK(t, r.nodes[0].maintain(t.Context()))
	r.now = r.now.Add(day)
	// A node that joins a day later learns of the removal only then. The report must still say that its counts are
	// complete since the removal, and not just since the new node joined.
	r.join()
	r.want("", began)
}

// A backup has no usage counts. After a restore, a report must say that its counts are complete only since that time.
func TestARestoreLeavesAGap(t *testing.T) {
	r := newRegion(t, 1)
	must.OK(t, r.store.ForceNewCluster(&store.NewClusterConfig{
		DataEpoch: other[:], Index: 9, Term: 2, At: began.Add(day), Roster: new(storepb.Roster),
	}))
	r.want("", began.Add(day))
}

// Maintenance deletes the usage counts of a destroyed key. It also deletes daily counts after their retention period
// (the constant Days), but keeps the time of a live key's last use. It takes the time of the region's last write as the
// current time, so the test calls setMemberRole just to make such a write.
func TestMaintenanceDeletesOldDaysAndTheCountsOfDestroyedKeys(t *testing.T) {
	r := newRegion(t, 1)
	n := r.nodes[0]
	r.makeKey(key)
	n.Count(key, v1, "app", 1, began)
	n.Count(other, v1, "app", 1, began) // This key is not in the store, as if it had been destroyed.
	// wantKept runs maintenance, and checks how many key versions the file has, and whether it has any daily counts.
	wantKept := func(wantVersions int, wantDay bool) {
		t.Helper()
		must.OK(t, n.maintain(t.Context()))
		s, err := n.nextSweepBatch()
		must.OK(t, err)
		if hasDay := s.oldestDay != nil; len(s.versions) != wantVersions || hasDay != wantDay {
			t.Errorf("the file has %d versions, and daily counts: %v; want %d and %v",
				len(s.versions), hasDay, wantVersions, wantDay)
		}
	}
	wantKept(2, true)

	// On the last day of retention, the destroyed key's entry is deleted, and the daily counts stay.
	r.now = began.Add(Days * day)
	r.setMemberRole(1, storepb.Seat_VOTER)
	wantKept(1, true)
	r.want("app:1", always)
	r.now = r.now.Add(day)
	// Only the node's clock has advanced, and not the time of the region's last write. So reports now omit the daily
	// counts, but maintenance leaves them in the file.
	wantKept(1, true)
	r.want("", always)

	// Once a write has advanced the region's time too, the daily counts are deleted. The last use stays.
	r.setMemberRole(2, storepb.Seat_VOTER)
	wantKept(1, false)
	if report := r.want("", always); !report.LastUse(v1).Equal(began) {
		t.Errorf("the last use is gone: %+v", report)
	}
}

func TestASaveThatFailsLosesNothing(t *testing.T) {
	r := newRegion(t, 1)
	n := r.nodes[0]
	n.Count(key, v1, "app", 1, began)
	must.OK(t, n.runExclusive(t.Context(), n.save))
	n.Count(key, v1, "app", 1, began)
	err := n.runExclusive(t.Context(), func() error {
		return n.transact(true, func(*fileTx) error { return errors.New("file resize error: no space left on device") })
	})
	if err == nil {
		t.Error("the failed transaction returned no error")
	}
	r.want("app:2", always)
}

func TestLimitsOfReportRowsAndUnsavedCounters(t *testing.T) {
	r := newRegion(t, 0)
	n := &fakeNode{Counter: Open(Config{First: true, State: r, Now: func() time.Time { return r.now }})}
	r.nodes = []*fakeNode{n}
	// count records one call for each number in the range, each with a different key version. Up to the number MaxRows,
	// each call also has a different caller, and so gets its own row in a report.
	count := func(id crypto.KeyID, from, to int) {
		for i := from; i < to; i++ {
			version := crypto.VersionID{byte(i), byte(i >> 8), byte(i >> 16)}
			who := fmt.Sprintf("%0100d", min(i, MaxRows))
			n.Count(id, version, who, 1, began.Add(-time.Duration(i)*time.Second))
		}
	}

	// The subtests run in order, and each builds on the counts of the previous ones.
	t.Run("a report with the maximum of rows is complete", func(t *testing.T) {
		count(key, 0, MaxRows)
		report := r.gather(Query{Key: &key})
		if len(report.Uses) != MaxRows || report.Truncated || !report.Since.IsZero() {
			t.Errorf("got %d rows, truncated %v, since %v; want %d rows, not truncated, and no gap",
				len(report.Uses), report.Truncated, report.Since, MaxRows)
		}
	})
	t.Run("one more row truncates it", func(t *testing.T) {
		count(key, MaxRows, MaxRows+1)
		report := r.gather(Query{Key: &key})
		if len(report.Uses) != MaxRows || !report.Truncated || report.IsCompleteSince(began.Add(-MaxRows*time.Second)) {
			t.Errorf("got %d rows, truncated %v, since %v; want %d rows, truncated and incomplete",
				len(report.Uses), report.Truncated, report.Since, MaxRows)
		}
	})
	t.Run("the maximum of unsaved counters requests an early save", func(t *testing.T) {
		count(other, MaxRows+1, MaxUnsaved)
		if since := r.gather(Query{}).Since; !since.IsZero() || len(n.saveEarly) != 1 {
			t.Errorf("got counts since %v and %d requests to save; want no gap and 1", since, len(n.saveEarly))
		}
	})
	t.Run("one more counter is dropped and leaves a gap", func(t *testing.T) {
		count(other, MaxUnsaved, MaxUnsaved+1)
		if since := r.gather(Query{}).Since; !since.Equal(began) || len(n.unsaved) != MaxUnsaved {
			t.Errorf("got counts since %v in %d counters; want %v and %d", since, len(n.unsaved), began, MaxUnsaved)
		}
	})
}

func TestCountAllocatesNothing(t *testing.T) {
	c := Open(Config{First: true})
	if n := testing.AllocsPerRun(100, func() { c.Count(key, v1, "app", 1, began) }); n != 0 {
		t.Errorf("got %v allocations; want 0", n)
	}
}

// FuzzUsage reads the same bytes as a stored value, as another node's response, and as another node's query.
func FuzzUsage(f *testing.F) {
	f.Add(encodeValue(metaKey, 1, 2))
	f.Add([]byte(`{"Key":"01000000-0000-0000-0000-000000000000","Who":["a"],"Since":1,"Uses":[{"Who":"a","Calls":1}],"Versions":[{"Version":"AQ==","Last":1}]}`))
	f.Add([]byte(`{"WithDays":true,"Uses":[{"Who":"a","Calls":1}],"LastUses":[1],"ByDay":{"Days":[1],"Calls":[[1]]}}`))
	c := Open(Config{First: true, State: newRegion(f, 0), Now: time.Now})
	f.Fuzz(func(t *testing.T, data []byte) {
		stats, err := decodeStats(metaKey, data)
		if err == nil && !bytes.Equal(encodeValue(metaKey, stats.calls, uint64(stats.last)), data) {
			t.Errorf("%v does not encode back to the bytes that it was decoded from", stats)
		}
		for _, q := range []Query{{}, {Keys: []crypto.KeyID{key}}, {Key: &key, WithDays: true}} {
			mergeResponses(q, []node.PeerResponse{{Answer: data}}).Days(1)
		}
		response, err := c.HandleQuery(t.Context(), data)
		if err == nil && len(mergeResponses(Query{}, []node.PeerResponse{{Answer: response}}).Unreachable) > 0 {
			t.Errorf("a node rejects its own response %s", response)
		}
	})
}
