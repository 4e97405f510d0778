package report

import (
	"path/filepath"
	"testing"
	"time"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/undo"
)

// stateOf returns the description and the status of the run with the given journal.
func stateOf(t *testing.T, path string) (string, journal.RunStatus) {
	t.Helper()
	_, history, status, err := journal.Observe(path, nil)
	if err != nil {
		t.Fatal(err)
	}
	return State(history.Last().Done, status, undo.Status{}), status
}

// A journal shows whether its run is active, and the age of its last checkpoint.
func TestRunStatusFollowsTheJournal(t *testing.T) {
	path := filepath.Join(t.TempDir(), "journal")
	j, err := journal.Create(path, testHeader)
	if err != nil {
		t.Fatal(err)
	}
	check := func(when string, inProgress bool, want string) journal.RunStatus {
		t.Helper()
		state, status := stateOf(t, path)
		if state != want || status.InProgress == nil || *status.InProgress != inProgress {
			t.Errorf("%s: %q, %+v; want %q", when, state, status, want)
		}
		return status
	}
	// The function checkpoint writes a checkpoint to the journal, dated the given duration in the past.
	checkpoint := func(done bool, ago time.Duration) {
		t.Helper()
		if err := j.Checkpoint(journal.Checkpoint{Rows: 1, Done: done}, journal.Delta{At: journal.Now().Add(-ago)}); err != nil {
			t.Fatal(err)
		}
	}
	start := func() {
		t.Helper()
		if err := j.Start(journal.Start{At: journal.Now()}); err != nil {
			t.Fatal(err)
		}
	}
	start()
	check("before a checkpoint", true, "in progress, no checkpoint yet")
	checkpoint(false, -time.Hour) // dated an hour in the future, as if the clock were ahead
	check("at a checkpoint", true, "in progress, last checkpoint 0s ago")
	checkpoint(false, 24*time.Hour+time.Second/2)
	if age := check("a day later", true, "in progress, last checkpoint 24h0m0s ago").CheckpointAge; age == nil || *age != 24*60*60 {
		t.Errorf("the checkpoint's age is %v seconds, want %v", age, 24*60*60)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if age := check("ended", false, "stopped before it was done: run the same command to resume").CheckpointAge; age != nil {
		t.Errorf("a stopped run has a checkpoint age of %d seconds, want none", *age)
	}
	if j, _, err = journal.Open(path, testHeader); err != nil {
		t.Fatal(err)
	}
	start()
	check("resumed", true, "in progress, last checkpoint 24h0m0s ago")
	checkpoint(true, 0)
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	check("done", false, "done")
	if state := State(false, journal.RunStatus{}, undo.Status{}); state != "not done: run the same command to resume" {
		t.Errorf(`if it is unknown whether the run is active: %q; want "not done: run the same command to resume"`, state)
	}
}

var testHeader = journal.Header{Method: "native", From: "a", To: "b", Input: "in", Output: "out",
	Options: map[string]string{"map": "* => *"}}
