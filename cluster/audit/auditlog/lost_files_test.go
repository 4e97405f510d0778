package auditlog

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"meridian/store/storetest/must"
)

// Another program deletes, truncates or renames the file that the log is writing. The log must notice that, begin a new
// hash chain, and record which records were lost.
func TestALostOpenFileBeginsANewChain(t *testing.T) {
	for name, lose := range map[string]func(path string) error{
		"removed":   os.Remove,
		"truncated": func(path string) error { return os.Truncate(path, 0) },
		"rotated": func(path string) error {
			return errors.Join(os.Rename(path, path+".1"), os.WriteFile(path, nil, 0o600))
		},
		"chain removed":     func(path string) error { return os.RemoveAll(filepath.Dir(path)) },
		"directory removed": func(path string) error { return os.RemoveAll(filepath.Dir(filepath.Dir(path))) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, "a")
			n.fill(Uses, 2)
			must.OK(t, n.Maintain())
			before := n.Chain()
			must.OK(t, lose(n.files(Uses)[0].Path))
			n.fill(Uses, 1)
			// If the directory was removed, this first attempt fails, because it cannot allocate the next file.
			_ = n.Maintain()
			must.OK(t, n.Maintain())

			n.fill(Uses, 1)
			must.OK(t, n.Checkpoint())
			if n.Chain() == before {
				t.Fatalf("the chain is still %s; want a new one", before)
			}
			if lost := n.Stats(Uses).Lost; lost != 1 {
				t.Fatalf("%d lost files are counted; want 1", lost)
			}
			if got := len(n.events(Uses, "use")); got != 1 {
				t.Fatalf("the new chain has %d uses; want 1", got)
			}
			var gap struct {
				First string
				Last  uint64
			}
			for _, l := range n.records(Changes) {
				if l.Body.IsEvent(EventFileLost) {
					must.OK(t, l.Body.Decode(&gap))
				}
			}
			if gap.First != before+"/uses/1" || gap.Last < 4 {
				t.Errorf("the recorded gap is %+v; want First = %q and Last >= 4", gap, before+"/uses/1")
			}
			must.OK(t, n.Close())
			n.open()
		})
	}
}

// A new log writes its first record when it opens. An hour later, the statistics must give that record's age.
func TestAgeOfTheOldestRecord(t *testing.T) {
	n := newNode(t, "a")
	n.clock.Add(int64(time.Hour))
	must.OK(t, n.Trim(n.now()))
	if age := n.Stats(Uses).OldestAge; age != time.Hour {
		t.Errorf("the age is %v; want %v", age, time.Hour)
	}
}

// The audit log's periodic check cannot read the open file, because the test has swapped its descriptor for a
// write-only one. The log must warn once. It must not treat the file as lost, which would start a new hash chain.
func TestAnUnreadableOpenFileIsLoggedOnceAndKeepsItsChain(t *testing.T) {
	var logged bytes.Buffer
	n := newNode(t, "a", func(c *Config) { c.Logger = slog.New(slog.NewTextHandler(&logged, nil)) })
	chain := n.Chain()
	file := n.uses.file
	writeOnly, err := os.OpenFile(file.Path, os.O_WRONLY, 0)
	must.OK(t, err)
	must.OK(t, file.fd.Close())
	file.fd = writeOnly

	for range 2 {
		n.fill(Uses, 1)
		must.OK(t, n.Maintain())
	}
	if n.Chain() != chain || n.Stats(Uses).Lost != 0 {
		t.Errorf("the chain is %s, with %+v; want still %s, and no lost file", n.Chain(), n.Stats(Uses), chain)
	}
	if warnings := strings.Count(logged.String(), "audit_upkeep_failed"); warnings != 1 {
		t.Errorf("got %d warnings, want 1:\n%s", warnings, &logged)
	}
}

// Another program removes the whole directory. The log must begin exactly one new chain, and lock the new directory.
func TestLogRecoversOnceFromARemovedDirectory(t *testing.T) {
	n := newMemoryNode(t)
	must.OK(t, os.RemoveAll(n.Dir()))
	_ = n.Maintain() // It cannot allocate the next file in the removed directory.
	must.OK(t, errors.Join(n.Maintain(), n.Maintain()))
	if got := len(n.events(Changes, EventFileLost)); got != len(Kinds) {
		t.Errorf("%d lost files are recorded; want one of each kind", got)
	}
	chain := n.Chain()
	must.OK(t, n.Maintain())
	if n.Chain() != chain {
		t.Errorf("further maintenance began the chain %s; want still %s", n.Chain(), chain)
	}
	if second, err := Open(n.config); err == nil {
		t.Error("a second log could open the directory; want it locked")
		must.OK(t, second.Abort())
	}
}
