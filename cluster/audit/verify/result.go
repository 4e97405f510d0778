package verify

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"meridian/cluster/audit/auditlog"
)

// MaxFindings is the maximum number of findings that a [Result] lists.
const MaxFindings = 200

// Result is the outcome of a verification. The logs are intact if Faults is zero.
type Result struct {
	Key        string         `json:"key"`        // the checkpoints' public key; empty if there are none
	Checkpoint bool           `json:"checkpoint"` // the auditor gave checkpoints; otherwise the logs vouch for themselves
	Streams    []StreamResult `json:"streams"`
	Trimmed    bool           `json:"trimmed"` // some changes were removed
	Faults     int            `json:"faults"`
	Findings   []Finding      `json:"findings"` // faults first
	Omitted    int            `json:"omitted"`  // number of findings beyond MaxFindings
	Records    []ReportRecord `json:"records,omitempty"`
}

// StreamResult summarizes one stream. First, Last, Covered and Proved are record numbers, or 0 if there is no such
// record.
type StreamResult struct {
	Name    string    `json:"name"` // CHAIN/KIND
	Dir     string    `json:"folder"`
	First   uint64    `json:"first"` // the first record after any removal
	Last    uint64    `json:"last"`
	Records uint64    `json:"lines"`          // number of records from First to Last
	Since   time.Time `json:"since,omitzero"` // time of record First
	Covered uint64    `json:"covered"`        // the last record that matches a checkpoint
	Proved  uint64    `json:"proved"`         // the last to match the auditor's checkpoint, with no fault before it
	Faults  int       `json:"faults"`
	Removed *Removal  `json:"removed,omitempty"`
	Lost    []Loss    `json:"lost,omitempty"`
}

// Uncovered returns the number of records at the end of the stream that no checkpoint covers.
func (s *StreamResult) Uncovered() uint64 { return min(s.Last-min(s.Covered, s.Last), s.Records) }

// Removal is a signed statement that a stream's records up to Last were deleted.
type Removal struct {
	Last  uint64    `json:"last"`
	Until time.Time `json:"until"` // time of record Last
	Time  time.Time `json:"time"`  // when the removal was signed
	Why   string    `json:"why"`
}

// Loss is a node's report, at startup, that unsynced records may have been lost. Their numbers were reused for later
// records.
type Loss struct {
	Cause string    `json:"cause"` // auditlog.LostPower or auditlog.LostTorn
	After uint64    `json:"after"` // the last intact record
	Seen  uint64    `json:"seen"`  // the highest record of which a remnant was found
	Since time.Time `json:"since"` // time of record After
	Until time.Time `json:"until"` // time of the startup
}

// ReportRecord is the audit record of a successful RecordReport request, which logs a report's digest.
type ReportRecord struct {
	Digest   string    `json:"digest"`
	RecordID string    `json:"line"` // the record's id
	Time     time.Time `json:"time"`
	Who      string    `json:"who"`
	Covered  bool      `json:"covered"` // a checkpoint covers it, and its stream has no fault
	Proved   bool      `json:"proved"`  // the same, with the auditor's checkpoint

	number uint64
}

// Finding is a fault, which fails the verification, or a note, which does not. First and Last are the records that it
// concerns.
type Finding struct {
	Kind   Kind   `json:"kind"`
	Fault  bool   `json:"fault"`
	Stream string `json:"stream,omitempty"`
	First  uint64 `json:"first,omitempty"`
	Last   uint64 `json:"last,omitempty"`
	File   string `json:"file,omitempty"`
	Text   string `json:"text"` // safe to print on a terminal
}

// Kind classifies a [Finding].
type Kind string

// Kinds of faults.
const (
	Changed     Kind = "changed"     // a record was modified, or a group does not match its hash
	Truncated   Kind = "cut"         // a record is truncated
	Inserted    Kind = "inserted"    // text was inserted after record First
	Moved       Kind = "moved"       // records are out of order
	Repeated    Kind = "repeated"    // records appear twice
	Missing     Kind = "missing"     // records, files or a chain are missing
	Foreign     Kind = "foreign"     // records belong to another stream
	Renamed     Kind = "renamed"     // a file's name does not match its content
	Unreadable  Kind = "unreadable"  // a file cannot be read
	Rehashed    Kind = "rehashed"    // hashes were recomputed between the checkpoints at First-1 and Last
	OtherKey    Kind = "other_key"   // checkpoints are signed by another key
	Checkpoints Kind = "checkpoints" // the CHECKPOINTS file or a logged checkpoint is invalid
	Disorder    Kind = "disorder"    // the stream has too many breaks to be read further
	Unproved    Kind = "unproved"    // the auditor's checkpoint covers only removed records; a note for uses
)

// Kinds of notes.
const (
	Removed     Kind = "removed"  // a signed removal; a fault if changes were removed for a reason other than age
	Leftover    Kind = "leftover" // removed records that are still present, but cannot be verified
	Torn        Kind = "torn"     // the last write is incomplete
	Lost        Kind = "lost"     // see Loss
	Resumed     Kind = "resumed"  // writing resumed after a disk error
	Began       Kind = "began"    // a new chain replaced one that was, for example, corrupt or rolled back
	Later       Kind = "later"    // records were written after the directory was copied
	Absent      Kind = "absent"   // a known chain is not in the given directories
	UnknownFile Kind = "stray"    // a file is not part of an audit log
)

// String formats the finding as one line.
func (f Finding) String() string {
	where := f.Stream
	if f.First > 0 {
		where += " " + recordRange{f.First, f.Last}.String()
	}
	if f.File != "" && where == "" {
		where = printable(f.File)
	} else if f.File != "" {
		where += " (" + printable(f.File[strings.LastIndexByte(f.File, '/')+1:]) + ")"
	}
	return fmt.Sprintf("%s: %s: %s", f.Kind, where, f.Text)
}

func (f *Finding) covers(number uint64) bool { return f.First <= number && number <= f.Last }

// add counts the findings and inserts them by importance: faults, then notes about removals, then other notes. The
// least important are dropped beyond MaxFindings. It also escapes their texts, and sets Trimmed if changes were
// removed.
func (r *Result) add(findings ...Finding) {
	for _, f := range findings {
		f.Text = printable(f.Text)
		at := len(r.Findings)
		if f.Kind == Removed && strings.HasSuffix(f.Stream, "/"+string(auditlog.Changes)) {
			r.Trimmed = true
		}
		if f.Fault {
			at = min(r.Faults, at)
			r.Faults++
		} else if f.Kind == Removed || f.Kind == Unproved { // other notes must not crowd these out
			at = min(r.Faults, at)
		}
		r.Findings = slices.Insert(r.Findings, at, f)
		if len(r.Findings) > MaxFindings {
			r.Findings = r.Findings[:MaxFindings]
			r.Omitted++
		}
	}
}

// printable escapes text if it contains characters that a terminal would interpret.
func printable(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }) {
		return text
	}
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

func formatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
