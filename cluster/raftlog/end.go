package raftlog

import (
	"github.com/hashicorp/raft"

	"meridian/cluster/api/protocol"
)

// End returns the last entry that the log or a snapshot has.
func (s *Log) End() (protocol.LogPosition, error) {
	last, err := s.LastIndex()
	if err != nil {
		return protocol.LogPosition{}, err
	}
	label, err := s.Snapshots.label()
	if err != nil || last <= label.Index {
		return label, err
	}
	var entry raft.Log
	err = s.GetLog(last, &entry)
	return protocol.LogPosition{entry.Term, entry.Index}, err
}

// Replaced reports whether the newest snapshot contradicts the log. Such a log is a lost leader's: the
// process ended while it installed the snapshot, or the snapshot was fetched for a lost state.
func (s *Log) Replaced() (bool, error) {
	label, err := s.Snapshots.label()
	if err != nil {
		return false, err
	}
	var entry raft.Log
	if err = s.GetLog(label.Index, &entry); IsMissing(err) {
		return false, nil
	}
	return entry.Term != label.Term, err
}

// DropIfReplaced empties such a log, before Raft runs.
func (s *Log) DropIfReplaced() error {
	if replaced, err := s.Replaced(); err != nil || !replaced {
		return err
	}
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	return s.DeleteRange(0, last)
}

// label returns the last entry that the newest snapshot covers, zero without one.
func (s *Snapshots) label() (protocol.LogPosition, error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return protocol.LogPosition{}, err
	}
	return protocol.LogPosition{list[0].Term, list[0].Index}, nil
}
