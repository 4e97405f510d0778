package store

import (
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// unzipped opens a packed file; it is closed with the test.
func unzipped(t *testing.T, path string) io.Reader {
	t.Helper()
	packed, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { packed.Close() })
	r, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// State files and snapshots of earlier builds open, to the last record, and hold the same state where they are of the same
// index. testdata/README.md says how they were made.
func TestReleasedStates(t *testing.T) {
	var states []string
	for _, regions := range []string{"regions", "pair/regions"} {
		found, err := filepath.Glob("../testdata/*/" + regions + "/*/data/*/state.db.gz")
		if err != nil || len(found) == 0 {
			t.Fatalf("no state files of earlier builds in %s: %v", regions, err)
		}
		states = append(states, found...)
	}
	for _, path := range states {
		node := filepath.Dir(path)
		release, _, _ := strings.Cut(strings.TrimPrefix(path, "../testdata/"), "/regions/")
		t.Run(release+"/"+filepath.Base(node), func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "state.db")
			content, err := io.ReadAll(unzipped(t, path))
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(file, content, 0o600); err != nil {
				t.Fatal(err)
			}
			index, hash := released(t, file, nil)

			snapshots, err := filepath.Glob(filepath.Join(node, "snapshots", "*", "state.bin.gz"))
			if err != nil || len(snapshots) < 2 {
				t.Fatalf("snapshots %q: Glob returned %v; want len(snapshots) >= 2 and no error", snapshots, err)
			}
			same := 0
			for _, snapshot := range snapshots {
				at, was := released(t, filepath.Join(t.TempDir(), "state.db"), unzipped(t, snapshot))
				if at == index {
					same++
					if was != hash {
						t.Errorf("at %d the snapshot holds state %x, the file %x", at, was, hash)
					}
				}
			}
			if same != 1 {
				t.Errorf("%d snapshots are of the file's index %d, want the one of the clean stop", same, index)
			}
		})
	}
}

// released opens a state file, restores a snapshot into it if there is one, and checks all of it.
func released(t *testing.T, path string, snapshot io.Reader) (index uint64, hash [32]byte) {
	t.Helper()
	s, err := Open(Config{Path: path, InitialMmapSize: 1 << 25})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if snapshot != nil {
		if err := s.Restore(snapshot); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Check(t.Context()); err != nil {
		t.Fatal(err)
	}
	v, err := s.View()
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	return v.Index(), v.stateHash()
}
