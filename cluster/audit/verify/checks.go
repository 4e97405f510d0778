package verify

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
)

// finish runs the checks that need the whole stream, after all files have been read, and returns the stream's summary.
func (r *streamVerifier) finish() StreamResult {
	s := StreamResult{Name: r.stream.String(), Dir: r.chain.dir, First: 1, Lost: r.lost}
	if r.groupStart > r.requiredLast {
		r.markTorn()
	}
	if r.hasTooManyBreaks() {
		r.addFault(Disorder, recordRange{}, "",
			"the stream has more than %d breaks and was not read beyond record %d", maxBreaks, r.lastNumber)
	}
	missing := allMissing()
	r.checkOrder(&missing)
	r.checkCorruption(&missing)
	s.Last = missing[len(missing)-1].first - 1
	if r.torn.first > 0 {
		s.Last = min(s.Last, r.torn.first-1)
		r.addNote(Torn, r.torn, "the last write is incomplete and was ignored; no checkpoint covers it")
	}
	if !r.hasTooManyBreaks() {
		r.checkGaps(missing, &s)
	}
	r.checkFileNames()
	r.checkCheckpoints()
	for _, f := range r.chain.forged {
		if f.Stream == s.Name && !r.hasFaultAt(f.First, nil) {
			r.findings = append(r.findings, f)
		}
	}
	if s.Removed != nil {
		r.findings = append(r.findings, s.Removed.finding(r.stream))
		r.findings = append(r.findings, r.checkUnproved(r.stream, s.Removed.Last)...)
	}
	slices.SortStableFunc(r.findings, func(a, b Finding) int { return cmp.Compare(a.First, b.First) })
	r.summarize(&s)
	return s
}

// summarize fills in the counts of s, and how far checkpoints cover and prove the stream.
func (r *streamVerifier) summarize(s *StreamResult) {
	if s.Last < s.First {
		s.First = 0
		s.Last = 0
	} else {
		s.Records = recordRange{s.First, s.Last}.count()
		s.Since = r.times[s.First]
	}
	lastValid := s.Last
	for _, f := range r.findings {
		if f.Fault {
			s.Faults++
			lastValid = min(lastValid, max(f.First, 1)-1)
		}
	}
	for m, matches := range r.matches {
		if matches && s.First <= m.record && m.record <= s.Last {
			s.Covered = max(s.Covered, m.record)
			if isFromAuditor(m) && m.record <= lastValid {
				s.Proved = max(s.Proved, m.record)
			}
		}
	}
}

// checkOrder reports repeated and moved records, and removes all records that were found from missing.
func (r *streamVerifier) checkOrder(missing *missingRanges) {
	unique, repeated := missing.deduplicate(r.runs)
	for _, run := range repeated {
		r.addFault(Repeated, run.recordRange, r.pathOf(run), "duplicated %s", describePosition(run.after))
	}
	for _, run := range findMoved(unique) {
		r.addFault(Moved, run.recordRange, r.pathOf(run), "out of order, %s", describePosition(run.after))
	}
}

// pathOf returns the path of the file in which a part of a run starts. A run may continue over several files.
func (r *streamVerifier) pathOf(part recordRun) string {
	from := slices.IndexFunc(r.files, func(f scannedFile) bool { return f.Path == part.path })
	for part.after+1 == part.first && from+1 < len(r.files) {
		current, next := r.files[from].records, r.files[from+1].records
		if next.first != current.last+1 || next.first > part.first {
			break
		}
		from++
	}
	return r.files[from].Path
}

// describePosition describes the position after the given record, for a finding.
func describePosition(number uint64) string {
	if number == 0 {
		return "before the first record"
	}
	return fmt.Sprintf("after record %d", number)
}

// checkCorruption adds a fault for each stretch of invalid text. If records are missing at that position, it reports
// them as corrupt and removes them from missing. Otherwise it reports the text as inserted.
func (r *streamVerifier) checkCorruption(missing *missingRanges) {
	for _, d := range r.corrupt {
		// A line feed inserted into the last record splits it in two, but does not add a record.
		if d.first <= r.requiredLast && d.after == r.lastNumber {
			d.last = min(d.last, r.requiredLast)
		}
		filled, _ := missing.fill(d.recordRange)
		switch at := (recordRange{d.after, d.after}); {
		case len(filled) > 0:
			r.addFault(d.kind, recordRange{filled[0].first, filled[len(filled)-1].last}, d.path, "%s", d.text)
		case d.kind == Unreadable:
			r.addFault(d.kind, recordRange{}, d.path, "%s", d.text)
		case d.kind == Foreign:
			r.addFault(d.kind, at, d.path, "%s %s", describePosition(d.after), d.text)
		default:
			r.addFault(Inserted, at, d.path,
				"text that is not an audit record was inserted %s", describePosition(d.after))
		}
	}
}

// checkGaps reports the ranges that are still missing, except for those that a signed removal explains. It sets s.First
// to the record after the removal, because no later checkpoint proves the records before it.
func (r *streamVerifier) checkGaps(missing missingRanges, s *StreamResult) {
	end := &missing[len(missing)-1]
	last := r.checkpoints.lastRecord(anyCheckpoint)
	if last > r.requiredLast && last > s.Last && s.Last >= r.requiredLast {
		r.addNote(Later, recordRange{s.Last + 1, last},
			"not in this directory and known only to other nodes: these records were written after the directory was "+
				"copied, or were removed from it")
	}
	end.last = r.requiredLast
	if len(r.files) == 0 {
		end.last = max(r.requiredLast, 1)
	}
	for _, gap := range missing {
		if gap.first > gap.last {
			continue
		}
		removal := r.checkpoints.lastRemovalIn(gap)
		later := r.checkpoints.removals(recordRange{gap.last, math.MaxUint64})
		if gap.first == 1 && len(later) > 0 {
			// The removal extends past the gap if the node crashed while it was deleting the files.
			removal = later[0]
		}
		if removal != nil {
			s.Removed = removal
			s.First = removal.Last + 1
			gap.first = removal.Last + 1
		}
		if gap.first <= gap.last {
			r.reportMissing(gap)
		}
	}
	if len(r.runs) > 0 && r.runs[0].first < s.First {
		r.addNote(Leftover, recordRange{r.runs[0].first, s.First - 1},
			"some of these records were removed; the rest are still present, but cannot be proved")
	}
}

// reportMissing adds a fault for a range of missing records. The text depends on whether whole files, the end of the
// stream, or records inside a file are missing.
func (r *streamVerifier) reportMissing(gap recordRange) {
	fileIndex := slices.IndexFunc(r.files, func(f scannedFile) bool { return f.First > gap.first })
	if fileIndex < 0 {
		fileIndex = len(r.files)
	}
	nextFileFollows := slices.ContainsFunc(r.files, func(f scannedFile) bool { return f.First == gap.last+1 })
	fileIndex--
	switch {
	case len(r.files) == 0:
		r.addFault(Missing, gap, "", "all files of this stream are missing")
	case fileIndex < 0,
		nextFileFollows && r.files[fileIndex].records.last == gap.first-1 && r.files[fileIndex].records.first > 0:
		r.addFault(Missing, gap, "", "one or more files, or the end of a file, are missing")
	case gap.last == r.requiredLast && gap.first > r.lastNumber:
		r.addFault(Missing, gap, r.files[fileIndex].Path, "the stream ends early: %s has a checkpoint of record %d",
			r.checkpoints[r.requiredLast][0].sources[0], r.requiredLast)
	default:
		r.addFault(Missing, gap, r.files[fileIndex].Path, "not found")
	}
}

// checkFileNames reports the files whose name does not match the number or time of their first record. It skips a file
// if another fault at that record explains the mismatch, unless that fault is that the whole file was moved.
func (r *streamVerifier) checkFileNames() {
	wholeFile := func(f Finding) bool {
		return f.Kind == Moved && slices.ContainsFunc(r.files, func(in scannedFile) bool {
			return in.records == recordRange{f.First, f.Last}
		})
	}
	var misnamed []scannedFile
	for _, f := range r.files {
		mismatch := f.records.first > 0 && (f.records.first != f.First || f.firstTime.Unix() != f.Start.Unix())
		if mismatch && !r.hasFaultAt(f.First, wholeFile) && !r.hasFaultAt(f.records.first, wholeFile) {
			misnamed = append(misnamed, f)
		}
	}
	for _, f := range misnamed {
		r.addFault(Renamed, recordRange{f.records.first, max(f.records.first, f.records.last)}, f.Path,
			"the file starts with record %d from %s, which does not match its name",
			f.records.first, formatTime(f.firstTime))
	}
}

// hasFaultAt reports whether a fault covers the given record. It ignores the faults that except matches; except may be
// nil.
func (r *streamVerifier) hasFaultAt(number uint64, except func(Finding) bool) bool {
	return slices.ContainsFunc(r.findings, func(f Finding) bool {
		return f.Fault && f.covers(number) && (except == nil || !except(f))
	})
}

// mismatchBounds locates a rewrite by the checkpoints of one source. bad is the first checkpoint that the records do
// not match, and good is the last matching checkpoint before it, if any.
type mismatchBounds struct {
	source    checkpointSource
	good, bad *knownCheckpoint
}

// records returns the range in which the first rewritten record must be.
func (b mismatchBounds) records() recordRange {
	if b.good == nil {
		return recordRange{1, b.bad.record}
	}
	return recordRange{min(b.good.record+1, b.bad.record), b.bad.record}
}

// checkCheckpoints adds a fault if the records do not match a checkpoint, naming the narrowest range that any source
// gives. It evaluates each source separately, because a source whose checkpoints an attacker has signed again matches
// everything.
func (r *streamVerifier) checkCheckpoints() {
	bounds := map[checkpointSource]mismatchBounds{}
	for _, number := range slices.Sorted(maps.Keys(r.checkpoints)) {
		for _, m := range r.checkpoints[number] {
			matches, found := r.matches[m]
			for _, h := range m.sources {
				b := bounds[h]
				if !found || b.bad != nil {
					continue
				}
				if matches {
					bounds[h] = mismatchBounds{h, m, nil}
				} else {
					bounds[h] = mismatchBounds{h, b.good, m}
				}
			}
		}
	}
	maps.DeleteFunc(bounds, func(_ checkpointSource, b mismatchBounds) bool { return b.bad == nil })
	if len(bounds) == 0 {
		return
	}
	b := slices.MinFunc(slices.Collect(maps.Values(bounds)), func(a, b mismatchBounds) int {
		return cmp.Or(
			cmp.Compare(a.records().count(), b.records().count()),
			cmp.Compare(a.source.chain, b.source.chain),
			cmp.Compare(a.source.String(), b.source.String()),
		)
	})
	text := "the hashes were recomputed before"
	if b.good != nil {
		text = fmt.Sprintf("the hashes were recomputed between the checkpoint of record %d at %s and",
			b.good.record, formatTime(b.good.time))
	}
	text += fmt.Sprintf(" the checkpoint of record %d at %s (from %s)", b.bad.record, formatTime(b.bad.time), b.source)
	if auditorBounds, ok := bounds[auditor]; ok && b.source != auditor {
		text += fmt.Sprintf("; your checkpoint places the change within %s", auditorBounds.records())
	}
	r.addFault(Rehashed, b.records(), "", "%s", text)
}
