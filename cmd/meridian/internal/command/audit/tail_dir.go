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
	"meridian/cluster/disk"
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
	file *os.File // that file; nil until the first Write
}

// openHourlyFiles locks a directory, and returns the cursor of its last record, or "" if it has none. It removes an
// incomplete record that a crash or a full disk has left.
func openHourlyFiles(dir string, now func() time.Time) (_ *hourlyFiles, cursor string, err error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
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
func (f *hourlyFiles) Write(records []byte) (int, error) {
	if name := max(f.name, f.now().UTC().Format(hourlyFileLayout)); name != f.name || f.file == nil {
		if err := f.switchTo(name); err != nil {
			return 0, err
		}
	}
	return f.file.Write(records)
}

// switchTo opens another file. It first syncs the last one, so that a power failure cannot leave a gap between them.
func (f *hourlyFiles) switchTo(name string) (err error) {
	if err := f.closeFile(); err != nil {
		return err
	}
	f.file, err = os.OpenFile(filepath.Join(f.dir, name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	f.name = name
	return durable.SyncDir(f.dir)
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
