package pagecache

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"meridian/store/storetest/must"
)

// block is a multiple of the memory page size, and of the record size of common file systems.
const block = 128 << 10

// writeBlocks writes a file with the given number of used blocks, followed by one unused block. A bbolt meta page at
// its start records how many are in use.
func writeBlocks(t *testing.T, path string, count int) {
	t.Helper()
	file := bytes.Repeat([]byte{1}, (count+1)*block)
	meta := file[16:]
	binary.NativeEndian.PutUint32(meta[8:], block)
	binary.NativeEndian.PutUint64(meta[40:], uint64(count))
	sum := fnv.New64a()
	sum.Write(meta[:56])
	binary.NativeEndian.PutUint64(meta[56:], sum.Sum64())
	must.OK(t, os.WriteFile(path, file, 0o600))
}

// wantLocked checks how many blocks the kernel reports as locked in memory.
func wantLocked(t *testing.T, want int) {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	must.OK(t, err)
	_, rest, _ := strings.Cut(string(status), "VmLck:")
	var kilobytes int
	_, err = fmt.Sscan(rest, &kilobytes)
	must.OK(t, err)
	if kilobytes<<10 != want*block {
		t.Fatalf("%d KiB are locked, want %d", kilobytes, want*block>>10)
	}
}

// needLockable returns size, or skips the test if the process may not lock that many bytes.
func needLockable(t *testing.T, size int64) int64 {
	if allowedBytes(size) < size {
		t.Skip("RLIMIT_MEMLOCK is too low")
	}
	return size
}

// Two files share a limit of 4 blocks of locked memory. As a file grows, more of it is locked, until the limit is
// reached. Replacing the first file with a smaller one frees enough to lock more of the second.
func TestLockFollowsTheFilesUpToTheirSharedLimit(t *testing.T) {
	left := needLockable(t, 4*block)
	newFile := func() *lockedFile {
		f := &lockedFile{path: filepath.Join(t.TempDir(), "file"), limit: 4 * block, left: &left}
		t.Cleanup(f.release)
		writeBlocks(t, f.path, 1)
		must.OK(t, f.lockMore())
		return f
	}
	first := newFile()
	second := newFile()
	wantLocked(t, 2)

	writeBlocks(t, first.path, 3)
	must.OK(t, first.lockMore())
	wantLocked(t, 4)

	writeBlocks(t, second.path, 2)
	if err := second.lockMore(); !errors.Is(err, errLimit) {
		t.Fatalf("past the limit: got %v, want errLimit", err)
	}
	wantLocked(t, 4)

	writeBlocks(t, first.path+".new", 1)
	must.OK(t, os.Rename(first.path+".new", first.path))
	must.OK(t, first.lockMore())
	must.OK(t, second.lockMore())
	wantLocked(t, 3)
}

// The file has three blocks. Two are in use, and are locked in memory. The bytes after them are locked too, up to the
// size that each case gives as its margin. Only whole pages of the margin are locked, and never beyond the end of the
// file or the limit of locked memory.
func TestMarginIsLockedAsFarAsTheFileAndTheLimitAllow(t *testing.T) {
	for name, tt := range map[string]struct{ margin, limit, wantBlocks int64 }{
		"no margin":        {margin: 0, limit: 4 * block, wantBlocks: 2},
		"part of a page":   {margin: 1, limit: 4 * block, wantBlocks: 2},
		"within both":      {margin: block, limit: 3 * block, wantBlocks: 3},
		"beyond the file":  {margin: 2 * block, limit: 4 * block, wantBlocks: 3},
		"beyond the limit": {margin: block, limit: 2 * block, wantBlocks: 2},
	} {
		t.Run(name, func(t *testing.T) {
			left := needLockable(t, tt.limit)
			f := &lockedFile{path: filepath.Join(t.TempDir(), "file"), limit: tt.limit, left: &left, margin: tt.margin}
			defer f.release()
			writeBlocks(t, f.path, 1)
			must.OK(t, f.lockMore())
			writeBlocks(t, f.path, 2)
			must.OK(t, f.lockMore())
			wantLocked(t, int(tt.wantBlocks))
		})
	}
}

// A file has two blocks in use. If the limit of locked memory is lower than that, KeepLocked must name the file in a
// warning. The context is already cancelled, so each call returns promptly, and must leave nothing locked.
func TestKeepLockedNamesAFileThatDoesNotFit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state.db")
	writeBlocks(t, path, 2)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, limit := range []int64{0, 2*block - 1, 2 * block} {
		var log bytes.Buffer
		KeepLocked(ctx, slog.New(slog.NewTextHandler(&log, nil)), limit, path)
		fits := allowedBytes(limit) >= 2*block
		if strings.Contains(log.String(), "state.db") == fits {
			t.Errorf("with the limit %d: got the log %q, want a warning about state.db: %t", limit, &log, !fits)
		}
		wantLocked(t, 0)
	}
}

// The test sets RLIMIT_MEMLOCK to the memory that is reserved for key material, plus one block. Only that one block is
// then available for locking files, unless the process has CAP_IPC_LOCK, which lifts the limit.
func TestLimitAppliesOnlyIfTheKernelEnforcesIt(t *testing.T) {
	const wanted = 2 * keyBytes
	var original unix.Rlimit
	must.OK(t, unix.Getrlimit(unix.RLIMIT_MEMLOCK, &original))
	if original.Max < keyBytes+block {
		t.Skip("RLIMIT_MEMLOCK is too low")
	}
	must.OK(t, unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: keyBytes + block, Max: original.Max}))
	t.Cleanup(func() { must.OK(t, unix.Setrlimit(unix.RLIMIT_MEMLOCK, &original)) })
	want := int64(block)
	memory := make([]byte, wanted)
	if unix.Mlock(memory) == nil {
		t.Log("the process has CAP_IPC_LOCK")
		must.OK(t, unix.Munlock(memory))
		want = wanted
	}
	if got := allowedBytes(wanted); got != want {
		t.Errorf("got %d bytes; want %d", got, want)
	}
}
