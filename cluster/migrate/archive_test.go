package migrate

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/runfile"
	"meridian/store/storetest/memdir"
)

// ArchiveRun appends a number to the names of a migration's output, undo log and journal. It takes the first unused
// number, so it overwrites nothing.
func TestArchiveRunRenamesFilesWithAnUnusedNumber(t *testing.T) {
	dir := memdir.New(t)
	at := func(name string) string { return filepath.Join(dir, name) }
	write := func(name string) {
		t.Helper()
		if err := os.WriteFile(at(name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if names, err := ArchiveRun(at("journal"), at("out")); err != nil || len(names) != 0 {
		t.Errorf("without any files: got %v, %v; want no names", names, err)
	}
	// Two runs are archived one after the other. Each file's content is its original name, so that the test can tell the
	// files apart after the renaming.
	write("out.1") // an unrelated file already has the number 1, so the runs get 2 and 3
	for _, n := range []string{"2", "3"} {
		for _, name := range []string{"journal", "journal.undo", "out"} {
			write(name)
		}
		names, err := ArchiveRun(at("journal"), at("out"))
		if err != nil || !slices.Equal(names, []string{at("out." + n), at("journal." + n + ".undo"), at("journal." + n)}) {
			t.Fatalf("got the names %v, %v; "+
				"want the output, the undo log and the journal with the number %s, and no error", names, err, n)
		}
	}
	for name, want := range map[string]string{"out.1": "out.1", "out.2": "out", "journal.2": "journal", "journal.3.undo": "journal.undo"} {
		if got, err := os.ReadFile(at(name)); err != nil || string(got) != want {
			t.Errorf("%s: ReadFile returned %q, %v; want %v and no error", name, got, err, want)
		}
	}
	// The output may be a directory.
	if err := os.Mkdir(at("moved"), 0o700); err != nil {
		t.Fatal(err)
	}
	if names, err := ArchiveRun(at("journal"), at("moved")+"//"); err != nil || !slices.Equal(names, []string{at("moved.1")}) {
		t.Errorf("output directory with trailing slashes: got %v, %v; want moved.1", names, err)
	}
	// An earlier ArchiveRun was killed after it had renamed the undo log. The journal must get the same number.
	for _, name := range []string{"journal", "journal.1.undo"} {
		write(name)
	}
	if names, err := ArchiveRun(at("journal"), ""); err != nil || !slices.Equal(names, []string{at("journal.1")}) {
		t.Errorf("after only the undo log was renamed: got %v, %v; want journal.1", names, err)
	}
	// An active run holds its journal's lock, and cannot be archived.
	j, err := journal.Create(at("journal"), testHeader)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ArchiveRun(at("journal"), at("out")); !errors.Is(err, runfile.ErrInUse) {
		t.Errorf("while the run is active: %v; want runfile.ErrInUse", err)
	}
	if err := j.Close(); err != nil {
		t.Error(err)
	}
}
