package events

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"meridian/cluster/roster"
	"meridian/store/bounded"
)

type Log struct {
	Recorder EventRecorder // nil: events are dropped
	Logger   *slog.Logger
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
	return append(slices.Collect(maps.Values(StepActions)), ActionRestore, ActionRecover, ActionRollback)
}

// eventsFile holds the events of a restore or recover, which run without a node, until the node has recorded them.
const PendingFile = "unrecorded-events.json"

// RecordPending records the events from before this start. A full disk must not stop a node, so a failure leaves the
// file for the next start.
func (l Log) RecordPending(dataDir string) {
	path := filepath.Join(dataDir, PendingFile)
	text, err := bounded.ReadFile(path, bounded.Settings)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var events []Event
	err = cmp.Or(err, json.Unmarshal(text, &events))
	if err == nil && !slices.ContainsFunc(events, func(e Event) bool { return !l.Record(e) }) {
		err = os.Remove(path)
	}
	if err != nil {
		l.Logger.Error("the restore or recover has no audit record", "error", err)
	}
}

// Record reports whether the event needs no further attempt.
func (l Log) Record(e Event) bool {
	if l.Recorder == nil {
		return true
	}
	err := l.Recorder.Happened(e)
	if err != nil {
		l.Logger.Error("an event has no audit record", "action", e.Action, "error", err)
	}
	return err == nil
}

// stepNames are what the trail calls the steps.
var StepActions = map[roster.Step]string{
	roster.Add: "AddMember", roster.Promote: "PromoteMember", roster.Demote: "DemoteMember", roster.Remove: "RemoveMember", roster.HandOver: "HandOver",
}
