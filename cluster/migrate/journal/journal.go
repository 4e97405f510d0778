package journal

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"meridian/cluster/base/disk"
	"meridian/cluster/base/outfile"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/migrate/runfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/durable"
)

// Journal is the on-disk record that makes a run resumable. It is a file of lines:
//
//	CRC-32C of the JSON, 8 hex digits || space || a JSON object || newline
//
// The first line is the [Header], which identifies the run. Each [Checkpoint] states that a number of rows were read
// and that their output is on disk: the output is synced before the checkpoint is written, and the checkpoint is synced
// before the run relies on it. A checkpoint carries the [Delta] since the previous one. A [Start] records that a
// process started or resumed the run, and an [Exposure] that a verification had its data keys in plaintext.
//
// A run that was killed reads the journal, truncates the output to the last checkpoint and resumes there. Later rows
// that had already been moved are moved again, which only gives them different blobs.
//
// Format 2 names each group once and numbers the groups from 0; later lines use the number. A journal that was created
// in format 1 stays in format 1.
//
// A last line with a bad checksum is a torn write and is truncated. A bad checksum on any earlier line is corruption,
// and the journal is rejected.
type Journal struct {
	file    *disk.LockedFile
	size    int64
	version int
	names   groupIndex
}

// Names of the transfer methods, as a [Header] records them. Package remote implements the methods.
const (
	MethodNative    = "native"
	MethodStandard  = "standard"
	MethodPlaintext = "plaintext"
	MethodReEncrypt = "reencrypt" // within one region
)

// Header identifies a run. A journal can be resumed only with a header that is equal except for Version.
type Header struct {
	Version int    `json:"version"` // of the journal's format: 1 or 2
	Method  string `json:"way"`
	From    string `json:"from"` // the source region
	To      string `json:"to"`
	Input   string `json:"input"` // as the user named it
	Output  string `json:"output"`
	// Options holds the other settings that affect the output, such as the mapping, the columns and the shard.
	Options map[string]string `json:"options,omitempty"`
}

// Checkpoint records the progress of a run.
type Checkpoint struct {
	Rows     int64  `json:"rows"` // rows whose output is on disk
	Position        // input position after these rows
	Output   int64  `json:"out"`    // synced size of the output; 0 if there is none
	Counts   Counts `json:"counts"` // of these rows
	Done     bool   `json:"done"`   // the input has no more rows
}

// Counts counts rows by outcome.
type Counts struct {
	Moved  int64 `json:"moved"`
	Kept   int64 `json:"kept"` // already under the target key
	Failed int64 `json:"failed"`
	// Skipped counts rows of keys that the user excluded.
	Skipped int64 `json:"skipped,omitempty"`
	Others  int64 `json:"others,omitempty"` // rows of other shards
}

// InShard returns the number of rows that belong to the run's own shard.
func (c Counts) InShard() int64 { return c.Moved + c.Kept + c.Failed + c.Skipped }

// Failure describes a row that was not moved.
type Failure struct {
	Row    int64  `json:"row"`
	Line   int64  `json:"line,omitempty"`
	ID     string `json:"id,omitempty"`
	Code   string `json:"code"`
	Reason string `json:"reason"`
}

const (
	maxFailureIDBytes     = 256 // longer ids and codes are truncated
	maxFailureReasonBytes = 256
	// MaxPendingFailures is the number of failures that forces a checkpoint. A checkpoint can have one batch more, and
	// in an unordered run also the rows written ahead, so the length of its line is bounded.
	MaxPendingFailures = 5000
	// MaxListed limits the failures that a [History] lists. [EachFailure] visits all of them.
	MaxListed = 10_000
	// maxCheckpoints limits the checkpoints that a History holds.
	maxCheckpoints = 8192
)

// NewFailure describes a failed row, truncating long strings. It adds the row's key if a corrupt record is the cause,
// because the region cannot tell to which key such a record belongs. No other row fails with that code.
func NewFailure(row *rowfile.Row, rowErr *rowfile.RowError) Failure {
	reason := rowErr.Reason
	blob, err := crypto.ParseBlob(row.Blob)
	if err == nil && rowErr.Code == protocol.CodeServiceUnavailableTemporary {
		reason += " The row is under key " + blob.KeyID.String() + "."
	}
	return Failure{
		Row: row.Number, Line: row.Line, ID: truncate(row.ID, maxFailureIDBytes),
		Code: truncate(rowErr.Code, maxFailureIDBytes), Reason: truncate(reason, maxFailureReasonBytes),
	}
}

// RowName identifies a row in the same way as [Failure.RowName]. A failure has only the beginning of a long id, so the
// name of such a row includes its number.
func RowName(number int64, id string) string {
	id = truncate(id, maxFailureIDBytes)
	return Failure{Row: number, ID: id}.RowName()
}

// RowName identifies the row that failed.
func (f Failure) RowName() string {
	if strings.HasSuffix(f.ID, ellipsis) {
		return fmt.Sprint(f.ID, f.Row)
	}
	return f.ID
}

const ellipsis = "…"

// truncate cuts text to at most maxBytes at a character boundary, and appends an ellipsis if it was longer.
func truncate(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	for maxBytes > 0 && !utf8.RuneStart(text[maxBytes]) {
		maxBytes--
	}
	return text[:maxBytes] + ellipsis
}

// entry is one line of the journal. Exactly one of its pointers is set. The other fields accompany a Checkpoint.
type entry struct {
	Header     *Header     `json:"header,omitempty"`
	Start      *Start      `json:"start,omitempty"`
	Checkpoint *Checkpoint `json:"checkpoint,omitempty"`
	Exposure   *Exposure   `json:"opened,omitempty"`
	Delta
	Counted []numberedCounts `json:"counted,omitempty"` // groups that an earlier line has named
}

// countParts returns how many of the entry's pointers are set.
func (e *entry) countParts() (n int) {
	for _, isSet := range [...]bool{e.Header != nil, e.Start != nil, e.Checkpoint != nil, e.Exposure != nil} {
		if isSet {
			n++
		}
	}
	return n
}

const (
	formatVersion = 2
	// maxEntryBytes limits the length of a line.
	maxEntryBytes = 64 << 20
)

var (
	// ErrCorrupt means that a journal has content that no run wrote.
	ErrCorrupt = errors.New("the journal is corrupt")
	// ErrOtherRun means that a journal or undo log belongs to a different run.
	ErrOtherRun = errors.New("the journal belongs to another run")
	// ErrInputChanged means that the input differs from the input that the journal recorded.
	ErrInputChanged = errors.New("the input has changed")
)

// checkpointSample is a bounded list of checkpoints. When it is full it keeps every second checkpoint, then every
// fourth, and so on, and always the last. Thinning only makes it less precise to locate a change in the input.
type checkpointSample struct {
	list   []Checkpoint
	seen   int64
	stride int64
}

func (t *checkpointSample) add(c Checkpoint) {
	t.stride = max(t.stride, 1)
	if t.seen%t.stride != 0 {
		t.list = t.list[:len(t.list)-1] // the previous checkpoint was kept only for being the last
	} else if len(t.list) == maxCheckpoints {
		for i := range maxCheckpoints / 2 {
			t.list[i] = t.list[2*i+1]
		}
		t.list = t.list[:maxCheckpoints/2]
		t.stride *= 2
	}
	t.list = append(t.list, c)
	t.seen++
}

// Create atomically creates a journal with its header, and locks it. It ignores header.Version and writes the current
// format. It returns [os.ErrExist] if the file exists.
func Create(path string, header Header) (*Journal, error) {
	header.Version = formatVersion
	line, err := entry{Header: &header}.encode()
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return nil, errors.Join(err, os.ErrExist)
	}
	if err := outfile.WriteFile(path, line); err != nil {
		return nil, err
	}
	file, err := runfile.OpenLocked(path, os.O_RDWR)
	if err != nil {
		return nil, err
	}
	file.Advertise()
	return &Journal{file: file, size: int64(len(line)), version: header.Version}, nil
}

// Open locks and reads an existing journal, checks that it has the given header, and truncates a torn last line. It
// returns [runfile.ErrInUse], [ErrCorrupt], [ErrOtherRun] with the differences, or an I/O error.
func Open(path string, header Header) (*Journal, History, error) {
	file, err := runfile.OpenLocked(path, os.O_RDWR)
	if err != nil {
		return nil, History{}, err
	}
	file.Advertise()
	found, history, validBytes, err := parse(file, nil)
	if err == nil {
		err = checkSameRun(found, header)
	}
	if err == nil {
		err = file.Truncate(validBytes)
	}
	if err != nil {
		return nil, history, errors.Join(err, file.Close())
	}
	return &Journal{file: file, size: validBytes, version: found.Version, names: history.names}, history, nil
}

// Read reads a journal without locking it. Another process may be writing it, so a torn last line is ignored.
func Read(path string) (Header, History, error) {
	return EachFailure(path, nil)
}

// EachFailure is like [Read] but also calls each, if not nil, for every failure, whereas a History lists only the first
// [MaxListed]. An error from each stops the reading.
func EachFailure(path string, each func(Failure) error) (Header, History, error) {
	file, err := os.Open(path)
	if err != nil {
		return Header{}, History{}, err
	}
	header, history, _, err := parse(file, each)
	return header, history, errors.Join(err, file.Close())
}

// parse reads a journal and returns the total size of its valid lines. It ignores a bad last line as a torn write,
// unless that is the header. If each is not nil, it receives every failure.
func parse(r io.Reader, each func(Failure) error) (header Header, history History, validBytes int64, err error) {
	lines := bufio.NewReader(r)
	var kept checkpointSample
	for first := true; ; first = false {
		line, err := runfile.ReadLine(lines, maxEntryBytes)
		if errors.Is(err, runfile.ErrLongLine) {
			err = fmt.Errorf("%w: it has a line of more than %d bytes", ErrCorrupt, maxEntryBytes)
		}
		if err != nil {
			return header, history, validBytes, err
		}
		var e entry
		if text, ok := runfile.VerifyLine(line); !ok || json.Unmarshal(text, &e) != nil {
			if _, err := lines.Peek(1); err == io.EOF && !first {
				history.Groups = history.groups.list()
				return header, history, validBytes, nil // end of file, or a torn last line
			}
			if first {
				return header, history, validBytes, fmt.Errorf(
					"%w, or the file is not a journal: its first line fails its checksum", ErrCorrupt,
				)
			}
			return header, history, validBytes, fmt.Errorf(
				"%w: the line at byte %d fails its checksum", ErrCorrupt, validBytes,
			)
		}
		switch last := history.Last(); {
		case first != (e.Header != nil) || e.countParts() != 1:
			return header, history, validBytes, fmt.Errorf(
				"%w: unexpected line at byte %d", ErrCorrupt, validBytes,
			)
		case first:
			history.Begun = true
			header = *e.Header
			if header.Version < 1 || header.Version > formatVersion {
				return header, history, validBytes, fmt.Errorf(
					"the journal has format %d, but this version of Meridian reads only formats 1 to %d",
					header.Version,
					formatVersion,
				)
			}
		case e.Exposure != nil:
			history.Exposures.add(*e.Exposure)
		case e.Start != nil && !last.Done:
			history.Starts = append(history.Starts, *e.Start)
		case e.Start != nil || last.Done ||
			e.Checkpoint.Rows < last.Rows || e.Checkpoint.Input < last.Input || e.Checkpoint.Output < last.Output:
			return header, history, validBytes, fmt.Errorf(
				"%w: the line at byte %d is out of order", ErrCorrupt, validBytes,
			)
		case header.Version > 1 && !history.names.expand(&e):
			return header, history, validBytes, fmt.Errorf(
				"%w: the line at byte %d refers to an undefined group", ErrCorrupt, validBytes,
			)
		default:
			kept.add(*e.Checkpoint)
			history.Checkpoints = kept.list
			history.add(e.Delta)
			for _, f := range e.Failures {
				if each == nil {
					break
				}
				if err := each(f); err != nil {
					return header, history, validBytes, err
				}
			}
		}
		validBytes += int64(len(line))
	}
}

// checkSameRun returns [ErrOtherRun] with a list of the differences if the two headers differ. It ignores Version, and
// treats a missing option as empty.
func checkSameRun(found, want Header) error {
	differs := func(setting, recorded, current string) error {
		if recorded == current {
			return nil
		}
		return fmt.Errorf("%s was %q but is now %q", setting, recorded, current)
	}
	errs := []error{
		differs("migration method", found.Method, want.Method), differs("source region", found.From, want.From),
		differs("destination region", found.To, want.To),
		differs("input", found.Input, want.Input), differs("output", found.Output, want.Output),
	}
	for name, current := range want.Options {
		errs = append(errs, differs(name, found.Options[name], current))
	}
	for name, recorded := range found.Options {
		if _, ok := want.Options[name]; !ok {
			errs = append(errs, differs(name, recorded, ""))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("%w: %s", ErrOtherRun, strings.ReplaceAll(err.Error(), "\n", ", "))
	}
	return nil
}

// Start durably records that a process has started or resumed the run.
func (j *Journal) Start(s Start) error { return j.append(entry{Start: &s}) }

// Checkpoint durably records the run's progress. The caller must sync the output first.
func (j *Journal) Checkpoint(c Checkpoint, delta Delta) error {
	e := entry{Checkpoint: &c, Delta: delta}
	if j.version > 1 {
		j.names.compact(&e)
	}
	return j.append(e)
}

// encode returns the entry as a checksummed line.
func (e entry) encode() ([]byte, error) {
	text, err := json.Marshal(e)
	if err != nil {
		return nil, err
	}
	line := runfile.AppendLine(nil, text)
	if len(line) > maxEntryBytes {
		return nil, fmt.Errorf("a journal line of %d bytes exceeds the limit of %d", len(line), maxEntryBytes)
	}
	return line, nil
}

// append writes a line and syncs it.
func (j *Journal) append(e entry) error {
	line, err := e.encode()
	if err != nil {
		return err
	}
	if _, err := j.file.WriteAt(line, j.size); err != nil {
		return err
	}
	if err := durable.Sync(j.file.File); err != nil {
		return err
	}
	j.size += int64(len(line))
	return nil
}

// Close closes the file, which releases its lock.
func (j *Journal) Close() error { return j.file.Close() }

// Position is a position in the input. It is part of a [Checkpoint].
type Position struct {
	Input  int64  `json:"in"`                  // bytes consumed; 0 if the input is not a byte stream
	Digest string `json:"in_sha256,omitempty"` // hex SHA-256 of these bytes
	Key    string `json:"key,omitempty"`       // the last row's key (table) or file name (directory)
}

// Now returns the current time as journals store it: in UTC, truncated to milliseconds.
func Now() time.Time { return time.Now().UTC().Truncate(time.Millisecond) }

// MaxReported limits the failures that a plan, a verification or a rollback lists.
const MaxReported = 10_000
