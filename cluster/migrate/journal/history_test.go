package journal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/crypto/fuzztest"
	"meridian/store/storetest/memdir"
)

// The history that is read from a journal keeps separate row counts for at most MaxGroups key groups, and adds the rest
// to a catch-all group. It lists at most MaxListed failures, and only counts the rest.
func TestGroupsOfAHistoryAreBounded(t *testing.T) {
	var h History
	for i := range MaxGroups + 5 {
		h.add(Delta{Groups: []GroupCount{{Source: fmt.Sprint(i), Counts: Counts{Moved: 1}}}})
	}
	h.add(Delta{Groups: []GroupCount{{Source: "7", Counts: Counts{Moved: 1}}}})
	if n := len(h.groups.counts); n != MaxGroups+1 {
		t.Errorf("got %d groups, want %d", n, MaxGroups+1)
	}
	if moved := h.groups.counts[groupKey{source: otherGroups}].Moved; moved != 5 {
		t.Errorf("the catch-all group has %d moved rows, want 5", moved)
	}
	if moved := h.groups.counts[groupKey{source: "7"}].Moved; moved != 2 {
		t.Errorf("the group that was added twice has %d moved rows, want 2", moved)
	}
	half := make([]Failure, MaxListed/2)
	for i, want := range []int{MaxListed / 2, MaxListed, MaxListed, MaxListed} {
		h.add(Delta{Failures: half})
		if len(h.Failures) != want || h.Codes[""] != int64((i+1)*len(half)) {
			t.Errorf(`%d failures are listed and %v counted; want %d and %d`,
				len(h.Failures), h.Codes, want, int64((i+1)*len(half)))
		}
	}
}

// A journal is corrupt if it has a Start record after the final checkpoint, a line with two records or none, or a
// second header.
func TestJournalLinesOutOfPlace(t *testing.T) {
	path, _, _ := writeJournal(t)
	j, _, err := Open(path, testHeader)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(j.Start(Start{At: time.Unix(1, 0)}), j.Close()); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Read(path); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a start behind the end: %v; want ErrCorrupt", err)
	}
	for _, e := range []entry{{Start: &Start{}, Checkpoint: &Checkpoint{}}, {Header: &Header{Version: 1}}, {}} {
		path := filepath.Join(memdir.New(t), "journal")
		j, err := Create(path, testHeader)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(j.append(e), j.Close()); err != nil {
			t.Fatal(err)
		}
		if _, _, err := Read(path); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%+v: Read returned %v; want ErrCorrupt", e, err)
		}
	}
}

// FuzzJournalLines gives arbitrary lines valid checksums. If Read accepts them, the result must be consistent.
func FuzzJournalLines(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add(`{"header":{"version":1}}` + "\n" + `{"start":{"at":"2026-01-01T00:00:00Z","parallel":4}}` + "\n" +
		`{"checkpoint":{"rows":1,"in":2,"out":3,"counts":{"moved":1}},"groups":[{"source":"a/b/c","moved":1}],"traffic":[{"region":"a","calls":1}],"failed":[{"row":1,"code":"x"}]}`)
	f.Add(`{"header":{"version":2}}` + "\n" + `{"checkpoint":{"rows":1},"groups":[{"source":"a/b/c","moved":1}]}` + "\n" + `{"checkpoint":{"rows":2},"counted":[{"n":0,"moved":1}]}`)
	f.Add(`{"header":{"version":1}}` + "\n" + `{"opened":{"at":"2026-01-01T00:00:00Z"}}` + "\n" + `{"opened":{"at":"2026-01-01T00:00:00Z"},"start":{"parallel":4}}`)
	f.Fuzz(func(t *testing.T, text string) {
		var lines strings.Builder
		for line := range strings.Lines(text) {
			line = strings.TrimSuffix(line, "\n")
			fmt.Fprintf(&lines, "%08x %s\n", crc32.Checksum([]byte(line), crc32.MakeTable(crc32.Castagnoli)), line)
		}
		path := filepath.Join(memdir.New(t), "journal")
		if err := os.WriteFile(path, []byte(lines.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		header, h, err := Read(path)
		if err != nil {
			return
		}
		failures := int64(0)
		for _, n := range h.Codes {
			failures += n
		}
		if header.Version < 1 || header.Version > formatVersion {
			t.Errorf("accepted format %d, want 1 to %d", header.Version, formatVersion)
		}
		if int64(len(h.Failures)) > failures {
			t.Errorf("%d failures are listed, but only %d are counted", len(h.Failures), failures)
		}
		if len(h.Groups) > MaxGroups+1 {
			t.Errorf("got %d groups, want at most %d", len(h.Groups), MaxGroups+1)
		}
		if len(h.Traffic()) > 0 && len(h.Starts) == 0 {
			t.Errorf("the history has the traffic %+v, but no start", h.Traffic())
		}
	})
}
