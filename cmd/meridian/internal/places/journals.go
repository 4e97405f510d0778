package places

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/runfile"
	"meridian/cluster/migrate/undo"
	"meridian/store/durable"
)

// JournalDir has a numbered directory for each start that has changed a row, and in it a numbered journal for each run:
// DIR/000001_DATE/000001_PLACE.journal. So the order of the names is that of the runs, whatever the clock has said.
type JournalDir struct {
	lock  io.Closer
	start string
	runs  int
}

var (
	startName    = regexp.MustCompile(`^(\d{6})_\d{4}-\d\d-\d\d$`)
	unsafeInName = regexp.MustCompile(`[^\w.]+`)
)

// Lock locks a directory of journals, or the one that holds a start, so that no run or rollback overlaps with another.
func Lock(dir string) (io.Closer, error) {
	if startName.MatchString(filepath.Base(dir)) {
		dir = filepath.Join(dir, "..")
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = root.Close() }() // opened read-only
	return runfile.LockDir(root, false)
}

// Start creates and locks a directory of journals for a further start. The caller must call Close.
func Start(dir string, now time.Time) (*JournalDir, error) {
	if startName.MatchString(filepath.Base(dir)) {
		return nil, fmt.Errorf("%s belongs to one start; pass the directory above it", dir)
	}
	if err := outfile.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := Lock(dir)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	last := 0
	for _, entry := range entries { // sorted by name
		if match := startName.FindStringSubmatch(entry.Name()); match != nil {
			last, _ = strconv.Atoi(match[1]) // it has only digits
		}
	}
	return &JournalDir{lock: lock, start: filepath.Join(dir, fmt.Sprintf("%06d_%s", last+1, now.Format(time.DateOnly)))}, nil
}

// FileName returns the name of an entry as a part of a file's name.
func (e Entry) FileName() string {
	return fmt.Sprintf("%.150s", strings.Trim(unsafeInName.ReplaceAllString(e.Name(), "-"), "-"))
}

// Next returns the path for the journal of another run.
func (d *JournalDir) Next(e Entry) (string, error) {
	d.runs++
	return filepath.Join(d.start, fmt.Sprintf("%06d_%s.journal", d.runs, e.FileName())), durable.MkdirAll(d.start, 0o700)
}

// Close removes the start's directory if it is empty, and releases the lock.
func (d *JournalDir) Close() {
	_ = os.Remove(d.start) // fails, as it should, if there is a journal
	_ = d.lock.Close()     // opened read-only
}

// RemoveIfUnchanged deletes the files of a run that has certainly changed no row, and reports whether it was one.
func RemoveIfUnchanged(path string) (bool, error) {
	if !isUnchanged(path) {
		return false, nil
	}
	for _, name := range []string{undo.Path(path), path} {
		if err := os.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return true, nil
}

// isUnchanged reports whether a run has certainly changed no row. It may have been killed before it wrote its files.
func isUnchanged(path string) bool {
	header, history, err := journal.Read(path)
	if isEmpty(undo.Path(path)) {
		return isEmpty(path) || err == nil && history.Last().Counts.Moved == 0
	}
	if err != nil || history.Last().Counts.Moved > 0 {
		return false
	}
	isCorrupt := false
	stop := func([]undo.Change) error { return fs.ErrExist }
	err = undo.EachBatch(undo.FileOf(path, header, history), stop, func(error) { isCorrupt = true })
	return err == nil && !isCorrupt
}

func isEmpty(path string) bool {
	info, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0
}

// Journals returns the journals of a directory, or of one start, the oldest first. It omits those of runs that have
// changed no row, which only a kill leaves behind.
func Journals(dir string) (paths []string, _ error) {
	// The separator makes WalkDir follow a symbolic link to the directory.
	err := filepath.WalkDir(dir+string(filepath.Separator), func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil && entry != nil && entry.Name() == "lost+found": // at the root of a volume, and only for root
			return fs.SkipDir
		case strings.HasSuffix(path, undo.Path(".journal")) && isEmpty(strings.TrimSuffix(path, undo.Path(""))):
			return fmt.Errorf("%s has lost its journal; restore that, or move this file away to go on without its rows", path)
		case err == nil && strings.HasSuffix(path, ".journal") && !entry.IsDir() && !isUnchanged(path):
			paths = append(paths, path)
		}
		return err
	})
	return paths, err
}
