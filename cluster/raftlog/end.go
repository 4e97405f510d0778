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

// DropIfReplaced empties a log that the newest snapshot contradicts, before Raft runs. Such a log is a lost leader's: the
// process ended while it installed the snapshot, or the snapshot was fetched for a lost state.
func (s *Log) DropIfReplaced() error {
	label, err := s.Snapshots.label()
	if err != nil {
		return err
	}
	var entry raft.Log
	switch err := s.GetLog(label.Index, &entry); {
	case IsMissing(err):
		return nil
	case err != nil || entry.Term == label.Term:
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
