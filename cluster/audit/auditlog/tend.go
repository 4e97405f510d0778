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

	"meridian/cluster/disk"
	"meridian/store/durable"
)

// Due is signalled when a file is full, or the disk has failed.
func (t *Trail) Due() <-chan struct{} { return t.due }

// Tend packs full files, allocates the next ones, and tries a disk that has failed again. Where room is wanting, uses give way.
func (t *Trail) Tend() error {
	t.tending.Lock()
	defer t.tending.Unlock()
	var errs []error
	for _, w := range []*writer{t.uses, t.changes} { // without uses nothing is answered
		errs = append(errs, t.withRoom(w.kind, w.repair), t.packAll(w), t.provide(w.kind))
	}
	return errors.Join(append(errs, t.replaceLost())...)
}

func (t *Trail) provide(kind Kind) error {
	return t.withRoom(kind, func() error { return t.spares.provide(kind) })
}

// withRoom does something, and again after each file of uses that has given way to it.
func (t *Trail) withRoom(kind Kind, do func() error) error {
	for {
		err := do()
		if !disk.IsFull(err) {
			return err
		}
		files, errList := t.atRest(Uses)
		if errList != nil || len(files) == 0 {
			return errors.Join(err, errList)
		}
		dispose := os.Remove
		if !files[0].Packed() {
			dispose = func(path string) error { return t.spares.recycle(kind, path) }
		}
		if errRemove := t.remove(files[:1], RemovedDiskFull, dispose); errRemove != nil {
			return errors.Join(err, errRemove)
		}
	}
}

// restingFile is one that takes no more lines, and is synced.
type restingFile struct {
	File
	stream Stream
}

// atRest returns the files of a kind that are, of all chains, the oldest first.
func (t *Trail) atRest(kind Kind) (resting []restingFile, err error) {
	chains, err := Chains(t.cfg.Dir)
	if err != nil {
		return nil, err
	}
	for _, chain := range chains {
		files, err := Files(filepath.Join(t.cfg.Dir, chain), kind)
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			resting = append(resting, restingFile{f, Stream{chain, kind}})
		}
	}
	stream, open := t.writer(kind).open() // after the list, which then has no later file
	if last := len(resting) - 1; last >= 0 && resting[last].stream == stream {
		resting = resting[:last] // a start goes on from it
	}
	return slices.DeleteFunc(resting, func(f restingFile) bool { return slices.Contains(open, f.Path) }), nil
}

func (t *Trail) packAll(w *writer) error {
	if _, _, err := w.sync(); err != nil {
		return err
	}
	files, err := t.atRest(w.kind)
	for _, f := range files {
		if f.Packed() {
			continue
		}
		err := t.pack(f.File)
		if oldest := files[0]; disk.IsFull(err) && w.kind == Uses && oldest.Packed() { // about as much as it takes
			return errors.Join(t.remove(files[:1], RemovedDiskFull, os.Remove), ignoreFull(t.pack(f.File)))
		}
		if err != nil {
			return ignoreFull(err)
		}
	}
	return err
}

// ignoreFull is for what can wait until there is room.
func ignoreFull(err error) error {
	if disk.IsFull(err) {
		return nil
	}
	return err
}

// pack writes a file anew, without the zeros at its end. It goes block by block, which keeps the caches of those who answer.
func (t *Trail) pack(f File) error {
	fd, err := os.Open(f.Path)
	if err != nil {
		return err
	}
	defer fd.Close()
	size, err := sizeWithoutZeros(fd)
	if err == nil && t.packer == nil {
		t.packer, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(64<<10))
	}
	if err != nil {
		return err
	}
	packed := bytes.NewBuffer(make([]byte, 0, min(size, maxFileBytes)/5))
	t.packer.ResetContentSize(packed, size)
	if _, err := t.packer.ReadFrom(io.LimitReader(fd, size)); err != nil {
		return err
	}
	if err := t.packer.Close(); err != nil {
		return err
	}
	if err := durable.WriteFile(f.Path+packedSuffix, packed.Bytes(), 0o600); err != nil {
		return err
	}
	return os.Remove(f.Path)
}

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

// Trim removes the changes that are too old at a time that the region agrees on, and the uses that take too much room.
func (t *Trail) Trim(now time.Time) error {
	t.tending.Lock()
	defer t.tending.Unlock()
	if t.cfg.Key() == nil {
		return nil
	}
	err := errors.Join(t.trimChanges(now), t.trimUses(), t.noteOldest(t.changes), t.noteOldest(t.uses))
	chains, errList := Chains(t.cfg.Dir)
	if errList == nil {
		t.forget(now, chains)
		errList = t.removeEmpty(chains)
	}
	return errors.Join(err, errList)
}

// noteOldest notes the age of the oldest line of a kind.
func (t *Trail) noteOldest(w *writer) error {
	chains, err := Chains(t.cfg.Dir)
	if err != nil {
		return err
	}
	for _, chain := range chains {
		files, err := Files(filepath.Join(t.cfg.Dir, chain), w.kind)
		if err != nil {
			return err
		}
		if len(files) > 0 {
			w.oldestAge.Store(int64(max(0, t.cfg.Now().Sub(files[0].Began))))
			break
		}
	}
	return nil
}

func (t *Trail) trimChanges(now time.Time) error {
	files, _, err := t.measure(t.changes)
	old := 0
	for ; err == nil && old < len(files) && now.Sub(files[old].Began) > t.cfg.KeepChanges+fileSpan; old++ {
		var last Line
		last, err = files[old].lastLine()
		if err != nil || now.Sub(last.Time) <= t.cfg.KeepChanges { // on a full disk it took lines for longer
			break
		}
	}
	return errors.Join(err, t.remove(files[:old], RemovedByKeep, os.Remove))
}

// trimUses leaves room for the writes that the node would take without a trail, but for a few files.
func (t *Trail) trimUses() error {
	files, sizes, err := t.measure(t.uses)
	free, errFree := t.cfg.Free(t.cfg.Dir)
	if err = errors.Join(err, errFree); err != nil {
		return err
	}
	size := t.uses.bytes.Load()
	why := RemovedByKeep
	limit := t.cfg.KeepUses
	if room := max(size+int64(min(free, 1<<62))-int64(t.cfg.MinFree)-2*t.cfg.FileBytes, 4*t.cfg.FileBytes); room < limit {
		why = RemovedDiskFull
		limit = room
	}
	over := 0
	for ; over < len(files) && size > limit; over++ {
		size -= sizes[over]
	}
	t.uses.bytes.Store(size)
	return t.remove(files[:over], why, os.Remove)
}

// measure returns the files at rest with their sizes, and notes the sum, with the open file and the next.
func (t *Trail) measure(w *writer) (files []restingFile, sizes []int64, err error) {
	files, err = t.atRest(w.kind)
	if err != nil {
		return nil, nil, err
	}
	sum := 2 * t.cfg.FileBytes
	for _, f := range files {
		info, err := os.Stat(f.Path)
		if err != nil {
			return nil, nil, err
		}
		sizes = append(sizes, info.Size())
		sum = sum + info.Size()
	}
	w.bytes.Store(sum)
	return files, sizes, nil
}

// remove disposes of the oldest files of a kind, once signed lines say so.
func (t *Trail) remove(files []restingFile, why string, dispose func(path string) error) error {
	if len(files) == 0 {
		return nil
	}
	for i, f := range files {
		if i+1 == len(files) || files[i+1].stream != f.stream {
			if err := t.announce(f, why); err != nil {
				return err
			}
		}
	}
	if why == RemovedDiskFull {
		t.gaveWay.Add(uint64(len(files)))
	}
	for _, f := range files {
		if err := dispose(f.Path); err != nil {
			return err
		}
		t.writer(f.stream.Kind).evicted.Add(1)
	}
	return nil
}

// announce says that the lines up to the end of a file are removed. On a full disk that may reach it only when they are.
func (t *Trail) announce(f restingFile, why string) error {
	key := t.cfg.Key()
	if key == nil {
		return ErrSealed
	}
	last, err := f.lastLine()
	if err != nil {
		return err
	}
	c, err := key.Signed(Checkpoint{Stream: f.stream, Lines: last.Number, Hash: last.Hash, Time: t.cfg.Now(), Removed: why, Until: last.Time})
	if err != nil {
		return err
	}
	kind := f.stream.Kind
	t.owe(kind, Members{}.Event(EventRemoved).Text("why", why).Text("up_to", ID(f.stream, c.Lines)).Text("note", c.Note), owed)
	_, _, err = t.writer(kind).sync()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hold(c)
	return errors.Join(ignoreFull(err), ignoreFull(t.save()))
}

// lastLine is the last that has a hash. A file that has none stays damaged for whoever verifies what follows.
func (f File) lastLine() (Line, error) {
	text, err := f.Read()
	if err != nil && !errors.Is(err, ErrUnreadable) {
		return Line{}, err
	}
	for len(text) > 0 {
		at := bytes.LastIndexByte(text[:len(text)-1], '\n') + 1
		if l, _ := ParseLine(text[at:]); l.Hashed > 0 {
			return l, nil
		}
		text = text[:at]
	}
	return Line{Number: f.First, Time: f.Began}, nil
}

// removeEmpty removes the folders of former chains that have no lines any more.
func (t *Trail) removeEmpty(chains []string) error {
	for _, chain := range chains {
		dir := filepath.Join(t.cfg.Dir, chain)
		if chain == t.Chain() {
			break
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
