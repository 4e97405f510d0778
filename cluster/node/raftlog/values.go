package raftlog

import (
	"encoding/json"
	"fmt"

	"github.com/hashicorp/raft"
)

// Raft's own keys among the stable values.
const (
	keyTerm      = "CurrentTerm"
	keyVoteTerm  = "LastVoteTerm"
	keyCandidate = "LastVoteCand"
)

// Values gives typed access to Raft's stable store. A value that was never set reads as zero, and a write is on disk
// when it returns.
type Values struct{ raft.StableStore }

// Bytes returns the raw value of key, or nil if it is not set.
func (v Values) Bytes(key string) ([]byte, error) {
	value, err := v.Get([]byte(key))
	if IsMissing(err) {
		return nil, nil
	}
	return value, err
}

// Uint64 returns the numeric value of key, or 0 if it is not set.
func (v Values) Uint64(key string) (uint64, error) {
	value, err := v.GetUint64([]byte(key))
	if IsMissing(err) {
		return 0, nil
	}
	return value, err
}

// Raise sets the numeric value of key to the given value, unless it is already at least that high.
func (v Values) Raise(key string, to uint64) error {
	known, err := v.Uint64(key)
	if err != nil || known >= to {
		return err
	}
	return v.SetUint64([]byte(key), to)
}

// Load decodes the JSON value of key. If the key is not set, it leaves into unchanged.
func (v Values) Load(key string, into any) error {
	text, err := v.Bytes(key)
	if err != nil || text == nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%w: value %q: %w", ErrLogCorrupt, key, err)
	}
	return nil
}

// Save stores value under key as JSON.
func (v Values) Save(key string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return v.Set([]byte(key), text)
}

// Term returns Raft's current term.
func (v Values) Term() (uint64, error) { return v.Uint64(keyTerm) }

// Abstain ensures that the node casts no new vote in term or any earlier term. It records a vote for a nonexistent
// candidate, unless the node has already voted in that term or a later one, and raises the current term. Call it before
// Raft starts. The writes are ordered so that a crash between two of them grants no vote.
func (v Values) Abstain(term uint64) error {
	voted, err := v.Uint64(keyVoteTerm)
	if err != nil {
		return err
	}
	if voted < term {
		const noCandidate = "-"
		if err := v.Set([]byte(keyCandidate), []byte(noCandidate)); err != nil {
			return err
		}
		if err := v.SetUint64([]byte(keyVoteTerm), term); err != nil {
			return err
		}
	}
	return v.Raise(keyTerm, term)
}
