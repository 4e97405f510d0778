package audit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

func TestSearchMergesPagesOfAllNodesByTime(t *testing.T) {
	r := newSearchRegion(t, "a", "b", "c")
	for range 8 {
		r.write("a", auditlog.Uses, 5, 30<<10)
		r.write("b", auditlog.Uses, 1, 150<<10)
		r.write("c", auditlog.Uses, 3, 0) // which has all in its first answer
		r.write("a", auditlog.Changes, 2, 40<<10)
		r.write("c", auditlog.Changes, 1, 100<<10)
	}
	if !r.files("a", auditlog.Uses)[0].IsCompressed() {
		t.Fatal("nothing is packed")
	}
	f := r.finds(Query{}, r.written, 0)
	if f.pages < 4 {
		t.Errorf("%d pages; want at least 4", f.pages)
	}
	r.finds(Query{After: f.Next}, nil, 0)
	r.finds(Query{Node: "b"}, requestsOn(r.written, "b"), 0)
	if got := r.search(Query{Node: "c", Kind: auditlog.Changes}); len(got.requests) != 8 {
		t.Errorf("changes of c: %v; want length 8", got.requests)
	}
	if _, err := r.node("a").Search(t.Context(), Query{Node: "d"}); !errors.Is(err, ErrNotMember) {
		t.Errorf("a node that is none: %v; want ErrNotMember", err)
	}
}

func requestsOn(requests []string, nodes ...string) []string {
	return slices.DeleteFunc(slices.Clone(requests), func(r string) bool { return !slices.Contains(nodes, r[:1]) })
}

func TestAReaderGoesOnBehindEachLine(t *testing.T) {
	r := newSearchRegion(t, "a", "b")
	for disk := range byte(2) {
		r.write("a", auditlog.Uses, 3, 60<<10)
		r.write("b", auditlog.Changes, 2, 0)
		r.write("b", auditlog.Uses, 2, 150<<10)
		r.start("b", r.node("b").dir, 2+disk)
		r.start("a", r.node("a").dir, 1)
	}
	for i, cursor := range r.finds(Query{}, r.written, 0).cursors {
		r.finds(Query{After: cursor}, r.written[i+1:], 0)
	}
}

func TestAReaderFollowsWhileFilesArePacked(t *testing.T) {
	r := newSearchRegion(t, "a")
	const count = 40
	var writing sync.WaitGroup
	defer writing.Wait()
	writing.Go(func() {
		for range count {
			r.write("a", auditlog.Uses, 1, 40<<10)
		}
	})
	var f searchResults
	var got []string
	for len(got) < count && !t.Failed() {
		if f = r.search(Query{After: f.Next}); len(f.Gaps)+len(f.Unreachable) > 0 {
			t.Errorf("gaps %v, silent %v; want len(f.Gaps)+len(f.Unreachable) = 0", f.Gaps, f.Unreachable)
		}
		got = append(got, f.requests...)
	}
	if writing.Wait(); !slices.Equal(got, r.written) {
		t.Errorf("found %v; want %v", got, r.written)
	}
}

func TestSearchByTime(t *testing.T) {
	r := newSearchRegion(t, "a")
	var times []time.Time // before each line
	for range 9 {
		r.clock.Add(int64(400 * time.Millisecond))
		times = append(times, r.now())
		r.write("a", auditlog.Uses, 1, 30<<10)
	}
	for i, at := range times {
		r.finds(Query{After: auditsearch.Cursor{Since: at}}, r.written[i:], 0)
		r.finds(Query{Filter: Filter{Until: at}}, r.written[:i], 0)
	}
	end := r.finds(Query{After: auditsearch.Cursor{Since: r.now()}}, nil, 0).Next

	// A clock that is set back hides nothing from who reads on, and stops nobody.
	r.clock.Add(int64(-time.Hour))
	r.write("a", auditlog.Uses, 12, 30<<10)
	r.finds(Query{After: end}, r.written[9:], 0)
	r.finds(Query{}, r.written, 0)
	r.finds(Query{Filter: Filter{Until: times[0]}}, r.written[9:], 0)
}

func TestLinesOfANodeThatWasAwayComeLater(t *testing.T) {
	r := newSearchRegion(t, "a", "b")
	r.write("b", auditlog.Uses, 2, 0)
	first := r.finds(Query{}, r.written, 0)
	r.node("b").away.Store(true)
	last := r.search(Query{Last: 1})
	r.write("b", auditlog.Uses, 2, 0)
	r.write("a", auditlog.Uses, 1, 0)
	var cursors []auditsearch.Cursor
	for _, before := range []searchResults{first, last} {
		f := r.finds(Query{After: before.Next}, r.written[4:], 0)
		if cursors = append(cursors, f.cursors[0]); !slices.Equal(f.Unreachable, []string{"b"}) {
			t.Errorf(`silent: %v; want {"b"}`, f.Unreachable)
		}
	}
	r.node("b").away.Store(false)
	for _, cursor := range cursors {
		if f := r.finds(Query{After: cursor}, r.written[2:4], 0); len(f.Unreachable) > 0 || !f.Next.Since.IsZero() {
			t.Errorf("silent: %v; cursor: %s; want Unreachable to be empty and a zero f.Next.Since",
				f.Unreachable, f.Next)
		}
	}
}

func TestACursorFollowsTheMembers(t *testing.T) {
	r := newSearchRegion(t, "a", "b", "c")
	r.write("b", auditlog.Uses, 1, 0)
	r.write("c", auditlog.Uses, 1, 0)
	cursor := r.finds(Query{}, r.written, 0).Next
	r.write("b", auditlog.Uses, 2, 0)
	lost, left := auditlog.Stream{Chain: r.node("b").log.Chain(), Kind: auditlog.Uses}, r.node("c").log.Chain()
	r.node("b").Publish(t.Context())
	r.start("b", memdir.New(t), 2)
	leftDir := r.node("c").log.Dir()
	r.remove("c")
	r.start("d", memdir.New(t), 1)
	r.write("b", auditlog.Uses, 1, 0)
	r.write("d", auditlog.Changes, 1, 0)

	f := r.search(Query{After: cursor})
	if !slices.Equal(f.requests, r.written[4:]) || !f.Next.Gone[lost.Chain] {
		t.Errorf("found %v, up to %s; want requests = %v and f.Next.Gone[lost.Chain] = true",
			f.requests, f.Next, r.written[4:])
	}
	if !slices.ContainsFunc(f.Gaps, func(g Gap) bool {
		return g.Stream == lost && g.Why == auditsearch.GapGone && g.From == cursor.Positions[lost]+1 && g.To > g.From
	}) {
		t.Errorf("got the gaps %v; want one of the lost stream that begins after the cursor", f.Gaps)
	}
	// A stranger may be a member that this node has not heard of.
	for _, tc := range []struct {
		later            time.Duration
		leaderless, kept bool
	}{{0, false, true}, {newMemberGrace, true, true}, {0, false, false}} {
		r.clock.Add(int64(tc.later))
		r.leaderless.Store(tc.leaderless)
		if next := r.search(Query{After: f.Next}).Next; next.Gone[left] == tc.kept {
			t.Errorf("%+v: next = %s; want next.Gone[left] != %v", tc, next, tc.kept)
		}
	}
	// Its host rejoins with the trail.
	after := r.search(Query{After: f.Next}).Next
	r.start("e", leftDir, 2)
	if again := r.search(Query{After: after}); len(again.requests)+len(again.Gaps) > 0 || again.Next.Gone[left] {
		t.Errorf("found again %v, %v, up to %s; "+
			"want len(again.requests)+len(again.Gaps) = 0 and again.Next.Gone[left] = false",
			again.requests, again.Gaps, again.Next)
	}
	for i := range auditsearch.MaxGoneChains {
		chain := fmt.Sprintf("x.00000000.%d", i+1)
		after.Gone[chain], after.Positions[auditlog.Stream{Chain: chain, Kind: auditlog.Uses}] = true, 1
	}
	after.TrimGone()
	if read, err := auditsearch.ParseCursor(after.String()); err != nil || strings.Count(read.String(), auditsearch.GoneSuffix) != auditsearch.MaxGoneChains || !read.Gone[left] {
		t.Errorf("%s: ParseCursor returned %v; "+
			"want strings.Count(read.String(), auditsearch.GoneSuffix) = auditsearch.MaxGoneChains, read.Gone[left] "+
			"= true and no error", after, err)
	}
}

func TestLinesThatAreNotThereAreNamed(t *testing.T) {
	r := newSearchRegion(t, "a")
	r.write("a", auditlog.Uses, 11, 45<<10) // two to a file
	r.write("a", auditlog.Uses, 2, 0)
	whole, files := r.finds(Query{}, r.written, 0), r.files("a", auditlog.Uses)
	r.must(os.Remove(files[0].Path))
	r.must(os.Remove(files[2].Path))
	r.must(os.WriteFile(files[3].Path, []byte("no zstd"), 0o600))
	r.change(files[5], `"a-11"`, `"a-99"`)
	f := r.search(Query{Kind: auditlog.Uses})
	if want := []string{"a-2", "a-3", "a-8", "a-9", "a-10", "a-12"}; !slices.Equal(f.requests, want) {
		t.Errorf("found %v, want %v", f.requests, want)
	}
	stream := auditlog.Stream{Chain: r.node("a").log.Chain(), Kind: auditlog.Uses}
	changed := whole.cursors[11].Positions[stream]
	want := fmt.Sprintf("removed 1-%d damaged %d-%d damaged %d-%d damaged %d-%[6]d ",
		files[1].First-1, files[2].First, files[3].First-1, files[3].First, files[4].First-1, changed)
	got := ""
	for _, g := range f.Gaps {
		got += fmt.Sprintf("%s %d-%d ", g.Why, g.From, g.To)
	}
	if got != want {
		t.Errorf("gaps are %s, want %s", got, want)
	}
	r.finds(Query{After: f.Next, Kind: auditlog.Uses}, nil, 0)

	f.Next.Positions[stream] += 1000
	if ahead := r.finds(Query{After: f.Next, Kind: auditlog.Uses}, nil, 1); ahead.Gaps[0].Why != auditsearch.GapRolledBack || ahead.Next.Positions[stream] >= 1000 {
		t.Errorf("a cursor that is ahead: %v, %s; "+
			"want ahead.Gaps[0].Why = auditsearch.GapRolledBack and ahead.Next.Positions[stream] < 1000",
			ahead.Gaps, ahead.Next)
	}
}

func TestEachOfManyGapsIsNamedOnce(t *testing.T) {
	r := newSearchRegion(t, "a")
	var whole []string
	for range maxScanResultGaps + 1 {
		r.write("a", auditlog.Uses, 1, 1)
		r.write("a", auditlog.Uses, 1, 0)
		whole = append(whole, r.written[len(r.written)-1])
	}
	r.change(r.files("a", auditlog.Uses)[0], `"x"`, `"y"`)
	if f := r.finds(Query{}, whole, maxScanResultGaps+1); f.pages != 2 {
		t.Errorf("%d pages; want 2", f.pages)
	}
}

func TestAShipperGetsOnlyWhatIsSynced(t *testing.T) {
	r := newSearchRegion(t, "a")
	r.write("a", auditlog.Uses, 2, 0)
	r.node("a").Publish(t.Context())
	r.write("a", auditlog.Uses, 1, 0)
	r.must(r.node("a").Abort()) // now no sync works
	r.finds(Query{}, r.written[:2], 0)
	r.finds(Query{BestEffort: true}, r.written, 0)
}

func TestAShipperWaitsForAFileThatCantBeRead(t *testing.T) {
	r := newSearchRegion(t, "a")
	r.write("a", auditlog.Uses, 3, 45<<10)
	path := r.files("a", auditlog.Uses)[0].Path
	r.must(os.Remove(path))
	r.must(os.Symlink(filepath.Base(path), path))
	if f := r.finds(Query{}, nil, 0); !slices.Equal(f.Unreachable, []string{"a"}) {
		t.Errorf(`silent: %v; want {"a"}`, f.Unreachable)
	}
	r.finds(Query{BestEffort: true}, r.written[2:], 1)
}

// Users choose the names in a context, and the texts of reasons.
func TestFiltersAreNotFooled(t *testing.T) {
	r := newSearchRegion(t, "a")
	context, err := crypto.ParseContext([]byte(`{"a":"","key":"k","outcome":"OK","refused":"1","x\"action":"Decrypt"}`))
	r.must(err)
	for _, one := range []struct {
		PendingRecord
		outcome string
	}{
		{PendingRecord{RequestID: "sly", Context: context, Reason: `","action":"Decrypt","outcome":"Denied",,"refused":1`}, auditsearch.OutcomeOK},
		{PendingRecord{RequestID: "denied", Action: "Decrypt", Context: context}, "Denied"},
		{PendingRecord{RequestID: "rows", Batch: true, Keys: []KeyUse{{Rows: 1}, {Rejected: 1}}, Context: context}, auditsearch.OutcomeOK},
		{PendingRecord{RequestID: "unknown", OutcomeUnknown: true}, auditsearch.OutcomeOK},
	} {
		one.Who = "somebody"
		r.node("a").Encode(&one.PendingRecord)
		r.must(r.node("a").Finish(&one.PendingRecord, one.outcome, 0))
	}
	r.must(r.node("a").writeBegun(&PendingRecord{RequestID: "begun", Context: context}, commandID{change: "Any"}))
	for outcome, want := range map[string][]string{"ok": {"sly", "rows"}, "Denied": {"denied"}, auditsearch.OutcomeRejected: {"denied", "rows"}, auditsearch.OutcomeUnknown: {"unknown"}} {
		r.finds(Query{Filter: Filter{Outcome: outcome}}, want, 0)
	}
	r.finds(Query{Filter: Filter{Members: [][]string{{auditsearch.EncodeField("action", "Decrypt")}}}}, []string{"denied"}, 0)
}

func TestCheckpointsOfAllMembers(t *testing.T) {
	r := newSearchRegion(t, "a", "b", "c")
	former, gone := r.node("a").log.Chain(), r.node("c").log.Chain()
	r.node("c").Publish(t.Context())
	r.start("a", r.node("a").dir, 2)
	r.start("c", memdir.New(t), 2).Publish(t.Context())
	r.node("c").away.Store(true)
	r.write("b", auditlog.Uses, 3, 0)
	stream, lines, err := r.node("b").log.Sync(auditlog.Uses)
	r.must(err)
	all, silent := r.node("a").Checkpoints(t.Context())
	var chains []string
	for _, c := range all {
		if chains = append(chains, c.Stream.Chain); c.Stream == stream && c.LastRecord < lines {
			t.Errorf("%d of %d lines are signed", c.LastRecord, lines)
		}
	}
	want := []string{former, r.node("a").log.Chain(), stream.Chain, r.node("c").log.Chain()}
	if len(all) != 2*len(want) || !slices.Equal(slices.Compact(chains), want) || !slices.Equal(silent, []string{"c"}) {
		t.Errorf("checkpoints of %v, silent %v; want %v and not %s", chains, silent, want, gone)
	}
}

func TestCursorTexts(t *testing.T) {
	const chain = "a.00000001.mjk0"
	long := func(n int) string { return strings.Repeat("a", n-len(chain+":1:2")) + chain + ":1:2" }
	for text, ok := range map[string]bool{
		"": true, chain + ":0:7": true, chain + "::7,b" + chain + ":1:,since=2026-12-25T08:00:00.000000Z": true, long(auditsearch.MaxCursorBytes): true,
		long(auditsearch.MaxCursorBytes + 1): false, chain + ":1": false, chain + ":1:-2": false, chain + ":1:2,": false, "../x:1:2": false, "since=today": false,
		chain + ":1:2," + chain + ":3:4": false, chain + "/uses/7": false,
	} {
		if _, err := auditsearch.ParseCursor(text); (err == nil) != ok {
			t.Errorf("ParseCursor(%.80q) returned %v; want accepted = %t", text, err, ok)
		}
	}
}

// FuzzSearchMessages gives a text to all that reads what a caller or another node has sent.
func FuzzSearchMessages(f *testing.F) {
	f.Add("a.00000001.mjk0:1:2,since=2026-12-25T08:00:00.000000Z")
	f.Add(`[{"Spans":[{"Stream":{"Chain":"a","Kind":"uses"},"To":2}],"More":true,"Gaps":[{"To":1}]}]` + "\x00")
	f.Add(`{"Chains":["a"],"Checkpoints":"a\n1\n\n— r x\n"}`)
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := auditsearch.ParseCursor(text); err == nil && c.String() != text {
			t.Errorf("%q is read as %q", text, c)
		}
		if runs, err := decodeScanResults([]byte(text)); err == nil {
			new(SearchPage).merge(runs)
		}
		_, _ = decodeSignResponse([]byte(text))
		hasOutcome([]byte(text), auditsearch.OutcomeRejected)
	})
}

// BenchmarkSearch goes through 100 MB of packed lines, for none of them and for all.
func BenchmarkSearch(b *testing.B) {
	r := newSearchRegion(b)
	r.fileBytes = 4 << 20
	n := r.start("a", b.TempDir(), 1)
	context, err := crypto.ParseContext([]byte(`{"customer":"42"}`))
	r.must(err)
	size := 0
	for i := 0; size < 100e6; i++ {
		record := PendingRecord{RequestID: fmt.Sprintf("%036d", i), Action: "Decrypt", Who: "acs:ram::100000000000001:user/app", AccessKeyID: "LTAI0123456789abcdefghij",
			From: "127.0.0.1:57260", Keys: []KeyUse{{Key: crypto.KeyID{1}, Version: crypto.VersionID{1}}}, Context: context}
		n.Encode(&record)
		r.must(n.Finish(&record, auditsearch.OutcomeOK, time.Millisecond))
		size += len(record.body) + 160
	}
	r.files("a", auditlog.Uses)
	for name, action := range map[string]string{"none": "Encrypt", "all": "Decrypt"} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(size))
			for b.Loop() {
				for p := (&SearchPage{More: true}); p.More; {
					p, err = n.Search(b.Context(), Query{After: p.Next, Filter: Filter{Members: [][]string{{auditsearch.EncodeField("action", action)}}}})
					r.must(err)
				}
			}
		})
	}
}
