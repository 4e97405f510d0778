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

	"meridian/cluster"
	"meridian/cluster/audit/auditlog"
	"meridian/store"
)

const (
	// PageBytes bounds the lines of a page.
	PageBytes = 1 << 20
	// askTimeout is for a member that may have to wait for other searches, and for its disk.
	askTimeout = 6 * time.Second
	// newcomerTime is for how long a chain may be of a member that this node has not heard of.
	newcomerTime = time.Minute
)

// Query asks for lines of all members.
type Query struct {
	Filter Filter
	Node   string        // only this member
	Kind   auditlog.Kind // only these
	After  Cursor
	Last   uint64 // streams that After does not name begin so many lines before their ends
	// BestEffort takes from a disk that fails also what is not synced, and passes over files that it can't read.
	BestEffort bool
}

// Page is the next lines that a query asks for: those of a stream in their order, and all by their times.
type Page struct {
	Lines       []string // as the files have them, without line feeds
	Start, Next Cursor   // before the first, and behind all that was looked at
	More        bool     // also if there are no lines: each node looks at so much
	Silent      []string // members whose lines come when they answer
	Gaps        []Gap
	Sampled     []string // users of whom some requests were only counted
}

// Gap is lines that a reader would have come to, and that are not there.
type Gap struct {
	Stream   auditlog.Stream
	From, To uint64 // To is zero if nobody knows
	Why      string
	Before   time.Time // of the next line that is there, if it is known
}

// Why lines are not there.
const (
	GapRemoved  = "removed"   // the oldest that are kept are later ones
	GapDamaged  = "damaged"   // or missing between others
	GapGone     = "gone"      // no member has the chain
	GapWentBack = "went back" // the cursor is ahead of the chain, which gives these numbers again
)

// ErrNoMember says that a query names a node that is none.
var ErrNoMember = errors.New("no member of the region")

// Search returns a page.
func (r *Recorder) Search(ctx context.Context, q Query) (*Page, error) {
	members := r.node.MemberIDs()
	asked := members
	if q.Node != "" {
		asked = []string{q.Node}
		if !slices.Contains(members, q.Node) {
			return nil, ErrNoMember
		}
	}
	p := &Page{Start: q.After.clone()}
	if q.Last > 0 { // for who is silent
		p.Start.Since = r.now()
	}
	question := scanQuestion{q.Filter, auditlog.Kinds[:], p.Start.String(), q.Last, q.BestEffort}
	if q.Kind != "" {
		question.Kinds = []auditlog.Kind{q.Kind}
	}
	text, err := json.Marshal(question)
	if err != nil {
		return nil, err
	}
	var runs []*merging
	runs, p.Silent = askAll(ctx, r.node, asked, topicLines, text, parseRuns)
	there := map[string]bool{}
	for _, run := range runs {
		for _, at := range run.Spans {
			p.Start.Lines[at.Stream], there[at.Stream.Chain] = at.From, true
			delete(p.Start.Gone, at.Stream.Chain)
		}
	}
	if len(p.Silent) == 0 {
		p.Start.Since = time.Time{}
	}
	if q.Node == "" {
		r.markGone(ctx, p, members, there)
		if len(q.After.Lines) == 0 && q.Last == 0 {
			p.Gaps = append(p.Gaps, r.unreachable(q, p.Silent, there)...)
		}
	}
	p.merge(runs)
	return p, ctx.Err()
}

// askAll asks members at once, and returns what their answers hold, and those that gave none.
func askAll[T any](ctx context.Context, n Node, ids []string, topic cluster.Topic, question []byte, parse func([]byte) ([]T, error)) (all []T, silent []string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answers := make([][]T, len(ids))
	errs := make([]error, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		wg.Go(func() {
			var answer []byte
			answer, errs[i] = n.RecallAt(ctx, id, topic, question)
			if errs[i] == nil {
				answers[i], errs[i] = parse(answer)
			}
		})
	}
	wg.Wait()
	for i, id := range ids {
		if errs[i] != nil { // it is away, keeps no trail, or can't read it
			silent = append(silent, id)
		} else {
			all = append(all, answers[i]...)
		}
	}
	return all, silent
}

// unreachable returns the streams that may have lines in the window of a new search, but that no member has. They went
// with a removed node or a lost disk; the other nodes still hold their checkpoints.
func (r *Recorder) unreachable(q Query, silent []string, there map[string]bool) (gaps []Gap) {
	for _, c := range r.trail.Held() {
		s := c.Stream
		inWindow := mayReach(c, q.After.Since) && !q.Filter.tooLate(auditlog.Begun(s.Chain)) && (q.Kind == "" || q.Kind == s.Kind)
		if inWindow && !there[s.Chain] && !slices.Contains(silent, auditlog.NodeOf(s.Chain)) {
			gaps = append(gaps, Gap{Stream: s, From: 1, Why: GapGone})
		}
	}
	return gaps
}

// markGone tells once of each chain in the cursor that no member has any more.
func (r *Recorder) markGone(ctx context.Context, p *Page, members []string, there map[string]bool) {
	told := maps.Clone(p.Start.Gone)
	defer p.Start.forgetOldest()
	knowsMembers := sync.OnceValue(func() bool {
		ctx, cancel := context.WithTimeout(ctx, peerTimeout)
		defer cancel()
		return r.node.ReadWith(ctx, cluster.ReadOptions{Linearizable: true}, func(*store.View) error { return nil }) == nil &&
			slices.Equal(members, r.node.MemberIDs())
	})
	for _, s := range slices.SortedFunc(maps.Keys(p.Start.Lines), func(a, b auditlog.Stream) int { return strings.Compare(a.String(), b.String()) }) {
		node := auditlog.NodeOf(s.Chain)
		if there[s.Chain] || told[s.Chain] || slices.Contains(p.Silent, node) ||
			!slices.Contains(members, node) && (len(p.Silent) > 0 || r.now().Sub(auditlog.Begun(s.Chain)) < newcomerTime || !knowsMembers()) {
			continue
		}
		if signed, held := r.signedLines(s); !held || signed > p.Start.Lines[s] {
			p.Gaps = append(p.Gaps, Gap{Stream: s, From: p.Start.Lines[s] + 1, To: signed, Why: GapGone})
		}
		p.Start.Gone[s.Chain] = true
	}
}

// merging is a run with the lines that are not in the page yet.
type merging struct {
	run
	left []foundLine
}

type foundLine struct {
	auditlog.Line
	text []byte
}

func parseRuns(answer []byte) (all []*merging, err error) {
	var runs []run
	parts := bytes.Split(answer, []byte{0})
	if err := json.Unmarshal(parts[0], &runs); err != nil {
		return nil, err
	}
	if len(parts) != 1+len(runs) {
		return nil, auditlog.ErrCut
	}
	for i, run := range runs {
		m := &merging{run: run}
		for raw := range bytes.Lines(parts[1+i]) {
			l, err := auditlog.ParseLine(raw)
			if err != nil {
				return nil, err
			}
			m.left = append(m.left, foundLine{l, raw[:len(raw)-1]})
		}
		all = append(all, m)
	}
	return all, nil
}

// merge takes lines by their times, and none later than the slowest run has come: that may have earlier ones. The slowest gives
// all its own, so that a clock that was set back stops nothing.
func (p *Page) merge(runs []*merging) {
	var slowest *merging
	for _, m := range runs {
		if m.More && (slowest == nil || m.Reached.Before(slowest.Reached)) {
			slowest = m
		}
	}
	p.Next = p.Start.clone()
	for size := 0; ; {
		var next *merging
		for _, m := range runs {
			due := len(m.left) > 0 && (slowest == nil || m == slowest || !m.left[0].Time.After(slowest.Reached))
			if due && (next == nil || m.left[0].Time.Before(next.left[0].Time)) {
				next = m
			}
		}
		if next == nil || size+len(next.left[0].text) > PageBytes {
			break
		}
		l := next.left[0]
		next.left = next.left[1:]
		if l.Number > p.Next.Lines[l.Stream] { // two members may have the folder of a former one
			p.Lines, p.Next.Lines[l.Stream], size = append(p.Lines, string(l.text)), l.Number, size+len(l.text)
		}
	}
	for _, m := range runs {
		p.conclude(m)
	}
}

// conclude moves the cursor up to the first line that is left of a run, and takes the gaps that it has passed.
func (p *Page) conclude(m *merging) {
	p.More = p.More || m.More || len(m.left) > 0
	p.Sampled = slices.Compact(slices.Sorted(slices.Values(append(p.Sampled, m.Sampled...))))
	for _, at := range m.Spans {
		if len(m.left) > 0 && m.left[0].Stream == at.Stream {
			p.Next.Lines[at.Stream] = max(p.Next.Lines[at.Stream], m.left[0].Number-1)
			break
		}
		p.Next.Lines[at.Stream] = max(p.Next.Lines[at.Stream], at.To)
	}
	for _, g := range m.Gaps {
		if g.To <= p.Next.Lines[g.Stream] || g.Why == GapWentBack {
			p.Gaps = append(p.Gaps, g)
		}
	}
}
