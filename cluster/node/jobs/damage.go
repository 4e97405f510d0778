package jobs

import (
	"cmp"

	"meridian/cluster/node/nodeerr"
	"meridian/crypto"
)

// A batchProposal proposes one command for several keys, and returns the number of keys that the command has changed.
type batchProposal func(ids [][]byte) (changed int, err error)

// proposeBatch proposes one command for all keys. If the leader rejects that because it would meet damage in the state,
// proposeBatch proposes one for each key, and counts the keys that are still rejected. err is the first failure.
func proposeBatch(ids []crypto.KeyID, propose batchProposal) (changed, rejected int, err error) {
	if len(ids) == 0 {
		return 0, 0, nil
	}
	var raw [][]byte
	for _, id := range ids {
		raw = append(raw, id[:])
	}
	changed, err = propose(raw)
	if !nodeerr.IsCorrupt(err) {
		return changed, 0, err
	}
	var first error
	for _, id := range raw {
		count, err := propose([][]byte{id})
		changed += count
		first = cmp.Or(first, err)
		if nodeerr.IsCorrupt(err) {
			rejected++
		} else if err != nil {
			break
		}
	}
	return changed, rejected, first
}

// A dueOffset is the number of due keys that a job's next pass skips. Keys whose commands meet damage stay the most
// overdue ones, and would otherwise fill every batch.
type dueOffset int

// skip returns the due keys after the offset.
func (o dueOffset) skip(due []crypto.KeyID) []crypto.KeyID { return due[min(int(o), len(due)):] }

// advance moves the offset past the rejected keys of a batch. After the last batch, the job begins again with them.
func (o *dueOffset) advance(batchSize, rejected int) {
	*o += dueOffset(rejected)
	if batchSize < BatchSize {
		*o = 0
	}
}
