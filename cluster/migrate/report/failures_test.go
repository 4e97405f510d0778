package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/migrate/journal"
)

// In each case, the rows have the ids 1 and 2.
func TestGroupFailures(t *testing.T) {
	const first, second = "00000000-0000-4000-8000-00000000000a", "00000000-0000-4000-8000-00000000000b"
	for _, test := range []struct {
		reasons    [2]string
		wantGroups int
	}{
		{[2]string{"denied: meridian explain " + first, "denied: meridian explain " + second}, 1},
		{[2]string{"denied (request " + first + ")", "denied (request " + second + ")"}, 1},
		{[2]string{"row 1 is frozen (P0001)", "row 2 is frozen (P0001)"}, 1},
		{[2]string{"openat 1.context: denied", "openat 2.context: denied"}, 1},
		{[2]string{"openat a/.meridian-x: denied", "openat b/.meridian-y: denied"}, 1},
		{[2]string{"version 1 is gone", "version 1 is gone"}, 1},
		{[2]string{"version 1 is gone", "version 3 is gone"}, 2},
		{[2]string{"key " + first + " is disabled", "key " + second + " is disabled"}, 2},
	} {
		groups := GroupFailures([]journal.Failure{{ID: "1", Reason: test.reasons[0]}, {ID: "2", Reason: test.reasons[1]}})
		if len(groups) != test.wantGroups {
			t.Errorf("%q: got %d groups, want %d", test.reasons, len(groups), test.wantGroups)
		}
	}
}

// The report lists three of five failed rows, and has each reason once. Its count covers the rows that it does not list,
// and is a lower bound if the history lacks some.
func TestReportCountsASharedError(t *testing.T) {
	var failures []journal.Failure
	for i, reason := range []string{"shared", "alone", "shared", "shared", "unlisted"} {
		failures = append(failures, journal.Failure{Row: int64(i + 1), ID: fmt.Sprint("id", i+1), Code: "C", Reason: reason})
	}
	for failed, count := range map[int64]string{5: "3 rows", 6: "at least 3 rows"} {
		history := journal.History{
			Checkpoints: []journal.Checkpoint{{Counts: journal.Counts{Failed: failed}}},
			Failures:    slices.Clone(failures),
			Codes:       map[string]int64{"C": failed},
		}
		r, err := New(t.Context(), "j", journal.Header{}, history, 3)
		if err != nil {
			t.Fatal(err)
		}
		want := "| 1 | 0 | id1 | C | " + count + ": shared |\n| 3 | 0 | id3 | C | as above |\n| 2 | 0 | id2 | C | alone |\n\n"
		var page strings.Builder
		if err := r.Markdown(&page); err != nil || !strings.Contains(page.String(), want) {
			t.Errorf("%d failed: got %v\n%s\nwant it to contain\n%s", failed, err, &page, want)
		}
	}
}

func TestReportExplainsTheKeptRowsOfAResumedRun(t *testing.T) {
	r := Report{InPlace: true, Starts: make([]journal.Start, 2), Counts: journal.Counts{Kept: 1}}
	var page strings.Builder
	if err := r.Markdown(&page); err != nil || !strings.Contains(page.String(), "that this run moved") {
		t.Errorf("got %v\n%s\nwant a note on the kept rows", err, &page)
	}
}
