package journal

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/crypto/fuzztest"
	"meridian/store/storetest/memdir"
)

var testHeader = Header{Method: "native", From: "a", To: "b", Input: "in", Output: "out", Options: map[string]string{"map": "* => *"}}

// writeJournal writes a journal with three checkpoints. It returns the path, the history, and the end offset of each
// line.
func writeJournal(t testing.TB) (path string, history History, ends []int64) {
	t.Helper()
	path = filepath.Join(memdir.New(t), "journal")
	j, err := Create(path, testHeader)
	if err != nil {
		t.Fatal(err)
	}
	history.Begun = true
	ends = append(ends, j.size)
	for i := int64(1); i <= 3; i++ {
		c := Checkpoint{Rows: 10 * i, Position: Position{Input: 100 * i, Digest: "00"}, Output: 120 * i,
			Counts: Counts{Moved: 9 * i, Failed: i}, Done: i == 3}
		failure := Failure{Row: 10*i - 1, Line: 10 * i, ID: "x", Code: rowfile.CodeSyntax, Reason: "it is\nnot valid JSON"}
		if err := j.Checkpoint(c, Delta{Failures: []Failure{failure}}); err != nil {
			t.Fatal(err)
		}
		history.Checkpoints = append(history.Checkpoints, c)
		history.Failures = append(history.Failures, failure)
		ends = append(ends, j.size)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	return path, history, ends
}

// A journal that is truncated anywhere after its header keeps its complete checkpoints, and can be appended to.
func TestTruncatedJournalResumesFromItsLastCheckpoint(t *testing.T) {
	path, whole, ends := writeJournal(t)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for n := int64(len(data)); n >= 0; n-- {
		if err := os.WriteFile(path, data[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		j, history, err := Open(path, testHeader)
		if n < ends[0] {
			if !errors.Is(err, ErrCorrupt) {
				t.Errorf("cut at byte %d, in its header: %v; want ErrCorrupt", n, err)
			}
			continue
		}
		if err != nil {
			t.Fatalf("cut at byte %d: %v", n, err)
		}
		checkpoints := 0
		for _, end := range ends[1:] {
			if n >= end {
				checkpoints++
			}
		}
		if len(history.Checkpoints) != checkpoints || len(history.Failures) != checkpoints {
			t.Fatalf("cut at byte %d: %+v, want %d checkpoints", n, history, checkpoints)
		}
		if checkpoints < 3 {
			if err := j.Checkpoint(Checkpoint{Rows: 30, Position: Position{Input: 300}, Output: 360, Done: true}, Delta{}); err != nil {
				t.Fatal(err)
			}
		}
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		_, again, err := Read(path)
		if err != nil || !again.Last().Done || len(again.Failures) != checkpoints {
			t.Fatalf("cut at byte %d and resumed: got %+v, %v; want a finished run with %d failures", n, again, err, checkpoints)
		}
		if diff := cmp.Diff(whole.Checkpoints[:checkpoints], again.Checkpoints[:checkpoints]); diff != "" {
			t.Fatalf("cut at byte %d and resumed: earlier checkpoints (-want +got):\n%s", n, diff)
		}
	}
}

// A flipped bit before the last line is corruption. In the last line it counts as a torn write, and that line is
// dropped.
func TestDamagedJournal(t *testing.T) {
	path, _, ends := writeJournal(t)
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	last := int64(strings.LastIndexByte(string(data[:len(data)-1]), '\n') + 1)
	for at := range int64(len(data)) {
		bad := append([]byte{}, data...)
		bad[at] ^= 4
		if err := os.WriteFile(path, bad, 0o600); err != nil {
			t.Fatal(err)
		}
		_, history, err := Read(path)
		switch {
		case at >= last && (err != nil || len(history.Checkpoints) != 2):
			t.Errorf("byte %d, in the last line: got %+v, %v; want the first 2 checkpoints", at, history, err)
		// This byte is the newline before the last line. Without it, the last two lines read as one torn write, so no
		// error is required.
		case at == last-1:
		case at < last && !errors.Is(err, ErrCorrupt):
			t.Errorf("byte %d: Read returned %v; want ErrCorrupt for any byte before the last record", at, err)
		}
	}
	if ends[3] != int64(len(data)) {
		t.Errorf("the journal has %d bytes, not %d", len(data), ends[3])
	}
}

// Opening a journal with different settings fails with an error that names the difference.
func TestJournalOfAnotherRun(t *testing.T) {
	path, _, _ := writeJournal(t)
	for change, edit := range map[string]func(*Header){
		"migration method":   func(h *Header) { h.Method = "standard" },
		"source region":      func(h *Header) { h.From = "c" },
		"destination region": func(h *Header) { h.To = "c" },
		"input":              func(h *Header) { h.Input = "c" },
		"output":             func(h *Header) { h.Output = "c" },
		"map":                func(h *Header) { h.Options = map[string]string{"map": "a => b"} },
		"shard":              func(h *Header) { h.Options = map[string]string{"map": "* => *", "shard": "1/2"} },
	} {
		header := testHeader
		edit(&header)
		if _, _, err := Open(path, header); !errors.Is(err, ErrOtherRun) || !strings.Contains(err.Error(), change+" was ") {
			t.Errorf("%s: Open returned %v; want ErrOtherRun that contains %q", change, err, change+" was ")
		}
	}
	header := testHeader
	header.Options = nil
	if _, _, err := Open(path, header); !errors.Is(err, ErrOtherRun) {
		t.Errorf("without its mapping: %v; want ErrOtherRun", err)
	}
	if _, err := Create(path, testHeader); !errors.Is(err, os.ErrExist) {
		t.Errorf("Create on an existing journal: %v; want os.ErrExist", err)
	}
}

func TestOpenJournalCanBeReadButNotOpenedAgain(t *testing.T) {
	path, _, _ := writeJournal(t)
	j, _, err := Open(path, testHeader)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := Open(path, testHeader); !errors.Is(err, runfile.ErrInUse) {
		t.Errorf("opened twice: %v; want runfile.ErrInUse", err)
	}
	if _, history, err := Read(path); err != nil || !history.Last().Done {
		t.Errorf("Read of an open journal returned %v; want the finished run", err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	again, _, err := Open(path, testHeader)
	if err != nil {
		t.Fatal(err)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
}

// A journal is corrupt if any checkpoint follows the final one, whether its positions are lower or higher.
func TestCheckpointAfterTheFinalOneIsCorruption(t *testing.T) {
	for _, c := range []Checkpoint{
		{Rows: 29, Position: Position{Input: 300}, Output: 360},
		{Rows: 30, Position: Position{Input: 299}, Output: 360},
		{Rows: 30, Position: Position{Input: 300}, Output: 359},
		{Rows: 31, Position: Position{Input: 310}, Output: 370},
	} {
		path, _, _ := writeJournal(t)
		j, _, err := Open(path, testHeader)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(j.Checkpoint(c, Delta{}), j.Close()); err != nil {
			t.Fatal(err)
		}
		if _, _, err := Read(path); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%+v: Read returned %v; want ErrCorrupt", c, err)
		}
	}
}

// The journal of an unfinished run is corrupt if a checkpoint has a lower row count, input offset or output offset than
// the checkpoint before it.
func TestCheckpointWithALowerPositionIsCorruption(t *testing.T) {
	first := Checkpoint{Rows: 30, Position: Position{Input: 300}, Output: 360}
	for name, c := range map[string]struct {
		next Checkpoint
		want error
	}{
		"unchanged":   {first, nil},
		"fewer rows":  {Checkpoint{Rows: 29, Position: Position{Input: 300}, Output: 360}, ErrCorrupt},
		"less input":  {Checkpoint{Rows: 30, Position: Position{Input: 299}, Output: 360}, ErrCorrupt},
		"less output": {Checkpoint{Rows: 30, Position: Position{Input: 300}, Output: 359}, ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(memdir.New(t), "journal")
			j, err := Create(path, testHeader)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(j.Checkpoint(first, Delta{}), j.Checkpoint(c.next, Delta{}), j.Close()); err != nil {
				t.Fatal(err)
			}
			if _, _, err := Read(path); !errors.Is(err, c.want) {
				t.Errorf("Read returned %v, want %v", err, c.want)
			}
		})
	}
}

func FuzzReadJournal(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add([]byte("c76ebf56 {\"header\":{\"version\":1}}\n"))
	f.Add([]byte("00000000 {}\n"))
	validPath, _, _ := writeJournal(f)
	valid, err := os.ReadFile(validPath)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(valid)
	f.Fuzz(func(t *testing.T, data []byte) {
		path := filepath.Join(memdir.New(t), "journal")
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, history, err := Read(path); err == nil {
			rows := int64(0)
			for _, c := range history.Checkpoints {
				if c.Rows < rows {
					t.Errorf("rows go back: %+v", history)
				}
				rows = c.Rows
			}
		}
	})
}

// A failure's id and reason are truncated to their limits, without splitting a UTF-8 character.
func TestFailuresAreShort(t *testing.T) {
	for _, size := range []int{maxFailureIDBytes, maxFailureIDBytes + 1, maxFailureIDBytes + 2} {
		row := &rowfile.Row{ID: "x" + strings.Repeat("ä", size/2)}
		f := NewFailure(row, rowfile.RowErrorf(rowfile.CodeSyntax, "%s", strings.Repeat("y", 5000)))
		if !utf8.ValidString(f.ID) || len(f.ID) > maxFailureIDBytes+len("…") {
			t.Errorf("the id is %q, want valid UTF-8 of at most %d bytes and an ellipsis", f.ID, maxFailureIDBytes)
		}
		if len(f.Reason) > maxFailureReasonBytes+len("…") || !strings.HasSuffix(f.Reason, "y…") {
			t.Errorf("the reason is %q, want at most %d bytes and an ellipsis", f.Reason, maxFailureReasonBytes)
		}
	}
	f := NewFailure(&rowfile.Row{ID: strings.Repeat("x", maxFailureIDBytes)}, rowfile.RowErrorf(rowfile.CodeSyntax, "y"))
	if len(f.ID) != maxFailureIDBytes || f.Reason != "y" {
		t.Errorf("with an id at the limit, the failure is %+v; want the id and reason unchanged", f)
	}
}

// When a journal is read, only a bounded, evenly spaced sample of its checkpoints is kept in memory. The sample always
// includes the latest checkpoint.
func TestHistoryIsBounded(t *testing.T) {
	var kept checkpointSample
	for i := range int64(5 * maxCheckpoints) {
		kept.add(Checkpoint{Rows: i + 1})
		h := History{Checkpoints: kept.list}
		if len(h.Checkpoints) > maxCheckpoints || len(h.Checkpoints) < min(int(i)+1, maxCheckpoints/2) || h.Last().Rows != i+1 {
			t.Fatalf("%d checkpoints, the last at row %d of %d", len(h.Checkpoints), h.Last().Rows, i+1)
		}
		if i%1000 != 0 {
			continue
		}
		for at, c := range h.Checkpoints[:len(h.Checkpoints)-1] {
			if c.Rows != int64(at+1)*kept.stride {
				t.Fatalf("checkpoint %d is at row %d, in steps of %d; want c.Rows = %d",
					at, c.Rows, kept.stride, int64(at+1)*kept.stride)
			}
		}
	}
}
