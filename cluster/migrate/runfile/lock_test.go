package runfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A journal that has got another name since it was opened is no run's any more.
func TestJournalIsRenamedMeanwhile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "journal")
	for what, change := range map[string]func() error{
		"renamed":  func() error { return os.Rename(name, name+".1") },
		"replaced": func() error { return errors.Join(os.Rename(name, name+".1"), os.WriteFile(name, nil, 0o600)) },
	} {
		if err := os.WriteFile(name, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		file, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := change(); err != nil {
			t.Fatal(err)
		}
		if err := lockNamed(file); !errors.Is(err, ErrInUse) {
			t.Errorf("%s: %v", what, err)
		}
		if err := file.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
