package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"meridian/cluster"
	"meridian/cluster/audit/auditlog"
)

const topicLines cluster.Topic = "audit lines"

// What a node does for one question, in each kind. Two runs fit into a message.
const (
	runBytes  = 320 << 10
	runGaps   = 100
	scanBytes = 64 << 20
	scanTime  = time.Second
)

// scanQuestion is a [Query] on its way to a node.
type scanQuestion struct {
	Filter     Filter
	Kinds      []auditlog.Kind
	Cursor     string
	Last       uint64
	BestEffort bool
}

// run is what a node has found in the streams of one kind, chain after chain.
type run struct {
	Text    []byte `json:"-"` // the lines
	Spans   []span // of each chain, also of those that it has not come to
	Gaps    []Gap
	Sampled []string // users of whom some requests were only counted
	More    bool
	Reached time.Time // of the last line that was looked at
}

// span is the lines of a stream that were looked at: those after From, up to To.
type span struct {
	Stream   auditlog.Stream
	From, To uint64
}

// scanner reads a node's folder for those who search.
type scanner struct {
	*Recorder
	turn  chan struct{}              // one at a time, so that searches take one processor at the most
	ends  map[auditlog.Stream]uint64 // of former chains, which take no more lines
	begun map[auditlog.Kind]unpacked // in which the last run has stopped: a file has many pages
}

type unpacked struct {
	path string
	text []byte
}

// answerReaders has the node answer searches, and who asks for checkpoints.
func (r *Recorder) answerReaders() {
	s := &scanner{Recorder: r, turn: make(chan struct{}, 1), ends: map[auditlog.Stream]uint64{}, begun: map[auditlog.Kind]unpacked{}}
	r.node.SetMemory(topicLines, s.answer)
	r.node.SetMemory(topicSigned, r.answerSigned)
}

func (s *scanner) answer(ctx context.Context, question []byte) ([]byte, error) {
	var q scanQuestion
	if err := json.Unmarshal(question, &q); err != nil {
		return nil, err
	}
	cursor, err := ParseCursor(q.Cursor)
	if err != nil {
		return nil, err
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	chains, err := s.ownChains()
	if err != nil {
		return nil, err
	}
	var runs []run
	for _, kind := range auditlog.Kinds {
		if slices.Contains(q.Kinds, kind) {
			sc := scan{scanner: s, scanQuestion: q, cursor: cursor, began: time.Now()}
			if err := sc.streams(chains, kind); err != nil {
				return nil, err
			}
			runs = append(runs, sc.run)
		}
	}
	return formatRuns(runs)
}

// formatRuns is JSON, and then each text behind a zero, which no line has. Decoding them would cost as much as all else.
func formatRuns(runs []run) ([]byte, error) {
	answer, err := json.Marshal(runs)
	for _, run := range runs {
		answer = append(append(answer, 0), run.Text...)
	}
	return answer, err
}

// ownChains are those of the folder, without copies of what another member writes.
func (r *Recorder) ownChains() ([]string, error) {
	chains, err := auditlog.Chains(r.cfg.Dir)
	members := r.node.MemberIDs()
	return slices.DeleteFunc(chains, func(chain string) bool {
		return auditlog.NodeOf(chain) != r.cfg.Node && slices.Contains(members, auditlog.NodeOf(chain))
	}), err
}

// signedLines is how far the last checkpoint of a stream goes that the node holds.
func (r *Recorder) signedLines(stream auditlog.Stream) (lines uint64, held bool) {
	for _, c := range r.trail.Held() {
		if c.Stream == stream {
			return c.Lines, true
		}
	}
	return 0, false
}

// signedSince reports whether a stream may have had lines after a time.
func (r *Recorder) signedSince(stream auditlog.Stream, since time.Time) bool {
	return slices.ContainsFunc(r.trail.Held(), func(c auditlog.Checkpoint) bool { return c.Stream == stream && mayReach(c, since) })
}

// mayReach reports whether the stream of a checkpoint may have lines after a time. A node that stops suddenly has
// written for some seconds after its last checkpoint.
func mayReach(c auditlog.Checkpoint, since time.Time) bool {
	return c.Time.Add(2 * DefaultInterval).After(since)
}

// files lists twice: a file that is packed meanwhile may be in a list under neither of its names.
func (s *scanner) files(stream auditlog.Stream) (files []auditlog.File, err error) {
	for range 2 {
		listed, err := auditlog.Files(filepath.Join(s.cfg.Dir, stream.Chain), stream.Kind)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		files = append(files, listed...)
	}
	slices.SortStableFunc(files, func(a, b auditlog.File) int { return cmp.Compare(a.First, b.First) })
	return slices.CompactFunc(files, func(a, b auditlog.File) bool { return a.First == b.First }), nil
}

// formerEnd is the last line that a former chain has had.
func (s *scanner) formerEnd(stream auditlog.Stream, files []auditlog.File) uint64 {
	end, known := s.ends[stream]
	if !known && len(files) > 0 {
		last := files[len(files)-1]
		text, err := last.Read() // an error is met again when its lines are wanted
		end = max(last.First, 1) - 1
		for raw := range bytes.Lines(text) {
			l, _ := auditlog.ParseLine(raw)
			end = cmp.Or(l.Number, end+1)
		}
		end = max(end, last.First)
		if err == nil {
			s.ends[stream] = end
		}
	}
	signed, _ := s.signedLines(stream)
	return max(end, signed)
}

// scan makes a run.
type scan struct {
	*scanner
	scanQuestion
	run
	cursor  Cursor
	began   time.Time
	scanned int // bytes
}

// streams goes no further than is synced: after a loss of power the numbers of other lines are given again.
func (s *scan) streams(chains []string, kind auditlog.Kind) error {
	written, synced, failing := s.trail.Sync(kind)
	if failing != nil && !s.BestEffort {
		synced, _ = s.signedLines(written)
	}
	for _, chain := range chains {
		stream := auditlog.Stream{Chain: chain, Kind: kind}
		end := synced
		if auditlog.Begun(chain).After(auditlog.Begun(written.Chain)) { // it is just beginning
			continue
		}
		files, err := s.files(stream)
		if err != nil {
			return err
		}
		if stream != written {
			end = s.formerEnd(stream, files)
		}
		from := s.start(stream, files, end)
		if from > end && stream == written && failing == nil {
			s.Gaps = append(s.Gaps, Gap{Stream: stream, From: end + 1, To: from, Why: GapWentBack})
			from = end
		}
		at := span{stream, from, from}
		if err := s.stream(&at, files, end); err != nil {
			return err
		}
		s.Spans = append(s.Spans, at)
	}
	return nil
}

// start is the last line of a stream that is not wanted.
func (s *scan) start(stream auditlog.Stream, files []auditlog.File, end uint64) uint64 {
	if n, ok := s.cursor.Lines[stream]; ok {
		return n
	}
	switch since := s.cursor.Since; {
	case s.Last > 0 && len(files) > 0:
		return min(end, max(end-min(end, s.Last), files[0].First-1))
	case since.IsZero(), len(files) > 0 && !files[0].Began.Before(since), len(files) == 0 && s.signedSince(stream, since):
		return 0
	default:
		return min(end, lastBefore(files, since))
	}
}

// lastBefore is the line before the first that is not older than a time; without one, a number beyond all.
func lastBefore(files []auditlog.File, since time.Time) uint64 {
	for i, f := range files {
		if i+1 < len(files) && files[i+1].Began.Add(time.Second).Before(since) {
			continue
		}
		before := f.First - 1
		text, err := f.Read()
		if err != nil { // it is met again
			return before
		}
		for raw := range bytes.Lines(text) {
			if l, err := auditlog.ParseLine(raw); err == nil && l.Time.Before(since) {
				before = l.Number
			} else if err == nil {
				return before
			}
		}
	}
	return 1<<64 - 1
}

// stream moves a span on towards the end, as far as the run has room.
func (s *scan) stream(at *span, files []auditlog.File, end uint64) error {
	for i, f := range files {
		last := end
		if i+1 < len(files) {
			last = min(end, files[i+1].First-1)
		}
		if last <= at.To || f.First > end {
			continue
		}
		s.More = s.More || s.scanned >= scanBytes || s.scanned > 0 && time.Since(s.began) > scanTime || len(s.Gaps) >= runGaps
		if s.More {
			return nil
		}
		s.pass(at, f.First-1, GapRemoved, f.Began)
		if s.Filter.tooLate(f.Began) { // the next may not be: clocks are set back
			at.To = last
		} else if err := s.file(at, f, last); err != nil {
			return err
		}
	}
	if !s.More {
		s.pass(at, end, GapRemoved, time.Time{})
	}
	return nil
}

// pass moves a span on over lines that are not there, if there are any.
func (s *scan) pass(at *span, to uint64, why string, before time.Time) {
	if at.To < to {
		s.Gaps = append(s.Gaps, Gap{at.Stream, at.To + 1, to, why, before})
		at.To = to
	}
}

func (s *scan) read(kind auditlog.Kind, f auditlog.File) ([]byte, error) {
	if begun := s.begun[kind]; begun.path == f.Path {
		delete(s.begun, kind)
		return begun.text, nil
	}
	return f.Read()
}

func (s *scan) file(at *span, f auditlog.File, last uint64) error {
	text, err := s.read(at.Stream.Kind, f)
	if errors.Is(err, fs.ErrNotExist) {
		s.pass(at, last, GapRemoved, time.Time{})
	} else if err != nil && !errors.Is(err, auditlog.ErrUnreadable) && !s.BestEffort { // it may be read another time
		return err
	}
	s.scanned += len(text)
	known := 0
	if at.To >= f.First { // what is left of that line is none
		known = max(0, bytes.Index(text, fmt.Appendf(nil, `/%s/%d","time":"`, at.Stream.Kind, at.To)))
	}
	for raw := range bytes.Lines(text[known:]) {
		l, err := auditlog.ParseLine(raw)
		if err != nil || l.Stream != at.Stream || l.Number <= at.To || l.Number > last || len(raw) > runBytes {
			continue
		}
		s.pass(at, l.Number-1, GapDamaged, l.Time)
		s.noteSampled(l)
		wanted := s.Filter.matches(l)
		s.Reached, s.More = l.Time, len(s.Gaps) >= runGaps || wanted && len(s.Text)+len(raw) > runBytes
		if s.More {
			if f.Packed() {
				s.begun[at.Stream.Kind] = unpacked{f.Path, text}
			}
			return nil
		}
		at.To = l.Number
		if wanted {
			s.Text = append(s.Text, raw...)
		}
	}
	s.pass(at, last, GapDamaged, time.Time{})
	return nil
}

func (s *scan) noteSampled(l auditlog.Line) {
	if !l.Body.Is(EventRefusals) || s.Filter.tooLate(l.Time.Add(-DefaultInterval)) { // it counts the seconds before it
		return
	}
	var counts struct{ Who string }
	if l.Body.Decode(&counts) == nil && counts.Who != "" && !slices.Contains(s.Sampled, counts.Who) {
		s.Sampled = append(s.Sampled, counts.Who)
	}
}
