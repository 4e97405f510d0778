package roster

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"slices"
	"strings"
	"time"

	"meridian/store/storepb"
)

const (
	// TokenLifetime is how long a join token is valid.
	TokenLifetime = 15 * time.Minute
	// MaxTokens bounds the stored tokens. An expired token is kept until its slot is needed, so that its user can be
	// told that it has expired.
	MaxTokens = 64

	newTokenAdvice = "create a new token on a member: meridian cluster token"
)

// AddToken stores the hash of a join token that is valid for the given number of joins, and returns its expiry. If
// MaxTokens are stored, it drops an expired token, or fails if none has expired.
func (r *Region) AddToken(secret []byte, uses int) (time.Time, error) {
	if len(r.Tokens) >= MaxTokens {
		i := slices.IndexFunc(r.Tokens, r.isExpired)
		if i < 0 {
			return time.Time{}, Reject("the maximum of %d tokens were created in the last 15 minutes: use one of them, "+
				"or wait until the oldest expires", MaxTokens)
		}
		r.Tokens = slices.Delete(r.Tokens, i, i+1)
	}
	hash := sha256.Sum256(secret)
	expiry := r.Now.Add(TokenLifetime)
	r.Tokens = append(r.Tokens, &storepb.JoinToken{
		Hash:      hash[:],
		ExpiresMs: expiry.UnixMilli(),
		Uses:      uint32(uses),
	})
	return expiry, nil
}

// isExpired reports whether a token has expired. A token that expires implausibly late was created by a clock that was
// far ahead, and counts as expired too.
func (r *Region) isExpired(t *storepb.JoinToken) bool {
	left := time.UnixMilli(t.ExpiresMs).Sub(r.Now)
	return left < 0 || left > 2*TokenLifetime
}

// Token returns the token with the given secret if the host with the given key may use it: the token has not expired,
// and either has uses left or was already used by that key. It does not record a use; Admit does.
func (r *Region) Token(secret, key []byte) (*storepb.JoinToken, error) {
	hash := sha256.Sum256(secret)
	i := slices.IndexFunc(r.Tokens, func(t *storepb.JoinToken) bool {
		return subtle.ConstantTimeCompare(t.Hash, hash[:]) == 1
	})
	if i < 0 {
		return nil, Reject("unknown token: it is old or belongs to another region; %s", newTokenAdvice)
	}
	switch t := r.Tokens[i]; {
	case r.isExpired(t):
		return nil, Reject("the token has expired: it was valid for 15 minutes, until %s; %s",
			time.UnixMilli(t.ExpiresMs).UTC().Format(time.RFC3339), newTokenAdvice)
	case findTokenUse(t, key) == nil && len(t.Used) >= int(t.Uses):
		var ids []string
		for _, use := range t.Used {
			ids = append(ids, use.Node)
		}
		return nil, Reject("the token was used up by %s; %s", strings.Join(ids, " and "), newTokenAdvice)
	default:
		return t, nil
	}
}

// findTokenUse returns the record of key having used t, or nil.
func findTokenUse(t *storepb.JoinToken, key []byte) *storepb.TokenUse {
	if i := slices.IndexFunc(t.Used, func(u *storepb.TokenUse) bool { return bytes.Equal(u.Key, key) }); i >= 0 {
		return t.Used[i]
	}
	return nil
}
