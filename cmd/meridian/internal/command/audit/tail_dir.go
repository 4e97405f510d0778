package audit

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/base/disk"
	"meridian/store/durable"
)

// hourlyFileLayout is the time layout of the names of the files in --out-dir. The names sort by time.
const hourlyFileLayout = "audit-2006-01-02T15.jsonl"

// hourlyFiles appends records to a directory, in one file for each hour. The last record holds the cursor, so the files
// and the position cannot disagree after a crash.
type hourlyFiles struct {
	dir  string
	now  func() time.Time
	lock *disk.LockedFile
	name string   // of the newest file
	file *os.File // that file, or nil if it is not open
}

// openHourlyFiles locks a directory, and returns the cursor of its last record, or "" if it has none. It removes an
// incomplete record that a crash or a full disk has left.
func openHourlyFiles(dir string, now func() time.Time) (_ *hourlyFiles, cursor string, err error) {
	if err := durable.MkdirAll(dir, 0o700); err != nil {
		return nil, "", err
	}
	f := &hourlyFiles{dir: dir, now: now}
	f.lock, err = disk.LockDir(dir)
	if errors.Is(err, disk.ErrLocked) {
		return nil, "", fmt.Errorf("another meridian audit tail is writing to %s", dir)
	}
	if err != nil {
		return nil, "", err
	}
	cursor, err = f.resume()
	if err != nil {
		return nil, "", errors.Join(err, f.Close())
	}
	return f, cursor, nil
}

func (f *hourlyFiles) resume() (cursor string, _ error) {
	entries, err := os.ReadDir(f.dir)
	if err != nil {
		return "", err
	}
	for _, e := range slices.Backward(entries) {
		if _, err := time.Parse(hourlyFileLayout, e.Name()); err != nil {
			continue
		}
		f.name = max(f.name, e.Name())
		path := filepath.Join(f.dir, e.Name())
		line, err := trimToLastLine(path)
		if err == nil && len(line) == 0 {
			continue
		}
		if err == nil {
			cursor, err = cursorOfRecord(line)
		}
		if err != nil {
			return "", fmt.Errorf("cannot resume after the last line of %s: %w", path, err)
		}
		return cursor, nil
	}
	return "", nil
}

// trimToLastLine truncates a file after its last line feed, and returns the line that ends there.
func trimToLastLine(path string) (line []byte, err error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	tail := make([]byte, min(size, 2*auditsearch.MaxPageBytes))
	start := size - int64(len(tail))
	if _, err := file.ReadAt(tail, start); err != nil {
		return nil, err
	}
	tail = tail[:bytes.LastIndexByte(tail, '\n')+1]
	if len(tail) == 0 && start > 0 {
		return nil, errors.New("the file does not end with records")
	}
	if err := file.Truncate(start + int64(len(tail))); err != nil {
		return nil, err
	}
	tail = bytes.TrimSuffix(tail, []byte("\n"))
	return tail[bytes.LastIndexByte(tail, '\n')+1:], nil
}

// Write appends whole records. It never returns to an earlier file, even if the clock does.
func (f *hourlyFiles) Write(records []byte) (n int, err error) {
	if name := f.now().UTC().Format(hourlyFileLayout); name > f.name {
		if err := f.startFile(name, records); err != nil {
			return 0, err
		}
		return len(records), nil
	}
	if f.file == nil {
		f.file, err = os.OpenFile(filepath.Join(f.dir, f.name), os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return 0, err
		}
	}
	return f.file.Write(records)
}

// startFile creates a file together with its first records, so that the newest file always has a cursor. It first syncs
// the last file, so that a power failure cannot leave a gap between them.
func (f *hourlyFiles) startFile(name string, records []byte) error {
	if err := f.closeFile(); err != nil {
		return err
	}
	if err := durable.WriteFile(filepath.Join(f.dir, name), records, 0o600); err != nil {
		return err
	}
	f.name = name
	return nil
}

func (f *hourlyFiles) closeFile() error {
	if f.file == nil {
		return nil
	}
	file := f.file
	f.file = nil
	return errors.Join(file.Sync(), file.Close())
}

// Close syncs the records and unlocks the directory.
func (f *hourlyFiles) Close() error { return errors.Join(f.closeFile(), f.lock.Close()) }
