package cluster

import (
	"context"
	"fmt"

	"meridian/store/storepb"
)

// Principal is who asks for what the region does itself.
const Principal = "meridian"

// Recorder keeps the audit trail of what a node does by itself. What it answers with an error is not done.
type Recorder interface {
	// Open is called before the others, and before the node can be read from: that is when it derives keys.
	Open(*Node) error
	// Proposes is told of a command before it goes to the leader, and ended what came of it.
	Proposes(*storepb.Command) (ended func(*storepb.Result, error), err error)
	// Steps is the same for a change of Raft's members, such as AddMember.
	Steps(step, member string) (ended func(error), err error)
}

// Incarnation tells the node's data folder from every other that a node of its id has had.
func (n *Node) Incarnation() []byte { return n.identity.Incarnation }

// Watched makes a call to storage, and ends the process if that hangs.
func (n *Node) Watched(name string, call func() error) error {
	defer n.disk.Leave(n.disk.Enter(name))
	return call()
}

// proposeAudited is writer.proposeWithRetry. A request has its own lines, and the stamp of an idle region changes nothing.
func (w *writer) proposeAudited(ctx context.Context, c *storepb.Command) (result *storepb.Result, err error) {
	n := w.node
	if n.cfg.Recorder != nil && c.Origin.RequestId == "" && c.GetUseNonce() == nil {
		ended, errRecord := n.cfg.Recorder.Proposes(c)
		if errRecord != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, errRecord)
		}
		defer func() { ended(result, err) }()
	}
	return w.proposeWithRetry(ctx, c)
}
