package undo

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"unicode/utf8"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate/journal"
	"meridian/cluster/migrate/runfile"
	"meridian/store/durable"
)

// Log records the blobs that a run replaces in place, in a table or a directory, so that a rollback can restore them.
// The old blobs can be decrypted for as long as their keys exist. The log is an append-only file next to the journal:
//
//	CRC-32C of the JSON, 8 hex digits || space || a JSON object || newline
//
// The first line is the [Header]. Each [Change] is synced before its new blob is written anywhere else, so every
// applied change is in the log. The reverse does not hold: a logged change may never have been applied, because the run
// was killed or another writer came first, and a key may appear twice.
//
// Lines are synced in groups, and each line states how many bytes were synced before its group. A line with a bad
// checksum is a torn write if the journal does not cover it, no later line states that it was synced, and either no
// valid line follows it or it has a hole of zeros, as a power loss leaves in an unsynced group. Otherwise it is
// corrupt.
type Log struct {
	file    *disk.LockedFile
	pending []byte // not written yet
	synced  int64  // size of the synced part of the file
}

// Header identifies the run that an undo log belongs to.
type Header struct {
	Version int    `json:"version"` // of the format: 1
	Input   string `json:"input"`   // as the journal's header names it
}

// Change records that a row's blob was replaced.
type Change struct {
	Row    int64  `json:"row"` // row number in the run
	Key    string `json:"key"` // the table row's key or the file's name; must be UTF-8
	Before []byte `json:"before"`
	After  []byte `json:"after"`
	// Text is true if Before and After are the literal text of a column that was not a blob in standard Base64.
	Text bool `json:"text,omitempty"`
	// Withdrawn marks an entry without blobs. It says that the run did not apply the earlier changes of this key, and
	// does not count the row as moved, although the journal lists no failure for it.
	Withdrawn bool `json:"withdrawn,omitempty"`
}

// Reversed returns the change that undoes c.
func (c Change) Reversed() Change {
	c.Before, c.After = c.After, c.Before
	return c
}

// logLine is one line of the log: a header, a change, or a rollback marker.
type logLine struct {
	Synced int64   `json:"synced"` // bytes of the file that were synced before this line's group
	Undo   *Header `json:"undo,omitempty"`
	*Change
	RolledBack bool `json:"rolled_back,omitempty"`
	// Left is set in the marker that ends a rollback. It is the number of rows that were not restored.
	Left *int64 `json:"left,omitempty"`
}

const (
	formatVersion = 1
	// maxLineBytes limits the length of a line.
	maxLineBytes = 1 << 20
)

var (
	// ErrCorrupt means that an undo log has content that no run wrote.
	ErrCorrupt = errors.New("the undo file is corrupt")
	// ErrRolledBack means that a run cannot be resumed because a rollback has started.
	ErrRolledBack = errors.New(
		"this run was rolled back; to move the rows again, start a new run with another journal or with --restart",
	)
)

// File locates a run's undo log and holds the journal's facts about it.
type File struct {
	Path    string
	Input   string // as the journal's header names it
	Covered int64  // bytes that the last checkpoint covers
	Journal string // path of the journal, which lists the rows that failed; optional

	redo *redoPlan // set by Reversed
}

// FileOf locates the undo log that belongs to a journal. It does not check that the file exists.
func FileOf(journalPath string, run journal.Header, h journal.History) File {
	return File{Path: Path(journalPath), Input: run.Input, Covered: h.Last().Output, Journal: journalPath}
}

// check returns an error if the header belongs to a different run.
func (f File) check(h Header) error {
	if h.Input == f.Input {
		return nil
	}
	return fmt.Errorf("%w: %s belongs to a run over %q, not %q", journal.ErrOtherRun, f.Path, h.Input, f.Input)
}

// IsLog reports whether content is the start of an undo log.
func IsLog(content []byte) bool {
	const checksumDigits = 8
	return len(content) > checksumDigits && bytes.HasPrefix(content[checksumDigits:], []byte(` {"synced":0,"undo":`))
}

// Path returns the path of the undo log for a journal.
func Path(journalPath string) string { return journalPath + ".undo" }

// Create starts an undo log. The file must not exist, unless it holds no change yet because its run was killed before
// creating a journal. Create returns [os.ErrExist], [runfile.ErrInUse] or an I/O error.
func Create(path, input string) (*Log, error) {
	path, err := outfile.StoredPath(path)
	if err != nil {
		return nil, err
	}
	file, err := runfile.OpenLocked(path, os.O_RDWR|os.O_CREATE)
	if err != nil {
		return nil, err
	}
	u := &Log{file: file}
	if err := u.writeHeader(path, input); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return u, nil
}

// writeHeader writes the first line. It accepts an existing prefix of that line, left by a run that was killed.
func (u *Log) writeHeader(path, input string) error {
	if err := u.append(logLine{Undo: &Header{Version: formatVersion, Input: input}}); err != nil {
		return err
	}
	found, err := io.ReadAll(io.LimitReader(u.file, int64(len(u.pending))+1))
	if err != nil {
		return err
	}
	if !bytes.HasPrefix(u.pending, found) {
		return fmt.Errorf(
			"%s: %w, and no journal shows that a run wrote it; it may hold the only copy of the old ciphertexts, so "+
				"choose another --journal or move the file elsewhere",
			path, os.ErrExist,
		)
	}
	return errors.Join(u.Sync(), durable.SyncDir(filepath.Dir(path)))
}

// Open locks an undo log to resume a run, and truncates a torn write at its end. covered is the size of the log at the
// journal's last checkpoint; the changes before that offset are not checked again. Open returns [runfile.ErrInUse],
// [ErrCorrupt], [journal.ErrOtherRun], [ErrRolledBack] or an I/O error.
func Open(path, input string, covered int64) (*Log, error) {
	file, err := runfile.OpenLocked(path, os.O_RDWR)
	if err != nil {
		return nil, fmt.Errorf("opening the run's undo file: %w", err)
	}
	u := &Log{file: file}
	if err := u.resume(path, input, covered); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return u, nil
}

// resume checks the header and truncates the log after its last complete line. It returns [ErrRolledBack] if a rollback
// has started.
func (u *Log) resume(path, input string, covered int64) error {
	r := newReader(u.file.File)
	header, err := r.readHeader()
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := (File{Path: path, Input: input}).check(header); err != nil {
		return err
	}
	if covered > r.offset { // the covered part was synced, so it need not be read again
		if err := r.seek(covered); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	corrupt, err := u.truncateTornTail(r)
	switch err := errors.Join(err, corrupt); {
	case err != nil:
		return fmt.Errorf("%s: %w", path, err)
	case r.status.Begun:
		return ErrRolledBack
	}
	return nil
}

// truncateTornTail reads to the end of the log and truncates a torn write. It keeps corrupt lines and returns the first
// such error separately.
func (u *Log) truncateTornTail(r *Reader) (corrupt, err error) {
	for err != io.EOF {
		_, err = r.Next()
		switch {
		case errors.Is(err, ErrCorrupt):
			corrupt = cmp.Or(corrupt, err)
		case err != nil && err != io.EOF:
			return corrupt, err
		}
	}
	u.synced = r.offset
	return corrupt, u.file.Truncate(u.synced)
}

// openForRollback locks an undo log to append a rollback marker, and truncates a torn write at its end. Corrupt lines
// after the header are tolerated and kept.
func openForRollback(f File) (*Log, error) {
	file, err := runfile.OpenLocked(f.Path, os.O_RDWR)
	if err != nil {
		return nil, err
	}
	u := &Log{file: file}
	r := newReader(file.File)
	r.covered = f.Covered
	_, err = r.readHeader()
	if err == nil {
		err = r.skipTo(f.Covered)
	}
	if err == nil {
		_, err = u.truncateTornTail(r)
	}
	if err == nil {
		err = u.terminateLastLine()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", f.Path, err), file.Close())
	}
	return u, nil
}

// terminateLastLine buffers a newline if the last line lacks one, so that the next line is not joined to it.
func (u *Log) terminateLastLine() error {
	last := make([]byte, 1)
	if _, err := u.file.ReadAt(last, u.synced-1); err != nil { // the header makes the file non-empty
		return err
	}
	if last[0] != '\n' {
		u.pending = append(u.pending, '\n')
	}
	return nil
}

// Append buffers changes until the next Sync. It rejects a change whose key is not UTF-8 or whose line would exceed 1
// MiB; the changes before that one stay buffered.
func (u *Log) Append(changes ...Change) error {
	for i := range changes {
		if err := u.append(logLine{Change: &changes[i]}); err != nil {
			return err
		}
	}
	return nil
}

// Withdraw buffers an entry that withdraws the changes of a row. See [Change.Withdrawn].
func (u *Log) Withdraw(row int64, key string) error {
	return u.Append(Change{Row: row, Key: key, Withdrawn: true})
}

// MarkRollbackStarted durably records that a rollback has started.
func (u *Log) MarkRollbackStarted() error { return u.appendAndSync(logLine{RolledBack: true}) }

// MarkRollbackEnded durably records that a rollback has processed all changes, and how many rows it did not restore.
func (u *Log) MarkRollbackEnded(left int64) error {
	return u.appendAndSync(logLine{RolledBack: true, Left: &left})
}

func (u *Log) appendAndSync(l logLine) error {
	if err := u.append(l); err != nil {
		return err
	}
	return u.Sync()
}

// append encodes l and adds it to the pending bytes, without writing to the file. It rejects a key that is not UTF-8
// and a line longer than maxLineBytes.
func (u *Log) append(l logLine) error {
	if l.Change != nil && !utf8.ValidString(l.Change.Key) {
		return fmt.Errorf("the key of row %d is not UTF-8", l.Change.Row)
	}
	l.Synced = u.synced
	text, err := json.Marshal(l)
	if err != nil {
		return err
	}
	from := len(u.pending)
	u.pending = runfile.AppendLine(u.pending, text)
	if n := len(u.pending) - from; n > maxLineBytes {
		u.pending = u.pending[:from]
		return fmt.Errorf("a change of %d bytes exceeds the limit of %d", n, maxLineBytes)
	}
	return nil
}

// Sync writes and syncs the buffered lines. After an error the log must not be used again.
func (u *Log) Sync() error {
	if len(u.pending) == 0 {
		return nil
	}
	if _, err := u.file.WriteAt(u.pending, u.synced); err != nil {
		return err
	}
	if err := durable.Sync(u.file.File); err != nil {
		return err
	}
	u.synced += int64(len(u.pending))
	u.pending = u.pending[:0]
	return nil
}

// Size returns the number of bytes that are synced.
func (u *Log) Size() int64 { return u.synced }

// Close closes the file and discards lines that were not synced.
func (u *Log) Close() error { return u.file.Close() }
