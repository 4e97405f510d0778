package auditlog

import (
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"slices"

	"meridian/store/durable"
)

// sync flushes the written records to disk and returns the position that they reach. It also checks that the open files
// are still in place, and closes retired files. Writes continue during the fsync. A failed fsync puts the writer into
// the failed state, and in that state sync returns the failure without flushing.
func (w *writer) sync() (Stream, streamPosition, error) {
	w.syncMu.Lock()
	defer w.syncMu.Unlock()
	watched := w.log.cfg.Watchdog
	w.writeMu.Lock()
	stream := w.stream
	end := w.end
	ticket := w.written.Load()
	files := w.openFiles()
	f := w.failure.Load()
	var copies []openFile // snapshots that can be used without the lock
	for _, f := range files {
		copies = append(copies, *f)
	}
	w.writeMu.Unlock()
	for i := range copies {
		if copies[i].lost {
			continue
		}
		switch err := watched("audit log: stat", copies[i].checkInPlace); {
		case errors.Is(err, errNotInPlace):
			w.markLost(files[i])
		case err != nil:
			w.warnUnreadable(files[i], err)
		}
	}
	if f != nil {
		return stream, end, f
	}
	var err error
	for _, f := range copies {
		if err == nil && (f.synced < f.size || !f.dirSynced) {
			err = watched("audit log: sync", f.sync)
		}
	}
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	if err != nil {
		return stream, end, w.fail(err)
	}
	for i, f := range files {
		f.synced = copies[i].size
		f.dirSynced = true
	}
	w.synced.Store(ticket)
	return stream, end, w.fail(w.closeSynced())
}

// openFiles returns the retired files and the current file, in record order. The caller holds writeMu.
func (w *writer) openFiles() []*openFile {
	if w.file == nil {
		return slices.Clone(w.retired)
	}
	return append(slices.Clone(w.retired), w.file)
}

// closeSynced closes the oldest retired files that are completely synced. The caller holds writeMu.
func (w *writer) closeSynced() (err error) {
	for len(w.retired) > 0 && w.retired[0].dirSynced && w.retired[0].synced == w.retired[0].size {
		err = errors.Join(err, w.retired[0].fd.Close())
		w.retired = w.retired[1:]
	}
	return err
}

// sync flushes the file, and on the first call its directory entry too.
func (f *openFile) sync() error {
	err := durable.Sync(f.fd)
	if err == nil && !f.dirSynced {
		err = durable.SyncDir(filepath.Dir(f.Path))
		f.dirSynced = err == nil
	}
	return err
}

// rewriteUnsynced writes the unsynced part of the file again and syncs it. After a failed fsync the kernel marks the
// pages as clean, so another fsync alone would not write them.
func (f *openFile) rewriteUnsynced() error {
	_, err := io.Copy(io.NewOffsetWriter(f.fd, f.synced), io.NewSectionReader(f.fd, f.synced, f.size-f.synced))
	return cmp.Or(err, f.sync())
}

// repair retries the writes that a failure has left undone. If they succeed, the writer accepts records again. A write
// that has only hung is left to probe, because repair needs a sync, and syncs may still be stalled.
func (w *writer) repair() error {
	if f := w.failure.Load(); f == nil || f.isHang() {
		return nil
	}
	w.syncMu.Lock()
	defer w.syncMu.Unlock()
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	f := w.failure.Load()
	if f == nil || f.cause == ErrClosed {
		return nil
	}
	for _, file := range w.openFiles() {
		if err := file.rewriteUnsynced(); err != nil {
			return err
		}
	}
	w.synced.Store(w.written.Load())
	return w.endFailure(f)
}

// endFailure writes the queued records, accepts new ones, and logs a "resumed" event. The caller holds writeMu.
func (w *writer) endFailure(f *writeFailure) error {
	if err := w.flushAll(); err != nil {
		return w.fail(err)
	}
	w.mu.Lock()
	if w.failure.CompareAndSwap(f, nil) {
		w.log.cfg.Logger.Info("The audit log is writable again.", "event", "audit_resumed")
		w.enqueue(Fields{}.Event(EventResumed).Time("since", f.since).Text("error", f.Error()).
			Number("after", f.after).Number("refused", f.rejected.Load()), modeQueue)
	}
	w.mu.Unlock()
	return w.fail(w.flushAll())
}

// beginChain flushes the current stream, switches to another chain, and writes first as record 1. If the disk is too
// full for that record, beginChain still succeeds, and leaves the writer failed with the record queued.
func (w *writer) beginChain(chain string, first Fields) error {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	w.setPaused(true)
	defer w.setPaused(false)
	if f := w.failure.Load(); f != nil {
		return f
	}
	if err := w.fail(w.flushAll()); err != nil {
		return err
	}
	w.retireFile()
	w.mu.Lock()
	w.headerFormatter = newHeaderFormatter(Stream{chain, w.kind})
	w.end = streamPosition{}
	w.lastNumber = 0
	w.lastSubstantive = 0
	w.enqueue(first, modeQueue)
	w.mu.Unlock()
	return ignoreFull(w.fail(w.flushAll())) // repair writes the record later
}

func (w *writer) setPaused(paused bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.paused = paused
	w.changed.Broadcast()
}

// openPaths returns the current stream and the paths of the open files.
func (w *writer) openPaths() (_ Stream, paths []string) {
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	for _, f := range w.openFiles() {
		paths = append(paths, f.Path)
	}
	return w.stream, paths
}

// close closes the files without syncing them. Later writes fail with ErrClosed.
func (w *writer) close() (err error) {
	w.syncMu.Lock()
	defer w.syncMu.Unlock()
	w.writeMu.Lock()
	defer w.writeMu.Unlock()
	w.mu.Lock()
	w.failure.Store(&writeFailure{cause: ErrClosed})
	w.mu.Unlock()
	w.changed.Broadcast()
	for _, f := range w.openFiles() {
		err = errors.Join(err, f.fd.Close())
	}
	w.file = nil
	w.retired = nil
	return err
}
