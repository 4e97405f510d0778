package verify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"
	"unique"

	"meridian/cluster/audit/auditlog"
)

// holder is a place where checkpoints are kept. Whoever makes hashes anew may have got at some, and not at others.
type holder struct {
	chain string // empty: the auditor
	file  bool   // its CHECKPOINTS, not its lines
}

var auditor holder

func (h holder) String() string {
	switch {
	case h == auditor:
		return "your checkpoint"
	case h.file:
		return h.chain + "/" + auditlog.CheckpointsFile
	}
	return "the lines of " + h.chain
}

// mark is a checkpoint or a removal, without its text.
type mark struct {
	stream  auditlog.Stream
	line    uint64
	hash    auditlog.Hash
	time    time.Time
	key     string
	removal *Removal
	holders []holder
}

// marks are those of a stream, by their lines.
type marks map[uint64][]*mark

func anyMark(*mark) bool    { return true }
func auditors(m *mark) bool { return slices.Contains(m.holders, auditor) }

// last returns the highest line of some.
func (ms marks) last(of func(*mark) bool) (last uint64) {
	for line, at := range ms {
		if line > last && slices.ContainsFunc(at, of) {
			last = line
		}
	}
	return last
}

// removals returns those that end in a span, in the order of their lines.
func (ms marks) removals(in span) (removals []*Removal) {
	for line, at := range ms {
		for _, m := range at {
			if m.removal != nil && in.first <= line && line <= in.last {
				removals = append(removals, m.removal)
			}
		}
	}
	slices.SortStableFunc(removals, func(a, b *Removal) int { return cmp.Compare(a.Last, b.Last) })
	return removals
}

// removalIn returns the last of them, or nil.
func (ms marks) removalIn(s span) *Removal {
	if removals := ms.removals(s); len(removals) > 0 {
		return removals[len(removals)-1]
	}
	return nil
}

func (r *Removal) finding(s auditlog.Stream) Finding {
	return Finding{
		Kind: Removed, Fault: s.Kind == auditlog.Changes && r.Why != auditlog.RemovedByKeep, Stream: s.String(), First: 1, Last: r.Last,
		Text: fmt.Sprintf("written until %s, removed at %s (%s)", stamp(r.Until), stamp(r.Time), r.Why),
	}
}

// signed is all checkpoints that were found.
type signed struct {
	notes   map[[sha256.Size]byte]*mark
	streams map[auditlog.Stream]marks
	newest  map[string]auditlog.Checkpoint // by key
}

func newSigned() *signed {
	return &signed{notes: map[[sha256.Size]byte]*mark{}, streams: map[auditlog.Stream]marks{}, newest: map[string]auditlog.Checkpoint{}}
}

func (s *signed) hold(h holder, c auditlog.Checkpoint) {
	id := sha256.Sum256([]byte(c.Note))
	if s.notes[id] == nil {
		// The texts of a checkpoint point into its note, which is not to stay.
		c.Stream.Chain = unique.Make(c.Stream.Chain).Value()
		m := &mark{stream: c.Stream, line: c.Lines, hash: c.Hash, time: c.Time, key: unique.Make(c.Key).Value()}
		if c.Removed != "" {
			m.removal = &Removal{Last: c.Lines, Until: c.Until, Time: c.Time, Why: c.Removed}
		} else if !c.Time.Before(s.newest[c.Key].Time) {
			s.newest[m.key] = c
		}
		if s.streams[c.Stream] == nil {
			s.streams[c.Stream] = marks{}
		}
		s.notes[id], s.streams[c.Stream][c.Lines] = m, append(s.streams[c.Stream][c.Lines], m)
	}
	s.notes[id].heldBy(h)
}

func (m *mark) heldBy(h holder) {
	if !slices.Contains(m.holders, h) {
		m.holders = append(m.holders, h)
	}
}

// holdNote checks a signature only the first time that it comes.
func (s *signed) holdNote(h holder, note string) error {
	if m := s.notes[sha256.Sum256([]byte(note))]; m != nil {
		m.heldBy(h)
		return nil
	}
	c, err := auditlog.ParseCheckpoint(note)
	if err == nil {
		s.hold(h, c)
	}
	return err
}

// commonKey returns the key that most checkpoints have.
func (s *signed) commonKey() (key string) {
	counts := map[string]int{}
	for _, m := range s.notes {
		counts[m.key] += len(m.holders)
	}
	for _, k := range slices.Sorted(maps.Keys(counts)) {
		if counts[k] > counts[key] {
			key = k
		}
	}
	return key
}

// keepOnly drops the checkpoints of other keys, and names who holds some.
func (s *signed) keepOnly(key string) (findings []Finding) {
	texts := map[Finding]bool{}
	for id, m := range s.notes {
		if m.key == key {
			continue
		}
		for _, h := range m.holders {
			texts[Finding{Kind: OtherKey, Fault: true, Stream: h.chain, Text: "it holds checkpoints of another key, " + m.key}] = true
		}
		ms := s.streams[m.stream]
		ms[m.line] = slices.DeleteFunc(ms[m.line], func(other *mark) bool { return other == m })
		if len(ms[m.line]) == 0 {
			delete(ms, m.line)
		}
		delete(s.notes, id)
	}
	return slices.SortedFunc(maps.Keys(texts), func(a, b Finding) int { return cmp.Compare(a.String(), b.String()) })
}

// gather takes the checkpoints of a chain: those of its lines first, for a node saves one before it gives it a line.
func (v *verifier) gather(ctx context.Context, c *chain) error {
	files, err := allFiles(c.dir)
	if err != nil {
		return err
	}
	for _, f := range auditlog.Distinct(files) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		text, _ := f.Read() // the second reading names what is damaged
		for raw := range bytes.Lines(text) {
			if !bytes.Contains(raw, []byte(`"note":"`)) {
				continue
			}
			l, _ := auditlog.ParseLine(raw)
			if note, ok := l.Body.Note(); ok && l.Stream.Chain == c.name {
				if err := v.signed.holdNote(holder{chain: c.name}, note); err != nil && len(c.forged) < maxDisorder {
					c.forged = append(c.forged, Finding{Checkpoints, true, l.Stream.String(), l.Number, l.Number, f.Path, err.Error()})
				}
			}
		}
	}
	if problem := v.gatherFile(c); problem != "" {
		v.result.add(Finding{Kind: Checkpoints, Fault: true, File: filepath.Join(c.dir, auditlog.CheckpointsFile), Text: problem})
	}
	return nil
}

// gatherFile takes those of CHECKPOINTS, and returns what is wrong with it.
func (v *verifier) gatherFile(c *chain) (problem string) {
	all, err := auditlog.ReadCheckpoints(c.dir)
	for _, held := range all {
		v.signed.hold(holder{c.name, true}, held)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return "the file is missing"
	} else if err != nil {
		return "the file is not as it was written: " + err.Error()
	}
	for _, kind := range auditlog.Kinds {
		ms := v.signed.streams[auditlog.Stream{Chain: c.name, Kind: kind}]
		last := func(h holder) uint64 {
			return ms.last(func(m *mark) bool { return m.removal == nil && slices.Contains(m.holders, h) })
		}
		if last(holder{c.name, true}) == 0 && last(holder{c.name, false}) > 0 {
			return fmt.Sprintf("the checkpoint of its own %s was taken out", kind)
		}
	}
	return ""
}

// gatherRemovals takes those that a running node has signed since. Its newest chain has them for the former ones too.
func (v *verifier) gatherRemovals(s auditlog.Stream) {
	for _, c := range v.chains {
		if auditlog.NodeOf(c.name) != auditlog.NodeOf(s.Chain) {
			continue
		}
		all, _ := auditlog.ReadCheckpoints(c.dir) // gatherFile has said so
		for _, held := range all {
			if held.Removed != "" && held.Stream == s && held.Key == v.result.Key {
				v.signed.hold(holder{c.name, true}, held)
			}
		}
	}
}
