package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"meridian/cluster/roster"
	"meridian/store/bounded"
	"meridian/store/storepb"
)

type eventLog struct {
	Recorder EventRecorder // nil: events are dropped
	Logger   *slog.Logger
}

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

// EventRecorder is a Recorder that also records events which are no commands.
type EventRecorder interface {
	// Happened returns when the record is on disk.
	Happened(Event) error
}

// Event is something that happened to the region's data as a whole.
type Event struct {
	Action string            `json:"action"`
	Params map[string]string `json:"params"`
}

// The actions of events.
const (
	ActionRestore  = "RestoreBackup"
	ActionRecover  = "RecoverRegion"
	ActionRollback = "DetectRollback"
)

// RecordedActions returns the actions of events and of membership changes.
func RecordedActions() []string {
	return append(slices.Collect(maps.Values(stepNames)), ActionRestore, ActionRecover, ActionRollback)
}

// eventsFile holds the events of a restore or recover, which run without a node, until the node has recorded them.
const eventsFile = "unrecorded-events.json"

// recordEvents records the events from before this start. A full disk must not stop a node, so a failure leaves the
// file for the next start.
func (l eventLog) recordEvents(dataDir string) {
	path := filepath.Join(dataDir, eventsFile)
	text, err := bounded.ReadFile(path, bounded.Settings)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var events []Event
	err = cmp.Or(err, json.Unmarshal(text, &events))
	if err == nil && !slices.ContainsFunc(events, func(e Event) bool { return !l.recordEvent(e) }) {
		err = os.Remove(path)
	}
	if err != nil {
		l.Logger.Error("the restore or recover has no audit record", "error", err)
	}
}

// recordEvent reports whether the event needs no further attempt.
func (l eventLog) recordEvent(e Event) bool {
	if l.Recorder == nil {
		return true
	}
	err := l.Recorder.Happened(e)
	if err != nil {
		l.Logger.Error("an event has no audit record", "action", e.Action, "error", err)
	}
	return err == nil
}

// Incarnation tells the node's data folder from every other that a node of its id has had.
func (n *Node) Incarnation() []byte { return n.identity.incarnation }

// Watched makes a call to storage, and ends the process if that hangs.
func (n *Node) Watched(name string, call func() error) error {
	defer n.disk.Leave(n.disk.Enter(name))
	return call()
}

// holdRecorded is writer.hold. A request has its own lines, and the stamp of an idle region changes nothing.
func (w *writer) holdRecorded(ctx context.Context, c *storepb.Command) (result *storepb.Result, err error) {
	n := w.node
	if n.cfg.Recorder != nil && c.Origin.RequestId == "" && c.GetUseNonce() == nil {
		ended, refused := n.cfg.Recorder.Proposes(c)
		if refused != nil {
			return nil, fmt.Errorf("%w: %w", ErrUnavailable, refused)
		}
		defer func() { ended(result, err) }()
	}
	return w.hold(ctx, c)
}

// stepNames are what the trail calls the steps.
var stepNames = map[roster.Step]string{
	roster.Add: "AddMember", roster.Promote: "PromoteMember", roster.Demote: "DemoteMember", roster.Remove: "RemoveMember", roster.HandOver: "HandOver",
}

func (w *steward) stepRecorded(step roster.Step, member string, take func() error) (err error) {
	if w.own.RecordStep != nil {
		ended, refused := w.own.RecordStep(stepNames[step], member)
		if refused != nil {
			return refused
		}
		defer func() { ended(err) }()
	}
	return take()
}
