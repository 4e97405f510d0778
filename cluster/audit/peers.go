package audit

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"meridian/cluster"
	"meridian/cluster/audit/auditlog"
)

const (
	topicCheckpoints cluster.Topic = "checkpoints"
	peerTimeout                    = 2 * time.Second
)

// peers is what the other nodes have been told.
type peers struct {
	mu   sync.Mutex        // one exchange at a time
	told map[string]string // the checkpoints that each has of this node; none: it was not reached since the start
}

// offer is what a node sends to another. The answer is a file of checkpoints: at the first time all that the other has held.
type offer struct {
	Checkpoints string // its own
	First       bool
}

// exchange tells the nodes that have not got the last checkpoints. One that is away is told the next time.
func (r *Recorder) exchange(ctx context.Context) {
	if r.keys() == nil {
		return
	}
	r.peers.mu.Lock()
	defer r.peers.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	own := string(auditlog.FormatCheckpoints(r.own()))
	ids := r.node.MemberIDs()
	reached := make([]bool, len(ids))
	var wg sync.WaitGroup
	for i, id := range ids {
		if told, known := r.peers.told[id]; id != r.cfg.Node && (!known || told != own) {
			wg.Go(func() { reached[i] = r.tell(ctx, id, offer{own, !known}) })
		}
	}
	wg.Wait()
	for i, id := range ids {
		if reached[i] {
			r.peers.told[id] = own
		}
	}
}

// own returns the last checkpoints of the chain that the node writes.
func (r *Recorder) own() []auditlog.Checkpoint {
	chain := r.trail.Chain()
	return slices.DeleteFunc(r.trail.Held(), func(c auditlog.Checkpoint) bool { return c.Stream.Chain != chain })
}

func (r *Recorder) tell(ctx context.Context, id string, o offer) bool {
	question, _ := json.Marshal(o) // texts can't fail
	answer, err := r.node.RecallAt(ctx, id, topicCheckpoints, question)
	if err != nil { // it is away, sealed, or keeps no trail
		return false
	}
	err = r.hold(answer)
	r.complain(err)
	return err == nil
}

func (r *Recorder) hold(file []byte) error {
	all, err := auditlog.ParseCheckpoints(file)
	if err != nil {
		return err
	}
	return r.trail.Hold(all)
}

func (r *Recorder) answerPeer(_ context.Context, question []byte) (answer []byte, err error) {
	var o offer
	if err := json.Unmarshal(question, &o); err != nil {
		return nil, err
	}
	if o.First {
		answer = auditlog.FormatCheckpoints(r.trail.Held())
	}
	return answer, r.hold([]byte(o.Checkpoints))
}
