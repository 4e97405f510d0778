package node

import (
	"context"
	"fmt"

	"meridian/store/storepb"
)

// Principal is the principal of the commands that the region issues on its own.
const Principal = "meridian"

// Recorder writes audit records for the actions that a node takes on its own. If a method returns an error, the node
// does not perform the action.
type Recorder interface {
	// Open is called once, before the other methods. The node cannot serve reads or derive keys yet.
	Open(*Node) error
	// Proposes is called before a command that the region issues on its own is sent to the leader. It is not called for
	// the commands of API requests, UseNonce or RewrapSecrets. The node calls ended with the outcome.
	Proposes(*storepb.Command) (ended func(*storepb.Result, error), err error)
	// Steps is called before a change of Raft's configuration, such as AddMember. The node calls ended with the
	// outcome.
	Steps(step, member string) (ended func(error), err error)
}

// Incarnation returns the random id of the data directory. It distinguishes the directory from any other that a node
// with the same id has used.
func (n *Node) Incarnation() []byte { return n.identity.Incarnation }

// WithWatchdog runs a storage call under the disk watchdog, which terminates the process if the call hangs.
func (n *Node) WithWatchdog(name string, call func() error) error {
	defer n.disk.Leave(n.disk.Enter(name))
	return call()
}

// proposeAudited calls proposeUnderCurrentKEK, and audits the command if the region issued it on its own. Commands of
// API requests are skipped because the request has its own audit records. So is UseNonce, which only advances the time
// of an idle region, and RewrapSecrets, because the steps of a rotation have records. If the audit record cannot be
// written, the command is not proposed and the error is ErrUnavailable.
func (w *writer) proposeAudited(ctx context.Context, c *storepb.Command) (result *storepb.Result, err error) {
	n := w.node
	if n.cfg.Recorder != nil && c.Origin.RequestId == "" && c.GetUseNonce() == nil && c.GetRewrapSecrets() == nil {
		ended, errRecord := n.cfg.Recorder.Proposes(c)
		if errRecord != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, errRecord)
		}
		defer func() { ended(result, err) }()
	}
	return w.proposeUnderCurrentKEK(ctx, c)
}
