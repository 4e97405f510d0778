package auditlog

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"

	"meridian/cluster/base/disk"
	"meridian/store/durable"
)

// MaintenanceDue returns a channel that is signalled when [Log.Maintain] has work: a file is full or lost, or a write
// has failed.
func (l *Log) MaintenanceDue() <-chan struct{} { return l.maintenanceDue }

// Maintain retries failed writes, compresses full files, preallocates the next files, and starts a new chain if an open
// file was lost. If the disk is full, it evicts the oldest files of uses, which fails with [ErrSealed] while the node
// is sealed.
func (l *Log) Maintain() error {
	l.maintenanceMu.Lock()
	defer l.maintenanceMu.Unlock()
	return l.retryIfStale(l.maintain)
}

func (l *Log) maintain() error {
	var errs []error
	for _, w := range []*writer{l.uses, l.changes} { // uses first: no request is served without that stream
		errRepair := l.retryWithEviction(w.kind, w.repair)
		_, _, errSync := w.sync()
		// On a full disk, the spare file must come first. Compression frees the space of the only file that could be
		// recycled, and another program may take that space.
		errs = append(errs, errRepair, errSync, l.preallocate(w.kind))
		if errSync == nil {
			errs = append(errs, l.compressClosedFiles(w))
		}
	}
	return errors.Join(append(errs, l.recoverFromLostFiles())...)
}

// preallocate ensures that a kind has a spare file, and evicts old files of uses if the disk is full.
func (l *Log) preallocate(kind Kind) error {
	return l.retryWithEviction(kind, func() error { return l.prealloc.ensure(kind) })
}

// retryWithEviction calls do. As long as do fails because the disk is full, it evicts the oldest file of uses and tries
// again. An uncompressed file is recycled as the spare file of the given kind.
func (l *Log) retryWithEviction(kind Kind, do func() error) error {
	for {
		err := do()
		if !disk.IsFull(err) {
			return err
		}
		files, errList := l.closedFiles(Uses)
		if errList != nil || len(files) == 0 {
			return errors.Join(err, errList)
		}
		dispose := os.Remove
		if !files[0].IsCompressed() {
			spare := kind
			if l.prealloc.ensure(Uses) != nil { // uses may have taken their spare since their own turn
				spare = Uses
			}
			dispose = func(path string) error { return l.prealloc.recycle(spare, path) }
		}
		if errRemove := l.removeFiles(files[:1], RemovedDiskFull, dispose); errRemove != nil {
			return errors.Join(err, errRemove)
		}
	}
}

// streamFile is a file and the stream that it belongs to.
type streamFile struct {
	File
	stream Stream
}

// closedFiles returns the files of a kind that are synced and receive no more records, in all local chains, oldest
// first. It omits the last file of the current stream, because a restart resumes from that file.
func (l *Log) closedFiles(kind Kind) (closed []streamFile, err error) {
	chains, err := ListChains(l.cfg.Dir)
	if err != nil {
		return nil, err
	}
	for _, chain := range chains {
		files, err := l.Files(Stream{chain, kind})
		if err != nil {
			return nil, err
		}
		closed = slices.Grow(closed, len(files))
		for _, f := range files {
			closed = append(closed, streamFile{f, Stream{chain, kind}})
		}
	}
	// Ask for the open files after listing, so that the listing cannot contain a file that was opened later.
	stream, open := l.writer(kind).openPaths()
	if last := len(closed) - 1; last >= 0 && closed[last].stream == stream {
		closed = closed[:last]
	}
	return slices.DeleteFunc(closed, func(f streamFile) bool { return slices.Contains(open, f.Path) }), nil
}

// compressClosedFiles compresses the closed files of w. If the disk is full, the work is left for a later call.
// For uses, it first evicts the oldest compressed file, which frees about the space needed, and tries once more.
func (l *Log) compressClosedFiles(w *writer) error {
	files, err := l.closedFiles(w.kind)
	for _, f := range files {
		if f.IsCompressed() {
			continue
		}
		err := l.compress(f)
		if disk.IsFull(err) && w.kind == Uses && files[0].IsCompressed() {
			return errors.Join(l.removeFiles(files[:1], RemovedDiskFull, os.Remove), ignoreFull(l.compress(f)))
		}
		if err != nil {
			return ignoreFull(err)
		}
	}
	return err
}

// ignoreFull returns nil for a disk-full error, and err otherwise. It is for work that can wait for free space.
func ignoreFull(err error) error {
	if disk.IsFull(err) {
		return nil
	}
	return err
}

// compress replaces f with a compressed copy that omits the trailing zeros. It streams in small blocks, so that it does
// not flush the CPU caches that request handlers use.
func (l *Log) compress(f streamFile) error {
	fd, err := os.Open(f.Path)
	if err != nil {
		return err
	}
	defer fd.Close()
	size, err := sizeWithoutZeros(fd)
	if err == nil && l.encoder == nil {
		l.encoder, err = zstd.NewWriter(nil,
			zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(64<<10))
	}
	if err != nil {
		return err
	}
	compressed := bytes.NewBuffer(make([]byte, 0, min(size, maxFileBytes)/5))
	l.encoder.ResetContentSize(compressed, size)
	if _, err := l.encoder.ReadFrom(io.LimitReader(fd, size)); err != nil {
		return err
	}
	if err := l.encoder.Close(); err != nil {
		return err
	}
	replacement := f
	replacement.Path += compressedSuffix
	if err := durable.WriteFile(replacement.Path, compressed.Bytes(), 0o600); err != nil {
		return err
	}
	return l.index.remove(f, os.Remove, replacement)
}

// sizeWithoutZeros returns the size of f without its trailing zeros.
func sizeWithoutZeros(f *os.File) (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	block := make([]byte, 16<<10)
	for end := info.Size(); end > 0; end -= int64(len(block)) {
		block = block[:min(int64(len(block)), end)]
		if _, err := f.ReadAt(block, end-int64(len(block))); err != nil {
			return 0, err
		}
		if text := bytes.TrimRight(block, "\x00"); len(text) > 0 {
			return end - int64(len(block)-len(text)), nil
		}
	}
	return 0, nil
}

// Trim applies retention to whole files: it removes the changes that are older than KeepChanges, and the uses that
// exceed KeepUses or leave less than MinFree bytes free. now must be a time that the region agrees on, not just the
// local clock. Trim does nothing while the node is sealed, because a removal has to be signed.
func (l *Log) Trim(now time.Time) error {
	l.maintenanceMu.Lock()
	defer l.maintenanceMu.Unlock()
	if l.cfg.Key() == nil {
		return nil
	}
	err := l.retryIfStale(func() error {
		return errors.Join(l.trimChanges(now), l.trimUses(), l.updateOldestAge(l.changes), l.updateOldestAge(l.uses))
	})
	chains, errList := ListChains(l.cfg.Dir)
	if errList == nil {
		l.expireCheckpoints(now, chains)
		errList = l.removeEmptyChains(chains)
	}
	return errors.Join(err, errList)
}

// updateOldestAge updates the age of the oldest record of w's kind, for [Log.Stats].
func (l *Log) updateOldestAge(w *writer) error {
	chains, err := ListChains(l.cfg.Dir)
	if err != nil {
		return err
	}
	for _, chain := range chains {
		files, err := l.Files(Stream{chain, w.kind})
		if err != nil {
			return err
		}
		if len(files) > 0 {
			w.oldestAge.Store(int64(max(0, l.cfg.Now().Sub(files[0].Start))))
			break
		}
	}
	return nil
}

// trimChanges removes the oldest files of changes whose records are all older than KeepChanges.
func (l *Log) trimChanges(now time.Time) error {
	files, _, err := l.measureFiles(l.changes)
	old := 0
	for ; err == nil && old < len(files) && now.Sub(files[old].Start) > l.cfg.KeepChanges+maxFileAge; old++ {
		var last Record
		last, err = files[old].lastHashedRecord()
		// Check the last record too: on a full disk, a file can receive records for longer than maxFileAge.
		if err != nil || now.Sub(last.Time) <= l.cfg.KeepChanges {
			break
		}
	}
	return errors.Join(err, l.removeFiles(files[:old], RemovedByKeep, os.Remove))
}

// trimUses removes the oldest files of uses until they fit into KeepUses. It lowers that limit if necessary to leave
// MinFree bytes free, so that the audit log does not make the node reject writes. It never lowers the limit below four
// files.
func (l *Log) trimUses() error {
	files, sizes, err := l.measureFiles(l.uses)
	free, errFree := l.cfg.FreeBytes(l.cfg.Dir)
	if err = errors.Join(err, errFree); err != nil {
		return err
	}
	size := l.uses.diskBytes.Load()
	reason := RemovedByKeep
	limit := l.cfg.KeepUses
	available := size + int64(min(free, 1<<62)) - int64(l.cfg.MinFree) - 2*l.cfg.FileBytes
	if diskLimit := max(available, 4*l.cfg.FileBytes); diskLimit < limit {
		reason = RemovedDiskFull
		limit = diskLimit
	}
	evictCount := 0
	for ; evictCount < len(files) && size > limit; evictCount++ {
		size -= sizes[evictCount]
	}
	l.uses.diskBytes.Store(size)
	return l.removeFiles(files[:evictCount], reason, os.Remove)
}

// measureFiles returns the closed files of w's kind and their sizes. It stores the total in w.diskBytes, adding
// FileBytes each for the open file and the spare file.
func (l *Log) measureFiles(w *writer) (files []streamFile, sizes []int64, err error) {
	files, err = l.closedFiles(w.kind)
	if err != nil {
		return nil, nil, err
	}
	sum := 2 * l.cfg.FileBytes
	for _, f := range files {
		size, err := l.index.size(f)
		if err != nil {
			return nil, nil, err
		}
		sizes = append(sizes, size)
		sum += size
	}
	w.diskBytes.Store(sum)
	return files, sizes, nil
}

// removeFiles logs a signed removal for each stream in files, and then calls dispose for each file. The files must be
// the oldest of their kind, in order.
func (l *Log) removeFiles(files []streamFile, reason string, dispose func(path string) error) error {
	if len(files) == 0 {
		return nil
	}
	for i, f := range files {
		if i+1 == len(files) || files[i+1].stream != f.stream {
			if err := l.logRemoval(f, reason); err != nil {
				return err
			}
		}
	}
	if reason == RemovedDiskFull {
		l.diskFullEvictions.Add(uint64(len(files)))
	}
	for _, f := range files {
		if err := l.index.remove(f, dispose); err != nil {
			return err
		}
		l.writer(f.stream.Kind).evicted.Add(1)
	}
	return nil
}

// logRemoval signs, logs and stores a removal of all records up to the end of f. A full disk is not an error here: the
// removal may reach the disk only after the files are gone.
func (l *Log) logRemoval(f streamFile, reason string) error {
	key := l.cfg.Key()
	if key == nil {
		return ErrSealed
	}
	last, err := f.lastHashedRecord()
	if err != nil {
		return err
	}
	c, err := key.SignCheckpoint(Checkpoint{
		Stream:        f.stream,
		LastRecord:    last.Number,
		Hash:          last.Hash,
		Time:          l.cfg.Now(),
		RemovalReason: reason,
		Until:         last.Time,
	})
	if err != nil {
		return err
	}
	kind := f.stream.Kind
	event := Fields{}.Event(EventRemoved).Text("why", reason).Text("up_to", RecordID(f.stream, c.LastRecord)).Text("note", c.Note)
	l.writeInternal(kind, event, modeQueue)
	_, _, err = l.writer(kind).sync()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.storeCheckpoint(c)
	return errors.Join(ignoreFull(err), ignoreFull(l.saveCheckpoints()))
}

// lastHashedRecord returns the file's last record that ends a group. If a corrupt file has none, it returns a
// placeholder with the file's first number and no hash, so that a verifier still sees the corruption after the file is
// removed.
func (f File) lastHashedRecord() (Record, error) {
	text, err := f.Read()
	if err != nil && !errors.Is(err, ErrUnreadable) {
		return Record{}, err
	}
	for len(text) > 0 {
		at := bytes.LastIndexByte(text[:len(text)-1], '\n') + 1
		if rec, _ := ParseRecord(text[at:]); rec.HashedBytes > 0 {
			return rec, nil
		}
		text = text[:at]
	}
	return Record{Number: f.First, Time: f.Start}, nil
}

// removeEmptyChains removes the directories of earlier chains that contain nothing but CHECKPOINTS.
func (l *Log) removeEmptyChains(chains []string) error {
	for _, chain := range chains {
		dir := filepath.Join(l.cfg.Dir, chain)
		if chain == l.Chain() {
			break
		}
		changes, errChanges := l.Files(Stream{chain, Changes})
		uses, errUses := l.Files(Stream{chain, Uses})
		if err := errors.Join(errChanges, errUses); err != nil {
			return err
		}
		if len(changes)+len(uses) > 0 {
			continue
		}
		entries, err := os.ReadDir(dir)
		if err == nil && len(entries) == 1 && entries[0].Name() == CheckpointsFile {
			err = os.RemoveAll(dir)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
