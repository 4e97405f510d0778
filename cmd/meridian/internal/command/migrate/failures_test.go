package migrate

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cmd/meridian/internal/cli/clierr"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// journalOf writes the journal of a finished run with the given number of failed rows.
func journalOf(t *testing.T, failed int) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "a run.journal")
	j, err := journal.Create(path, journal.Header{Method: journal.MethodNative, Input: "in", Output: "out"})
	if err != nil {
		t.Fatal(err)
	}
	list := make([]journal.Failure, failed)
	for i := range list {
		list[i] = journal.Failure{Row: int64(i + 1), Line: int64(i + 2), ID: fmt.Sprint("id", i), Code: "Code", Reason: "a reason"}
	}
	last := journal.Checkpoint{Rows: int64(failed), Counts: journal.Counts{Failed: int64(failed)}, Done: true}
	if err := errors.Join(j.Checkpoint(last, journal.Delta{Failures: list}), j.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

// runMigrate runs a subcommand of `meridian migrate`, and returns its stdout.
func runMigrate(t *testing.T, args ...string) string {
	t.Helper()
	c := NewCommand(nil)
	var out bytes.Buffer
	c.SetOut(&out)
	c.SetArgs(args)
	if err := c.Execute(); err != nil {
		t.Fatalf("migrate %q: %v", args, err)
	}
	return out.String()
}

// "migrate status --list-failed" prints every failed row. Other output that lists only some of them says how many it
// omits, and how to see them all.
func TestEveryFailedRowIsNamed(t *testing.T) {
	for _, beyond := range []int{0, 1} {
		failed := journal.MaxListed + beyond
		journalPath := journalOf(t, failed)
		// In JSON, a list holds at most MaxListed rows. If rows are omitted, a field counts them, whose name is the list's
		// name followed by "_cut".
		cut := ""
		if beyond > 0 {
			cut = fmt.Sprint(beyond)
		}
		for list, args := range map[string][]string{
			"failures": {"status", journalPath},
			"failed":   {"report", journalPath, "--failures", fmt.Sprint(journal.MaxListed)},
		} {
			var v map[string]json.RawMessage
			if err := json.Unmarshal([]byte(runMigrate(t, append(args, "--output", "json")...)), &v); err != nil {
				t.Fatal(err)
			}
			if got := string(v[list+"_cut"]); got != cut {
				t.Errorf("%d failed: %s_cut is %q, want %q", failed, list, got, cut)
			}
		}
		// Without flags, "migrate status" shows the first few failed rows, and then the command that lists them all.
		short := runMigrate(t, "status", journalPath)
		omitted := cliout.FormatNumber(uint64(failed - maxNamedRows))
		advice := fmt.Sprintf("%s rows not named here: meridian migrate status '%s' --list-failed\n", omitted, journalPath)
		if !strings.HasSuffix(short, "id9 (line 11), ...\n"+advice) {
			t.Errorf("%d failed:\n%s\nwant at its end\n%s", failed, short, advice)
		}

		// --list-failed prints one line for each failed row, and then the totals.
		lines := strings.Split(strings.TrimSuffix(runMigrate(t, "status", journalPath, "--list-failed"), "\n"), "\n")
		if len(lines) != failed+1 || !strings.HasPrefix(lines[failed], "rows ") {
			t.Fatalf(`got %d lines, the last %q; want %d, the last with the totals`,
				len(lines), lines[len(lines)-1], failed+1)
		}
		for i, line := range lines[:failed] {
			if want := fmt.Sprintf("line %d id%d Code: a reason", i+2, i); line != want {
				t.Fatalf("%q, want %q", line, want)
			}
		}

		// With --output jsonl, it prints one object for each failed row, and then a summary.
		objects := json.NewDecoder(strings.NewReader(runMigrate(t, "status", journalPath, "--list-failed", "--output", "jsonl")))
		for i := range failed {
			var f journal.Failure
			want := journal.Failure{Row: int64(i + 1), Line: int64(i + 2), ID: fmt.Sprint("id", i), Code: "Code", Reason: "a reason"}
			if err := objects.Decode(&f); err != nil || f != want {
				t.Fatalf("object %d is %+v, %v; want %+v", i, f, err, want)
			}
		}
		var v runView
		if err := objects.Decode(&v); err != nil || objects.More() {
			t.Errorf("after the failures: got %v, more objects: %t; want only a summary", err, objects.More())
		}
		if v.Failed != int64(failed) || len(v.Failures) != 0 || v.Omitted != 0 {
			t.Errorf("the summary is %+v; want it to count %d failed rows, and to list or omit none", v, failed)
		}
	}
}

func TestWriteFailuresPrintsEachErrorOnce(t *testing.T) {
	shared := []journal.Failure{
		{Row: 1, ID: "a", Code: "Code", Reason: "shared"},
		{Row: 2, ID: "2", Code: "Code", Reason: "alone"},
		{Row: 3, Code: "Code", Reason: "shared"},
	}
	var different []journal.Failure
	for i := range maxShownErrors + 1 {
		different = append(different, journal.Failure{Row: 7, ID: "x", Code: fmt.Sprint("Code", i), Reason: "alone"})
	}
	for name, test := range map[string]struct {
		list    []journal.Failure
		omitted int64
		wantEnd string
	}{
		"complete list": {shared, 0, "\n2 rows: Code: shared\n  a, row 3\nrow 2 Code: alone\n"},
		"truncated list": {shared, 5,
			"at least 2 rows: Code: shared\n  a, row 3\nrow 2 Code: alone\n5 rows not named here: hint\n"},
		"too many errors": {different, 0, "row 7 x Code19: alone\n1 row not named here: hint\n"},
	} {
		out := bytes.NewBufferString("\n")
		writeFailures(out, test.list, test.omitted, "hint")
		if !strings.HasSuffix(out.String(), test.wantEnd) {
			t.Errorf("%s: got%s\nwant at its end\n%s", name, out, test.wantEnd)
		}
	}
}

func TestStatusExplainsTheKeptRowsOfAResumedRunInPlace(t *testing.T) {
	for name, test := range map[string]struct {
		view runView
		want bool
	}{
		"resumed in place": {runView{Starts: 2, Kept: 1}, true},
		"one start":        {runView{Starts: 1, Kept: 1}, false},
		"nothing kept":     {runView{Starts: 2}, false},
		"with an output":   {runView{Starts: 2, Kept: 1, Output: "out"}, false},
	} {
		var out strings.Builder
		test.view.table(&out)
		if got := strings.Contains(out.String(), "that this run moved"); got != test.want {
			t.Errorf("%s: the note is shown: %t, want %t", name, got, test.want)
		}
	}
}

func TestJournalIsAnArgumentOrAFlag(t *testing.T) {
	path := journalOf(t, 1)
	for _, command := range []string{"status", "report"} {
		if got, want := runMigrate(t, command, "--journal", path), runMigrate(t, command, path); got != want {
			t.Errorf("%s --journal printed\n%s\nwant\n%s", command, got, want)
		}
		for _, args := range [][]string{{command}, {command, path, "--journal", path}} {
			c := NewCommand(nil)
			c.SetOut(t.Output())
			c.SetErr(t.Output())
			c.SetArgs(args)
			if err := c.Execute(); err == nil {
				t.Errorf("migrate %q succeeded; want an error, because it needs exactly one journal", args)
			}
		}
	}
}

// fullDisk is a writer on which every write fails.
type fullDisk struct{}

var errFull = errors.New("no space left")

func (fullDisk) Write([]byte) (int, error) { return 0, errFull }

// Stdout is on a full disk while "migrate status" lists the failed rows. The command must return the write error
// unchanged, and not with the exit code that means an unreadable journal.
func TestFailedRowsThatCannotBeWritten(t *testing.T) {
	for _, failed := range []int{1, 10_000} { // one output fits into the write buffer, and the other overflows it
		for _, format := range []string{"table", "jsonl"} {
			s := &failureStream{out: bufio.NewWriter(fullDisk{}), json: format == "jsonl"}
			p := &cliout.Printer{PrinterFlags: cliout.PrinterFlags{Format: format}, Out: fullDisk{}}
			err := writeStatus(p, nil, journalOf(t, failed), s)
			if !errors.Is(err, errFull) || errors.As(err, new(interface{ ExitCode() int })) {
				t.Errorf("%d rows, %s: got %v; want %q without a specific exit code", failed, format, err, errFull)
			}
		}
	}
}

// --list-failed streams its rows, so it cannot be combined with formats that print a single document.
func TestListFailedRejectsJSONAndYAML(t *testing.T) {
	for _, format := range []string{"json", "yaml"} {
		c := NewCommand(nil)
		c.SetOut(&bytes.Buffer{})
		c.SetErr(&bytes.Buffer{})
		c.SetArgs([]string{"status", journalOf(t, 1), "--list-failed", "--output", format})
		if err := c.Execute(); clierr.ExitCode(err) != clierr.ExitUsage {
			t.Errorf("%s: Execute returned %v; want a usage error", format, err)
		}
	}
}
