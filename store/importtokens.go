package store

import (
	"bytes"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// expiredTokenRetentionMs is how long an import token is kept after it expires, so that an import can report "expired"
// instead of "unknown".
const expiredTokenRetentionMs = 24 * 60 * 60 * 1000

// createImportToken stores an import token with the wrapped private key that will decrypt the imported material. The
// key must have the origin EXTERNAL, and may be in any state. If the key or the region is at its limit of tokens, the
// new token evicts the key's oldest one; a key that has none to evict is rejected.
func (a *applier) createImportToken(c *storepb.CreateImportToken) (*storepb.Result, error) {
	id, err := parseKeyID(c.KeyId)
	if err != nil {
		return nil, err
	}
	switch {
	case len(c.TokenHash) != record.IDBytes:
		return nil, rejectInvalid("token hash of %d bytes", len(c.TokenHash))
	case len(c.Wrapped) == 0:
		return nil, rejectInvalid("a token without a private key")
	case c.Scheme == "":
		return nil, rejectInvalid("a token without a scheme")
	case c.TtlMs <= 0 || c.TtlMs > maxDays*24*time.Hour.Milliseconds():
		return nil, rejectInvalid("a token for %d ms", c.TtlMs)
	}
	k, err := a.loadKey(id)
	if err != nil {
		return nil, err
	}
	if k.Origin != originExternal {
		return nil, reject(storepb.Code_UNSUPPORTED_ORIGIN)
	}
	if a.has(record.ImportTokens, c.TokenHash) {
		return nil, rejectInvalid("the token exists")
	}
	full := c.Limit != 0 && a.state.ImportTokens >= c.Limit
	if full && len(k.ImportTokens) == 0 {
		return nil, rejectLimit("import tokens", c.Limit)
	}
	token := &storepb.ImportTokenRecord{
		KeyId:     c.KeyId,
		Wrapped:   c.Wrapped,
		Scheme:    c.Scheme,
		ExpiresMs: a.timestamp + c.TtlMs,
	}
	a.state.ImportTokens++
	a.put(record.ImportTokens, c.TokenHash, token)
	keepUntil := token.ExpiresMs + expiredTokenRetentionMs
	a.put(record.Expiry, record.TimedKey(record.ExpireImportToken, keepUntil, [record.IDBytes]byte(c.TokenHash)), nil)
	old := k
	k = proto.CloneOf(old)
	k.ImportTokens = append(k.ImportTokens, c.TokenHash)
	if full || len(k.ImportTokens) > maxKeyTokens {
		a.removeTokenRecords(k.ImportTokens[:1])
		k.ImportTokens = k.ImportTokens[1:]
	}
	a.putKey(id, old, k)
	return &storepb.Result{Code: storepb.Code_OK, KeyId: c.KeyId, Key: k, ExpiresMs: token.ExpiresMs}, nil
}

// maxKeyTokens limits the import tokens of one key. At this limit, or at the region's limit, a new token evicts the
// key's oldest token.
const maxKeyTokens = 10

// removeTokenRecords deletes import tokens and their expiry entries. The caller must update the token list in the key
// record.
func (a *applier) removeTokenRecords(hashes [][]byte) {
	for _, hash := range hashes {
		token := new(storepb.ImportTokenRecord)
		if !a.load(record.ImportTokens, hash, token) || len(hash) != record.IDBytes {
			a.fail(corruptf("import token %x is missing", hash))
			return
		}
		until := token.ExpiresMs + expiredTokenRetentionMs
		a.remove(record.Expiry, record.TimedKey(record.ExpireImportToken, until, [record.IDBytes]byte(hash)))
		a.state.ImportTokens--
		a.remove(record.ImportTokens, hash)
	}
}

// removeToken deletes an import token and removes it from its key's token list. The unused first parameter lets
// pruneKind call it.
func (a *applier) removeToken(_ int64, hash [record.IDBytes]byte) {
	token := new(storepb.ImportTokenRecord)
	if !a.load(record.ImportTokens, hash[:], token) || len(token.KeyId) != record.IDBytes {
		a.fail(corruptf("import token %x is missing", hash))
		return
	}
	id := crypto.KeyID(token.KeyId)
	old := new(storepb.KeyRecord)
	if !a.load(record.Keys, id[:], old) {
		a.fail(corruptf("import token %x belongs to no key", hash))
	}
	k := proto.CloneOf(old)
	k.ImportTokens = withoutToken(k.ImportTokens, hash[:])
	a.removeTokenRecords([][]byte{hash[:]})
	a.putKey(id, old, k)
}

// withoutToken removes hash from hashes in place and returns the shortened slice.
func withoutToken(hashes [][]byte, hash []byte) [][]byte {
	return slices.DeleteFunc(hashes, func(other []byte) bool { return bytes.Equal(other, hash) })
}

// useImportToken consumes an import token without importing anything.
func (a *applier) useImportToken(c *storepb.UseImportToken) (*storepb.Result, error) {
	id, err := parseKeyID(c.KeyId)
	if err != nil {
		return nil, err
	}
	if len(c.TokenHash) != record.IDBytes {
		return nil, rejectInvalid("token hash of %d bytes", len(c.TokenHash))
	}
	hash := [record.IDBytes]byte(c.TokenHash)
	if err := a.checkTokenUsable(id, hash); err != nil {
		return nil, err
	}
	a.removeToken(0, hash)
	return &storepb.Result{Code: storepb.Code_OK, KeyId: c.KeyId}, nil
}

// checkTokenUsable rejects an import token that is unknown, belongs to another key, or has expired.
func (a *applier) checkTokenUsable(id crypto.KeyID, hash [record.IDBytes]byte) error {
	token := new(storepb.ImportTokenRecord)
	switch found := a.load(record.ImportTokens, hash[:], token); {
	case !found || !bytes.Equal(token.KeyId, id[:]):
		return reject(storepb.Code_TOKEN_UNKNOWN)
	case token.ExpiresMs <= a.timestamp:
		return reject(storepb.Code_TOKEN_EXPIRED)
	}
	return nil
}

// ImportToken returns the import token with the given hash, even if it has expired, or ErrTokenNotFound.
func (v *View) ImportToken(hash [record.IDBytes]byte) (*ImportToken, error) {
	return readGuarded(func() (*ImportToken, error) { return v.readToken(hash) })
}

// readToken reads an import token from the file. It reports a token as missing only if the bucket has as many tokens as
// the state record counts, so that corruption is not mistaken for absence.
func (v *View) readToken(hash [record.IDBytes]byte) (*ImportToken, error) {
	t, err := v.table(record.ImportTokens)
	if err != nil {
		return nil, err
	}
	r := new(storepb.ImportTokenRecord)
	found, err := t.load(hash[:], r)
	switch {
	case err != nil:
		return nil, err
	case !found:
		n, err := t.count(nil)
		if err != nil {
			return nil, err
		}
		if n != v.state.ImportTokens {
			return nil, corruptf("%d import tokens, not %d", n, v.state.ImportTokens)
		}
		return nil, ErrTokenNotFound
	case len(r.KeyId) != record.IDBytes:
		return nil, corruptf("import token %x has a key id of %d bytes", hash, len(r.KeyId))
	}
	return &ImportToken{
		KeyID:   crypto.KeyID(r.KeyId),
		Wrapped: r.Wrapped,
		Scheme:  r.Scheme,
		Expires: timeFromMs(r.ExpiresMs),
	}, nil
}
