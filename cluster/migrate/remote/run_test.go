package remote

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"meridian/cluster/migrate"
	"meridian/cluster/migrate/census"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/report"
	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/store/storetest/memdir"
)

// A row's new encryption context is its context_to field. Without that field, it is the old context as changed by the
// rules, which here remove "app" and set "moved". Each output row has the context that decrypts its ciphertext.
func TestRowsGetNewContexts(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	input := strings.Join([]string{
		from.row(t, "data key 0", `{"app":"pay","row":"0"}`),
		strings.Replace(from.row(t, "data key 1", `{"app":"pay"}`), "{", `{"context_to":{"own":"<1>"},`, 1),
		strings.Replace(from.row(t, "data key 2", `{"app":"pay"}`), "{", `{"context_to":{},`, 1),
		strings.Replace(from.row(t, "data key 3", ``), `,"context":null`, ``, 1),
		strings.Replace(from.row(t, "data key 4", `{"a":"b"}`), "{", `{"context_to":null,`, 1),
		strings.Replace(from.row(t, "data key 5", ``), "{", `{"context_to":7,`, 1),
		to.row(t, "moved before", `{"app":"old"}`),
		to.row(t, "moved before", `{"moved":"yes"}`),
	}, "\n") + "\n"
	cfg := testConfig(t, memdir.New(t), []byte(input), newTestStandard(t, from, to))
	var err error
	if cfg.Rules.Contexts, err = migrate.ParseContextRules([]string{"app", "moved=yes"}); err != nil {
		t.Fatal(err)
	}
	last, err := migrate.Run(t.Context(), cfg)
	if err != nil || last.Counts != (journal.Counts{Moved: 5, Kept: 1, Failed: 2}) {
		t.Fatalf("Run returned %+v, %v; want 5 moved rows, 1 kept and 2 failed",
			last, err)
	}
	output, err := os.ReadFile(filepath.Join(filepath.Dir(cfg.Journal), "out"))
	if err != nil {
		t.Fatal(err)
	}
	wants := []string{
		`{"moved":"yes","row":"0"}`,
		`{"own":"<1>"}`,
		`{}`,
		`{"moved":"yes"}`,
		`{"a":"b","moved":"yes"}`,
		`null`,            // fails, because context_to is not an object
		`{"app":"old"}`,   // fails: the row is already under the destination key, with another context
		`{"moved":"yes"}`, // unchanged: the row is already under the destination key, with this context
	}
	for i, line := range bytes.Split(bytes.TrimSpace(output), []byte("\n")) {
		var row struct {
			Ciphertext []byte
			Context    json.RawMessage
			Status     rowfile.Status
		}
		if err := json.Unmarshal(line, &row); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		if string(row.Context) != wants[i] {
			t.Errorf("row %d has context %s, want %s", i, row.Context, wants[i])
		}
		if row.Status != rowfile.Moved {
			continue
		}
		blob, err := crypto.ParseBlob(row.Ciphertext)
		if err != nil {
			t.Fatal(err)
		}
		got, err := blob.Open(nil, to.xaes, mustContext(t, string(row.Context)))
		if want := "data key " + string(rune('0'+i)); err != nil || string(got) != want {
			t.Errorf("row %d decrypts to %q, %v; want %q", i, got, err, want)
		}
	}
}

// A row that is already under the destination key must fail if its encryption context would have to change. That holds
// for all three migration methods: Meridian's batch actions (native), the public KMS actions (standard), and passing
// the data keys in plaintext.
func TestKeptRowsInOtherContexts(t *testing.T) {
	from, to := newFakeNativeRegion(t, "cn-a", 1), newFakeNativeRegion(t, "cn-b", 1)
	input := strings.Join([]string{
		to.row(t, "as it is to be", `{"app":"pay"}`),
		strings.Replace(to.row(t, "by the row", `{"app":"pay"}`), "{", `{"context_to":{"app":"other"},`, 1),
		strings.Replace(to.row(t, "the same", `{"app":"old"}`), "{", `{"context_to":{"app":"old"},`, 1),
		to.row(t, "by the rule", `{"app":"old"}`),
	}, "\n") + "\n"
	rules := migrate.Rules{}
	var err error
	if rules.Contexts, err = migrate.ParseContextRules([]string{"app=pay"}); err != nil {
		t.Fatal(err)
	}
	for name, method := range map[string]interface {
		migrate.Method
		Plan(ctx context.Context, rows rowfile.Format, each func(journal.Failure) error) (*Plan, error)
	}{"native": newTestNative(t, from, to), "standard": newTestStandard(t, from, to), "plaintext": newTestPlaintext(t, from, to)} {
		cfg := testConfig(t, memdir.New(t), []byte(input), method)
		cfg.Rules = rules
		last, err := migrate.Run(t.Context(), cfg)
		if err != nil || last.Counts != (journal.Counts{Kept: 2, Failed: 2}) {
			t.Errorf("%s: Run returned %+v, %v; want 2 kept and 2 failed rows",
				name, last, err)
		}
		_, history, err := journal.Read(cfg.Journal)
		if err != nil {
			t.Fatal(err)
		}
		plan, err := method.Plan(t.Context(), migrate.RuledFormat{Format: parseLines(input), Rules: rules}, nil)
		if err != nil || plan.Kept != 2 || plan.Failing != 2 {
			t.Errorf("%s: Plan returned %+v, %v; want Kept = 2, Failing = 2 and no error", name, plan, err)
		}
		for _, failures := range [][]journal.Failure{history.Failures, plan.Failures} {
			if len(failures) != 2 || failures[0].Row != 2 || failures[1].Row != 4 {
				t.Fatalf("%s: the failures are %+v, want rows 2 and 4", name, failures)
			}
			if failures[0].Code != rowfile.CodeContext {
				t.Errorf("%s: row 2 has the code %s, want %s", name, failures[0].Code, rowfile.CodeContext)
			}
			if want := "already encrypted under the destination key"; !strings.Contains(failures[1].Reason, want) {
				t.Errorf("%s: row 4 has the reason %q, want %q", name, failures[1].Reason, want)
			}
		}
	}
}

// If the user asks to skip a key, rows encrypted under it keep their ciphertext, even if the key no longer exists. The
// user may name the key by id or by alias.
func TestSkippedKeys(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	legacy := newFakeRegion(t, "cn-a", 1) // stands for a key that cn-a no longer has
	old := legacy.row(t, "old", `{"a":"b"}`)
	input := from.row(t, "data key", "") + "\n" + old + "\n" + "broken\n"
	method := newTestStandard(t, from, to)
	cfg := testConfig(t, memdir.New(t), []byte(input), method)
	skip, err := method.from.KeyIDs(t.Context(), []string{strings.ToUpper(legacy.key.String())})
	if err != nil || len(skip) != 1 {
		t.Fatalf("KeyIDs returned %+v, %v; want length 1 and no error", skip, err)
	}
	cfg.Rules = migrate.Rules{Skip: skip}
	plan, err := method.Plan(t.Context(), migrate.RuledFormat{Format: parseLines(input), Rules: cfg.Rules}, nil)
	if err != nil || plan.Skipped != 1 || plan.Failing != 1 || len(plan.Groups) != 1 {
		t.Errorf("the plan: %+v, %v; want one skipped row, one failing row and one group", plan, err)
	}
	last, err := migrate.Run(t.Context(), cfg)
	if err != nil || last.Counts != (journal.Counts{Moved: 1, Skipped: 1, Failed: 1}) {
		t.Fatalf("Run returned %+v, %v; want 1 moved row, 1 skipped and 1 failed",
			last, err)
	}
	output, err := os.ReadFile(filepath.Join(filepath.Dir(cfg.Journal), "out"))
	if err != nil {
		t.Fatal(err)
	}
	want := strings.TrimSuffix(old, "}") + `,"from":"cn-a/` + legacy.key.String() + "/" + legacy.version.String() + `","status":"skipped"}`
	if lines := strings.Split(string(output), "\n"); lines[1] != want {
		t.Errorf("the skipped row is %s, want %s", lines[1], want)
	}
	ids, err := method.from.KeyIDs(t.Context(), []string{"alias/pay"})
	if err != nil || !ids[from.key.String()] || len(ids) != 1 {
		t.Errorf("alias/pay resolves to %v, %v; want only %s", ids, err, from.key)
	}
	if _, err := method.from.KeyIDs(t.Context(), []string{"alias/none"}); err == nil {
		t.Error("an unknown alias was accepted")
	}
}

// census.Census counts the ciphertexts in several files by region, key and key version. Rows without a recognizable
// ciphertext are counted as unknown.
func TestCensus(t *testing.T) {
	a, b := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	var c census.Census
	for _, text := range []string{
		a.row(t, "1", "") + "\n" + b.row(t, "2", "") + "\n" + a.row(t, "3", `{"a":"b"}`) + "\nbroken\n",
		a.row(t, "4", "") + "\n" + `{"ciphertext":"AAAA"}`,
	} {
		if err := c.Add(t.Context(), rowfile.NewJSONLines(strings.NewReader(text), rowfile.DefaultColumns)); err != nil {
			t.Fatal(err)
		}
	}
	c.Finish()
	if c.Rows != 6 || c.Unknown != 2 || len(c.Counts) != 2 {
		t.Fatalf("the census is %+v; want 6 rows, 2 of them unknown, and 2 key versions", c)
	}
	if n := c.Counts[0]; n.Region != "cn-a" || n.Key != a.key.String() || n.Version != a.version.String() || n.Blobs != 3 {
		t.Errorf("the first count is %+v, want 3 ciphertexts under the key of cn-a", n)
	}
	if n := c.Counts[1]; n.Blobs != 1 {
		t.Errorf("the second count is %+v, want 1 ciphertext", n)
	}
}

// A run is stopped and resumed several times. Its journal must then have the total row counts for each key, a record of
// each start, and the number of calls to each region.
func TestHistoryOfAKilledRun(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	var rows []string
	for i := range 40 {
		rows = append(rows, from.row(t, fmt.Sprint("data key ", i), ""))
	}
	rows = append(rows, "broken", to.row(t, "moved before", ""), newFakeRegion(t, "cn-c", 1).row(t, "x", ""), "broken too")
	input := strings.Join(rows, "\n") + "\n"
	dir := memdir.New(t)
	method := newTestStandard(t, from, to)
	starts, random := 0, rand.New(rand.NewPCG(1, 1))
	// During the first five starts, the source region rejects random ExportDataKey calls, which stops the run.
	for ; ; starts++ {
		refuses := starts < 5
		from.mu.Lock()
		from.reject = func(action string, _ int, _ map[string]string) (int, string) {
			if action == "ExportDataKey" && refuses && random.IntN(8) == 0 {
				return 403, "Forbidden.ExportNotAllowed"
			}
			return 0, ""
		}
		from.mu.Unlock()
		cfg := testConfig(t, dir, []byte(input), method)
		cfg.Regions, cfg.Tool = []migrate.TrafficSource{method.from, method.to}, fmt.Sprint("v", starts)
		if last, err := migrate.Run(t.Context(), cfg); err == nil {
			if last.Rows != 44 {
				t.Fatalf("Run returned %+v; want Rows = 44", last)
			}
			break
		}
	}
	_, h, err := journal.Read(filepath.Join(dir, "journal"))
	if err != nil {
		t.Fatal(err)
	}
	source := "cn-a/" + from.key.String() + "/" + from.version.String()
	target := "cn-b/" + to.key.String() + "/" + to.version.String()
	var sum journal.Counts
	found := map[string]journal.Counts{}
	for _, g := range h.Groups {
		sum.Add(g.Counts)
		found[g.Source+" "+g.Target] = g.Counts
	}
	if sum != h.Last().Counts || len(h.Groups) != 4 {
		t.Errorf("the groups %+v are %+v together, want %+v", h.Groups, sum, h.Last().Counts)
	}
	// The map's keys are "SOURCE TARGET", where both are key versions. The row that was already in the destination has
	// no target. The two malformed rows have neither a source nor a target.
	for g, want := range map[string]journal.Counts{source + " " + target: {Moved: 40}, target + " ": {Kept: 1}, " ": {Failed: 2}} {
		if found[g] != want {
			t.Errorf("%s: %+v, want %+v", g, found[g], want)
		}
	}
	if want := map[string]int64{rowfile.CodeSyntax: 2, rowfile.CodeRegion: 1}; !reflect.DeepEqual(h.Codes, want) {
		t.Errorf("codes %v, want %v", h.Codes, want)
	}
	if len(h.Starts) != starts+1 {
		t.Fatalf("%d starts, want %d", len(h.Starts), starts+1)
	}
	last := h.Starts[starts]
	if last.Tool != fmt.Sprint("v", starts) || last.Parallel != 4 || last.At.IsZero() || last.Last.Before(last.At) {
		t.Errorf("the last start is %+v, want its tool's version, parallelism 4 and its times", last)
	}
	traffic := h.Traffic()
	if len(traffic) != 2 || traffic[0].Region != "cn-a" {
		t.Fatalf("the traffic is %+v, want that of cn-a and cn-b", traffic)
	}
	if traffic[0].Calls < 40 || traffic[1].Calls < 40 || traffic[1].Last != "r" {
		t.Errorf("the traffic is %+v, want at least 40 calls to each region, and the last request id r", traffic)
	}
}

// A report gives the counts for each key in Markdown and JSON, and notices if the output was changed or deleted.
func TestReport(t *testing.T) {
	from, to := newFakeRegion(t, "cn-a", 1), newFakeRegion(t, "cn-b", 1)
	var rows []string
	for i := range 3 {
		rows = append(rows, from.row(t, fmt.Sprint("data key ", i), ""))
	}
	rows = append(rows, `{"id":"a|b\u001b*","ciphertext":"AAAA"}`, "broken", "broken")
	dir := memdir.New(t)
	method := newTestStandard(t, from, to)
	cfg := testConfig(t, dir, []byte(strings.Join(rows, "\n")+"\n"), method)
	cfg.Regions, cfg.Tool = []migrate.TrafficSource{method.from, method.to}, "1.2.3"
	output := filepath.Join(dir, "out")
	cfg.Header.Method, cfg.Header.From, cfg.Header.To, cfg.Header.Output = journal.MethodStandard, "cn-a", "cn-b", output
	if _, err := migrate.Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	build := func() report.Report {
		header, h, err := journal.Read(cfg.Journal)
		if err != nil {
			t.Fatal(err)
		}
		r, err := report.New(t.Context(), cfg.Journal, header, h, 2)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := build()
	if !r.Done || r.Plaintext {
		t.Errorf("the report is %+v, want a finished run that exposed no plaintext", r)
	}
	if r.Rows != 6 || r.Counts != (journal.Counts{Moved: 3, Failed: 3}) {
		t.Errorf("got %d rows with the counts %+v, want 3 moved and 3 failed", r.Rows, r.Counts)
	}
	if r.Started.IsZero() || r.Ended.Before(r.Started) || len(r.Starts) != 1 {
		t.Errorf("the run lasted from %v to %v in %d starts, want valid times and one start", r.Started, r.Ended, len(r.Starts))
	}
	if len(r.Sources) != 2 || r.Sources[0].Failed != 3 {
		t.Fatalf("the sources are %+v, want two, the first with the 3 failed rows", r.Sources)
	}
	if s := r.Sources[1]; s.Key != from.key.String() || s.Version != from.version.String() || s.Moved != 3 {
		t.Errorf("the second source is %+v, want 3 rows moved from %s/%s", s, from.key, from.version)
	}
	if len(r.Targets) != 1 || r.Targets[0].Region != "cn-b" || r.Targets[0].Key != to.key.String() || r.Targets[0].Moved != 3 {
		t.Errorf("the targets are %+v, want only cn-b/%s, with 3 rows", r.Targets, to.key)
	}
	if len(r.Codes) != 2 || r.Codes[0] != (report.CodeCount{Code: rowfile.CodeSyntax, Rows: 2}) {
		t.Errorf("the failure codes are %+v, want two, the first for 2 syntax errors", r.Codes)
	}
	if len(r.Failures) != 2 {
		t.Errorf("the report lists %d failures, want the limit of 2", len(r.Failures))
	}
	if len(r.Input.Digest) != 64 || len(r.Output.Digest) != 64 {
		t.Errorf("the digests are %q and %q, want 64 digits each", r.Input.Digest, r.Output.Digest)
	}
	if r.Output.Problem != "" || r.Output.Bytes == 0 {
		t.Errorf("the output is %+v, want a size and no problem", r.Output)
	}
	calls := int64(0)
	for _, n := range from.calls {
		calls += int64(n)
	}
	if len(r.Traffic) != 2 || r.Traffic[0].Calls != calls {
		t.Errorf("traffic %+v, want %d calls", r.Traffic, calls)
	}
	var page strings.Builder
	if err := r.Markdown(&page); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"# Data keys moved from cn-a to cn-b\n",
		"| plaintext outside the regions | no: ",
		"| moved | 3 |",
		"| cn-a | " + from.key.String() + " | " + from.version.String() + " | 3 | 0 | 0 | 0 |\n",
		"| cn-b | " + to.key.String() + " | " + to.version.String() + " | 3 |\n",
		"| Syntax | 2 |\n",
		`| 4 | 4 | a\|b \* | InvalidParameter | `,
		"\nAnd 1 more. List them with `meridian migrate status --list-failed`.\n",
		"| output | " + output + ", ",
		"| 1.2.3 | 4 | cn-a r to r, cn-b r to r |\n",
		"This report is not signed",
	} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, page.String())
		}
	}
	if text, err := json.Marshal(r); err != nil || !strings.Contains(string(text), `"plaintext_outside":false`) {
		t.Errorf("Marshal returned %s, %v; want it to contain %q and no error", text, err, `"plaintext_outside":false`)
	}
	if err := os.Truncate(output, r.Output.Bytes-1); err != nil {
		t.Fatal(err)
	}
	if again := build(); !strings.Contains(again.Output.Problem, "modified: ") || again.Output.Digest == r.Output.Digest {
		t.Errorf(`truncated output: got %+v; want it reported as modified, with a digest other than %v`,
			again.Output, r.Output.Digest)
	}
	if err := os.Remove(output); err != nil {
		t.Fatal(err)
	}
	if again := build(); again.Output.Problem != "the file is missing" {
		t.Errorf("deleted output: got %+v, want it reported as missing", again.Output)
	}
}
