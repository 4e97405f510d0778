package auth

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// lostNonces opens a nonce file with this content after a restart, and reports whether the file was ignored.
func lostNonces(t *testing.T, content []byte) bool {
	t.Helper()
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	settings.First, settings.Process = false, settings.Process+1
	if err := os.WriteFile(settings.Path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	g := mustOpenNonces(t, settings)
	if _, err := os.Lstat(settings.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the file is still there: %v", err)
	}
	if g.lost && g.Live(nonceStart) != 0 {
		t.Errorf("%d nonces of a file that does not count", g.Live(nonceStart))
	}
	return g.lost
}

// savedNonces returns the contents of a valid nonce file with a few nonces.
func savedNonces(t testing.TB) []byte {
	t.Helper()
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	g := mustOpenNonces(t, settings)
	for _, nonce := range []string{"a", "b", "c"} {
		wantNonce(t, g, nonceFresh, nonce, nonceStart, nonceStart)
	}
	g.Close(nonceStart, false)
	content, err := os.ReadFile(settings.Path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// TestNonceFileDamaged changes each byte of a file in turn, cuts it at each length, and has files of other formats.
func TestNonceFileDamaged(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	whole := savedNonces(t)
	if want := nonceHeaderSize + 3*nonceSlotSize + sha256.Size; len(whole) != want {
		t.Errorf("%d bytes, want %d", len(whole), want)
	}
	if lostNonces(t, whole) {
		t.Fatal("a whole file counts as absent")
	}
	for i := range whole {
		damaged := slices.Clone(whole)
		damaged[i] ^= 1
		if !lostNonces(t, damaged) {
			t.Errorf("a file with byte %d changed counts", i)
		}
		if !lostNonces(t, whole[:i]) {
			t.Errorf("a file of %d bytes counts", i)
		}
	}
	for name, content := range map[string][]byte{
		"longer":       append(slices.Clone(whole), 0),
		"earlier":      append([]byte("MDNONCE2"), make([]byte, 64<<10)...), // a table that was mapped
		"free slot":    withSum(append(slices.Clone(whole[:nonceHeaderSize]), make([]byte, nonceSlotSize)...)),
		"half a slot":  withSum(whole[:nonceHeaderSize+nonceSlotSize/2]),
		"half a head":  withSum(whole[:nonceHeaderSize-1]),
		"other format": withSum(append([]byte("MDNONCE4"), whole[8:nonceHeaderSize]...)),
	} {
		if !lostNonces(t, content) {
			t.Errorf("%s: the file counts", name)
		}
	}
}

func withSum(content []byte) []byte {
	sum := sha256.Sum256(content)
	return append(slices.Clone(content), sum[:]...)
}

// TestNonceFileLeavesNothing finds a file that an earlier process did not finish, which is removed, and a folder in the
// place of the file, which is not: then the node does not serve.
func TestNonceFileLeavesNothing(t *testing.T) {
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	if err := os.WriteFile(settings.Path+".new", []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	g := mustOpenNonces(t, settings)
	if left, err := os.ReadDir(filepath.Dir(settings.Path)); err != nil || len(left) != 0 {
		t.Errorf("left: %v, %v; want none and no error", left, err)
	}
	g.Close(nonceStart, false)
	if info, err := os.Stat(settings.Path); err != nil || info.Mode() != 0o600 {
		t.Errorf("after a clean stop: %v, %v", info, err)
	}
	if err := errors.Join(os.Remove(settings.Path), os.MkdirAll(filepath.Join(settings.Path, "inside"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenNonces(settings); err == nil || !strings.Contains(err.Error(), settings.Path) {
		t.Errorf("with a file that cannot be removed: %v; want an error that contains %q", err, settings.Path)
	}
}

// TestNoncesUnsaved stops a node whose folder is gone: it says what that means for the next start.
func TestNoncesUnsaved(t *testing.T) {
	folder := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	settings := testNonceConfig(filepath.Join(folder, "nonces"), nonceStart)
	settings.Logger = slog.New(slog.NewTextHandler(&log, nil))
	g := mustOpenNonces(t, settings)
	if err := os.Remove(folder); err != nil {
		t.Fatal(err)
	}
	g.Close(nonceStart, false)
	if !strings.Contains(log.String(), "api.nonces_unsaved") {
		t.Errorf(`the log says %q; want it to contain "api.nonces_unsaved"`, log.String())
	}
}

// FuzzNonceFile decodes any content, with and without a valid checksum. The nonces of an accepted file must reach the
// next process.
func FuzzNonceFile(f *testing.F) {
	whole := savedNonces(f)
	f.Add(whole)
	f.Add(whole[:len(whole)-sha256.Size])
	f.Add([]byte(nonceMagic))
	settings := testNonceConfig("", nonceStart)
	settings.Process++ // a file is valid only for the process after its writer
	next := settings
	next.Process++
	if err := newNonces(&settings).decode(whole); err != nil {
		f.Fatalf("the valid seed is rejected: %v", err)
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		if err := newNonces(&settings).decode(content); err != nil && !errors.Is(err, errNonceFile) {
			t.Fatalf("decode() returned %v; want no error or the error %v", err, errNonceFile)
		}
		content = withSum(content)
		g := newNonces(&settings)
		if g.decode(content) != nil {
			return
		}
		var again bytes.Buffer
		if err := g.encode(&again, time.Unix(0, 0)); err != nil {
			t.Fatal(err)
		}
		if again.Len() != len(content) {
			t.Fatalf("%d bytes were read and %d written", len(content), again.Len())
		}
		other := newNonces(&next)
		if err := other.decode(again.Bytes()); err != nil {
			t.Fatal(err)
		}
		for i := range g.tables {
			for s := range g.tables[i].live(0) {
				if !other.tables[i].has(s.hash(), int64(s.expiry)) {
					t.Fatalf("%+v is gone", s)
				}
			}
		}
	})
}

// TestNoncesForOlder holds what is left for the first release against a file that it was seen to take, and has this build
// find nothing in it.
func TestNoncesForOlder(t *testing.T) {
	text := encodeLegacyFile([16]byte{1, 2, 3}, []byte("0b1c2d3e-4f50-6172-8394-a5b6c7d8e9fa"), nonceStart.Unix())
	const want = "718ce1f168578c4cd1ad3d288691b73b8e8f2e6972ecf94098ea37cc5e130e38"
	if sum := sha256.Sum256(text); len(text) != 32<<10 || hex.EncodeToString(sum[:]) != want {
		t.Errorf("%d bytes with sum %x, want %s", len(text), sum, want)
	}
	if !lostNonces(t, text) {
		t.Error("this build takes it for its own")
	}
}
