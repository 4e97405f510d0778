package protocol

import (
	"cmp"
	"time"
)

// BackupStatus is a node's report on scheduled backups. The nodes use these reports to decide which of them makes the
// next backup. Scheduling therefore needs no Raft write, and a failing directory on one host does not block the others.
type BackupStatus struct {
	Every  time.Duration `json:"every_ns,omitempty"` // the interval, or zero if the node makes no backups
	Newest BackupInfo    `json:"newest,omitzero"`    // the region's newest backup that the node knows of
	Tried  time.Time     `json:"tried,omitzero"`     // when the node's last attempt started
	Busy   time.Time     `json:"busy,omitzero"`      // the time of the last progress, while backup work is running
	Error  string        `json:"error,omitempty"`

	// Unbacked counts the key versions that Newest does not contain.
	Unbacked int `json:"unbacked_versions,omitempty"`
	// UnbackedInterval is the time after Newest at which those versions make a backup due.
	UnbackedInterval time.Duration `json:"unbacked_interval_ns,omitempty"`
	// Kept is the number of backups in the node's directory, if lack of space has made it fewer than configured.
	Kept int `json:"kept,omitempty"`
	// Conflict is true if the list in the node's backup directory belongs to a second region of the same name, or
	// shows that the region was rolled back.
	Conflict bool `json:"conflict,omitempty"`
}

// BackupInfo describes a scheduled backup that was written and verified.
type BackupInfo struct {
	Node  string    `json:"node"`
	File  string    `json:"file"`
	Index uint64    `json:"index"`
	Time  time.Time `json:"time"`
	Bytes int64     `json:"bytes,omitempty"` // zero if an earlier release reports the backup

	// Covers is zero if only the backup's file is known, or if an earlier release made the backup.
	Covers BackupCoverage `json:"covers,omitzero"`
}

// CoveredUntil returns the time before which the backup contains every key version.
func (b BackupInfo) CoveredUntil() time.Time { return cmp.Or(b.Covers.Timestamp, b.Time) }

// BackupCoverage says which key versions a backup is certain to contain: all that were created before Timestamp, and a
// number of those that were created exactly at Timestamp.
type BackupCoverage struct {
	Timestamp time.Time `json:"stamp"`
	Versions  int       `json:"versions"` // how many of the versions created at Timestamp it contains
}
