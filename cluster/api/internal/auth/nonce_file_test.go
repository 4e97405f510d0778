package auth

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/renameio/v2"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
)

// isNonceFileIgnored opens the replay cache as after a restart, with this content in the file of saved nonces. It
// reports whether the cache has ignored the file.
func isNonceFileIgnored(t *testing.T, content []byte) bool {
	t.Helper()
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	settings.First = false
	settings.Process++
	if err := os.WriteFile(settings.Path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	g := mustOpenNonces(t, settings)
	if _, err := os.Lstat(settings.Path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after loading, Lstat returned %v; want the file to be removed", err)
	}
	if g.lost && g.Live(nonceStart) != 0 {
		t.Errorf("%d nonces were loaded from an ignored file, want none", g.Live(nonceStart))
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
	g.Close(nonceStart)
	content, err := os.ReadFile(settings.Path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// At a clean shutdown, a node saves its replay cache in a file with a header, one slot per nonce, and a checksum. The
// next process must ignore the file if any byte is changed or missing, or if the file has another format. Some cases
// get a valid checksum from withSum, so that they reach the checks that come after the checksum.
func TestCorruptTruncatedOrForeignNonceFileIsIgnored(t *testing.T) {
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	whole := savedNonces(t)
	if want := nonceHeaderSize + 3*nonceSlotSize + sha256.Size; len(whole) != want {
		t.Errorf("the file has %d bytes, want %d", len(whole), want)
	}
	if isNonceFileIgnored(t, whole) {
		t.Fatal("an intact file is ignored")
	}
	for i := range whole {
		corrupt := slices.Clone(whole)
		corrupt[i] ^= 1
		if !isNonceFileIgnored(t, corrupt) {
			t.Errorf("a file with a flipped bit in byte %d is accepted", i)
		}
		if !isNonceFileIgnored(t, whole[:i]) {
			t.Errorf("a file truncated to %d bytes is accepted", i)
		}
	}
	for name, content := range map[string][]byte{
		"longer":         append(slices.Clone(whole), 0),
		"earlier format": append([]byte("MDNONCE2"), make([]byte, 64<<10)...),
		"free slot":      withSum(append(slices.Clone(whole[:nonceHeaderSize]), make([]byte, nonceSlotSize)...)),
		"half a slot":    withSum(whole[:nonceHeaderSize+nonceSlotSize/2]),
		"half a header":  withSum(whole[:nonceHeaderSize-1]),
		"other format":   withSum(append([]byte("MDNONCE4"), whole[8:nonceHeaderSize]...)),
	} {
		if !isNonceFileIgnored(t, content) {
			t.Errorf("%s: the file is accepted", name)
		}
	}
}

// A file of saved nonces is valid only for the process that directly follows the one that wrote it. For a later process
// it is outdated, because a process in between has accepted nonces that the file lacks. To tell processes apart, a node
// numbers its starts. The test decodes the file after 0, 1 and 2 restarts, and only 1 may succeed.
func TestNonceFileIsValidOnlyForTheNextProcess(t *testing.T) {
	saved := savedNonces(t)
	for restarts, want := range []error{errNonceFile, nil, errNonceFile} {
		settings := testNonceConfig("", nonceStart)
		settings.Process += uint64(restarts)
		if err := newNonces(&settings).decode(saved); !errors.Is(err, want) {
			t.Errorf("after %d restarts, decode returned %v, want %v", restarts, err, want)
		}
	}
}

func withSum(content []byte) []byte {
	sum := sha256.Sum256(content)
	return append(slices.Clone(content), sum[:]...)
}

// OpenNonces removes the nonce file, and any half-written one that an earlier process has left. If the nonce file
// cannot be removed, OpenNonces must fail, because a later process could load its outdated nonces.
func TestOpenNoncesRemovesOldFilesOrFails(t *testing.T) {
	settings := testNonceConfig(filepath.Join(t.TempDir(), "nonces"), nonceStart)
	interrupted, err := renameio.NewPendingFile(settings.Path, renameio.WithTempDir(filepath.Dir(settings.Path)))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = interrupted.Close() }()
	g := mustOpenNonces(t, settings)
	if left, err := os.ReadDir(filepath.Dir(settings.Path)); err != nil || len(left) != 0 {
		t.Errorf("the directory has the files %v, and the error is %v; want it empty", left, err)
	}
	g.Close(nonceStart)
	if info, err := os.Stat(settings.Path); err != nil || info.Mode() != 0o600 {
		t.Errorf("after a clean stop, Stat returned %v, %v; want a file with mode 0600", info, err)
	}
	// A directory that is not empty stands for a nonce file that cannot be removed.
	if err := errors.Join(os.Remove(settings.Path), os.MkdirAll(filepath.Join(settings.Path, "inside"), 0o700)); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenNonces(settings); err == nil || !strings.Contains(err.Error(), settings.Path) {
		t.Errorf("with a file that cannot be removed: %v; want an error that contains %q", err, settings.Path)
	}
}

func TestFailureToSaveNoncesIsLogged(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	settings := testNonceConfig(filepath.Join(dir, "nonces"), nonceStart)
	settings.Logger = slog.New(slog.NewTextHandler(&log, nil))
	g := mustOpenNonces(t, settings)
	if err := os.Remove(dir); err != nil {
		t.Fatal(err)
	}
	g.Close(nonceStart)
	if !strings.Contains(log.String(), "api.nonces_unsaved") {
		t.Errorf(`the log says %q; want it to contain "api.nonces_unsaved"`, log.String())
	}
}

// FuzzNonceFile decodes any content as a nonce file, with and without a valid checksum. If a file is accepted, its
// nonces must survive being saved again and loaded by the next process.
func FuzzNonceFile(f *testing.F) {
	whole := savedNonces(f)
	f.Add(whole)
	f.Add(whole[:len(whole)-sha256.Size])
	f.Add([]byte(nonceMagic))
	settings := testNonceConfig("", nonceStart)
	// A node numbers its starts (the field Process). Only the process that directly follows a file's writer accepts the
	// file, so add one to the writer's number.
	settings.Process++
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
					t.Fatalf("the nonce %+v is lost in the next process", s)
				}
			}
		}
	})
}

// leaveNonceFiles returns the settings of a node whose previous process has left a nonce file in both formats.
func leaveNonceFiles(t *testing.T) (_ NonceConfig, dir string) {
	t.Helper()
	dir = memdir.New(t)
	for _, name := range []string{"current", "nonces"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("outdated"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return testNonceConfig(filepath.Join(dir, "current"), nonceStart), dir
}

// A nonce file that came back after a power loss would lack the nonces that were used since the start. So OpenNonces
// syncs the directory once all files are gone. Close syncs it once the new file has its final name.
func TestRemovalAndCreationOfTheNonceFileAreSynced(t *testing.T) {
	settings, dir := leaveNonceFiles(t)
	var g *Nonces
	got := durabletest.Syncs(t, dir, func() (err error) {
		g, err = OpenNonces(settings)
		return err
	})
	if want := []string{". with "}; !slices.Equal(got, want) {
		t.Fatalf("OpenNonces has synced %q, want %q", got, want)
	}

	got = durabletest.Syncs(t, dir, func() error {
		g.Close(nonceStart)
		return nil
	})
	if want := ". with current"; len(got) == 0 || got[len(got)-1] != want {
		t.Errorf("Close has synced %q, want %q last", got, want)
	}
}

func TestOpenNoncesFailsIfTheRemovalIsNotSynced(t *testing.T) {
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		settings, _ := leaveNonceFiles(t)
		fault.Run(func() error {
			_, err := OpenNonces(settings)
			return err
		})
	})
}
