package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sort"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
)

const topicScan node.Topic = "audit lines"

// Limits on a node's work for one scanRequest, for each kind. The results of both kinds must fit into one message.
const (
	maxScanResultBytes = 320 << 10
	maxScanResultGaps  = 100
	maxScannedBytes    = 64 << 20
	maxScanTime        = time.Second
)

// scanRequest is the JSON form of a [Query] that is sent to each member.
type scanRequest struct {
	Filter     Filter
	Kinds      []auditlog.Kind
	Cursor     string
	Last       uint64
	BestEffort bool
}

// scanResult is what one node found in its streams of one kind, oldest chain first. It is sent as JSON.
type scanResult struct {
	Text    []byte         `json:"-"` // the matching records
	Spans   []scannedRange // one for each chain, even if the scan stopped before it
	Gaps    []Gap
	Sampled []string  // users with requests that were only counted
	More    bool      // the scan stopped at a limit
	Reached time.Time // time of the last record examined
}

// scannedRange is the records of a stream that a scan has examined: those after From, up to and including To.
type scannedRange struct {
	Stream   auditlog.Stream
	From, To uint64
}

// scanner serves scan requests from this node's files.
type scanner struct {
	*Recorder
	semaphore    chan struct{}              // allows one scan at a time, on one core; guards the maps
	endedStreams map[string]uint64          // last record numbers of ended streams, by their last file
	partlyRead   map[auditlog.Kind]fileText // the file in which the last scan stopped, for the next page
}

// fileText is the text of a file's records after number from, up to at least number last.
type fileText struct {
	path       string
	from, last uint64
	text       []byte
}

// registerReadHandlers registers the handlers for other members' searches and checkpoint requests.
func (r *Recorder) registerReadHandlers() {
	s := &scanner{
		Recorder:     r,
		semaphore:    make(chan struct{}, 1),
		endedStreams: map[string]uint64{},
		partlyRead:   map[auditlog.Kind]fileText{},
	}
	r.handlePeerQuery(topicScan, s.handleScan)
	r.handlePeerQuery(topicSign, r.handleSign)
}

// handleScan serves a scanRequest, and responds with one scanResult for each requested kind.
func (s *scanner) handleScan(ctx context.Context, request []byte) ([]byte, error) {
	var q scanRequest
	if err := json.Unmarshal(request, &q); err != nil {
		return nil, err
	}
	cursor, err := auditsearch.ParseCursor(q.Cursor)
	if err != nil {
		return nil, err
	}
	select {
	case s.semaphore <- struct{}{}:
		defer func() { <-s.semaphore }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	chains, err := s.localChains()
	if err != nil {
		return nil, err
	}
	var results []scanResult
	for _, kind := range auditlog.Kinds {
		if slices.Contains(q.Kinds, kind) {
			result, err := s.scanKind(q, cursor, chains, kind)
			if err == nil && slices.ContainsFunc(result.Gaps, s.isUnexplained) {
				// Another program may have added or removed files, and a reader never returns to a gap.
				s.log.ExpireListings()
				result, err = s.scanKind(q, cursor, chains, kind)
			}
			if err != nil {
				return nil, err
			}
			results = append(results, result)
		}
	}
	return encodeScanResults(results)
}

func (s *scanner) scanKind(
	q scanRequest, cursor auditsearch.Cursor, chains []string, kind auditlog.Kind,
) (scanResult, error) {
	sc := scan{scanner: s, scanRequest: q, cursor: cursor, startTime: time.Now()}
	err := sc.scanChains(chains, kind)
	return sc.scanResult, err
}

// isUnexplained reports whether a gap has records that the log has not removed itself.
func (s *scanner) isUnexplained(g Gap) bool { return g.To > s.log.LastRemoved(g.Stream) }

// encodeScanResults encodes the results as JSON, followed by each result's Text after a zero byte, which no record
// contains. The texts stay outside the JSON because decoding them would cost as much as the rest of the search.
func encodeScanResults(results []scanResult) ([]byte, error) {
	response, err := json.Marshal(results)
	for _, result := range results {
		response = append(append(response, 0), result.Text...)
	}
	return response, err
}

// localChains returns the chains in this node's directory, except for copies of the chains of other current members.
func (r *Recorder) localChains() ([]string, error) {
	chains, err := auditlog.ListChains(r.cfg.Dir)
	members := r.node.MemberIDs()
	return slices.DeleteFunc(chains, func(chain string) bool {
		return auditlog.NodeOf(chain) != r.cfg.Node && slices.Contains(members, auditlog.NodeOf(chain))
	}), err
}

// lastSignedRecord returns the number of the last record that the latest known checkpoint of a stream covers. held is
// false if the node has no checkpoint of the stream.
func (r *Recorder) lastSignedRecord(stream auditlog.Stream) (lastRecord uint64, held bool) {
	for _, c := range r.log.LatestCheckpoints() {
		if c.Stream == stream {
			return c.LastRecord, true
		}
	}
	return 0, false
}

// mayHaveRecordsSince reports whether a stream's latest checkpoint suggests that it had records after since.
func (r *Recorder) mayHaveRecordsSince(stream auditlog.Stream, since time.Time) bool {
	return slices.ContainsFunc(r.log.LatestCheckpoints(), func(c auditlog.Checkpoint) bool {
		return c.Stream == stream && mayExtendPast(c, since)
	})
}

// mayExtendPast reports whether the stream of a checkpoint may have records after since. A node that crashed has
// written for a few seconds after its last checkpoint.
func mayExtendPast(c auditlog.Checkpoint, since time.Time) bool {
	return c.Time.Add(2 * DefaultInterval).After(since)
}

// lastRecordOfEnded returns the number of the last record that an ended stream ever had, according to its last file and
// its latest checkpoint. Corrupt records at the end are counted too.
func (s *scanner) lastRecordOfEnded(stream auditlog.Stream, files []auditlog.File) uint64 {
	signed, _ := s.lastSignedRecord(stream)
	if len(files) == 0 {
		return max(signed, s.log.LastRemoved(stream))
	}
	last := files[len(files)-1]
	end, known := s.endedStreams[last.Path]
	if !known {
		text, err := last.Read() // scanFile handles a read error when it needs the records
		end = max(last.First, 1) - 1
		for raw := range bytes.Lines(text) {
			rec, _ := auditlog.ParseRecord(raw)
			end = cmp.Or(rec.Number, end+1)
		}
		end = max(end, last.First)
		if err == nil {
			s.endedStreams[last.Path] = end
		}
	}
	return max(end, signed)
}

// scan is the state of one scanRequest for one kind. It builds a scanResult.
type scan struct {
	*scanner
	scanRequest
	scanResult
	cursor       auditsearch.Cursor
	startTime    time.Time
	scannedBytes int
}

// scanChains scans each chain's stream of the given kind. It stops at the last synced record, because the numbers of
// unsynced records are reused after a power loss. If the sync fails, it stops at the last signed record, unless the
// request is best effort.
func (s *scan) scanChains(chains []string, kind auditlog.Kind) error {
	current, synced, syncErr := s.log.Sync(kind)
	if syncErr != nil && !s.BestEffort {
		synced, _ = s.lastSignedRecord(current)
	}
	for _, chain := range chains {
		stream := auditlog.Stream{Chain: chain, Kind: kind}
		end := synced
		if auditlog.ChainStart(chain).After(auditlog.ChainStart(current.Chain)) { // it began after the sync
			continue
		}
		files, err := s.log.Files(stream)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if stream != current {
			end = s.lastRecordOfEnded(stream, files)
		}
		from := s.startPosition(stream, files, end)
		if from > end && stream == current && syncErr == nil {
			s.Gaps = append(s.Gaps, Gap{Stream: stream, From: end + 1, To: from, Why: auditsearch.GapRolledBack})
			from = end
		}
		scanned := scannedRange{stream, from, from}
		if err := s.scanStream(&scanned, files, end); err != nil {
			return err
		}
		s.Spans = append(s.Spans, scanned)
	}
	return nil
}

// startPosition returns the number of the record after which the scan of a stream starts. That is the cursor's position
// if it has one. Otherwise it follows from the request's Last, or from the cursor's Since.
func (s *scan) startPosition(stream auditlog.Stream, files []auditlog.File, end uint64) uint64 {
	if n, ok := s.cursor.Positions[stream]; ok {
		return n
	}
	switch since := s.cursor.Since; {
	case s.Last > 0 && len(files) > 0:
		return min(end, max(end-min(end, s.Last), files[0].First-1))
	case since.IsZero(),
		len(files) > 0 && !files[0].Start.Before(since),
		len(files) == 0 && s.mayHaveRecordsSince(stream, since):
		// Removed records may be in the window too. Starting at 0 reports them as a gap.
		return 0
	default:
		return min(end, lastRecordBefore(files, since))
	}
}

// lastRecordBefore returns the number of the record that precedes the first record at or after since. If all records
// are older, it returns the maximum uint64.
func lastRecordBefore(files []auditlog.File, since time.Time) uint64 {
	for i, f := range files {
		if i+1 < len(files) && files[i+1].Start.Add(time.Second).Before(since) {
			continue
		}
		before := f.First - 1
		text, err := f.Read()
		if err != nil { // scanFile handles the error
			return before
		}
		for raw := range bytes.Lines(text) {
			if rec, err := auditlog.ParseRecord(raw); err == nil && rec.Time.Before(since) {
				before = rec.Number
			} else if err == nil {
				return before
			}
		}
	}
	return 1<<64 - 1
}

// scanStream advances scanned through the stream's files up to record end. If it reaches a limit first, it sets More
// and stops.
func (s *scan) scanStream(scanned *scannedRange, files []auditlog.File, end uint64) error {
	next := sort.Search(len(files), func(i int) bool { return files[i].First > scanned.To })
	files = files[max(next-1, 0):]
	for i, f := range files {
		last := end
		if i+1 < len(files) {
			last = min(end, files[i+1].First-1)
		}
		if last <= scanned.To || f.First > end {
			continue
		}
		outOfTime := s.scannedBytes > 0 && time.Since(s.startTime) > maxScanTime
		s.More = s.More || s.scannedBytes >= maxScannedBytes || outOfTime || len(s.Gaps) >= maxScanResultGaps
		if s.More {
			return nil
		}
		s.skipGap(scanned, f.First-1, auditsearch.GapRemoved, f.Start)
		// Skip only this file and not the later ones, because the clock may have been set back.
		if s.Filter.isPastWindow(f.Start) {
			scanned.To = last
		} else if err := s.scanFile(scanned, f, last); err != nil {
			return err
		}
	}
	if !s.More {
		s.skipGap(scanned, end, auditsearch.GapRemoved, time.Time{})
	}
	return nil
}

// skipGap advances scanned to record number to, and reports the skipped records as a gap. It does nothing if the scan
// has already reached that record.
func (s *scan) skipGap(scanned *scannedRange, to uint64, reason string, before time.Time) {
	if scanned.To < to {
		s.Gaps = append(s.Gaps, Gap{scanned.Stream, scanned.To + 1, to, reason, before})
		scanned.To = to
	}
}

// scanFile adds the file's matching records, up to number last, to the result. It reports missing and corrupt records
// as gaps, and sets More when the result is full. A record longer than maxScanResultBytes counts as corrupt.
func (s *scan) scanFile(scanned *scannedRange, f auditlog.File, last uint64) error {
	if cached := s.partlyRead[scanned.Stream.Kind]; cached.path == f.Path && cached.from <= scanned.To {
		delete(s.partlyRead, scanned.Stream.Kind)
		s.scanText(scanned, f, cached.text, min(last, cached.last))
		if s.More || scanned.To >= last { // otherwise the file has grown
			return nil
		}
	}
	text, err := f.Read()
	if errors.Is(err, fs.ErrNotExist) {
		s.skipGap(scanned, last, auditsearch.GapRemoved, time.Time{})
	} else if err != nil && !errors.Is(err, auditlog.ErrUnreadable) && !s.BestEffort {
		// The error may be transient, so the cursor must not move past the file.
		return err
	}
	s.scanText(scanned, f, text, last)
	return nil
}

// scanText is like scanFile for text that was read from f.
func (s *scan) scanText(scanned *scannedRange, f auditlog.File, text []byte, last uint64) {
	s.scannedBytes += len(text)
	from := scanned.To
	offset := 0
	// Jump into the last record that was already scanned. The loop skips its remainder, which does not parse.
	if scanned.To >= f.First {
		offset = max(0, bytes.Index(text, fmt.Appendf(nil, `/%s/%d","time":"`, scanned.Stream.Kind, scanned.To)))
	}
	for raw := range bytes.Lines(text[offset:]) {
		rec, err := auditlog.ParseRecord(raw)
		if err != nil || rec.Stream != scanned.Stream {
			continue
		}
		if rec.Number <= scanned.To || rec.Number > last || len(raw) > maxScanResultBytes {
			continue
		}
		s.skipGap(scanned, rec.Number-1, auditsearch.GapCorrupt, rec.Time)
		s.collectSampledUser(rec)
		wanted := s.Filter.matches(rec)
		s.Reached = rec.Time
		s.More = len(s.Gaps) >= maxScanResultGaps || wanted && len(s.Text)+len(raw) > maxScanResultBytes
		if s.More {
			// Keep this result's records too, because the page may not take them all.
			s.partlyRead[scanned.Stream.Kind] = fileText{f.Path, from, last, text[offset:]}
			return
		}
		scanned.To = rec.Number
		if wanted {
			s.Text = append(s.Text, raw...)
		}
	}
	s.skipGap(scanned, last, auditsearch.GapCorrupt, time.Time{})
}

// collectSampledUser adds a user to Sampled if rec counts requests of that user that got no record. Such a record
// covers the interval before it, so it may lie slightly after the search window.
func (s *scan) collectSampledUser(rec auditlog.Record) {
	if !rec.Body.IsEvent(auditsearch.EventRejections) || s.Filter.isPastWindow(rec.Time.Add(-DefaultInterval)) {
		return
	}
	var counts struct{ Who string }
	if rec.Body.Decode(&counts) == nil && counts.Who != "" && !slices.Contains(s.Sampled, counts.Who) {
		s.Sampled = append(s.Sampled, counts.Who)
	}
}
