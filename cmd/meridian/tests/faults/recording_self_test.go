//go:build faults

package faults

import (
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"meridian/store/storetest/must"
)

// This tests two helpers of the power-loss scenario. The function replay parses a server's strace log, and the method
// rebuild writes a file as a power loss could leave it.
//
// In this log, a file is sized to 4 bytes and gets "AB" before a sync starts, so these two changes are durable. Two
// writes of "C" start after that, so they are not. Over 32 seeds, the rebuilt file must always keep "AB", and must
// sometimes keep "C" and sometimes lose it.
func TestReplay(t *testing.T) {
	const log = `12 ftruncate(7</d/a>, 4) = 0
12 pwrite64(7</d/a>, "\x41\x42", 2, 0) = 2
13 fdatasync(7</d/a> <unfinished ...>
12 pwrite64(7</d/a>, "\x43", 1, 2 <unfinished ...>
13 <... fdatasync resumed>)         = 0
12 <... pwrite64 resumed>)           = 1
14 fsync(8</d>) = 0
15 pwrite64(7</d/a>, "\x43", 1, 2 <detached ...>
12 +++ killed by SIGKILL +++
12 fdatasync(7</d/a> <unfini`
	files, err := replay(strings.NewReader(log))
	must.OK(t, err)
	f := files["/d/a"]
	if f == nil || len(f.changes) != 4 || f.durable != 2 {
		t.Fatalf("recorded %+v, want 4 changes, of which 2 are durable", f)
	}
	seen := map[string]bool{}
	for i := range uint64(32) {
		path := filepath.Join(t.TempDir(), "a")
		must.OK(t, f.rebuild(path, rand.New(rand.NewPCG(i, 0))))
		b, err := os.ReadFile(path)
		must.OK(t, err)
		seen[string(b)] = true
	}
	want := map[string]bool{"AB\x00\x00": true, "ABC\x00": true}
	if !maps.Equal(seen, want) {
		t.Errorf("the file's possible contents are %#v, want %#v", seen, want)
	}
}
