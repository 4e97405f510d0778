package migrate

import (
	"fmt"
	"io"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/report"
	"meridian/cluster/migrate/rowdir"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// runView is the output of `meridian migrate run` and `meridian migrate status`.
type runView struct {
	Journal string `json:"journal"`
	Output  string `json:"output"`
	Method  string `json:"way"`
	Done    bool   `json:"done"`
	Rows    int64  `json:"rows"`
	Moved   int64  `json:"moved"`
	Kept    int64  `json:"kept"`
	Skipped int64  `json:"skipped"`
	Failed  int64  `json:"failed"`
	// Throttled is the number of throttled calls over all starts.
	Throttled int64 `json:"throttled"`
	Starts    int   `json:"starts"`
	// Checkpoint is the time of the last checkpoint. All rows written before it are durable.
	Checkpoint string `json:"checkpoint,omitempty"`
	Others     int64  `json:"others,omitempty"` // rows of other shards
	// MovedAgain and NeedSource are the result of the final check. Only run sets them, and only for rows that it
	// replaces in place or through a program.
	MovedAgain       *int64 `json:"moved_again,omitempty"`
	NeedSource       *int64 `json:"need_source,omitempty"`
	rowdir.Omissions        // only run sets them
	journal.RunStatus
	// Status says whether some or all of the old ciphertexts have since been restored.
	undo.Status
	// Failures lists the first 10,000 rows that were not moved.
	Failures []journal.Failure `json:"failures,omitempty"`
	Omitted  int64             `json:"failures_cut,omitempty"` // failures that are not listed

	isAbandoned bool // the journal is one of a directory, and no run will resume it
}

// newRunView builds the view of a run from its journal. It leaves RunStatus and Status unset.
func newRunView(journalPath string, header journal.Header, last journal.Checkpoint, history journal.History) runView {
	v := runView{
		Journal: journalPath, Output: header.Output, Method: header.Method, Done: last.Done, Rows: last.Rows,
		Moved: last.Counts.Moved, Kept: last.Counts.Kept, Skipped: last.Counts.Skipped, Failed: last.Counts.Failed,
		Others: last.Counts.Others, Failures: history.Failures,
		Starts: len(history.Starts),
	}
	if history.Begun {
		v.Omitted = v.Failed - int64(len(v.Failures))
	}
	for _, t := range history.Traffic() {
		v.Throttled += t.Throttled
	}
	for _, s := range history.Starts {
		if !s.Last.IsZero() {
			v.Checkpoint = s.Last.Format(time.RFC3339)
		}
	}
	return v
}

// table prints the run's counts and state on one line, followed by the failures.
func (v runView) table(w io.Writer) {
	fmt.Fprintf(
		w, "rows %s: moved %s, kept %s, ", cliout.FormatNumber(uint64(v.Rows)), cliout.FormatNumber(uint64(v.Moved)),
		cliout.FormatNumber(uint64(v.Kept)),
	)
	if v.Skipped > 0 {
		fmt.Fprintf(w, "skipped %s, ", cliout.FormatNumber(uint64(v.Skipped)))
	}
	fmt.Fprintf(w, "failed %s", cliout.FormatNumber(uint64(v.Failed)))
	if v.Throttled > 0 {
		fmt.Fprintf(w, ", throttled %s", cliout.FormatNumber(uint64(v.Throttled)))
	}
	if v.Others > 0 {
		fmt.Fprintf(w, ", in other shards %s", cliout.FormatNumber(uint64(v.Others)))
	}
	if v.Method == journal.MethodPlaintext {
		fmt.Fprint(w, ", with the plaintext method")
	}
	state := report.State(v.Done, v.RunStatus, v.Status)
	if v.isAbandoned {
		state = "stopped before it was done; a later start covers its other rows"
	}
	fmt.Fprintf(w, "; %s\n", state)
	if note := report.KeptNote(v.Output == "", v.Starts, v.Kept); note != "" {
		fmt.Fprintln(w, note)
	}
	hint := fmt.Sprintf("meridian migrate status %s --list-failed", cliout.ShellQuote(v.Journal))
	if v.Journal == "" {
		hint = jsonHint(v.Failures, v.Omitted)
	}
	writeFailures(w, v.Failures, v.Omitted, hint)
}
