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
	// maxDisorder is after how many breaks a stream is not read any further.
	maxDisorder = 2000
	// maxReadings is how often a stream is begun anew because its node has removed a file meanwhile.
	maxReadings = 20
)

// reading follows the lines of one stream.
type reading struct {
	*verifier
	chain  *chain
	stream auditlog.Stream
	marks  marks
	due    uint64 // the last line that has to be there

	files    []file
	runs     []run
	damage   []damage
	matches  map[*mark]bool // of those whose lines were found
	times    map[uint64]time.Time
	findings []Finding
	broken   int // groups
	lost     []Loss
	records  []Record

	last   uint64          // the number of the line before
	before []auditlog.Hash // what the hash before the open group may be; none: unknown
	open   uint64          // the first line of that group; 0: there is none
	torn   span            // of the last write, if that is not whole
}

// file is one with what was found in it.
type file struct {
	auditlog.File
	holds span      // its first and its last sound line
	time  time.Time // of the first
}

// run is sound lines that follow one another by their numbers.
type run struct {
	span
	path  string // of the first
	after uint64 // the line that stands before it
}

// damage is text where lines should be.
type damage struct {
	span  // that it would have by its neighbours
	kind  Kind
	text  string
	path  string
	after uint64
}

func (v *verifier) read(ctx context.Context, c *chain, kind auditlog.Kind) (*reading, error) {
	s := auditlog.Stream{Chain: c.name, Kind: kind}
	for n := 1; ; n++ {
		files, err := auditlog.Files(c.dir, kind)
		if err != nil {
			return nil, err
		}
		if len(files) == 0 || files[0].First > 1 && v.signed.streams[s].removalIn(span{files[0].First - 1, files[0].First - 1}) == nil {
			v.gatherRemovals(s)
		}
		r := &reading{verifier: v, chain: c, stream: s, marks: v.signed.streams[s], matches: map[*mark]bool{}, times: map[uint64]time.Time{}}
		r.due = r.lastDue()
		if err := r.readFiles(ctx, files, n < maxReadings); !errors.Is(err, fs.ErrNotExist) {
			return r, err
		}
	}
}

// lastDue leaves out what only other nodes know of, if the auditor says how far the stream went: folders are copied one after the other.
func (r *reading) lastDue() uint64 {
	if r.marks.last(auditors) == 0 {
		return r.marks.last(anyMark)
	}
	return r.marks.last(func(m *mark) bool {
		return slices.ContainsFunc(m.holders, func(h holder) bool {
			return h == auditor || auditlog.NodeOf(h.chain) == auditlog.NodeOf(r.stream.Chain)
		})
	})
}

func (r *reading) readFiles(ctx context.Context, listed []auditlog.File, again bool) error {
	files := auditlog.Distinct(listed)
	for i, f := range files {
		if ctx.Err() != nil || r.disordered() {
			return ctx.Err()
		}
		text, err := f.Read()
		if again && errors.Is(err, fs.ErrNotExist) {
			return err
		}
		r.files = append(r.files, file{File: f})
		if err != nil {
			lines := span{f.First, max(f.First, r.due)}
			if i+1 < len(files) {
				lines.last = max(f.First+1, files[i+1].First) - 1
			}
			r.damage = append(r.damage, damage{lines, Unreadable, "the file can't be read: " + err.Error(), f.Path, r.last})
			r.before = nil
			r.open = 0
			continue
		}
		if at := slices.Index(listed, f); at > 0 && f.Path == listed[at-1].Path+".zst" {
			r.compareCopy(listed[at-1], text)
		}
		unsynced := !slices.ContainsFunc(files[i:], auditlog.File.Packed)
		if unsynced && i > 0 && !files[i-1].Packed() && f.First > r.last+1 && r.last >= r.due {
			r.tear() // the name of a file has outlasted the end of the one before
		}
		r.readLines(&r.files[i], text, unsynced)
	}
	return nil
}

func (r *reading) disordered() bool { return len(r.runs)+len(r.damage)+r.broken > maxDisorder }

// compareCopy judges a file that is there packed as well. It may have been copied before it was full.
func (r *reading) compareCopy(f auditlog.File, packed []byte) {
	text, err := f.Read()
	if err != nil {
		r.fault(Unreadable, span{}, f.Path, "the file can't be read: %v", err)
		return
	}
	number := f.First
	for raw := range bytes.Lines(text) {
		var same bool
		packed, same = bytes.CutPrefix(packed, raw)
		if !same {
			r.fault(Changed, span{number, number}, f.Path, "it is not as in the packed file of the same name")
			return
		}
		number++
	}
}

func (r *reading) readLines(f *file, text []byte, unsynced bool) {
	opening := []byte(`{"line":"` + r.stream.Chain + "/")
	var end, group int // of the line, and where the open group begins
	damaged := false   // the line before
	for at := 0; at < len(text) && !r.disordered(); at = end {
		end = at + bytes.IndexByte(text[at:], '\n') + 1
		if end == at {
			end = len(text)
		}
		l, err := auditlog.ParseLine(text[at:end])
		if err != nil {
			if next := bytes.LastIndex(text[at:end], opening); next > 0 { // it has lost its line feed
				end = at + next
				err = auditlog.ErrTruncated
			}
		}
		switch raw := text[at:end]; {
		case err != nil && unsynced && r.last >= r.due && (bytes.IndexByte(raw, 0) >= 0 || end == len(text) && raw[len(raw)-1] != '\n'):
			r.tear()
		case err != nil || l.Stream != r.stream:
			r.noteDamage(f, damaged, l, err)
			damaged = true
		case r.torn.first > 0 && l.Number >= r.torn.first:
			r.torn.last = max(r.torn.last, l.Number)
		default:
			r.place(f, l, damaged)
			if r.open == 0 {
				r.open = l.Number
				group = at
			}
			damaged = false
			if l.HashedBytes > 0 {
				r.endGroup(f, l, text[group:at+l.HashedBytes])
			} else {
				r.compare(l.Number)
			}
			r.readEvent(l)
		}
	}
}

// tear has the stream end with its last whole group, as its node would.
func (r *reading) tear() {
	if r.torn.first == 0 {
		r.torn = span{r.last + 1, r.last + 1}
		if r.open > r.due {
			r.torn.first = r.open
		}
	}
	r.before = nil
	r.open = 0
}

func (r *reading) noteDamage(f *file, goesOn bool, l auditlog.Line, err error) {
	r.before = nil
	r.open = 0
	if goesOn {
		r.damage[len(r.damage)-1].last++
		return
	}
	d := damage{span{r.last + 1, r.last + 1}, Changed, "not as it was written", f.Path, r.last}
	if f.holds.first == 0 {
		d.span = span{f.First, f.First}
	}
	if err == nil {
		d.kind, d.text = Foreign, "there stands "+auditlog.ID(l.Stream, l.Number)
	} else if errors.Is(err, auditlog.ErrTruncated) {
		d.kind = Cut
		d.text = "its end is missing"
	}
	r.damage = append(r.damage, d)
}

// place notes where a sound line stands, and what is known of the hash before it.
func (r *reading) place(f *file, l auditlog.Line, afterDamage bool) {
	follows := len(r.runs) > 0 && l.Number == r.last+1
	if f.holds.first == 0 {
		f.holds.first = l.Number
		f.time = l.Time
		if afterDamage { // more may be gone of the file's beginning
			if d := &r.damage[len(r.damage)-1]; l.Number > d.last+1 {
				d.span = span{l.Number - d.count(), l.Number - 1}
			}
		}
		if follows && r.open > 0 {
			r.fault(Moved, span{r.open, l.Number}, f.Path, "they were written together, and stand in two files")
			r.before = nil
			r.open = 0
		}
	}
	removed := r.removedAt(l.Number - 1)
	if follows {
		r.runs[len(r.runs)-1].last = l.Number
	} else {
		r.runs = append(r.runs, run{span{l.Number, l.Number}, f.Path, r.last})
		r.before = removed
		r.open = 0
	}
	if removed != nil {
		r.times[l.Number] = l.Time
	}
	r.last, f.holds.last = l.Number, l.Number
}

// removedAt returns the hashes from which a stream may begin behind a line.
func (r *reading) removedAt(line uint64) (hashes []auditlog.Hash) {
	if line == 0 {
		return []auditlog.Hash{{}}
	}
	for _, m := range r.marks[line] {
		if m.removal != nil {
			hashes = append(hashes, m.hash)
		}
	}
	return hashes
}

// endGroup goes on from the hash that the line has, and if that is wrong from the right one too: it may be what was changed.
func (r *reading) endGroup(f *file, l auditlog.Line, group []byte) {
	sound := len(r.before) == 0 || slices.ContainsFunc(r.before, func(h auditlog.Hash) bool { return auditlog.GroupHash(h, group) == l.Hash })
	if sound {
		r.before = append(r.before[:0], l.Hash)
	} else {
		r.before = []auditlog.Hash{l.Hash, auditlog.GroupHash(r.before[0], group)}
		r.broken++
		r.fault(Changed, span{r.open, l.Number}, f.Path, "the hash of this group does not follow from its lines and the hash before")
	}
	r.open = 0
	r.compare(l.Number, r.before...)
}

// compare notes which checkpoints of a line have its hash.
func (r *reading) compare(line uint64, hashes ...auditlog.Hash) {
	for _, m := range r.marks[line] {
		r.matches[m] = r.matches[m] || slices.Contains(hashes, m.hash)
	}
}

func (r *reading) fault(kind Kind, lines span, path, format string, args ...any) {
	r.findings = append(r.findings, Finding{kind, true, r.stream.String(), lines.first, lines.last, path, fmt.Sprintf(format, args...)})
}

func (r *reading) note(kind Kind, lines span, format string, args ...any) {
	r.findings = append(r.findings, Finding{kind, false, r.stream.String(), lines.first, lines.last, "", fmt.Sprintf(format, args...)})
}
