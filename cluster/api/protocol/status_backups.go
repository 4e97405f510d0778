package protocol

import "time"

// BackupStatus is what a node says about its scheduled backups. The nodes take turns by it, so that it takes no write, and a folder that
// fails on one host holds up no other.
type BackupStatus struct {
	Every  time.Duration `json:"every_ns,omitempty"` // 0: it makes none
	Newest BackupInfo    `json:"newest,omitzero"`    // of the region, as far as it knows
	Tried  time.Time     `json:"tried,omitzero"`     // when its last turn began
	Busy   time.Time     `json:"busy,omitzero"`      // while it works in its folder: when it last got on
	Error  string        `json:"error,omitempty"`

	// Unbacked counts the key versions that Newest does not have.
	Unbacked int `json:"unbacked_versions,omitempty"`
	// Conflict says that the list in the node's directory is of a second region of this name, or shows a rollback.
	Conflict bool `json:"conflict,omitempty"`
}

// BackupInfo is a backup that was made on schedule, and checked.
type BackupInfo struct {
	Node  string    `json:"node"`
	File  string    `json:"file"`
	Index uint64    `json:"index"`
	Time  time.Time `json:"time"`

	Covers BackupCoverage `json:"covers,omitzero"` // missing if only its file is known, or an earlier release made it
}

// BackupCoverage says which key versions a backup is certain to have: all that were created before a timestamp of the
// state, and some that were created at it.
type BackupCoverage struct {
	Timestamp time.Time `json:"stamp"`
	Versions  int       `json:"versions"` // that were created at Stamp
}
