package undo

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"meridian/cluster/migrate/runfile"
)

// Reader reads the changes of a run in the order in which they were made. Another process may still be appending.
type Reader struct {
	file        *os.File
	lines       *bufio.Reader
	offset      int64  // bytes that were read
	status      Status // according to the markers read so far
	markerBytes int64  // total size of those markers
	// covered is the size of the log according to the journal. A bad line before that offset is corrupt, not torn. It
	// is reset to 0 once a premature end of the file has been reported.
	covered int64
}

// OpenReader opens an undo log for reading. It returns [ErrCorrupt], [journal.ErrOtherRun] or an I/O error.
func OpenReader(f File) (*Reader, error) {
	file, err := os.Open(f.Path)
	if err != nil {
		return nil, err
	}
	r := newReader(file)
	r.covered = f.Covered
	header, err := r.readHeader()
	if err != nil {
		err = fmt.Errorf("%s: %w", f.Path, err)
	} else {
		err = f.check(header)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return r, nil
}

func newReader(file *os.File) *Reader {
	return &Reader{file: file, lines: bufio.NewReaderSize(file, 64<<10)}
}

// seek continues reading at an offset, which must be the start of a line.
func (r *Reader) seek(at int64) error {
	info, err := r.file.Stat()
	if err == nil && info.Size() < at {
		err = fmt.Errorf("the file was modified: it has %d bytes, but the journal records %d", info.Size(), at)
	}
	if err == nil {
		_, err = r.file.Seek(at, io.SeekStart)
	}
	r.lines.Reset(r.file)
	r.offset = at
	return err
}

// skipTo passes over the changes before an offset, unless the file is too short to have them.
func (r *Reader) skipTo(at int64) error {
	info, err := r.file.Stat()
	if err != nil || at <= r.offset || at > info.Size() {
		return err
	}
	return r.seek(at)
}

// readHeader reads and checks the first line.
func (r *Reader) readHeader() (Header, error) {
	l, err := r.readLine()
	switch {
	case err == io.EOF || err == nil && l.Undo == nil:
		return Header{}, fmt.Errorf("%w: it has no header", ErrCorrupt)
	case err != nil:
		return Header{}, err
	case l.Undo.Version != formatVersion:
		return *l.Undo, fmt.Errorf(
			"the file has format %d, but this version of Meridian reads only format %d", l.Undo.Version, formatVersion,
		)
	}
	return *l.Undo, nil
}

// Next returns the next change, or [io.EOF] after the last or at a torn write. It passes over rollback markers.
// [ErrCorrupt] concerns a single line or a missing end of the file, and the next call continues after it.
func (r *Reader) Next() (Change, error) {
	for {
		at := r.offset
		l, err := r.readLine()
		switch {
		case err != nil:
			return Change{}, err
		case l.Change != nil && l.Undo == nil && !l.RolledBack && l.Left == nil:
			return *l.Change, nil
		case l.Change == nil && l.Undo == nil && l.RolledBack && l.Left == nil:
			r.status = Status{Begun: true}
		case l.Change == nil && l.Undo == nil && l.RolledBack:
			r.status = Status{Begun: true, Ended: true, Left: *l.Left}
		default:
			return Change{}, fmt.Errorf("%w: unexpected line at byte %d", ErrCorrupt, at)
		}
	}
}

const (
	// batchSize is the most changes that are compared or restored together. It keeps all connections to a distant
	// database busy.
	batchSize = 3500
	// batchBytes ends a batch early, by the length of its lines in the log.
	batchBytes = 8 << 20
)

// EachBatch passes the changes of a log to do, in batches with distinct keys. It passes over corrupt lines, and calls
// corrupt for each if that is not nil. An error from do stops the reading.
func EachBatch(f File, do func([]Change) error, corrupt func(error)) error {
	r, err := OpenReader(f)
	if err != nil {
		return err
	}
	defer r.Close()
	if f.redo != nil {
		return f.redo.eachBatch(r, do, corrupt)
	}
	return r.eachBatch(do, corrupt)
}

// EachUncoveredBatch is like [EachBatch] for the changes after the journal's last checkpoint.
func EachUncoveredBatch(f File, do func([]Change) error) error {
	r, err := OpenReader(f)
	if err != nil {
		return err
	}
	defer r.Close()
	if err := r.skipTo(f.Covered); err != nil {
		return err
	}
	return r.eachBatch(do, nil)
}

func (r *Reader) eachBatch(do func([]Change) error, corrupt func(error)) error {
	var batch []Change
	keys := map[string]bool{}
	start := r.offset
	for {
		c, err := r.Next()
		switch {
		case err == io.EOF && len(batch) == 0:
			return nil
		case err == io.EOF:
			return do(batch)
		case errors.Is(err, ErrCorrupt):
			if corrupt != nil {
				corrupt(err)
			}
			continue
		case err != nil:
			return err
		case c.Withdrawn:
			continue
		}
		if keys[c.Key] || len(batch) == batchSize || len(batch) > 0 && r.offset-start > batchBytes {
			if err := do(batch); err != nil {
				return err
			}
			batch = nil
			clear(keys)
			start = r.offset
		}
		batch = append(batch, c)
		keys[c.Key] = true
	}
}

// readLine reads the next line. It returns [io.EOF] for a torn write at the end of the log, and [ErrCorrupt] for any
// other bad line or if the log is shorter than the journal says.
func (r *Reader) readLine() (logLine, error) {
	at := r.offset
	l, n, err := parseLine(r.lines)
	switch {
	case err == io.EOF && at-r.markerBytes < r.covered:
		err = fmt.Errorf("%w: it ends at byte %d, but the journal records %d bytes", ErrCorrupt, at, r.covered)
		r.covered = 0
		return l, err
	case !errors.Is(err, ErrCorrupt):
		r.offset += n
		if l.RolledBack {
			r.markerBytes += n
		}
		return l, err
	}
	corrupt := at < r.covered
	if !corrupt {
		corrupt, err = r.isProvenCorrupt(at, at+n, errors.Is(err, errHole))
		if err != nil {
			return l, err
		}
	}
	if !corrupt {
		return l, io.EOF
	}
	r.offset += n
	if _, err := r.lines.Peek(1); err == io.EOF { // do not report the missing tail separately
		r.covered = 0
	}
	return l, fmt.Errorf("%w: the line at byte %d fails its checksum", ErrCorrupt, at)
}

// parseLine reads and decodes a line, and returns its length in bytes.
func parseLine(lines *bufio.Reader) (l logLine, n int64, err error) {
	line, err := runfile.ReadLine(lines, maxLineBytes)
	n = int64(len(line))
	hole := bytes.IndexByte(line, 0) >= 0     // JSON contains no zero bytes
	for errors.Is(err, runfile.ErrLongLine) { // not a line that a run wrote; skip to its end
		line, err = runfile.ReadLine(lines, maxLineBytes)
		n += int64(len(line))
		line = nil
	}
	if err != nil {
		return l, n, err
	}
	if n == 0 {
		return l, 0, io.EOF
	}
	text, ok := runfile.VerifyLine(line)
	if ok {
		l, ok = decodeLine(text)
	}
	if !ok {
		if hole {
			return l, n, errHole
		}
		return l, n, ErrCorrupt
	}
	return l, n, nil
}

// errHole is [ErrCorrupt] for a line that contains zero bytes.
var errHole = fmt.Errorf("%w: it contains a hole", ErrCorrupt)

// isProvenCorrupt reports whether the lines from offset from on show that the bad line at offset at is not a torn
// write. Any valid line shows that, unless the bad line has a hole: then a later line must state that the bad line had
// been synced.
func (r *Reader) isProvenCorrupt(at, from int64, hole bool) (bool, error) {
	lines := bufio.NewReaderSize(io.NewSectionReader(r.file, from, math.MaxInt64-from), 64<<10)
	for {
		l, _, err := parseLine(lines)
		switch {
		case err == nil && (!hole || l.Synced > at):
			return true, nil
		case err == io.EOF:
			return false, nil
		case err != nil && !errors.Is(err, ErrCorrupt):
			return false, err
		}
	}
}

// Close closes the file.
func (r *Reader) Close() error { return r.file.Close() }
