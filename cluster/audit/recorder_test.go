package audit

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/time/rate"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/membership/roster"
	"meridian/cluster/node"
	"meridian/cluster/node/clustertest"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/memdir"
)

// recordedRegion is a region of real nodes, each with an audit log.
type recordedRegion struct {
	*clustertest.Cluster
	t         *testing.T
	recorders sync.Map // by node
}

// trackedRecorder is a Recorder that adds itself to recordedRegion.recorders when its node opens it.
type trackedRecorder struct {
	*Recorder
	register func()
}

func (o trackedRecorder) Open(n *node.Node) error {
	defer o.register()
	return o.Recorder.Open(n)
}

func newRecordedRegion(t *testing.T, nodes int, changes ...func(*Config)) *recordedRegion {
	r, root := &recordedRegion{t: t}, memdir.New(t)
	// This cleanup is registered first, so that it runs after the nodes have stopped.
	t.Cleanup(func() {
		for _, recorder := range r.recorders.Range {
			if err := recorder.(*Recorder).Abort(); err != nil {
				t.Error(err)
			}
		}
	})
	r.Cluster = clustertest.New(t, clustertest.Options{Nodes: nodes, Configure: func(i int, c *node.Config) {
		cfg := Config{
			Region:   c.Region,
			Interval: 50 * time.Millisecond,
			Config:   auditlog.Config{Dir: filepath.Join(root, c.NodeID), Node: c.NodeID},
		}
		for _, change := range changes {
			change(&cfg)
		}
		recorder := New(cfg)
		c.Recorder = trackedRecorder{recorder, func() { r.recorders.Store(i, recorder) }}
	}})
	return r
}

func (r *recordedRegion) recorder(i int) *Recorder {
	recorder, _ := r.recorders.Load(i)
	return recorder.(*Recorder)
}

func (r *recordedRegion) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// decodedRecord has the fields of a record that the tests read.
type decodedRecord struct {
	Event, Request, Action, Who, Key, Outcome string
	CommandOutcome                            string `json:"command_outcome"`
	Recovered                                 bool
	Params                                    map[string]string
	Counts                                    map[string]int
}

// records returns the matching records of node i.
func (r *recordedRegion) records(i int, kind auditlog.Kind, match func(decodedRecord) bool) (found []decodedRecord) {
	t := r.recorder(i).log
	files, err := auditlog.ListFiles(filepath.Join(t.Dir(), t.Chain()), kind)
	r.must(err)
	for _, f := range auditlog.DedupFiles(files) {
		text, err := f.Read()
		if !errors.Is(err, fs.ErrNotExist) {
			r.must(err)
		}
		for raw := range bytes.Lines(text) {
			var l decodedRecord
			if parsed, err := auditlog.ParseRecord(raw); err == nil && parsed.Body.Decode(&l) == nil && match(l) {
				found = append(found, l)
			}
		}
	}
	return found
}

func (r *recordedRegion) await(what string, done func() bool) {
	r.t.Helper()
	for end := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatal("timed out waiting for " + what)
		}
	}
}

// awaitChange waits until any node's audit log has a matching record of a write, and returns that record.
func (r *recordedRegion) awaitChange(what string, match func(decodedRecord) bool) (l decodedRecord) {
	r.t.Helper()
	r.await(what, func() bool {
		for i := range r.Len() {
			if found := r.records(i, auditlog.Changes, match); len(found) > 0 {
				l = found[0]
				return true
			}
		}
		return false
	})
	return l
}

func (r *recordedRegion) newKey() crypto.KeyID {
	key, err := clustertest.CreateKey(r.t.Context(), r.Node(0), r.Config(0).Region)
	r.must(err)
	return key
}

// begin writes the "begun" audit record of a command on the first node. If the parameter sent is true, it also applies
// the command.
func (r *recordedRegion) begin(request string, c *storepb.Command, sent bool) *PendingRecord {
	record := &PendingRecord{RequestID: request, Action: "Any", Who: "user/a"}
	c.Id, c.Origin = node.NewCommandID(), &storepb.Origin{RequestId: request}
	r.must(r.recorder(0).BeginCommand(record, c))
	if sent {
		_, err := r.Node(0).Propose(r.t.Context(), c)
		r.must(err)
	}
	return record
}

// The region initializes itself, expires imported material and demotes a member. Each of these internal actions must
// get a "begun" and an "ended" audit record. The latest signed checkpoints of each node's audit log must also reach
// another node.
func TestRegionsOwnActionsAreRecorded(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRecordedRegion(t, 3)
		key, err := clustertest.ImportKey(t.Context(), r.Node(0), r.Config(0).Region, time.Now().Add(5*time.Second))
		r.must(err)
		member := r.Config(r.Follower()).NodeID
		r.await("a demotion", func() bool {
			return r.Node(0).Membership().Assign(t.Context(), member, roster.NonVoter, false) == nil
		})
		for action, about := range map[string]func(decodedRecord) bool{
			"InitRegion":        func(decodedRecord) bool { return true },
			"ExpireKeyMaterial": func(l decodedRecord) bool { return l.Key == key.String() },
			"DemoteMember":      func(l decodedRecord) bool { return l.Params["NodeId"] == member },
		} {
			ended := r.awaitChange(action, func(l decodedRecord) bool {
				return l.Action == action && l.Outcome == auditsearch.OutcomeOK && about(l)
			})
			begun := r.awaitChange("its beginning", func(l decodedRecord) bool {
				return l.Request == ended.Request && l.Event == auditsearch.EventBegun
			})
			if begun.Who != node.Principal {
				t.Errorf("%s was begun by %q; want %q", action, begun.Who, node.Principal)
			}
			if ended.Event != auditsearch.EventEnded {
				t.Errorf("the outcome of %s is in the event %q; want %q", action, ended.Event, auditsearch.EventEnded)
			}
		}
		for i := range r.Len() {
			r.await("each node's last checkpoints at the others", func() bool {
				own := r.recorder(i).ownCheckpoints()
				held := r.recorder((i + 1) % r.Len()).log.LatestCheckpoints()
				return len(own) == 2 && !slices.ContainsFunc(own, func(c auditlog.Checkpoint) bool {
					return !slices.ContainsFunc(held, func(h auditlog.Checkpoint) bool { return h.Note == c.Note })
				})
			})
		}
	})
}

// Each write gets two audit records, "begun" and "ended". A node is killed while several writes have only the first.
// After its restart, it must look up the outcomes of those writes, and add each missing record exactly once.
func TestStartRecordsTheOutcomesOfInterruptedWrites(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRecordedRegion(t, 1)
		key := r.newKey()

		// Each of five writes gets its "begun" record, and is named for what happens next. Only the write "whole" also
		// gets its "ended" record. The write "done" succeeds, "refused" names an unknown key, and "unsent" is never
		// proposed. The write "half" applies just the first of possibly several Raft commands, so its outcome stays
		// unknown.
		whole := r.begin("whole", clustertest.Enable(key), true)
		r.recorder(0).Encode(whole)
		r.must(r.recorder(0).Finish(whole, auditsearch.OutcomeOK, 0))
		r.begin("done", clustertest.Disable(key), true)
		r.begin("refused", clustertest.Disable(crypto.KeyID{1}), true)
		r.begin("half", &storepb.Command{Body: &storepb.Command_UseNonce{UseNonce: new(storepb.UseNonce)}}, true)
		r.begin("unsent", clustertest.Enable(key), false)
		want := []decodedRecord{
			{Request: "whole", Key: key.String(), Outcome: auditsearch.OutcomeOK},
			{Request: "done", Key: key.String(), Outcome: auditsearch.OutcomeOK, Recovered: true},
			{Request: "refused", Key: crypto.KeyID{1}.String(), Outcome: "KEY_NOT_FOUND", Recovered: true},
			{Request: "half", Outcome: auditsearch.OutcomeUnknown, CommandOutcome: auditsearch.OutcomeOK, Recovered: true},
			{Request: "unsent", Key: key.String(), Outcome: auditsearch.OutcomeUnknown, Recovered: true},
		}
		for range 2 { // the second restart must add no records
			r.must(r.recorder(0).Abort())
			r.Kill(0)
			r.must(r.Start(0))
			r.WaitReady()
			r.awaitChange("the last outcome", func(l decodedRecord) bool {
				return l.Request == "unsent" && l.Event == auditsearch.EventEnded
			})
			unfinished, err := findUnfinished(r.recorder(0).log.Dir())
			r.must(err)
			if slices.ContainsFunc(unfinished, func(u unresolvedWrite) bool { return u.Who == "user/a" }) {
				t.Fatalf("the unfinished writes are %+v; want none of user/a", unfinished)
			}
			got := r.records(0, auditlog.Changes, func(l decodedRecord) bool {
				return l.Event == auditsearch.EventEnded && l.Who == "user/a"
			})
			sameOutcome := func(a, b decodedRecord) bool {
				return a.Request == b.Request && a.Key == b.Key && a.Outcome == b.Outcome &&
					a.CommandOutcome == b.CommandOutcome && a.Recovered == b.Recovered
			}
			if !slices.EqualFunc(got, want, sameOutcome) {
				t.Fatalf("got the records %+v; want %+v", got, want)
			}
		}
	})
}

// Two writes end with an unknown outcome. One of them turns out to have been applied, and must then get an audit record
// with the event "settled".
func TestUnknownOutcomeIsSettledLater(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRecordedRegion(t, 1, func(c *Config) { c.Interval = time.Hour })
		key, recorder := r.newKey(), r.recorder(0)
		for request, sent := range map[string]bool{"done": true, "unsent": false} {
			record := r.begin(request, clustertest.Disable(key), sent)
			record.OutcomeUnknown = true
			recorder.Encode(record)
			r.must(recorder.Finish(record, "InternalFailure", 0))
		}
		r.await("all in-doubt writes to be resolved", func() bool {
			recorder.resolveInDoubt(t.Context())
			return len(recorder.inDoubt.writes) == 0
		})
		got := r.records(0, auditlog.Changes, func(l decodedRecord) bool { return l.Event == auditsearch.EventSettled })
		if len(got) != 1 || got[0].Request != "done" || got[0].Outcome != auditsearch.OutcomeOK {
			t.Errorf(`the settled records are %+v; want only the request "done", with the outcome OK`, got)
		}

		// A search for successful requests finds the settled write.
		p, err := recorder.Search(t.Context(), Query{Filter: Filter{
			Requests: true,
			Outcome:  auditsearch.OutcomeOK,
			Members:  [][]string{{auditsearch.EncodeField("request", "done")}},
		}})
		if err != nil || len(p.Records) != 1 {
			t.Errorf("a search for the settled write returned %+v, %v; want one record", p, err)
		}

		// The list of writes with an unknown outcome is bounded.
		recorder.inDoubt.add(make([]unresolvedWrite, maxInDoubtWrites+1)...)
		if got := len(recorder.inDoubt.writes); got != maxInDoubtWrites {
			t.Errorf("%d in-doubt writes are kept; want the limit of %d", got, maxInDoubtWrites)
		}
	})
}

// Only the first SampleBurst unauthenticated requests get records of their own, and the next 20 are just counted. The
// 10 requests of an authenticated user that follow must all be recorded.
func TestUnauthenticatedRequestsAreSampledAndCounted(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRecordedRegion(t, 1, func(c *Config) { c.Sample = rate.NewLimiter(0, SampleBurst) })
		recorder := r.recorder(0)
		for i := range SampleBurst + 30 {
			record := &PendingRecord{RequestID: "anonymous"}
			if i >= SampleBurst+20 {
				record.RequestID, record.Who = "user", "user/a"
			}
			recorder.Encode(record)
			r.must(recorder.Finish(record, "Refused", 0))
		}
		r.must(recorder.Close())
		got := map[string]int{}
		for _, l := range r.records(0, auditlog.Uses, func(decodedRecord) bool { return true }) {
			got[l.Request]++
			got["counted"] += l.Counts["Refused"]
		}
		if got["anonymous"] != SampleBurst || got["counted"] != 20 {
			t.Errorf("%d anonymous requests are recorded and %d only counted; want %d and 20",
				got["anonymous"], got["counted"], SampleBurst)
		}
		if got["user"] != 10 {
			t.Errorf("%d of the user's requests are recorded; want all 10", got["user"])
		}
	})
}

func TestInternalWriteFailsIfItCannotBeRecorded(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRecordedRegion(t, 1)
		key := r.newKey()
		r.must(r.recorder(0).Abort())
		before := r.Node(0).Applied()
		if _, err := r.Node(0).Propose(t.Context(), clustertest.Disable(key)); !errors.Is(err, auditlog.ErrClosed) {
			t.Errorf("Propose returned %v; want auditlog.ErrClosed", err)
		}
		if got := r.Node(0).Applied(); got != before {
			t.Errorf("the applied index is %d; want still %d", got, before)
		}
	})
}

// The node's clock is ten years ahead. To find expired audit records, the node must use the time of the region's last
// write instead. Otherwise it would delete all records.
func TestRetentionIgnoresALocalClockThatIsAhead(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		r := newRecordedRegion(t, 1, func(c *Config) { c.Now = func() time.Time { return time.Now().AddDate(10, 0, 0) } })
		r.await("a time", func() bool { return !r.recorder(0).retentionTime(context.Background()).IsZero() })
		if agreed := r.recorder(0).retentionTime(t.Context()); agreed.After(time.Now()) {
			t.Errorf("retention uses the time %v; want none in the future", agreed)
		}
	})
}
