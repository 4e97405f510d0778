package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"meridian/cluster/audit/auditlog"
)

const (
	// maxBreaks is the number of discontinuities after which the rest of a stream is not read.
	maxBreaks = 2000
	// maxReadAttempts limits how often a stream is read from the start because a running node has removed one of its
	// files.
	maxReadAttempts = 20
)

// streamVerifier holds the state for verifying one stream. readFiles fills it, and finish evaluates it.
type streamVerifier struct {
	*verifier
	chain        *chainDir
	stream       auditlog.Stream
	checkpoints  streamCheckpoints
	requiredLast uint64 // the last record that must be present

	files         []scannedFile
	runs          []recordRun
	corrupt       []corruptRange
	matches       map[*knownCheckpoint]bool // for each checkpoint whose record was found: the hash is equal
	times         map[uint64]time.Time      // times of the records at which the stream may start
	findings      []Finding
	brokenGroups  int // groups with a wrong hash
	lost          []Loss
	reportRecords []ReportRecord

	lastNumber uint64          // number of the previous valid record
	prevHashes []auditlog.Hash // candidates for the hash before the current group; empty if unknown
	groupStart uint64          // first record of the current group; 0 between groups
	torn       recordRange     // the records of an incomplete last write
}

// scannedFile is a file and a summary of its content.
type scannedFile struct {
	auditlog.File
	records   recordRange // its first and last valid record
	firstTime time.Time   // time of its first valid record
}

// recordRun is a sequence of valid records with consecutive numbers.
type recordRun struct {
	recordRange
	path  string // file of the first record
	after uint64 // number of the record that precedes the run in the files
}

// corruptRange is invalid text in place of records.
type corruptRange struct {
	recordRange // the numbers that it should have, according to its neighbours
	kind        Kind
	text        string // for the finding
	path        string
	after       uint64 // number of the preceding valid record
}

// readStream reads all files of one stream. It starts over if a file disappears while it is reading.
func (v *verifier) readStream(ctx context.Context, c *chainDir, kind auditlog.Kind) (*streamVerifier, error) {
	s := auditlog.Stream{Chain: c.name, Kind: kind}
	for n := 1; ; n++ {
		files, err := auditlog.ListFiles(c.dir, kind)
		if err != nil {
			return nil, err
		}
		// If the start of the stream is missing, a running node may have removed it since the first pass.
		if len(files) == 0 || files[0].First > 1 &&
			v.index.streams[s].lastRemovalIn(recordRange{files[0].First - 1, files[0].First - 1}) == nil {
			v.collectNewRemovals(s)
		}
		r := &streamVerifier{
			verifier:    v,
			chain:       c,
			stream:      s,
			checkpoints: v.index.streams[s],
			matches:     map[*knownCheckpoint]bool{},
			times:       map[uint64]time.Time{},
		}
		r.requiredLast = r.lastRequiredRecord()
		if err := r.readFiles(ctx, files, n < maxReadAttempts); !errors.Is(err, fs.ErrNotExist) {
			return r, err
		}
	}
}

// lastRequiredRecord returns the last record that must be present: the highest one that a checkpoint covers. If the
// auditor has a checkpoint of the stream, checkpoints that only other nodes have are ignored, because those nodes'
// directories may have been copied later.
func (r *streamVerifier) lastRequiredRecord() uint64 {
	if r.checkpoints.lastRecord(isFromAuditor) == 0 {
		return r.checkpoints.lastRecord(anyCheckpoint)
	}
	return r.checkpoints.lastRecord(func(m *knownCheckpoint) bool {
		return slices.ContainsFunc(m.sources, func(h checkpointSource) bool {
			return h == auditor || auditlog.NodeOf(h.chain) == auditlog.NodeOf(r.stream.Chain)
		})
	})
}

// readFiles reads the stream's files in order. If canRetry is set, a file that has disappeared is an error; otherwise
// it counts as unreadable.
func (r *streamVerifier) readFiles(ctx context.Context, listed []auditlog.File, canRetry bool) error {
	files := auditlog.DedupFiles(listed)
	for i, f := range files {
		if ctx.Err() != nil || r.hasTooManyBreaks() {
			return ctx.Err()
		}
		text, err := f.Read()
		if canRetry && errors.Is(err, fs.ErrNotExist) {
			return err
		}
		r.files = append(r.files, scannedFile{File: f})
		if err != nil {
			records := recordRange{f.First, max(f.First, r.requiredLast)}
			if i+1 < len(files) {
				records.last = max(f.First+1, files[i+1].First) - 1
			}
			r.corrupt = append(r.corrupt, corruptRange{
				recordRange: records,
				kind:        Unreadable,
				text:        "cannot read the file: " + err.Error(),
				path:        f.Path,
				after:       r.lastNumber,
			})
			r.prevHashes = nil
			r.groupStart = 0
			continue
		}
		if at := slices.Index(listed, f); at > 0 && f.Path == listed[at-1].Path+".zst" {
			r.compareWithCompressed(listed[at-1], text)
		}
		// A node compresses a file only after a sync, so only the files after the last compressed one can be torn.
		unsynced := !slices.ContainsFunc(files[i:], auditlog.File.IsCompressed)
		if unsynced && i > 0 && !files[i-1].IsCompressed() && f.First > r.lastNumber+1 && r.lastNumber >= r.requiredLast {
			r.markTorn() // a power loss kept this file, but lost the end of the previous one
		}
		r.readRecords(&r.files[i], text, unsynced)
	}
	return nil
}

func (r *streamVerifier) hasTooManyBreaks() bool {
	return len(r.runs)+len(r.corrupt)+r.brokenGroups > maxBreaks
}

// compareWithCompressed checks that an uncompressed file is a prefix of its compressed copy. It may be shorter, because
// it may have been copied before it was full.
func (r *streamVerifier) compareWithCompressed(f auditlog.File, decompressed []byte) {
	text, err := f.Read()
	if err != nil {
		r.addFault(Unreadable, recordRange{}, f.Path, "cannot read the file: %v", err)
		return
	}
	number := f.First
	for raw := range bytes.Lines(text) {
		var same bool
		decompressed, same = bytes.CutPrefix(decompressed, raw)
		if !same {
			r.addFault(Changed, recordRange{number, number}, f.Path,
				"the content differs from the compressed file of the same name")
			return
		}
		number++
	}
}

// readRecords parses the text of one file, tracks the record numbers, and verifies the group hashes. unsynced says that
// a crash may have torn the file.
func (r *streamVerifier) readRecords(f *scannedFile, text []byte, unsynced bool) {
	recordPrefix := []byte(`{"line":"` + r.stream.Chain + "/")
	var end, group int    // offsets of the end of the record, and of the start of its group
	afterCorrupt := false // the previous record was corrupt
	for start := 0; start < len(text) && !r.hasTooManyBreaks(); start = end {
		end = start + bytes.IndexByte(text[start:], '\n') + 1
		if end == start {
			end = len(text)
		}
		rec, err := auditlog.ParseRecord(text[start:end])
		if err != nil {
			// A record that has lost its line feed runs into the next record.
			if next := bytes.LastIndex(text[start:end], recordPrefix); next > 0 {
				end = start + next
				err = auditlog.ErrTruncated
			}
		}
		raw := text[start:end]
		// A torn write leaves zeros or an unterminated record, and only after the last record that is required.
		isTorn := err != nil && unsynced && r.lastNumber >= r.requiredLast &&
			(bytes.IndexByte(raw, 0) >= 0 || end == len(text) && raw[len(raw)-1] != '\n')
		switch {
		case isTorn:
			r.markTorn()
		case err != nil || rec.Stream != r.stream:
			r.addCorruption(f, afterCorrupt, rec, err)
			afterCorrupt = true
		case r.torn.first > 0 && rec.Number >= r.torn.first:
			r.torn.last = max(r.torn.last, rec.Number)
		default:
			r.trackRecord(f, rec, afterCorrupt)
			if r.groupStart == 0 {
				r.groupStart = rec.Number
				group = start
			}
			afterCorrupt = false
			if rec.HashedBytes > 0 {
				r.verifyGroup(f, rec, text[group:start+rec.HashedBytes])
			} else {
				r.matchCheckpoints(rec.Number)
			}
			r.readEvent(rec)
		}
	}
}

// markTorn ends the stream after its last complete group, as the node would at its next start.
func (r *streamVerifier) markTorn() {
	if r.torn.first == 0 {
		r.torn = recordRange{r.lastNumber + 1, r.lastNumber + 1}
		if r.groupStart > r.requiredLast {
			r.torn.first = r.groupStart
		}
	}
	r.prevHashes = nil
	r.groupStart = 0
}

// addCorruption notes a record that does not parse or, if err is nil, belongs to another stream. Consecutive corrupt
// records form one range.
func (r *streamVerifier) addCorruption(f *scannedFile, extendsPrevious bool, rec auditlog.Record, err error) {
	r.prevHashes = nil
	r.groupStart = 0
	if extendsPrevious {
		r.corrupt[len(r.corrupt)-1].last++
		return
	}
	d := corruptRange{
		recordRange: recordRange{r.lastNumber + 1, r.lastNumber + 1},
		kind:        Changed,
		text:        "modified after it was written",
		path:        f.Path,
		after:       r.lastNumber,
	}
	if f.records.first == 0 {
		d.recordRange = recordRange{f.First, f.First}
	}
	if err == nil {
		d.kind = Foreign
		d.text = "this position holds " + auditlog.RecordID(rec.Stream, rec.Number)
	} else if errors.Is(err, auditlog.ErrTruncated) {
		d.kind = Truncated
		d.text = "the end of the record is missing"
	}
	r.corrupt = append(r.corrupt, d)
}

// trackRecord adds a valid record to the current run, or starts a new run if its number does not follow. At the start
// of a run, the previous hash is known only for record 1 or after a removal.
func (r *streamVerifier) trackRecord(f *scannedFile, rec auditlog.Record, afterCorrupt bool) {
	follows := len(r.runs) > 0 && rec.Number == r.lastNumber+1
	if f.records.first == 0 {
		f.records.first = rec.Number
		f.firstTime = rec.Time
		// Earlier records of the file may be missing too, so number the corrupt text backwards from this record.
		if afterCorrupt {
			if d := &r.corrupt[len(r.corrupt)-1]; rec.Number > d.last+1 {
				d.recordRange = recordRange{rec.Number - d.count(), rec.Number - 1}
			}
		}
		if follows && r.groupStart > 0 {
			r.addFault(Moved, recordRange{r.groupStart, rec.Number}, f.Path,
				"these records were written together, but are split across two files")
			r.prevHashes = nil
			r.groupStart = 0
		}
	}
	startHashes := r.startHashesAfter(rec.Number - 1)
	if follows {
		r.runs[len(r.runs)-1].last = rec.Number
	} else {
		r.runs = append(r.runs, recordRun{recordRange{rec.Number, rec.Number}, f.Path, r.lastNumber})
		r.prevHashes = startHashes
		r.groupStart = 0
	}
	if startHashes != nil {
		r.times[rec.Number] = rec.Time
	}
	r.lastNumber = rec.Number
	f.records.last = rec.Number
}

// startHashesAfter returns the hashes from which the stream may legitimately start after the given record: the zero
// hash for record 0, and otherwise the hashes of the removals that end there.
func (r *streamVerifier) startHashesAfter(number uint64) (hashes []auditlog.Hash) {
	if number == 0 {
		return []auditlog.Hash{{}}
	}
	for _, m := range r.checkpoints[number] {
		if m.removal != nil {
			hashes = append(hashes, m.hash)
		}
	}
	return hashes
}

// verifyGroup checks the hash of the group that rec ends. After a mismatch, the next group may follow from either the
// stored hash or the computed one, because the stored hash itself may be what was modified.
func (r *streamVerifier) verifyGroup(f *scannedFile, rec auditlog.Record, group []byte) {
	valid := len(r.prevHashes) == 0 || slices.ContainsFunc(r.prevHashes, func(h auditlog.Hash) bool {
		return auditlog.GroupHash(h, group) == rec.Hash
	})
	if valid {
		r.prevHashes = append(r.prevHashes[:0], rec.Hash)
	} else {
		r.prevHashes = []auditlog.Hash{rec.Hash, auditlog.GroupHash(r.prevHashes[0], group)}
		r.brokenGroups++
		r.addFault(Changed, recordRange{r.groupStart, rec.Number}, f.Path,
			"the hash of this group does not match its records and the previous hash")
	}
	r.groupStart = 0
	r.matchCheckpoints(rec.Number, r.prevHashes...)
}

// matchCheckpoints notes, for each checkpoint of the given record, whether it has one of the hashes.
func (r *streamVerifier) matchCheckpoints(number uint64, hashes ...auditlog.Hash) {
	for _, m := range r.checkpoints[number] {
		r.matches[m] = r.matches[m] || slices.Contains(hashes, m.hash)
	}
}

// addFault adds a finding that counts as a fault, about the given records of the file at path.
func (r *streamVerifier) addFault(kind Kind, records recordRange, path, format string, args ...any) {
	r.findings = append(r.findings, Finding{
		Kind:   kind,
		Fault:  true,
		Stream: r.stream.String(),
		First:  records.first,
		Last:   records.last,
		File:   path,
		Text:   fmt.Sprintf(format, args...),
	})
}

// addNote adds a finding about the given records that does not count as a fault.
func (r *streamVerifier) addNote(kind Kind, records recordRange, format string, args ...any) {
	r.findings = append(r.findings, Finding{
		Kind:   kind,
		Stream: r.stream.String(),
		First:  records.first,
		Last:   records.last,
		Text:   fmt.Sprintf(format, args...),
	})
}
