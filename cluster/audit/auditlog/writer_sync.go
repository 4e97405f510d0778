package auditlog

import (
	"cmp"
	"errors"
	"io"
	"path/filepath"
	"slices"

	"meridian/store/durable"
)

// sync puts what is written on disk, while others go on writing, and returns how far that goes.
func (w *writer) sync() (Stream, mark, error) {
	w.syncing.Lock()
	defer w.syncing.Unlock()
	watched := w.trail.cfg.Watched
	_ = watched("audit trail: write", func() error { w.writing.Lock(); return nil }) // in place of each write, which it would slow
	stream := w.stream
	end := w.end
	files := w.files()
	f := w.failure.Load()
	var copies []openFile // as they are now
	for _, f := range files {
		copies = append(copies, *f)
	}
	w.writing.Unlock()
	for i := range copies {
		if copies[i].lost {
			continue
		}
		switch err := watched("audit trail: stat", copies[i].checkInPlace); {
		case errors.Is(err, errNotInPlace):
			w.noteLost(files[i])
		case err != nil:
			w.warnUnreadable(files[i], err)
		}
	}
	if f != nil {
		return stream, end, f
	}
	var err error
	for _, f := range copies {
		if err == nil && (f.synced < f.size || !f.listed) {
			err = watched("audit trail: sync", f.sync)
		}
	}
	w.writing.Lock()
	defer w.writing.Unlock()
	if err != nil {
		return stream, end, w.failed(err)
	}
	for i, f := range files {
		f.synced = copies[i].size
		f.listed = true
	}
	return stream, end, w.failed(w.closeSynced())
}

// files are the open ones, in their order.
func (w *writer) files() []*openFile {
	if w.file == nil {
		return slices.Clone(w.filled)
	}
	return append(slices.Clone(w.filled), w.file)
}

func (w *writer) closeSynced() (err error) {
	for len(w.filled) > 0 && w.filled[0].listed && w.filled[0].synced == w.filled[0].size {
		err = errors.Join(err, w.filled[0].fd.Close())
		w.filled = w.filled[1:]
	}
	return err
}

func (f *openFile) sync() error {
	err := durable.Sync(f.fd)
	if err == nil && !f.listed {
		err = durable.SyncDir(filepath.Dir(f.Path))
		f.listed = err == nil
	}
	return err
}

// rewrite writes again what was not synced: after a sync that failed the kernel takes it for written.
func (f *openFile) rewrite() error {
	_, err := io.Copy(io.NewOffsetWriter(f.fd, f.synced), io.NewSectionReader(f.fd, f.synced, f.size-f.synced))
	return cmp.Or(err, f.sync())
}

// repair writes what a failure has left unwritten, and takes lines again if that works.
func (w *writer) repair() error {
	w.syncing.Lock()
	defer w.syncing.Unlock()
	w.writing.Lock()
	defer w.writing.Unlock()
	f := w.failure.Load()
	if f == nil || f.error == ErrClosed {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, file := range w.files() {
		if err := file.rewrite(); err != nil {
			return err
		}
	}
	if err := w.drain(); err != nil {
		return err
	}
	w.failure.Store(nil)
	w.trail.cfg.Logger.Info("The audit trail is written again.", "event", "audit_resumed")
	w.take(Members{}.Event(EventResumed).Time("since", f.since).Text("error", f.Error()).
		Number("after", f.after).Number("refused", f.refused.Load()), owed)
	return w.failed(w.drain())
}

// drain writes all that was taken, with both locks held.
func (w *writer) drain() error {
	if err := w.put(); err != nil {
		return err
	}
	w.swap()
	return w.put()
}

// begin ends the stream, and goes on with the first line of another chain.
func (w *writer) begin(chain string, first Members) error {
	w.writing.Lock()
	defer w.writing.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if f := w.failure.Load(); f != nil {
		return f
	}
	if err := w.failed(w.drain()); err != nil {
		return err
	}
	w.leaveFile()
	w.head = headOf(Stream{chain, w.kind})
	w.end = mark{}
	w.number = 0
	w.news = 0
	w.take(first, owed)
	return ignoreFull(w.failed(w.drain())) // it is repaired as any line is
}

// open returns the files that are not at rest.
func (w *writer) open() (_ Stream, paths []string) {
	w.writing.Lock()
	defer w.writing.Unlock()
	for _, f := range w.files() {
		paths = append(paths, f.Path)
	}
	return w.stream, paths
}

// close refuses lines from now on.
func (w *writer) close() (err error) {
	w.syncing.Lock()
	defer w.syncing.Unlock()
	w.writing.Lock()
	defer w.writing.Unlock()
	w.failure.Store(&failure{error: ErrClosed})
	for _, f := range w.files() {
		err = errors.Join(err, f.fd.Close())
	}
	w.file = nil
	w.filled = nil
	return err
}
