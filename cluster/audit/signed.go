package audit

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"meridian/cluster"
	"meridian/cluster/audit/auditlog"
)

const topicSigned cluster.Topic = "audit signed"

// signedAnswer is what a node holds when it has signed.
type signedAnswer struct {
	Chains      []string // in its folder
	Checkpoints string
}

func (r *Recorder) answerSigned(ctx context.Context, _ []byte) ([]byte, error) {
	if r.keys() == nil {
		return nil, auditlog.ErrSealed
	}
	r.Publish(ctx)
	if err := r.Err(); err != nil {
		return nil, err
	}
	chains, err := r.ownChains()
	if err != nil {
		return nil, err
	}
	return json.Marshal(signedAnswer{chains, string(auditlog.FormatCheckpoints(r.trail.Held()))})
}

// heldCheckpoint is one that a member holds.
type heldCheckpoint struct {
	auditlog.Checkpoint
	own bool // it has the chain
}

func parseSigned(answer []byte) (held []heldCheckpoint, err error) {
	var a signedAnswer
	if err := json.Unmarshal(answer, &a); err != nil {
		return nil, err
	}
	all, err := auditlog.ParseCheckpoints([]byte(a.Checkpoints))
	for _, c := range all {
		held = append(held, heldCheckpoint{c, slices.Contains(a.Chains, c.Stream.Chain)})
	}
	return held, err
}

// Checkpoints has each member sign what it has now, and returns the last checkpoints of the chains in their folders. Of a member that
// is silent they are those that the others hold of its newest chain.
func (r *Recorder) Checkpoints(ctx context.Context) (all []auditlog.Checkpoint, silent []string) {
	held, silent := askAll(ctx, r.node, r.node.MemberIDs(), topicSigned, nil, parseSigned)
	newest := map[string]string{} // chains, by node
	for _, c := range held {
		if node := auditlog.NodeOf(c.Stream.Chain); slices.Contains(silent, node) && auditlog.Begun(c.Stream.Chain).After(auditlog.Begun(newest[node])) {
			newest[node] = c.Stream.Chain
		}
	}
	last := map[auditlog.Stream]auditlog.Checkpoint{}
	for _, c := range held {
		if (c.own || c.Stream.Chain == newest[auditlog.NodeOf(c.Stream.Chain)]) && c.Lines > last[c.Stream].Lines {
			last[c.Stream] = c.Checkpoint
		}
	}
	return slices.SortedFunc(maps.Values(last), func(a, b auditlog.Checkpoint) int { return strings.Compare(a.Note, b.Note) }), silent
}
