package verify

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
)

// judge adds the findings that take the whole stream, and sums it up.
func (r *reading) judge() Stream {
	s := Stream{Name: r.stream.String(), Folder: r.chain.dir, First: 1, Lost: r.lost}
	if r.open > r.due {
		r.tear()
	}
	if r.disordered() {
		r.fault(Disorder, span{}, "", "it has more than %d breaks, and was not read beyond line %d", maxDisorder, r.last)
	}
	wanted := allLines()
	r.judgeOrder(&wanted)
	r.judgeDamage(&wanted)
	s.Last = wanted[len(wanted)-1].first - 1
	if r.torn.first > 0 {
		s.Last = min(s.Last, r.torn.first-1)
		r.note(Torn, r.torn, "the last write is not whole, and does not count; no checkpoint covers it")
	}
	if !r.disordered() {
		r.judgeGaps(wanted, &s)
	}
	r.judgeNames()
	r.judgeHashes()
	for _, f := range r.chain.forged {
		if f.Stream == s.Name && !r.named(f.First, nil) {
			r.findings = append(r.findings, f)
		}
	}
	if s.Removed != nil {
		r.findings = append(append(r.findings, s.Removed.finding(r.stream)), r.unproved(r.stream, s.Removed.Last)...)
	}
	slices.SortStableFunc(r.findings, func(a, b Finding) int { return cmp.Compare(a.First, b.First) })
	r.sumUp(&s)
	return s
}

func (r *reading) sumUp(s *Stream) {
	if s.Last < s.First {
		s.First = 0
		s.Last = 0
	} else {
		s.Lines = span{s.First, s.Last}.count()
		s.Since = r.times[s.First]
	}
	sound := s.Last
	for _, f := range r.findings {
		if f.Fault {
			s.Faults++
			sound = min(sound, max(f.First, 1)-1)
		}
	}
	for m, matches := range r.matches {
		if matches && s.First <= m.line && m.line <= s.Last {
			s.Covered = max(s.Covered, m.line)
			if auditors(m) && m.line <= sound {
				s.Proved = max(s.Proved, m.line)
			}
		}
	}
}

func (r *reading) judgeOrder(wanted *gaps) {
	once, again := wanted.once(r.runs)
	for _, run := range again {
		r.fault(Repeated, run.span, r.pathOf(run), "there once more, %s", behind(run.after))
	}
	for _, run := range moved(once) {
		r.fault(Moved, run.span, r.pathOf(run), "out of place, %s", behind(run.after))
	}
}

// pathOf returns the file in which a part of a run begins.
func (r *reading) pathOf(part run) string {
	from := slices.IndexFunc(r.files, func(f file) bool { return f.Path == part.path })
	for part.after+1 == part.first && from+1 < len(r.files) &&
		r.files[from+1].holds.first == r.files[from].holds.last+1 && r.files[from+1].holds.first <= part.first {
		from++
	}
	return r.files[from].Path
}

func behind(line uint64) string {
	if line == 0 {
		return "before all others"
	}
	return fmt.Sprintf("behind line %d", line)
}

// judgeDamage gives damaged text the numbers that are wanted where it stands. Where none is, it was put in.
func (r *reading) judgeDamage(wanted *gaps) {
	for _, d := range r.damage {
		if d.first <= r.due && d.after == r.last { // a line feed that was put in makes no further line
			d.last = min(d.last, r.due)
		}
		lines, _ := wanted.fill(d.span)
		switch at := (span{d.after, d.after}); {
		case len(lines) > 0:
			r.fault(d.kind, span{lines[0].first, lines[len(lines)-1].last}, d.path, "%s", d.text)
		case d.kind == Unreadable:
			r.fault(d.kind, span{}, d.path, "%s", d.text)
		case d.kind == Foreign:
			r.fault(d.kind, at, d.path, "%s %s", behind(d.after), d.text)
		default:
			r.fault(Inserted, at, d.path, "%s stands text that is no line of the trail", behind(d.after))
		}
	}
}

// judgeGaps tells what was removed from what is missing. What stands before a removal's gap leads to no later checkpoint.
func (r *reading) judgeGaps(wanted gaps, s *Stream) {
	end := &wanted[len(wanted)-1]
	if last := r.marks.last(anyMark); last > r.due && last > s.Last && s.Last >= r.due {
		r.note(Later, span{s.Last + 1, last}, "not here, and only other nodes know of them: they were written after this folder was copied, or taken from it")
	}
	end.last = r.due
	if len(r.files) == 0 {
		end.last = max(r.due, 1)
	}
	for _, gap := range wanted {
		if gap.first > gap.last {
			continue
		}
		removal := r.marks.removalIn(gap)
		if later := r.marks.removals(span{gap.last, math.MaxUint64}); gap.first == 1 && len(later) > 0 {
			removal = later[0] // if beyond the gap, the node was killed while it removed the files
		}
		if removal != nil {
			s.Removed = removal
			s.First = removal.Last + 1
			gap.first = removal.Last + 1
		}
		if gap.first <= gap.last {
			r.missing(gap)
		}
	}
	if len(r.runs) > 0 && r.runs[0].first < s.First {
		r.note(Leftover, span{r.runs[0].first, s.First - 1}, "some of these were removed and others are still there, of which nothing is proved")
	}
}

func (r *reading) missing(gap span) {
	in := slices.IndexFunc(r.files, func(f file) bool { return f.First > gap.first })
	if in < 0 {
		in = len(r.files)
	}
	before := slices.ContainsFunc(r.files, func(f file) bool { return f.First == gap.last+1 })
	in--
	switch {
	case len(r.files) == 0:
		r.fault(Missing, gap, "", "no file of this stream is there")
	case in < 0, before && r.files[in].holds.last == gap.first-1 && r.files[in].holds.first > 0:
		r.fault(Missing, gap, "", "a whole file or more, or the end of one, is not there")
	case gap.last == r.due && gap.first > r.last:
		r.fault(Missing, gap, r.files[in].Path, "the stream ends before, and %s has a checkpoint of line %d", r.marks[r.due][0].holders[0], r.due)
	default:
		r.fault(Missing, gap, r.files[in].Path, "not there")
	}
}

// judgeNames names the files that begin with another line than they say, unless a fault of that line is why.
func (r *reading) judgeNames() {
	wholeFile := func(f Finding) bool {
		return f.Kind == Moved && slices.ContainsFunc(r.files, func(in file) bool { return in.holds == span{f.First, f.Last} })
	}
	var misnamed []file
	for _, f := range r.files {
		if f.holds.first > 0 && (f.holds.first != f.First || f.time.Unix() != f.Start.Unix()) && !r.named(f.First, wholeFile) && !r.named(f.holds.first, wholeFile) {
			misnamed = append(misnamed, f)
		}
	}
	for _, f := range misnamed {
		r.fault(Renamed, span{f.holds.first, max(f.holds.first, f.holds.last)}, f.Path, "the file begins with line %d of %s, which is not what its name says", f.holds.first, stamp(f.time))
	}
}

// named reports whether a fault has a line.
func (r *reading) named(line uint64, except func(Finding) bool) bool {
	return slices.ContainsFunc(r.findings, func(f Finding) bool { return f.Fault && f.has(line) && (except == nil || !except(f)) })
}

// bracket is the last checkpoint of a holder that the lines agree with, if any, and the first that they do not.
type bracket struct {
	holder    holder
	good, bad *mark
}

func (b bracket) lines() span {
	if b.good == nil {
		return span{1, b.bad.line}
	}
	return span{min(b.good.line+1, b.bad.line), b.bad.line}
}

// judgeHashes asks each holder apart: one whose checkpoints were signed anew agrees with everything, and tells nothing.
func (r *reading) judgeHashes() {
	brackets := map[holder]bracket{}
	for _, line := range slices.Sorted(maps.Keys(r.marks)) {
		for _, m := range r.marks[line] {
			matches, found := r.matches[m]
			for _, h := range m.holders {
				if b := brackets[h]; found && b.bad == nil && matches {
					brackets[h] = bracket{h, m, nil}
				} else if found && b.bad == nil {
					brackets[h] = bracket{h, b.good, m}
				}
			}
		}
	}
	maps.DeleteFunc(brackets, func(_ holder, b bracket) bool { return b.bad == nil })
	if len(brackets) == 0 {
		return
	}
	b := slices.MinFunc(slices.Collect(maps.Values(brackets)), func(a, b bracket) int {
		return cmp.Or(cmp.Compare(a.lines().count(), b.lines().count()), cmp.Compare(a.holder.chain, b.holder.chain), cmp.Compare(a.holder.String(), b.holder.String()))
	})
	text := "the hashes were made anew before"
	if b.good != nil {
		text = fmt.Sprintf("the hashes were made anew between the checkpoint of line %d at %s and", b.good.line, stamp(b.good.time))
	}
	text += fmt.Sprintf(" the checkpoint of line %d at %s (from %s)", b.bad.line, stamp(b.bad.time), b.holder)
	if own, ok := brackets[auditor]; ok && b.holder != auditor {
		text += fmt.Sprintf("; your checkpoint says within %s", own.lines())
	}
	r.fault(Rehashed, b.lines(), "", "%s", text)
}
