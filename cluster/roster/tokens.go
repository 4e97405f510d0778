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
	// TokenLife is for how long a token lets nodes join.
	TokenLife = 15 * time.Minute
	// MaxTokens bounds those that are kept. One that has ended stays while there is room, so that its holder is told so.
	MaxTokens = 64

	anotherToken = "make another on a member: meridian cluster token"
)

// Invite adds a token for so many joins, and returns when it ends.
func (r *Region) Invite(secret []byte, uses int) (time.Time, error) {
	if len(r.Tokens) >= MaxTokens {
		i := slices.IndexFunc(r.Tokens, r.ended)
		if i < 0 {
			return time.Time{}, Refuse("%d tokens were made within 15 minutes, the most there can be: use one of them, or wait until the first has ended", MaxTokens)
		}
		r.Tokens = slices.Delete(r.Tokens, i, i+1)
	}
	hash := sha256.Sum256(secret)
	end := r.Now.Add(TokenLife)
	r.Tokens = append(r.Tokens, &storepb.JoinToken{Hash: hash[:], ExpiresMs: end.UnixMilli(), Uses: uint32(uses)})
	return end, nil
}

// ended is also true of a token that a clock far ahead has made.
func (r *Region) ended(t *storepb.JoinToken) bool {
	left := time.UnixMilli(t.ExpiresMs).Sub(r.Now)
	return left < 0 || left > 2*TokenLife
}

// Token returns the token with a secret, if the holder of a key may use it.
func (r *Region) Token(secret, key []byte) (*storepb.JoinToken, error) {
	hash := sha256.Sum256(secret)
	i := slices.IndexFunc(r.Tokens, func(t *storepb.JoinToken) bool { return subtle.ConstantTimeCompare(t.Hash, hash[:]) == 1 })
	if i < 0 {
		return nil, Refuse("the region does not know this token, which is old or of another region; %s", anotherToken)
	}
	switch t := r.Tokens[i]; {
	case r.ended(t):
		return nil, Refuse("the token has ended: it was good for the 15 minutes until %s; %s", time.UnixMilli(t.ExpiresMs).UTC().Format(time.RFC3339), anotherToken)
	case useBy(t, key) == nil && len(t.Used) >= int(t.Uses):
		var ids []string
		for _, use := range t.Used {
			ids = append(ids, use.Node)
		}
		return nil, Refuse("the token is used up, by %s; %s", strings.Join(ids, " and "), anotherToken)
	default:
		return t, nil
	}
}

func useBy(t *storepb.JoinToken, key []byte) *storepb.TokenUse {
	if i := slices.IndexFunc(t.Used, func(u *storepb.TokenUse) bool { return bytes.Equal(u.Key, key) }); i >= 0 {
		return t.Used[i]
	}
	return nil
}
