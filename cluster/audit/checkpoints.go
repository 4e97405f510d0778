package audit

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/node"
)

const topicSign node.Topic = "audit signed"

// signResponse is a member's response after it has signed its latest records.
type signResponse struct {
	Chains      []string // the member's local chains
	Checkpoints string   // all checkpoints that the member has, as a file
}

// handleSign serves [Recorder.Checkpoints]: it signs and publishes new checkpoints, and responds with a signResponse.
func (r *Recorder) handleSign(ctx context.Context, _ []byte) ([]byte, error) {
	if r.keys() == nil {
		return nil, auditlog.ErrSealed
	}
	r.Publish(ctx)
	if err := r.Err(); err != nil {
		return nil, err
	}
	chains, err := r.localChains()
	if err != nil {
		return nil, err
	}
	return json.Marshal(signResponse{chains, string(auditlog.FormatCheckpoints(r.log.LatestCheckpoints()))})
}

// memberCheckpoint is a checkpoint from a member's signResponse.
type memberCheckpoint struct {
	auditlog.Checkpoint
	isLocal bool // that member stores the checkpoint's chain
}

// decodeSignResponse parses the checkpoints in a member's response, and marks those whose chain the response lists.
func decodeSignResponse(response []byte) (held []memberCheckpoint, err error) {
	var a signResponse
	if err := json.Unmarshal(response, &a); err != nil {
		return nil, err
	}
	all, err := auditlog.ParseCheckpoints([]byte(a.Checkpoints))
	for _, c := range all {
		held = append(held, memberCheckpoint{c, slices.Contains(a.Chains, c.Stream.Chain)})
	}
	return held, err
}

// Checkpoints makes every member sign its latest records, and returns the latest checkpoint of each stream that the
// members store. A member that is sealed, or whose audit log is failing, counts as unreachable. For an unreachable
// member, Checkpoints returns the checkpoints that the others have of that member's newest chain.
func (r *Recorder) Checkpoints(ctx context.Context) (all []auditlog.Checkpoint, unreachable []string) {
	held, unreachable := queryMembers(ctx, r.node, r.node.MemberIDs(), topicSign, nil, decodeSignResponse)
	newest := map[string]string{} // chains, by node
	for _, c := range held {
		node := auditlog.NodeOf(c.Stream.Chain)
		if slices.Contains(unreachable, node) && auditlog.ChainStart(c.Stream.Chain).After(auditlog.ChainStart(newest[node])) {
			newest[node] = c.Stream.Chain
		}
	}
	last := map[auditlog.Stream]auditlog.Checkpoint{}
	for _, c := range held {
		if (c.isLocal || c.Stream.Chain == newest[auditlog.NodeOf(c.Stream.Chain)]) && c.LastRecord > last[c.Stream].LastRecord {
			last[c.Stream] = c.Checkpoint
		}
	}
	byNote := func(a, b auditlog.Checkpoint) int { return strings.Compare(a.Note, b.Note) }
	return slices.SortedFunc(maps.Values(last), byNote), unreachable
}
