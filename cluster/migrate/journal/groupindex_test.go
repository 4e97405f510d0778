package journal

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"meridian/store/storetest/memdir"
)

// groupsOf returns the row counts for checkpoint n, in two groups: one that all checkpoints share, and one that only
// this checkpoint has.
func groupsOf(n int64) []GroupCount {
	return []GroupCount{{"a/common/v", "b/common/v", Counts{Moved: n, Kept: 1}}, {fmt.Sprintf("a/own%d/v", n), "", Counts{Failed: n, Skipped: 2}}}
}

// A migration's checkpoint counts rows in groups, one for each pair of source and destination key. Journal format 2
// writes a group's name once, and then refers to it by number. Format 1 repeats the name, and a journal that began in
// that format keeps it. Here six checkpoints, written in three runs, all count the group "a/common/v". Both formats
// must yield the same counts.
func TestGroupsAreNamedOnce(t *testing.T) {
	for version, mentions := range map[int]int{1: 6, 2: 1} {
		path := filepath.Join(memdir.New(t), "journal")
		header := testHeader
		header.Version = version
		line, err := entry{Header: &header}.encode()
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, line, 0o600); err != nil {
			t.Fatal(err)
		}
		for n := int64(1); n <= 6; n += 2 {
			j, _, err := Open(path, testHeader)
			if err != nil {
				t.Fatal(err)
			}
			for _, rows := range []int64{n, n + 1} {
				if err := j.Checkpoint(Checkpoint{Rows: rows}, Delta{Groups: groupsOf(rows)}); err != nil {
					t.Fatal(err)
				}
			}
			if err := j.Close(); err != nil {
				t.Fatal(err)
			}
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(string(text), "a/common/v"); got != mentions ||
			strings.Contains(string(text), `"counted"`) != (version > 1) {
			t.Errorf("format %d names a group %d times:\n%s", version, got, text)
		}
		want := []GroupCount{{"a/common/v", "b/common/v", Counts{Moved: 21, Kept: 6}}}
		for n := int64(1); n <= 6; n++ {
			want = append(want, groupsOf(n)[1])
		}
		found, history, err := Read(path)
		if err != nil || found.Version != version {
			t.Errorf("Read returned format %d, %v; want format %d", found.Version, err, version)
		}
		if diff := cmp.Diff(want, history.Groups); diff != "" {
			t.Errorf("groups in format %d (-want +got):\n%s", version, diff)
		}
	}
}

// A migration's checkpoint counts rows in groups, and refers to each group by a number. This journal has defined only
// groups 0 and 1, so it must be reported as corrupt if it has counts for group -1 or 2.
func TestCountsForAnUnknownGroupAreCorruption(t *testing.T) {
	for _, number := range []int{-1, 2} {
		path := filepath.Join(memdir.New(t), "journal")
		j, err := Create(path, testHeader)
		if err != nil {
			t.Fatal(err)
		}
		if err := j.Checkpoint(Checkpoint{Rows: 1}, Delta{Groups: groupsOf(1)}); err != nil {
			t.Fatal(err)
		}
		unknown := entry{Checkpoint: &Checkpoint{Rows: 2}, Counted: []numberedCounts{{Number: number, Moved: 1}}}
		if err := errors.Join(j.append(unknown), j.Close()); err != nil {
			t.Fatal(err)
		}
		if _, _, err := Read(path); !errors.Is(err, ErrCorrupt) {
			t.Errorf("group %d: Read returned %v; want ErrCorrupt", number, err)
		}
	}
}
