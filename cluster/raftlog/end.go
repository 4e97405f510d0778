package raftlog

import (
	"github.com/hashicorp/raft"
)

// Position names an entry of the log.
type Position struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
}

// Before is the order of logs in an election, by their last entries.
func (p Position) Before(q Position) bool {
	return p.Term < q.Term || p.Term == q.Term && p.Index < q.Index
}

// Contradicts reports whether no log can have both entries: terms never fall along a log.
func (p Position) Contradicts(q Position) bool {
	return p.Index <= q.Index && p.Term > q.Term || p.Index >= q.Index && p.Term < q.Term
}

// End returns the last entry that the log or a snapshot has.
func (s *Log) End() (Position, error) {
	last, err := s.LastIndex()
	if err != nil {
		return Position{}, err
	}
	label, err := s.Snapshots.label()
	if err != nil || last <= label.Index {
		return label, err
	}
	var entry raft.Log
	err = s.GetLog(last, &entry)
	return Position{entry.Term, entry.Index}, err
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
func (s *Snapshots) label() (Position, error) {
	list, err := s.List()
	if err != nil || len(list) == 0 {
		return Position{}, err
	}
	return Position{list[0].Term, list[0].Index}, nil
}
