package auditlog

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"meridian/cluster/base/wait"
)

// A cleanup job or logrotate can remove, rename or truncate a file while the node writes to it. The writes keep
// succeeding, but their records cannot be read. So each sync checks that the open files are still in place. If a file
// is not, the hash chain cannot continue: Maintain starts a new chain, and logs which records are gone.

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
// records are lost, so the chain continues. The caller holds w.syncMu.
func (w *writer) warnUnreadable(f *openFile, err error) {
	if f.warnedUnreadable {
		return
	}
	f.warnedUnreadable = true
	w.log.cfg.Logger.Warn("Cannot read an open audit log file, so a truncation may go unnoticed.",
		"event", "audit_upkeep_failed", "file", f.Path, "error", err.Error())
}

// markLost notes that f is no longer in place, and asks for maintenance, which starts a new chain.
func (w *writer) markLost(f *openFile) {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	f.lost = true
	w.lost = append(w.lost, f)
	w.lostCount.Add(1)
	w.log.cfg.Logger.Error(
		"An open audit log file was removed, replaced or truncated. Its records are lost. Starting a new audit chain.",
		"event", "audit_file_lost", "file", f.Path)
	wait.Signal(w.log.maintenanceDue)
}

func (w *writer) hasLost() bool {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	return len(w.lost) > 0
}

// takeLostEvents returns a "file_lost" event for each lost file, and clears the list of lost files.
func (w *writer) takeLostEvents() (events []Fields) {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	for _, f := range w.lost {
		event := Fields{}.Event(EventFileLost).Text("file", filepath.Base(f.Path)).Time("since", f.Start)
		events = append(events, event.Text("first", RecordID(f.stream, f.First)).Number("last", f.lastRecord))
	}
	w.lost = nil
	return events
}

// recoverFromLostFiles starts a new chain if an open file was lost, and logs the loss in that chain.
func (l *Log) recoverFromLostFiles() error {
	if !l.changes.hasLost() && !l.uses.hasLost() {
		return nil
	}
	if err := l.restoreDirectories(); err != nil {
		return err
	}
	// The checkpoint tells readers how many records the old chain had.
	if err := errors.Join(l.changes.repair(), l.uses.repair(), ignoreFull(l.Checkpoint())); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.beginChain(BeganFileLost); err != nil {
		return err
	}
	for _, event := range append(l.changes.takeLostEvents(), l.uses.takeLostEvents()...) {
		l.writeInternal(Changes, event, modeQueue)
	}
	return nil
}

// restoreDirectories recreates the directories, the lock and the running marker, which may have been removed together
// with the file.
func (l *Log) restoreDirectories() error {
	if err := os.MkdirAll(filepath.Join(l.cfg.Dir, l.Chain()), 0o700); err != nil {
		return err
	}
	if !l.lockedDir.IsAtPath() {
		lockedDir, err := lockDir(l.cfg.Dir)
		if err != nil {
			return err
		}
		_ = l.lockedDir.Close() // it was only open for reading
		l.lockedDir = lockedDir
	}
	return l.markRunning(nil)
}
