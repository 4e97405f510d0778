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

// checkpointSource is a place where a checkpoint was found. An attacker who rewrites a log may have reached some
// sources but not others.
type checkpointSource struct {
	chain  string // empty for the auditor
	isFile bool   // the chain's CHECKPOINTS file, rather than its records
}

// auditor is the source of the checkpoints in [Options].
var auditor checkpointSource

func (source checkpointSource) String() string {
	switch {
	case source == auditor:
		return "your checkpoint"
	case source.isFile:
		return source.chain + "/" + auditlog.CheckpointsFile
	}
	return "the log of " + source.chain
}

// knownCheckpoint is a checkpoint or removal without its note, together with the places where it was found.
type knownCheckpoint struct {
	stream  auditlog.Stream
	record  uint64 // number of the last record covered
	hash    auditlog.Hash
	time    time.Time
	key     string
	removal *Removal // nil unless it is a removal
	sources []checkpointSource
}

// streamCheckpoints is the checkpoints of one stream, by record number.
type streamCheckpoints map[uint64][]*knownCheckpoint

func anyCheckpoint(*knownCheckpoint) bool   { return true }
func isFromAuditor(m *knownCheckpoint) bool { return slices.Contains(m.sources, auditor) }

// lastRecord returns the highest record number that has a matching checkpoint, or 0.
func (ms streamCheckpoints) lastRecord(match func(*knownCheckpoint) bool) (last uint64) {
	for number, checkpoints := range ms {
		if number > last && slices.ContainsFunc(checkpoints, match) {
			last = number
		}
	}
	return last
}

// removals returns the removals that end within a range, in record order.
func (ms streamCheckpoints) removals(in recordRange) (removals []*Removal) {
	for number, checkpoints := range ms {
		for _, m := range checkpoints {
			if m.removal != nil && in.first <= number && number <= in.last {
				removals = append(removals, m.removal)
			}
		}
	}
	slices.SortStableFunc(removals, func(a, b *Removal) int { return cmp.Compare(a.Last, b.Last) })
	return removals
}

// lastRemovalIn returns the last removal that ends within a range, or nil.
func (ms streamCheckpoints) lastRemovalIn(s recordRange) *Removal {
	if removals := ms.removals(s); len(removals) > 0 {
		return removals[len(removals)-1]
	}
	return nil
}

// finding returns the finding for a removal. It is a fault if changes were removed for a reason other than retention.
func (r *Removal) finding(s auditlog.Stream) Finding {
	return Finding{
		Kind:   Removed,
		Fault:  s.Kind == auditlog.Changes && r.Why != auditlog.RemovedByKeep,
		Stream: s.String(),
		First:  1,
		Last:   r.Last,
		Text:   fmt.Sprintf("written until %s, removed at %s (%s)", formatTime(r.Until), formatTime(r.Time), r.Why),
	}
}

// checkpointIndex holds all checkpoints that were found.
type checkpointIndex struct {
	notes   map[[sha256.Size]byte]*knownCheckpoint // by the hash of the note
	streams map[auditlog.Stream]streamCheckpoints
	newest  map[string]auditlog.Checkpoint // by signing key
}

func newCheckpointIndex() *checkpointIndex {
	return &checkpointIndex{
		notes:   map[[sha256.Size]byte]*knownCheckpoint{},
		streams: map[auditlog.Stream]streamCheckpoints{},
		newest:  map[string]auditlog.Checkpoint{},
	}
}

// add indexes a verified checkpoint unless it is already known, and notes its source.
func (s *checkpointIndex) add(source checkpointSource, c auditlog.Checkpoint) {
	id := sha256.Sum256([]byte(c.Note))
	if s.notes[id] == nil {
		// Intern the strings. They alias the note, and would keep all of it in memory.
		c.Stream.Chain = unique.Make(c.Stream.Chain).Value()
		m := &knownCheckpoint{
			stream: c.Stream,
			record: c.LastRecord,
			hash:   c.Hash,
			time:   c.Time,
			key:    unique.Make(c.Key).Value(),
		}
		if c.RemovalReason != "" {
			m.removal = &Removal{Last: c.LastRecord, Until: c.Until, Time: c.Time, Why: c.RemovalReason}
		} else if !c.Time.Before(s.newest[c.Key].Time) {
			s.newest[m.key] = c
		}
		if s.streams[c.Stream] == nil {
			s.streams[c.Stream] = streamCheckpoints{}
		}
		s.notes[id] = m
		s.streams[c.Stream][c.LastRecord] = append(s.streams[c.Stream][c.LastRecord], m)
	}
	s.notes[id].addSource(source)
}

func (m *knownCheckpoint) addSource(source checkpointSource) {
	if !slices.Contains(m.sources, source) {
		m.sources = append(m.sources, source)
	}
}

// addNote is like add for an unparsed note. It verifies the signature only the first time that it sees the note.
func (s *checkpointIndex) addNote(source checkpointSource, note string) error {
	if m := s.notes[sha256.Sum256([]byte(note))]; m != nil {
		m.addSource(source)
		return nil
	}
	c, err := auditlog.ParseCheckpoint(note)
	if err == nil {
		s.add(source, c)
	}
	return err
}

// mostCommonKey returns the key that signed the most checkpoints, counting each source of a checkpoint.
func (s *checkpointIndex) mostCommonKey() (key string) {
	counts := map[string]int{}
	for _, m := range s.notes {
		counts[m.key] += len(m.sources)
	}
	for _, k := range slices.Sorted(maps.Keys(counts)) {
		if counts[k] > counts[key] {
			key = k
		}
	}
	return key
}

// dropOtherKeys removes the checkpoints that key did not sign, and returns a fault for each chain that contained any.
func (s *checkpointIndex) dropOtherKeys(key string) (findings []Finding) {
	distinct := map[Finding]bool{}
	for id, m := range s.notes {
		if m.key == key {
			continue
		}
		for _, source := range m.sources {
			text := "the chain holds checkpoints signed by another key, " + m.key
			distinct[Finding{Kind: OtherKey, Fault: true, Stream: source.chain, Text: text}] = true
		}
		ms := s.streams[m.stream]
		ms[m.record] = slices.DeleteFunc(ms[m.record], func(other *knownCheckpoint) bool { return other == m })
		if len(ms[m.record]) == 0 {
			delete(ms, m.record)
		}
		delete(s.notes, id)
	}
	return slices.SortedFunc(maps.Keys(distinct), func(a, b Finding) int { return cmp.Compare(a.String(), b.String()) })
}

// collectCheckpoints is the first pass over a chain: it indexes the checkpoints in the records and in CHECKPOINTS. An
// invalid checkpoint or file becomes a finding, not an error.
//
// It reads the records first. A node saves a checkpoint before logging it, so in that order the file is never behind.
func (v *verifier) collectCheckpoints(ctx context.Context, c *chainDir) error {
	files, err := allFiles(c.dir)
	if err != nil {
		return err
	}
	for _, f := range auditlog.DedupFiles(files) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		text, _ := f.Read() // the second pass reports unreadable files
		for raw := range bytes.Lines(text) {
			if !bytes.Contains(raw, []byte(`"note":"`)) {
				continue
			}
			rec, _ := auditlog.ParseRecord(raw)
			if note, ok := rec.Body.SignedNote(); ok && rec.Stream.Chain == c.name {
				err := v.index.addNote(checkpointSource{chain: c.name}, note)
				if err != nil && len(c.forged) < maxBreaks {
					c.forged = append(c.forged, Finding{
						Kind:   Checkpoints,
						Fault:  true,
						Stream: rec.Stream.String(),
						First:  rec.Number,
						Last:   rec.Number,
						File:   f.Path,
						Text:   err.Error(),
					})
				}
			}
		}
	}
	if problem := v.collectFromFile(c); problem != "" {
		path := filepath.Join(c.dir, auditlog.CheckpointsFile)
		v.result.add(Finding{Kind: Checkpoints, Fault: true, File: path, Text: problem})
	}
	return nil
}

// collectFromFile indexes the checkpoints in a chain's CHECKPOINTS file. It returns a description of any problem with
// the file, or "".
func (v *verifier) collectFromFile(c *chainDir) (problem string) {
	all, err := auditlog.ReadCheckpoints(c.dir)
	for _, held := range all {
		v.index.add(checkpointSource{c.name, true}, held)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return "the file is missing"
	} else if err != nil {
		return "the file was modified: " + err.Error()
	}
	for _, kind := range auditlog.Kinds {
		ms := v.index.streams[auditlog.Stream{Chain: c.name, Kind: kind}]
		last := func(source checkpointSource) uint64 {
			return ms.lastRecord(func(m *knownCheckpoint) bool {
				return m.removal == nil && slices.Contains(m.sources, source)
			})
		}
		if last(checkpointSource{c.name, true}) == 0 && last(checkpointSource{c.name, false}) > 0 {
			return fmt.Sprintf("the checkpoint of the chain's own %s stream was removed", kind)
		}
	}
	return ""
}

// collectNewRemovals indexes the removals from s that a running node has signed since the first pass. It reads all
// chains of the node, because the newest chain holds the removals of the earlier ones.
func (v *verifier) collectNewRemovals(s auditlog.Stream) {
	for _, c := range v.chains {
		if auditlog.NodeOf(c.name) != auditlog.NodeOf(s.Chain) {
			continue
		}
		all, _ := auditlog.ReadCheckpoints(c.dir) // collectFromFile has reported any error
		for _, held := range all {
			if held.RemovalReason != "" && held.Stream == s && held.Key == v.result.Key {
				v.index.add(checkpointSource{c.name, true}, held)
			}
		}
	}
}
