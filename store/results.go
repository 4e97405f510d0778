package store

import (
	"bytes"
	"crypto/sha256"

	"google.golang.org/protobuf/proto"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// A command's result is kept until both 31 minutes, slightly more than the lifetime of a nonce, and 65,536 log entries
// have passed. Time alone is not enough, because timestamps come from the leader's clock and the next leader's clock
// may be far ahead.
const (
	resultRetentionMs      = 31 * 60 * 1000
	resultRetentionEntries = 65536
)

// bodyHash hashes a command's body, which is the same in every retry regardless of the node and the timestamp. The hash
// is stored with the result, to detect a different command that reuses the id.
func (a *applier) bodyHash(c *storepb.Command) []byte {
	body, err := encode(&storepb.Command{Body: c.Body})
	a.fail(err)
	sum := sha256.Sum256(body)
	return sum[:]
}

// findStoredResult returns the result of the earlier command with this id, or nil if none is stored. A stored result
// counts even if it has expired. If the earlier command had a different body, the result is INVALID.
func (a *applier) findStoredResult(id [record.IDBytes]byte, hash []byte) *storepb.Result {
	r := new(storepb.ResultRecord)
	if !a.load(record.Results, id[:], r) {
		return nil
	}
	if len(r.BodyHash) > 0 && !bytes.Equal(r.BodyHash, hash) {
		return rejectInvalid("the command id belongs to another command").resultAt(a.index)
	}
	result, err := decodeResult(r)
	a.fail(err)
	return result
}

// Result returns the stored result of the command with the given id, or nil. A result is kept for at least half an hour
// of command timestamps and at least 65,536 entries.
func (v *View) Result(commandID []byte) (*storepb.Result, error) {
	if len(commandID) != record.IDBytes {
		return nil, nil
	}
	r := new(storepb.ResultRecord)
	found, err := v.loadRecord(record.Results, commandID, r)
	if err != nil || !found {
		return nil, err
	}
	return decodeResult(r)
}

func decodeResult(r *storepb.ResultRecord) (*storepb.Result, error) {
	result := new(storepb.Result)
	if err := proto.Unmarshal(r.Result, result); err != nil {
		return nil, corruptf("stored result: %v", err)
	}
	return result, nil
}

// storeResult stores a command's result, so that a retry of the command gets the same result.
func (a *applier) storeResult(id [record.IDBytes]byte, hash []byte, r *storepb.Result) {
	encoded, err := encode(r)
	a.fail(err)
	expires := a.timestamp + resultRetentionMs
	a.state.Results++
	kept := &storepb.ResultRecord{Result: encoded, ExpiresMs: expires, Index: a.index, BodyHash: hash}
	a.put(record.Results, id[:], kept)
	a.put(record.Expiry, record.TimedKey(record.ExpireResult, expires, id), nil)
}

// isResultOldEnough reports whether at least resultRetentionEntries log entries have followed a stored result.
func (a *applier) isResultOldEnough(id [record.IDBytes]byte) bool {
	r := new(storepb.ResultRecord)
	if !a.load(record.Results, id[:], r) {
		a.fail(corruptf("result of %x is missing", id))
	}
	return a.index >= r.Index+resultRetentionEntries
}

// removeResult deletes a stored result and its expiry entry.
func (a *applier) removeResult(expires int64, id [record.IDBytes]byte) {
	a.state.Results--
	a.remove(record.Expiry, record.TimedKey(record.ExpireResult, expires, id))
	a.remove(record.Results, id[:])
}
