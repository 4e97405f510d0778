package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"meridian/cluster/audit/auditlog"
)

// Options are what the auditor brings.
type Options struct {
	Checkpoints []auditlog.Checkpoint // that were kept elsewhere
	Reports     []string              // SHA-256 in lower-case hex, whose records are looked for
	Now         time.Time             // by the auditor's clock
}

// Why there is no verdict.
var (
	ErrNoTrail = errors.New("no audit trail is in it or below it")
	ErrTwice   = errors.New("a chain is given twice")
	ErrKeys    = errors.New("the checkpoints that are given are signed by different keys")
)

// Folders verifies the trails of one region. A folder is that of a chain, or any above it. What is wrong with a trail is no error.
func Folders(ctx context.Context, folders []string, o Options) (*Result, error) {
	chains, err := findChains(folders)
	if err != nil {
		return nil, err
	}
	v := &verifier{Options: o, chains: chains, signed: newSigned()}
	v.result = Result{Checkpoint: len(o.Checkpoints) > 0, Streams: []Stream{}, Findings: []Finding{}}
	for _, c := range o.Checkpoints {
		if c.Key != o.Checkpoints[0].Key {
			return nil, ErrKeys
		}
		v.signed.hold(auditor, c)
		v.result.Key = c.Key
	}
	for _, c := range chains {
		if err := v.gather(ctx, c); err != nil {
			return nil, err
		}
	}
	v.result.Key = cmp.Or(v.result.Key, v.signed.commonKey())
	v.result.add(v.signed.keepOnly(v.result.Key)...)
	for _, c := range chains {
		if err := v.verifyChain(ctx, c); err != nil {
			return nil, err
		}
	}
	v.judgeAbsent()
	return &v.result, nil
}

type verifier struct {
	Options
	chains []*chain
	signed *signed
	result Result
}

func (v *verifier) verifyChain(ctx context.Context, c *chain) error {
	for _, kind := range auditlog.Kinds {
		r, err := v.read(ctx, c, kind)
		if err != nil {
			return err
		}
		stream := r.judge()
		v.result.Streams = append(v.result.Streams, stream)
		v.result.add(r.findings...)
		for _, record := range r.records {
			sound := stream.Faults == 0 && record.number >= stream.First
			record.Covered = sound && record.number <= stream.Covered
			record.Proved = sound && record.number <= stream.Proved
			v.result.Records = append(v.result.Records, record)
		}
	}
	strays, err := c.strays()
	v.result.add(strays...)
	return err
}

// judgeAbsent names the streams that have checkpoints and no folder.
func (v *verifier) judgeAbsent() {
	given := map[string]bool{}
	nodes := map[string]bool{}
	for _, c := range v.chains {
		given[c.name], nodes[auditlog.NodeOf(c.name)] = true, true
	}
	streams := slices.SortedFunc(maps.Keys(v.signed.streams), func(a, b auditlog.Stream) int { return cmp.Compare(a.String(), b.String()) })
	members := v.signed.newest[v.result.Key].Members
	for _, s := range streams {
		marks := v.signed.streams[s]
		if given[s.Chain] || len(marks) == 0 {
			continue
		}
		f := Finding{Kind: Absent, Stream: s.String(), First: 1, Last: marks.last(anyMark)}
		if removal := marks.removalIn(span{1, f.Last}); removal != nil {
			v.result.add(removal.finding(s))
			v.result.add(v.unproved(s, removal.Last)...)
			f.First = removal.Last + 1
			if f.First > f.Last {
				continue
			}
		}
		current := slices.Contains(members, auditlog.NodeOf(s.Chain)) && !replaced(s.Chain, streams)
		switch {
		case marks.last(auditors) >= f.First:
			f.Kind = Missing
			f.Fault = true
			f.Text = "your checkpoint names this chain, and no folder has it"
		case current && len(nodes) > 1:
			f.Kind = Missing
			f.Fault = true
			f.Text = "a member of the region writes this chain, and no folder has it"
		case current:
			f.Text = "the folder of this node is not given"
		default:
			f.Text = "this chain has ended, and no folder has it: it was lost or replaced with its disk, or is not given"
		}
		v.result.add(f)
	}
}

// replaced reports whether the node of a chain has a later one.
func replaced(chain string, among []auditlog.Stream) bool {
	return slices.ContainsFunc(among, func(s auditlog.Stream) bool {
		return auditlog.NodeOf(s.Chain) == auditlog.NodeOf(chain) && auditlog.Begun(s.Chain).After(auditlog.Begun(chain))
	})
}

// unproved names the auditor's checkpoints of lines that are removed. Whoever has the key can sign a removal, and write what he likes
// behind it or in a new chain. That must not pass for changes, unless all of the chain is gone and the auditor's own checkpoint of it is
// older than changes are kept by default.
func (v *verifier) unproved(s auditlog.Stream, removed uint64) (findings []Finding) {
	var last auditlog.Checkpoint
	for _, c := range v.Checkpoints {
		if c.Stream == s && c.Removed == "" && c.Lines <= removed && c.Lines > last.Lines {
			last = c
		}
	}
	if last.Lines == 0 {
		return nil
	}
	expired := v.signed.streams[s].last(anyMark) <= removed && v.Now.Sub(last.Time) > auditlog.DefaultKeepChanges
	return []Finding{{
		Kind: Unproved, Fault: s.Kind == auditlog.Changes && !expired, Stream: s.String(), First: 1, Last: last.Lines,
		Text: fmt.Sprintf("all that your checkpoint covers is removed: it proves nothing of what follows line %d", removed),
	}}
}
