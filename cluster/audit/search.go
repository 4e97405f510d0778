package audit

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/node"
	"meridian/store"
)

const (
	// queryTimeout is how long a member may take to respond. It may have to wait for other searches and for its disk.
	queryTimeout = 6 * time.Second
	// newMemberGrace is how long a new chain of an unknown node is assumed to belong to a member that has just joined.
	newMemberGrace = time.Minute
)

// Query describes a search of the members' audit logs.
type Query struct {
	Filter Filter
	Node   string             // if set, search only this member
	Kind   auditlog.Kind      // if set, search only this kind
	After  auditsearch.Cursor // where to continue
	Last   uint64             // if set, streams without a position in After start this many records before their end
	// BestEffort also returns unsynced records from a failing disk, and skips files that cannot be read.
	BestEffort bool
}

// SearchPage is one page of search results. The records of a stream keep their order, and the streams are merged by
// time.
type SearchPage struct {
	Records     []string           // as stored in the files, without line feeds
	Start, Next auditsearch.Cursor // positions before the page, and after all that was examined
	More        bool               // can be true for an empty page, because each node limits its scan
	Unreachable []string           // members that did not respond; later pages have their records
	Gaps        []Gap
	Sampled     []string // users with requests that were only counted
}

// Gap is a range of records that a search should have passed through, but that are not available. It is sent between
// nodes as JSON.
type Gap struct {
	Stream   auditlog.Stream
	From, To uint64    // inclusive; To is zero if the end is unknown
	Why      string    // one of the Gap constants
	Before   time.Time // time of the next available record, if known
}

// ErrNotMember is returned when [Query.Node] is not a member of the region.
var ErrNotMember = errors.New("not a member of the region")

// Search sends q to the members and merges their results into one page. A member that does not respond is listed in the
// page, and is not an error. If ctx is done, Search returns ctx's error together with the page.
func (r *Recorder) Search(ctx context.Context, q Query) (*SearchPage, error) {
	members := r.node.MemberIDs()
	targets := members
	if q.Node != "" {
		targets = []string{q.Node}
		if !slices.Contains(members, q.Node) {
			return nil, ErrNotMember
		}
	}
	p := &SearchPage{Start: q.After.Clone()}
	if q.Last > 0 { // members that are unreachable now will start from this time
		p.Start.Since = r.now()
	}
	request := scanRequest{q.Filter, auditlog.Kinds[:], p.Start.String(), q.Last, q.BestEffort}
	if q.Kind != "" {
		request.Kinds = []auditlog.Kind{q.Kind}
	}
	text, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	var sources []*mergeSource
	sources, p.Unreachable = queryMembers(ctx, r.node, targets, topicScan, text, decodeScanResults)
	foundChains := map[string]bool{}
	for _, source := range sources {
		for _, scanned := range source.Spans {
			p.Start.Positions[scanned.Stream] = scanned.From
			foundChains[scanned.Stream.Chain] = true
			delete(p.Start.Gone, scanned.Stream.Chain)
		}
	}
	if len(p.Unreachable) == 0 {
		p.Start.Since = time.Time{}
	}
	if q.Node == "" {
		r.markGone(ctx, p, members, foundChains)
		if len(q.After.Positions) == 0 && q.Last == 0 {
			p.Gaps = append(p.Gaps, r.goneStreamGaps(q, p.Unreachable, foundChains)...)
		}
	}
	p.merge(sources)
	return p, ctx.Err()
}

// queryMembers sends a request to the given members in parallel. It returns the concatenation of their parsed
// responses, and the members that gave no valid response.
func queryMembers[T any](
	ctx context.Context, n Node, ids []string, topic node.Topic, request []byte, parse func([]byte) ([]T, error),
) (all []T, unreachable []string) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	responses := make([][]T, len(ids))
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			var response []byte
			response, errs[i] = n.QueryPeer(ctx, id, topic, request)
			if errs[i] == nil {
				responses[i], errs[i] = parse(response)
			}
		})
	}
	wg.Wait()
	for i, id := range ids {
		if errs[i] != nil { // the member is down, has no audit log, or cannot read it
			unreachable = append(unreachable, id)
		} else {
			all = append(all, responses[i]...)
		}
	}
	return all, unreachable
}

// goneStreamGaps returns a gap for each stream that may have records in the window of a new search, but that no member
// has. Such a stream was lost with a removed node or a disk; the other nodes still have its checkpoints.
func (r *Recorder) goneStreamGaps(q Query, unreachable []string, foundChains map[string]bool) (gaps []Gap) {
	for _, c := range r.log.LatestCheckpoints() {
		s := c.Stream
		inWindow := mayExtendPast(c, q.After.Since) && !q.Filter.isPastWindow(auditlog.ChainStart(s.Chain)) &&
			(q.Kind == "" || q.Kind == s.Kind)
		if inWindow && !foundChains[s.Chain] && !slices.Contains(unreachable, auditlog.NodeOf(s.Chain)) {
			gaps = append(gaps, Gap{Stream: s, From: 1, Why: auditsearch.GapGone})
		}
	}
	return gaps
}

// markGone marks the chains in p.Start that no member has any more, and adds their unread records to p.Gaps, once for
// each chain. It leaves a chain unmarked if an unreachable or new member may have it. It then forgets the oldest gone
// chains beyond auditsearch.MaxGoneChains.
func (r *Recorder) markGone(ctx context.Context, p *SearchPage, members []string, foundChains map[string]bool) {
	reported := maps.Clone(p.Start.Gone)
	defer p.Start.TrimGone()
	membersAreCurrent := sync.OnceValue(func() bool {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		defer cancel()
		err := r.node.ReadWith(ctx, node.ReadOptions{Linearizable: true}, func(*store.View) error { return nil })
		return err == nil && slices.Equal(members, r.node.MemberIDs())
	})
	byName := func(a, b auditlog.Stream) int { return strings.Compare(a.String(), b.String()) }
	for _, s := range slices.SortedFunc(maps.Keys(p.Start.Positions), byName) {
		node := auditlog.NodeOf(s.Chain)
		if foundChains[s.Chain] || reported[s.Chain] || slices.Contains(p.Unreachable, node) {
			continue
		}
		// The chain of a non-member may be stored on an unreachable member, or its node may have just joined.
		if !slices.Contains(members, node) &&
			(len(p.Unreachable) > 0 || r.now().Sub(auditlog.ChainStart(s.Chain)) < newMemberGrace || !membersAreCurrent()) {
			continue
		}
		if signed, held := r.lastSignedRecord(s); !held || signed > p.Start.Positions[s] {
			p.Gaps = append(p.Gaps, Gap{Stream: s, From: p.Start.Positions[s] + 1, To: signed, Why: auditsearch.GapGone})
		}
		p.Start.Gone[s.Chain] = true
	}
}

// mergeSource is a scanResult together with its records that are not in the page yet.
type mergeSource struct {
	scanResult
	remaining []foundRecord
}

// foundRecord is a parsed record and its text, without the line feed.
type foundRecord struct {
	auditlog.Record
	text []byte
}

// decodeScanResults decodes the output of encodeScanResults.
func decodeScanResults(response []byte) (all []*mergeSource, err error) {
	var sources []scanResult
	parts := bytes.Split(response, []byte{0})
	if err := json.Unmarshal(parts[0], &sources); err != nil {
		return nil, err
	}
	if len(parts) != 1+len(sources) {
		return nil, auditlog.ErrTruncated
	}
	for i, source := range sources {
		m := &mergeSource{scanResult: source}
		for raw := range bytes.Lines(parts[1+i]) {
			rec, err := auditlog.ParseRecord(raw)
			if err != nil {
				return nil, err
			}
			m.remaining = append(m.remaining, foundRecord{rec, raw[:len(raw)-1]})
		}
		all = append(all, m)
	}
	return all, nil
}

// merge fills the page with the sources' records in time order, and sets Next.
//
// It takes no record that is later than the time which the slowest unfinished scan has reached, because that scan may
// still find earlier records. The slowest scan's own records are exempt, so that a clock that was set back cannot stall
// the search.
func (p *SearchPage) merge(sources []*mergeSource) {
	var slowest *mergeSource
	for _, m := range sources {
		if m.More && (slowest == nil || m.Reached.Before(slowest.Reached)) {
			slowest = m
		}
	}
	p.Next = p.Start.Clone()
	for size := 0; ; {
		var next *mergeSource
		for _, m := range sources {
			if len(m.remaining) == 0 {
				continue
			}
			head := m.remaining[0]
			eligible := slowest == nil || m == slowest || !head.Time.After(slowest.Reached)
			if eligible && (next == nil || head.Time.Before(next.remaining[0].Time)) {
				next = m
			}
		}
		if next == nil || size+len(next.remaining[0].text) > auditsearch.MaxPageBytes {
			break
		}
		rec := next.remaining[0]
		next.remaining = next.remaining[1:]
		// Skip duplicates: two members may both have the directory of a former member.
		if rec.Number > p.Next.Positions[rec.Stream] {
			p.Records = append(p.Records, string(rec.text))
			p.Next.Positions[rec.Stream] = rec.Number
			size += len(rec.text)
		}
	}
	for _, m := range sources {
		p.advancePast(m)
	}
}

// advancePast moves p.Next over all that a source has scanned, up to its first record that is not in the page. It adds
// the gaps that the cursor has now passed, and the source's sampled users.
func (p *SearchPage) advancePast(m *mergeSource) {
	p.More = p.More || m.More || len(m.remaining) > 0
	p.Sampled = slices.Compact(slices.Sorted(slices.Values(append(p.Sampled, m.Sampled...))))
	for _, scanned := range m.Spans {
		if len(m.remaining) > 0 && m.remaining[0].Stream == scanned.Stream {
			p.Next.Positions[scanned.Stream] = max(p.Next.Positions[scanned.Stream], m.remaining[0].Number-1)
			break
		}
		p.Next.Positions[scanned.Stream] = max(p.Next.Positions[scanned.Stream], scanned.To)
	}
	for _, g := range m.Gaps {
		if g.To <= p.Next.Positions[g.Stream] || g.Why == auditsearch.GapRolledBack {
			p.Gaps = append(p.Gaps, g)
		}
	}
}
