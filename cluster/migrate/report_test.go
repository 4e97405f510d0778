package migrate

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate/rowfile"
)

// A report tells what came of the rows of each key, and how the output stands to the run that wrote it.
func TestReport(t *testing.T) {
	from, to := newCloud(t, "cn-a", 1), newCloud(t, "cn-b", 1)
	var rows []string
	for i := range 3 {
		rows = append(rows, from.row(t, fmt.Sprint("data key ", i), ""))
	}
	rows = append(rows, `{"id":"a|b\u001b*","ciphertext":"AAAA"}`, "broken", "broken")
	folder := t.TempDir()
	way := newTestWay(t, from, to)
	cfg := testConfig(t, folder, []byte(strings.Join(rows, "\n")+"\n"), way)
	cfg.Regions, cfg.Tool = []TrafficSource{way.from, way.to}, "1.2.3"
	output := filepath.Join(folder, "out")
	cfg.Header.Way, cfg.Header.From, cfg.Header.To, cfg.Header.Output = WayStandard, "cn-a", "cn-b", output
	if _, err := Run(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	build := func() Report {
		header, h, err := ReadJournal(cfg.Journal)
		if err != nil {
			t.Fatal(err)
		}
		r, err := NewReport(t.Context(), cfg.Journal, header, h, 2)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := build()
	if !r.Done || r.Plaintext || r.Rows != 6 || r.Counts != (Counts{Moved: 3, Failed: 3}) || r.Started.IsZero() || r.Ended.Before(r.Started) || len(r.Starts) != 1 {
		t.Errorf("%+v", r)
	}
	if len(r.Sources) != 2 || r.Sources[0].Failed != 3 || r.Sources[1].Key != from.key.String() || r.Sources[1].Version != from.version.String() || r.Sources[1].Moved != 3 {
		t.Errorf("sources %+v", r.Sources)
	}
	if len(r.Targets) != 1 || r.Targets[0].Region != "cn-b" || r.Targets[0].Key != to.key.String() || r.Targets[0].Moved != 3 {
		t.Errorf("targets %+v", r.Targets)
	}
	if len(r.Codes) != 2 || r.Codes[0] != (CodeCount{rowfile.FaultSyntax, 2}) || len(r.Failures) != 2 {
		t.Errorf("failures %+v, %+v", r.Codes, r.Failures)
	}
	if r.Output.Problem != "" || len(r.Output.Digest) != 64 || len(r.Input.Digest) != 64 || r.Output.Bytes == 0 {
		t.Errorf("files %+v, %+v", r.Input, r.Output)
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
		"# Data keys moved from cn-a to cn-b\n", "| plaintext outside | no: ", "| moved | 3 |", "| cn-a | " + from.key.String() + " | " + from.version.String() + " | 3 | 0 | 0 | 0 |\n",
		"| cn-b | " + to.key.String() + " | " + to.version.String() + " | 3 |\n", "| Syntax | 2 |\n", `| 4 | 4 | a\|b \* | InvalidParameter | `, "\nAnd 1 more, which `meridian migrate status --list-failed` names.\n", "| output | " + output + ", ",
		"| 1.2.3 | 4 | cn-a r to r, cn-b r to r |\n", "It is not signed",
	} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %q:\n%s", want, page.String())
		}
	}
	if text, err := json.Marshal(r); err != nil || !strings.Contains(string(text), `"plaintext_outside":false`) {
		t.Errorf("%s, %v", text, err)
	}
	if err := os.Truncate(output, r.Output.Bytes-1); err != nil {
		t.Fatal(err)
	}
	if again := build(); !strings.Contains(again.Output.Problem, "it was changed") || again.Output.Digest == r.Output.Digest {
		t.Errorf("a cut output: %+v", again.Output)
	}
	if err := os.Remove(output); err != nil {
		t.Fatal(err)
	}
	if again := build(); again.Output.Problem != "it is not there" {
		t.Errorf("no output: %+v", again.Output)
	}
}

// A report of the plaintext way says that plaintext was outside, and one of a run without any checkpoint is one.
func TestReportOfPlaintext(t *testing.T) {
	r, err := NewReport(t.Context(), "j", Header{Way: WayPlaintext}, History{}, 10)
	if err != nil || !r.Plaintext || r.Done {
		t.Errorf("%+v, %v", r, err)
	}
	var page strings.Builder
	if err := r.Markdown(&page); err != nil || !strings.Contains(page.String(), "| plaintext outside | yes: ") {
		t.Errorf("%s, %v", page.String(), err)
	}
}

// What users have written stays text, wherever the page shows it.
func TestFormsOfTextsInAReport(t *testing.T) {
	for text, want := range map[string]string{
		"<b>x</b>": `\<b\>x\</b\>`, "[a](b)": `\[a\](b)`, "a|b": `a\|b`, "&amp;": `\&amp;`, "`a`_b_": "\\`a\\`\\_b\\_", "a\n# b": "a # b",
	} {
		r := Report{Codes: []CodeCount{{rowfile.FaultSyntax, 1}}, Failures: []Failure{{ID: text, Reason: text}}}
		r.Input.Name, r.Output.Name = text, text
		var page strings.Builder
		if err := r.Markdown(&page); err != nil || strings.Count(page.String(), want) != 4 {
			t.Errorf("%q: %v\n%s", text, err, &page)
		}
	}
}

// The state of a run says how far a rollback has come.
func TestStateOfARollback(t *testing.T) {
	for want, back := range map[string]Back{
		"done": {},
		"done, and being taken back by a rollback that has not ended: start it again": {Begun: true},
		"done, and taken back by a rollback, but for 1 rows":                          {Begun: true, Ended: true, Left: 1},
		"done, and taken back by a rollback":                                          {Begun: true, Ended: true},
	} {
		if got := State(true, RunStatus{}, back); got != want {
			t.Errorf("%+v: %q, want %q", back, got, want)
		}
	}
}
