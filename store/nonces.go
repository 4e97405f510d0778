package store

import (
	"bytes"

	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// minNonceMs and maxNonceMs bound how long a nonce is kept after the command's timestamp. The API needs half an hour: a
// request's timestamp may be 15 minutes ahead, and its nonce is valid for 15 minutes more.
//
// The minimum does not depend on the request. A request's expiry time comes from the clocks of the client and the
// receiving node, whereas command timestamps come from the leader and never go back. Without the minimum, a leader
// whose clock is or once was ahead would treat every nonce as expired.
const (
	minNonceMs = 31 * 60 * 1000
	maxNonceMs = 24 * 60 * 60 * 1000
)

// useNonce records the nonce of a write, to prevent replay. It returns false if another command used the nonce and the
// nonce has not expired. Commands that a node creates itself have no access key id, and are always accepted.
func (a *applier) useNonce(commandID [record.IDBytes]byte, n *storepb.Nonce) (ok bool) {
	if n.GetAccessKeyId() == "" {
		return true
	}
	hash := record.NonceKey(n.AccessKeyId, n.Nonce)
	old := new(storepb.NonceRecord)
	if a.load(record.Nonces, hash[:], old) {
		if old.ExpiresMs > a.timestamp {
			return bytes.Equal(old.CommandId, commandID[:])
		}
		a.removeNonce(old.ExpiresMs, hash)
	}
	expires := min(max(n.ExpiresUnixMs, a.timestamp+minNonceMs), a.timestamp+maxNonceMs)
	a.state.Nonces++
	a.put(record.Nonces, hash[:], &storepb.NonceRecord{CommandId: commandID[:], ExpiresMs: expires})
	a.put(record.Expiry, record.TimedKey(record.ExpireNonce, expires, hash), nil)
	return true
}

// removeNonce deletes a nonce and its expiry entry.
func (a *applier) removeNonce(expires int64, hash [record.IDBytes]byte) {
	a.state.Nonces--
	a.remove(record.Expiry, record.TimedKey(record.ExpireNonce, expires, hash))
	a.remove(record.Nonces, hash[:])
}

// maxPrunedPerKind is the maximum number of expired nonces, of results and of import tokens that one command deletes. A
// command adds at most one of each, so pruning keeps up without making any single command slow.
const maxPrunedPerKind = 8

// pruneExpired deletes some expired nonces, import tokens and results, oldest first. Timestamps never go back, so
// results expire in log order, except within one millisecond. The scan can therefore stop at the first record that must
// be kept.
func (a *applier) pruneExpired() {
	a.pruneKind(record.ExpireNonce, nil, a.removeNonce)
	a.pruneKind(record.ExpireImportToken, nil, a.removeToken)
	a.pruneKind(record.ExpireResult, a.isResultOldEnough, a.removeResult)
}

// pruneKind calls remove for up to maxPrunedPerKind expired records of one kind. If isOldEnough is not nil, a record
// must satisfy it too.
func (a *applier) pruneKind(
	kind byte, isOldEnough func(id [record.IDBytes]byte) bool, remove func(expires int64, id [record.IDBytes]byte),
) {
	type expired struct {
		ms int64
		id [record.IDBytes]byte
	}
	var buf [maxPrunedPerKind]expired
	due := buf[:0]
	a.fail(a.tables[record.Expiry].scan([]byte{kind}, func(key, _ []byte) (bool, error) {
		_, ms, id, ok := record.ParseTimedKey(key)
		if !ok {
			return false, corruptf("expiry record %x", key)
		}
		if ms > a.timestamp || isOldEnough != nil && !isOldEnough(id) {
			return false, nil
		}
		due = append(due, expired{ms, id})
		return len(due) < maxPrunedPerKind, nil
	}))
	for _, e := range due {
		remove(e.ms, e.id)
	}
}
