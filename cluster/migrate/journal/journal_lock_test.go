package journal

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"meridian/cluster/migrate/runfile"
	"meridian/store/storetest/memdir"
)

// A journal is locked from its creation until it is closed.
func TestNewJournalIsLocked(t *testing.T) {
	path := filepath.Join(memdir.New(t), "journal")
	j, err := Create(path, testHeader)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := Open(path, testHeader); !errors.Is(err, runfile.ErrInUse) {
		t.Errorf("while it is written: %v; want runfile.ErrInUse", err)
	}
	if _, err := Create(path, testHeader); !errors.Is(err, os.ErrExist) {
		t.Errorf("created once more: %v; want os.ErrExist", err)
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	if j, _, err = Open(path, testHeader); err != nil {
		t.Fatalf("when it is closed: %v", err)
	}
	if err := j.Close(); err != nil {
		t.Error(err)
	}
}
