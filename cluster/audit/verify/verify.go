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

// Options is the auditor's input to a verification.
type Options struct {
	Checkpoints []auditlog.Checkpoint // checkpoints that the auditor has kept outside the region
	Reports     []string              // SHA-256 digests, in lower-case hex, of reports to look for
	Now         time.Time             // the auditor's clock
}

// Errors that prevent a verification.
var (
	ErrNoAuditLog     = errors.New("no audit log was found in this directory or its subdirectories")
	ErrDuplicateChain = errors.New("the same chain was found twice")
	ErrMixedKeys      = errors.New("the given checkpoints are signed by different keys")
)

// Dirs verifies the audit logs of one region. Each directory may be a chain's directory or any ancestor of it. Problems
// with the logs are returned as findings in the result, not as an error. A directory without a chain, and a chain that
// is found twice, are errors. Dirs does not verify the signatures of o.Checkpoints: parsing them has done that.
func Dirs(ctx context.Context, dirs []string, o Options) (*Result, error) {
	chains, err := findChains(dirs)
	if err != nil {
		return nil, err
	}
	v := &verifier{Options: o, chains: chains, index: newCheckpointIndex()}
	v.result = Result{Checkpoint: len(o.Checkpoints) > 0, Streams: []StreamResult{}, Findings: []Finding{}}
	for _, c := range o.Checkpoints {
		if c.Key != o.Checkpoints[0].Key {
			return nil, ErrMixedKeys
		}
		v.index.add(auditor, c)
		v.result.Key = c.Key
	}
	for _, c := range chains {
		if err := v.collectCheckpoints(ctx, c); err != nil {
			return nil, err
		}
	}
	v.result.Key = cmp.Or(v.result.Key, v.index.mostCommonKey())
	v.result.add(v.index.dropOtherKeys(v.result.Key)...)
	for _, c := range chains {
		if err := v.verifyChain(ctx, c); err != nil {
			return nil, err
		}
	}
	v.checkAbsentChains()
	return &v.result, nil
}

// verifier holds the state of one call to Dirs.
type verifier struct {
	Options
	chains []*chainDir
	index  *checkpointIndex
	result Result
}

// verifyChain is the second pass over a chain. It verifies both streams and adds the outcome to the result.
func (v *verifier) verifyChain(ctx context.Context, c *chainDir) error {
	for _, kind := range auditlog.Kinds {
		r, err := v.readStream(ctx, c, kind)
		if err != nil {
			return err
		}
		stream := r.finish()
		v.result.Streams = append(v.result.Streams, stream)
		v.result.add(r.findings...)
		for _, record := range r.reportRecords {
			valid := stream.Faults == 0 && record.number >= stream.First
			record.Covered = valid && record.number <= stream.Covered
			record.Proved = valid && record.number <= stream.Proved
			v.result.Records = append(v.result.Records, record)
		}
	}
	unknown, err := c.unknownFiles()
	v.result.add(unknown...)
	return err
}

// checkAbsentChains reports the streams that have checkpoints but no directory. That is a fault if the auditor's
// checkpoint covers the stream, or if it is a member's current chain and the logs of several nodes were given.
func (v *verifier) checkAbsentChains() {
	given := map[string]bool{}
	nodes := map[string]bool{}
	for _, c := range v.chains {
		given[c.name] = true
		nodes[auditlog.NodeOf(c.name)] = true
	}
	byName := func(a, b auditlog.Stream) int { return cmp.Compare(a.String(), b.String()) }
	streams := slices.SortedFunc(maps.Keys(v.index.streams), byName)
	members := v.index.newest[v.result.Key].Members
	for _, s := range streams {
		checkpoints := v.index.streams[s]
		if given[s.Chain] || len(checkpoints) == 0 {
			continue
		}
		f := Finding{Kind: Absent, Stream: s.String(), First: 1, Last: checkpoints.lastRecord(anyCheckpoint)}
		if removal := checkpoints.lastRemovalIn(recordRange{1, f.Last}); removal != nil {
			v.result.add(removal.finding(s))
			v.result.add(v.checkUnproved(s, removal.Last)...)
			f.First = removal.Last + 1
			if f.First > f.Last {
				continue
			}
		}
		current := slices.Contains(members, auditlog.NodeOf(s.Chain)) && !isSuperseded(s.Chain, streams)
		switch {
		case checkpoints.lastRecord(isFromAuditor) >= f.First:
			f.Kind = Missing
			f.Fault = true
			f.Text = "your checkpoint names this chain, but no directory contains it"
		case current && len(nodes) > 1:
			f.Kind = Missing
			f.Fault = true
			f.Text = "a member of the region writes this chain, but no directory contains it"
		case current:
			f.Text = "this node's directory was not given"
		default:
			f.Text = "this chain has ended and no directory contains it: its disk was lost or replaced, or its " +
				"directory was not given"
		}
		v.result.add(f)
	}
}

// isSuperseded reports whether one of the streams belongs to a later chain of the same node.
func isSuperseded(chain string, among []auditlog.Stream) bool {
	return slices.ContainsFunc(among, func(s auditlog.Stream) bool {
		return auditlog.NodeOf(s.Chain) == auditlog.NodeOf(chain) &&
			auditlog.ChainStart(s.Chain).After(auditlog.ChainStart(chain))
	})
}

// checkUnproved reports an auditor's checkpoint that covers only removed records, and so proves nothing. An attacker
// with the signing key could sign a removal, and then write anything after it or in a new chain.
//
// For changes this is a fault, unless the whole stream is removed and the auditor's checkpoint is older than the
// default retention.
func (v *verifier) checkUnproved(s auditlog.Stream, removed uint64) (findings []Finding) {
	var last auditlog.Checkpoint
	for _, c := range v.Checkpoints {
		if c.Stream == s && c.RemovalReason == "" && c.LastRecord <= removed && c.LastRecord > last.LastRecord {
			last = c
		}
	}
	if last.LastRecord == 0 {
		return nil
	}
	expired := v.index.streams[s].lastRecord(anyCheckpoint) <= removed &&
		v.Now.Sub(last.Time) > auditlog.DefaultKeepChanges
	return []Finding{{
		Kind:   Unproved,
		Fault:  s.Kind == auditlog.Changes && !expired,
		Stream: s.String(),
		First:  1,
		Last:   last.LastRecord,
		Text: fmt.Sprintf("all records that your checkpoint covers were removed, so it proves nothing after record %d",
			removed),
	}}
}
