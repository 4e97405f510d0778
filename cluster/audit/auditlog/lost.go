package auditlog

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"meridian/cluster/disk"
	"meridian/cluster/wait"
)

// A cleanup job or logrotate can remove, rename or truncate a file while the node writes to it. The writes keep
// succeeding, but nobody can read them. So each sync checks that the open files are still in place. If one is not, the
// hash chain cannot go on: Tend begins a new chain, and records which lines are gone.

var errNotInPlace = errors.New("the file was removed, replaced or truncated")

// checkInPlace returns errNotInPlace if the file's path no longer leads to the records that were written. Any other
// error means that the file could not be read, so the result is unknown. A failing stat is ignored, because the next
// write or sync reports the disk error.
func (f *openFile) checkInPlace() error {
	named, err := os.Stat(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return errNotInPlace
	}
	open, errOpen := f.fd.Stat()
	if err != nil || errOpen != nil {
		return nil
	}
	if !os.SameFile(named, open) || open.Size() < f.size {
		return errNotInPlace
	}
	// A write after a truncation restores the size, and leaves zeros before it.
	var first [1]byte
	n, err := f.fd.ReadAt(first[:], 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if f.size > 0 && n == 1 && first[0] != '{' {
		return errNotInPlace
	}
	return nil
}

// warnUnreadable logs, once for each file, that checkInPlace could not read the file. A read error does not prove that
// records are lost, so the chain continues. The caller holds w.syncing.
func (w *writer) warnUnreadable(f *openFile, err error) {
	if f.warnedUnreadable {
		return
	}
	f.warnedUnreadable = true
	w.trail.cfg.Logger.Warn("An open file of the audit trail can't be read, so a truncation may go unnoticed.",
		"event", "audit_upkeep_failed", "file", f.Path, "error", err.Error())
}

func (w *writer) noteLost(f *openFile) {
	w.writing.Lock()
	defer w.writing.Unlock()
	f.lost = true
	w.lost = append(w.lost, f)
	w.lostCount.Add(1)
	w.trail.cfg.Logger.Error("An open file of the audit trail was removed, replaced or truncated. Its lines are lost, and a new chain begins.",
		"event", "audit_file_lost", "file", f.Path)
	wait.Signal(w.trail.due)
}

func (w *writer) hasLost() bool {
	w.writing.Lock()
	defer w.writing.Unlock()
	return len(w.lost) > 0
}

// takeLost returns a line for each lost file.
func (w *writer) takeLost() (lines []Members) {
	w.writing.Lock()
	defer w.writing.Unlock()
	for _, f := range w.lost {
		line := Members{}.Event(EventFileLost).Text("file", filepath.Base(f.Path)).Time("since", f.Began)
		lines = append(lines, line.Text("first", ID(f.stream, f.First)).Number("last", f.last))
	}
	w.lost = nil
	return lines
}

// replaceLost begins a new chain if an open file was lost.
func (t *Trail) replaceLost() error {
	if !t.changes.hasLost() && !t.uses.hasLost() {
		return nil
	}
	if err := t.restoreDirectories(); err != nil {
		return err
	}
	// The checkpoint tells readers how many lines the old chain had.
	if err := errors.Join(t.changes.repair(), t.uses.repair(), ignoreFull(t.Checkpoint())); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.begin(BeganFileLost); err != nil {
		return err
	}
	for _, line := range append(t.changes.takeLost(), t.uses.takeLost()...) {
		t.owe(Changes, line, owed)
	}
	return nil
}

// restoreDirectories creates what may have been removed together with the file.
func (t *Trail) restoreDirectories() error {
	if err := os.MkdirAll(filepath.Join(t.cfg.Dir, t.Chain()), 0o700); err != nil {
		return err
	}
	if !disk.TryLock(t.folder) { // it is no longer the directory of that name
		folder, err := lockDir(t.cfg.Dir)
		if err != nil {
			return err
		}
		_ = t.folder.Close() // it was only read
		t.folder = folder
	}
	return t.markRunning(nil)
}
