package audit

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"meridian/cluster/audit/auditlog"
	"meridian/cluster/node"
)

const (
	topicCheckpoints node.Topic = "checkpoints"
	peerTimeout                 = 2 * time.Second
)

// peerState tracks which of this node's checkpoints the other members have received.
type peerState struct {
	mu sync.Mutex // held for a whole exchange
	// sent has the last checkpoints delivered to each member. A member has no entry until it is first reached.
	sent map[string]string
}

// checkpointOffer is the request in which a node sends its checkpoints to another member.
type checkpointOffer struct {
	Checkpoints string // the sender's own checkpoints, as a file
	First       bool   // first contact: the receiver responds with all checkpoints that it has
}

// exchangeCheckpoints sends this node's latest checkpoints, in parallel, to the members that do not have them yet. An
// unreachable member is tried again on the next call. It does nothing while the node is sealed.
func (r *Recorder) exchangeCheckpoints(ctx context.Context) {
	if r.keys() == nil {
		return
	}
	r.peers.mu.Lock()
	defer r.peers.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	checkpoints := string(auditlog.FormatCheckpoints(r.ownCheckpoints()))
	ids := r.node.MemberIDs()
	reached := make([]bool, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		if sent, known := r.peers.sent[id]; id != r.cfg.Node && (!known || sent != checkpoints) {
			wg.Go(func() { reached[i] = r.sendCheckpoints(ctx, id, checkpointOffer{checkpoints, !known}) })
		}
	}
	wg.Wait()
	for i, id := range ids {
		if reached[i] {
			r.peers.sent[id] = checkpoints
		}
	}
}

// ownCheckpoints returns the latest checkpoints of the chain that this node is writing.
func (r *Recorder) ownCheckpoints() []auditlog.Checkpoint {
	chain := r.log.Chain()
	return slices.DeleteFunc(r.log.LatestCheckpoints(), func(c auditlog.Checkpoint) bool {
		return c.Stream.Chain != chain
	})
}

// sendCheckpoints sends an offer to a member and stores the checkpoints in the response. It reports whether both
// succeeded.
func (r *Recorder) sendCheckpoints(ctx context.Context, id string, o checkpointOffer) bool {
	request, _ := json.Marshal(o) // cannot fail for this type
	response, err := r.node.QueryPeer(ctx, id, topicCheckpoints, request)
	if err != nil { // the member is unreachable or sealed, or has no audit log
		return false
	}
	err = r.addCheckpoints(response)
	r.logError(err)
	return err == nil
}

// addCheckpoints parses a file of checkpoints from another node and adds them to the log.
func (r *Recorder) addCheckpoints(file []byte) error {
	all, err := auditlog.ParseCheckpoints(file)
	if err != nil {
		return err
	}
	return r.log.AddCheckpoints(all)
}

// handleCheckpoints adds the checkpoints of a checkpointOffer to the log. On first contact it responds with the
// checkpoints that it had before the offer, which lets the sender detect that its own disk was rolled back.
func (r *Recorder) handleCheckpoints(_ context.Context, request []byte) (response []byte, err error) {
	var o checkpointOffer
	if err := json.Unmarshal(request, &o); err != nil {
		return nil, err
	}
	if o.First {
		response = auditlog.FormatCheckpoints(r.log.LatestCheckpoints())
	}
	return response, r.addCheckpoints([]byte(o.Checkpoints))
}
