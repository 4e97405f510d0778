package pagecache

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	checkInterval = time.Second
	// stepBytes bounds the data that one check reads from a file, and so the delay of a shutdown.
	stepBytes = 16 << 20
	// keyBytes is the part of RLIMIT_MEMLOCK that is left for the root key and the keyring.
	keyBytes = 1 << 20
)

var errLimit = errors.New("the limit is reached")

// KeepLocked locks up to limit bytes of the files in memory until ctx is done, and follows them as they grow or are
// replaced. It logs the first failure of each file.
func KeepLocked(ctx context.Context, log *slog.Logger, limit int64, paths ...string) {
	limit = min(limit, allowedBytes())
	left := limit
	var files []*lockedFile
	for _, path := range paths {
		f := &lockedFile{path: path, limit: limit, left: &left}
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

// allowedBytes returns the part of RLIMIT_MEMLOCK that files may use, or 0 if that is unknown.
func allowedBytes() int64 {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil || limit.Cur < keyBytes {
		return 0
	}
	return int64(min(limit.Cur-keyBytes, math.MaxInt))
}

// A lockedFile is a file whose data is locked up to an offset.
type lockedFile struct {
	path  string
	limit int64  // the length of the mapping
	left  *int64 // the unused part of the limit, which all files share

	file    *os.File // nil until the file is mapped
	info    os.FileInfo
	mapping []byte
	offset  int64
}

// lockMore locks the next data of the file. It stops at the last data, because bbolt extends a file in large steps.
func (f *lockedFile) lockMore() error {
	if err := f.mapCurrentFile(); err != nil {
		return err
	}
	end, err := f.dataEnd(f.offset + stepBytes)
	if err != nil || end == f.offset {
		return err
	}
	if end-f.offset > *f.left {
		return errLimit
	}
	if err := unix.Mlock(f.mapping[f.offset:end]); err != nil {
		return os.NewSyscallError("mlock", err)
	}
	*f.left -= end - f.offset
	f.offset = end
	return nil
}

// dataEnd returns where the file's last data ends, but no less than f.offset, and no more than bound.
func (f *lockedFile) dataEnd(bound int64) (int64, error) {
	end := f.offset
	for end < bound {
		start, err := f.file.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break
		}
		if err == nil {
			end, err = f.file.Seek(start, unix.SEEK_HOLE)
		}
		if err != nil {
			return 0, err
		}
	}
	return min(end, bound), nil
}

// mapCurrentFile maps the file at the path, unless it is mapped already. A restore or a compaction replaces the file.
func (f *lockedFile) mapCurrentFile() error {
	if f.limit == 0 {
		return errLimit
	}
	current, err := os.Stat(f.path)
	if err == nil && f.file != nil && os.SameFile(current, f.info) {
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
	return unix.Madvise(f.mapping, unix.MADV_RANDOM) // readahead would make reserved space look like data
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
