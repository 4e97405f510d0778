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

// Values are the stable values beside the log, by name. One that was never set is zero. Each is on disk when it has been set.
type Values struct{ raft.StableStore }

// Bytes returns a value as it was set.
func (v Values) Bytes(key string) ([]byte, error) {
	value, err := v.Get([]byte(key))
	if IsMissing(err) {
		return nil, nil
	}
	return value, err
}

// Number returns a value that is a number.
func (v Values) Number(key string) (uint64, error) {
	value, err := v.GetUint64([]byte(key))
	if IsMissing(err) {
		return 0, nil
	}
	return value, err
}

// Raise sets a number unless it is higher.
func (v Values) Raise(key string, to uint64) error {
	known, err := v.Number(key)
	if err != nil || known >= to {
		return err
	}
	return v.SetUint64([]byte(key), to)
}

// Load reads what Save has set.
func (v Values) Load(key string, into any) error {
	text, err := v.Bytes(key)
	if err != nil || text == nil {
		return err
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("%w: value %q: %w", ErrLogDamaged, key, err)
	}
	return nil
}

// Save sets a value as JSON.
func (v Values) Save(key string, value any) error {
	text, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return v.Set([]byte(key), text)
}

// Term returns Raft's current term.
func (v Values) Term() (uint64, error) { return v.Number(keyTerm) }

// Abstain leaves the node no vote to give in a term or below it, before Raft runs. The order of the writes is such that a crash
// between two of them gives nobody a vote.
func (v Values) Abstain(term uint64) error {
	voted, err := v.Number(keyVoteTerm)
	if err != nil {
		return err
	}
	if voted < term {
		const nobody = "-"
		if err := v.Set([]byte(keyCandidate), []byte(nobody)); err != nil {
			return err
		}
		if err := v.SetUint64([]byte(keyVoteTerm), term); err != nil {
			return err
		}
	}
	return v.Raise(keyTerm, term)
}
