package raftlog

import (
	"github.com/hashicorp/raft"

	"meridian/cluster/protocol"
)

// End returns the position of the last entry in the log or in the newest snapshot, whichever has the higher index.
func (l *Log) End() (protocol.LogPosition, error) {
	last, err := l.LastIndex()
	if err != nil {
		return protocol.LogPosition{}, err
	}
	snapshot, err := l.Snapshots.newestPosition()
	if err != nil || last <= snapshot.Index {
		return snapshot, err
	}
	var entry raft.Log
	err = l.GetLog(last, &entry)
	return protocol.LogPosition{Term: entry.Term, Index: entry.Index}, err
}

// IsSuperseded reports whether the log has an entry at the newest snapshot's index, but with a different term. Such a
// log came from a deposed leader. It is left behind if the process exits while installing the snapshot, or if the
// snapshot was fetched to rebuild a lost state.
func (l *Log) IsSuperseded() (bool, error) {
	snapshot, err := l.Snapshots.newestPosition()
	if err != nil {
		return false, err
	}
	var entry raft.Log
	if err = l.GetLog(snapshot.Index, &entry); IsMissing(err) {
		return false, nil
	}
	return entry.Term != snapshot.Term, err
}

// DropIfSuperseded deletes all entries if IsSuperseded is true. Call it before Raft starts.
func (l *Log) DropIfSuperseded() error {
	if superseded, err := l.IsSuperseded(); err != nil || !superseded {
		return err
	}
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	return l.DeleteRange(0, last)
}

// newestPosition returns the last entry that the newest snapshot covers, or zero if there is no snapshot.
func (s *Snapshots) newestPosition() (protocol.LogPosition, error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return protocol.LogPosition{}, err
	}
	return protocol.LogPosition{Term: list[0].Term, Index: list[0].Index}, nil
}
