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

// MaxFindings is how many a result lists.
const MaxFindings = 200

// Result is the verdict on some folders.
type Result struct {
	Key        string    `json:"key"`        // that signs the checkpoints; empty: there are none
	Checkpoint bool      `json:"checkpoint"` // it is the auditor's; else only the trail's own word
	Streams    []Stream  `json:"streams"`
	Trimmed    bool      `json:"trimmed"` // changes were removed
	Faults     int       `json:"faults"`
	Findings   []Finding `json:"findings"` // the faults first
	Omitted    int       `json:"omitted"`  // findings beyond MaxFindings
	Records    []Record  `json:"records,omitempty"`
}

// Stream is what was found of one. Its figures are numbers of lines, and 0 where there is none.
type Stream struct {
	Name    string    `json:"name"` // CHAIN/KIND
	Folder  string    `json:"folder"`
	First   uint64    `json:"first"` // behind what was removed
	Last    uint64    `json:"last"`
	Lines   uint64    `json:"lines"`          // from the one to the other
	Since   time.Time `json:"since,omitzero"` // of the first
	Covered uint64    `json:"covered"`        // the last that a checkpoint has the hash of
	Proved  uint64    `json:"proved"`         // the last that the auditor's has the hash of, with no fault up to there
	Faults  int       `json:"faults"`
	Removed *Removal  `json:"removed,omitempty"`
	Lost    []Loss    `json:"lost,omitempty"`
}

// Uncovered is how many last lines no checkpoint covers.
func (s *Stream) Uncovered() uint64 { return min(s.Last-min(s.Covered, s.Last), s.Lines) }

// Removal is the signed word that the first lines of a stream are gone.
type Removal struct {
	Last  uint64    `json:"last"`
	Until time.Time `json:"until"` // of that line
	Time  time.Time `json:"time"`
	Why   string    `json:"why"`
}

// Loss is what a node has found at its start. The numbers of lines that are lost were given to others.
type Loss struct {
	Cause string    `json:"cause"` // trail.LostPower or trail.LostTorn
	After uint64    `json:"after"` // the last line that was whole
	Seen  uint64    `json:"seen"`  // the last of which something was left
	Since time.Time `json:"since"` // of line After
	Until time.Time `json:"until"` // the start
}

// Record is a line that says that a report was recorded.
type Record struct {
	Digest  string    `json:"digest"`
	Line    string    `json:"line"`
	Time    time.Time `json:"time"`
	Who     string    `json:"who"`
	Covered bool      `json:"covered"` // by a checkpoint, in a stream without a fault
	Proved  bool      `json:"proved"`  // by the auditor's

	number uint64
}

// Finding is a fault, or a note.
type Finding struct {
	Kind   Kind   `json:"kind"`
	Fault  bool   `json:"fault"`
	Stream string `json:"stream,omitempty"`
	First  uint64 `json:"first,omitempty"`
	Last   uint64 `json:"last,omitempty"`
	File   string `json:"file,omitempty"`
	Text   string `json:"text"` // fit for a terminal
}

// Kind is what was found.
type Kind string

// Faults.
const (
	Changed     Kind = "changed"     // a line; or one of a group, if its sum was made anew
	Cut         Kind = "cut"         // a line
	Inserted    Kind = "inserted"    // text behind the line First
	Moved       Kind = "moved"       // lines
	Repeated    Kind = "repeated"    // lines
	Missing     Kind = "missing"     // lines, files or a chain
	Foreign     Kind = "foreign"     // lines of another stream
	Renamed     Kind = "renamed"     // a file
	Unreadable  Kind = "unreadable"  // a file
	Rehashed    Kind = "rehashed"    // between the checkpoints of the lines First-1 and Last
	OtherKey    Kind = "other_key"   // has signed checkpoints
	Checkpoints Kind = "checkpoints" // the file, or one in a line
	Disorder    Kind = "disorder"    // too much of it to go on
	Unproved    Kind = "unproved"    // the auditor's checkpoint is of lines that were removed; a fault only for changes
)

// Notes.
const (
	Removed  Kind = "removed"  // by a signed removal; a fault for changes that went for another reason than their age
	Leftover Kind = "leftover" // lines that were removed and are there, but lead to no others
	Torn     Kind = "torn"     // the last write
	Lost     Kind = "lost"     // see Loss
	Resumed  Kind = "resumed"  // after an error of the disk
	Began    Kind = "began"    // a chain, since the one before was damaged or had gone back
	Later    Kind = "later"    // lines that were written after their folder was copied
	Absent   Kind = "absent"   // a chain that was not given
	Stray    Kind = "stray"    // a file that is none of a trail
)

// String is the finding in one line.
func (f Finding) String() string {
	where := f.Stream
	if f.First > 0 {
		where += " " + span{f.First, f.Last}.String()
	}
	if f.File != "" && where == "" {
		where = printable(f.File)
	} else if f.File != "" {
		where += " (" + printable(f.File[strings.LastIndexByte(f.File, '/')+1:]) + ")"
	}
	return fmt.Sprintf("%s: %s: %s", f.Kind, where, f.Text)
}

func (f *Finding) has(line uint64) bool { return f.First <= line && line <= f.Last }

// add counts findings, and lists those that there is room for.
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
		} else if f.Kind == Removed || f.Kind == Unproved { // no flood of other notes may hide them
			at = min(r.Faults, at)
		}
		r.Findings = slices.Insert(r.Findings, at, f)
		if len(r.Findings) > MaxFindings {
			r.Findings = r.Findings[:MaxFindings]
			r.Omitted++
		}
	}
}

// printable escapes a text with something in it that a terminal would act on.
func printable(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) || r == unicode.ReplacementChar }) {
		return text
	}
	quoted := strconv.Quote(text)
	return quoted[1 : len(quoted)-1]
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
