package migrate

import (
	"fmt"
	"io"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/report"
	"meridian/cluster/migrate/undo"
	"meridian/cmd/meridian/internal/cli"
)

// migrateView is what came of a run.
type migrateView struct {
	Journal string `json:"journal"`
	Output  string `json:"output"`
	Way     string `json:"way"`
	Done    bool   `json:"done"`
	Rows    int64  `json:"rows"`
	Moved   int64  `json:"moved"`
	Kept    int64  `json:"kept"`
	Skipped int64  `json:"skipped"`
	Failed  int64  `json:"failed"`
	// Throttled is how often a region said to come later, over all starts.
	Throttled int64 `json:"throttled"`
	Starts    int   `json:"starts"`
	// Checkpoint is the time of the last one; what was written before it is safe.
	Checkpoint string `json:"checkpoint,omitempty"`
	Others     int64  `json:"others,omitempty"` // rows of other shards
	journal.RunStatus
	// Old ciphertexts were put back since, all or some of them.
	undo.Back
	// Failures name the rows that were not moved, the first 10,000.
	Failures []journal.Failure `json:"failures,omitempty"`
	Cut      int64             `json:"failures_cut,omitempty"` // how many more there are
}

// viewOf tells of a run by its journal.
func viewOf(journalPath string, header journal.Header, last journal.Checkpoint, history journal.History) migrateView {
	v := migrateView{
		Journal: journalPath, Output: header.Output, Way: header.Way, Done: last.Done, Rows: last.Rows,
		Moved: last.Counts.Moved, Kept: last.Counts.Kept, Skipped: last.Counts.Skipped, Failed: last.Counts.Failed, Others: last.Counts.Others, Failures: history.Failures,
		Starts: len(history.Starts),
	}
	if history.Begun {
		v.Cut = v.Failed - int64(len(v.Failures))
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

func (v migrateView) table(w io.Writer) {
	fmt.Fprintf(w, "rows %s: moved %s, kept %s, ", cli.Grouped(uint64(v.Rows)), cli.Grouped(uint64(v.Moved)), cli.Grouped(uint64(v.Kept)))
	if v.Skipped > 0 {
		fmt.Fprintf(w, "skipped %s, ", cli.Grouped(uint64(v.Skipped)))
	}
	fmt.Fprintf(w, "failed %s", cli.Grouped(uint64(v.Failed)))
	if v.Throttled > 0 {
		fmt.Fprintf(w, ", throttled %s", cli.Grouped(uint64(v.Throttled)))
	}
	if v.Others > 0 {
		fmt.Fprintf(w, ", of other shards %s", cli.Grouped(uint64(v.Others)))
	}
	if v.Way == journal.WayPlaintext {
		fmt.Fprint(w, ", in the plaintext way")
	}
	fmt.Fprintf(w, "; %s\n", report.State(v.Done, v.RunStatus, v.Back))
	writeFailures(w, v.Failures, v.Cut, fmt.Sprintf("meridian migrate status %s --list-failed", cli.ShellQuote(v.Journal)))
}
