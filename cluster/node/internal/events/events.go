// Package events writes audit records for things that happen to a region's data outside the Raft log: restores,
// recoveries and rollbacks.
//
// A restore or recovery runs without a node. It leaves its events in [PendingFile], and the node records them at its
// next start.
package events

import (
	"cmp"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"meridian/store/bounded"
)

// Log passes events to the audit log, and logs failures to do so.
type Log struct {
	Recorder EventRecorder // nil: events are dropped
	Logger   *slog.Logger
}

// EventRecorder writes audit records for events.
type EventRecorder interface {
	// Happened records an event and returns once the record is on disk.
	Happened(Event) error
}

// Event is something that happened to the region's data as a whole.
type Event struct {
	Action string            `json:"action"`
	Params map[string]string `json:"params"`
}

// PendingFile holds the events of a restore or recovery until a node has recorded them.
const PendingFile = "unrecorded-events.json"

// RecordPending records the events in PendingFile and then removes the file. A failure only leaves the file for the
// next start, because a full disk must not stop a node. An event may then be recorded twice.
func (l Log) RecordPending(dataDir string) {
	path := filepath.Join(dataDir, PendingFile)
	text, err := bounded.ReadFile(path, bounded.MaxConfigBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	var events []Event
	err = cmp.Or(err, json.Unmarshal(text, &events))
	if err == nil && !slices.ContainsFunc(events, func(e Event) bool { return !l.Record(e) }) {
		err = os.Remove(path)
	}
	if err != nil {
		l.Logger.Error("failed to write the audit record of the restore or recovery", "error", err)
	}
}

// Record records an event. It returns false if that failed and should be tried again. Without a Recorder it drops the
// event and returns true.
func (l Log) Record(e Event) bool {
	if l.Recorder == nil {
		return true
	}
	err := l.Recorder.Happened(e)
	if err != nil {
		l.Logger.Error("failed to write the audit record of an event", "action", e.Action, "error", err)
	}
	return err == nil
}
