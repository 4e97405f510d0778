package pagecache

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"meridian/store/boltfile"
)

const (
	checkInterval = time.Second
	// stepBytes bounds the data that one check reads from a file, and so the delay of a shutdown.
	stepBytes = 16 << 20
	// marginBytes is locked beyond a file's data, so that the pages written before the next check are locked already.
	// Under a small limit, the margin is only one part in marginShare.
	marginBytes = 1 << 20
	marginShare = 32
	// keyBytes is the part of RLIMIT_MEMLOCK that is left for the root key and the keyring.
	keyBytes = 1 << 20
)

var errLimit = errors.New("the limit is reached")

// KeepLocked locks up to limit bytes of bbolt files in memory until ctx is done, and follows them as they grow or are
// replaced. It logs the first failure of each file.
func KeepLocked(ctx context.Context, log *slog.Logger, limit int64, paths ...string) {
	limit = allowedBytes(limit)
	left := limit
	var files []*lockedFile
	for _, path := range paths {
		f := &lockedFile{path: path, limit: limit, left: &left, margin: min(marginBytes, limit/marginShare)}
		defer f.release()
		files = append(files, f)
	}
	isLogged := map[string]bool{}
	ticks := time.Tick(checkInterval)
	for {
		for _, f := range files {
			if err := f.lockMore(); err != nil && !isLogged[f.path] {
				isLogged[f.path] = true
				log.Info("A file is not fully locked in memory, so the node may hang while its disk pauses. "+
					"See docs/operations/sizing.md.",
					"event", "file_not_locked", "path", f.path, "limit_bytes", limit, "error", err.Error())
			}
		}
		select {
		case <-ticks:
		case <-ctx.Done():
			return
		}
	}
}

// allowedBytes returns how many of the wanted bytes files may lock, or 0 if that is unknown.
func allowedBytes(wanted int64) int64 {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
		return 0
	}
	if limit.Cur >= uint64(wanted)+keyBytes || canLock(int(limit.Cur)+1) {
		return wanted
	}
	return max(int64(limit.Cur)-keyBytes, 0)
}

// canLock tries to lock an inaccessible mapping, which takes no memory. CAP_IPC_LOCK lifts RLIMIT_MEMLOCK, but not in a
// user namespace, so the process's capabilities would not tell.
func canLock(size int) bool {
	mapping, err := unix.Mmap(-1, 0, size, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_LOCKED)
	return err == nil && unix.Munmap(mapping) == nil
}

// A lockedFile is a file whose data is locked up to an offset.
type lockedFile struct {
	path   string
	limit  int64  // the length of the mapping
	left   *int64 // the unused part of the limit, which all files share
	margin int64  // the bytes to lock beyond the data, as far as the file and the limit allow

	file    *os.File // nil until the file is mapped
	info    os.FileInfo
	mapping []byte
	offset  int64
}

// lockMore locks the next data of the file, and the margin. It does not lock the whole file, because bbolt extends a
// file in large steps.
func (f *lockedFile) lockMore() error {
	if err := f.mapCurrentFile(); err != nil {
		return err
	}
	used, err := boltfile.UsedSize(f.file)
	if err != nil {
		return err
	}
	if min(used-f.offset, stepBytes) > *f.left {
		return errLimit
	}
	end := min(used+f.margin, f.info.Size(), f.offset+stepBytes, f.offset+*f.left)
	end -= end % int64(os.Getpagesize())
	if end <= f.offset {
		return nil
	}
	if err := unix.Mlock(f.mapping[f.offset:end]); err != nil {
		return os.NewSyscallError("mlock", err)
	}
	*f.left -= end - f.offset
	f.offset = end
	return nil
}

// mapCurrentFile maps the file at the path, unless it is mapped already. A restore or a compaction replaces the file.
func (f *lockedFile) mapCurrentFile() error {
	if f.limit == 0 {
		return errLimit
	}
	current, err := os.Stat(f.path)
	if err == nil && f.file != nil && os.SameFile(current, f.info) {
		f.info = current
		return nil
	}
	f.release()
	file, err := os.Open(f.path)
	if err != nil {
		return err
	}
	f.info, err = file.Stat()
	if err == nil {
		f.mapping, err = unix.Mmap(int(file.Fd()), 0, int(f.limit), unix.PROT_READ, unix.MAP_SHARED)
	}
	if err != nil {
		return errors.Join(err, file.Close())
	}
	f.file = file
	return unix.Madvise(f.mapping, unix.MADV_RANDOM) // readahead would fill the cache with reserved space
}

func (f *lockedFile) release() {
	if f.file == nil {
		return
	}
	_ = unix.Munmap(f.mapping) // cannot fail for our own mapping
	_ = f.file.Close()         // nothing was written
	*f.left += f.offset
	f.file = nil
	f.offset = 0
}
