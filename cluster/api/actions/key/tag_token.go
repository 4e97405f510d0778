package key

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"strings"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/crypto"
	"meridian/store"
)

// A NextToken of ListTagResources is the position at which the listing continues, in unpadded URL-safe Base64. The
// position may name a key that the caller may not see, so it is padded to a fixed length and encrypted under the
// region's KEK; every node can decrypt it. The token is bound to the caller and the query, because other queries could
// reveal how the position compares with known keys.
//
// The plaintext is key ID || u16(len) || tag key, padded with zeros to the length of the longest tag key.
const (
	tagPositionHeaderBytes = len(crypto.KeyID{}) + 2
	tagPositionBytes       = tagPositionHeaderBytes + 4*maxTagKeyChars
	tagTokenBytes          = crypto.WrapOverhead + tagPositionBytes
)

var tagTokenEncoding = base64.RawURLEncoding.Strict()

// newTagToken encrypts a position for this caller and query.
func newTagToken(c *actions.Call, at store.TagPosition) (string, error) {
	position, err := appendTagPosition(nil, at)
	if err != nil {
		return "", err
	}
	sealed, err := c.Config().Backend.Wrap(tagTokenBinding(c), position)
	if err != nil {
		return "", err
	}
	return tagTokenEncoding.EncodeToString(sealed), nil
}

// parseTagToken decrypts a token that newTagToken issued for this caller and query. An empty token means the beginning.
func parseTagToken(c *actions.Call, text string) (at store.TagPosition, err error) {
	if text == "" {
		return at, nil
	}
	rejection := wire.Invalid(paramNextToken, "it must come from an earlier response to the same caller and query")
	hasLineBreak := strings.ContainsAny(text, "\r\n") // the decoder would skip it
	if len(text) != tagTokenEncoding.EncodedLen(tagTokenBytes) || hasLineBreak {
		return at, rejection
	}
	sealed, err := tagTokenEncoding.DecodeString(text)
	if err != nil {
		return at, rejection
	}
	position, err := c.Config().Backend.Unwrap(tagTokenBinding(c), sealed)
	switch {
	case errors.Is(err, crypto.ErrUnwrap):
		return at, rejection
	case err != nil:
		return at, err
	}
	return parseTagPosition(position)
}

// tagTokenBinding returns the binding that ties a token to this caller and query.
func tagTokenBinding(c *actions.Call) crypto.Binding {
	query := sha256.New()
	hashText(query, c.Identity.ARN)
	for _, prefix := range []string{"ResourceId.", "Tag."} {
		for _, p := range c.Params.Prefix(prefix) {
			hashText(query, p.Name)
			hashText(query, p.Value)
		}
	}
	return crypto.Binding{
		Region: c.Config().RegionID, Purpose: crypto.PurposePageToken, Name: c.Action.Name + " " + string(query.Sum(nil)),
	}
}

// hashText hashes text with a length prefix, so that different lists of strings never produce the same input.
func hashText(h hash.Hash, text string) {
	var length [4]byte
	binary.BigEndian.PutUint32(length[:], uint32(len(text)))
	h.Write(length[:])
	h.Write([]byte(text))
}

// appendTagPosition appends the fixed-length encoding of a position.
func appendTagPosition(dst []byte, at store.TagPosition) ([]byte, error) {
	spare := tagPositionBytes - tagPositionHeaderBytes - len(at.TagKey)
	if spare < 0 {
		return nil, fmt.Errorf("api: a tag key of %d bytes does not fit in a page token", len(at.TagKey))
	}
	dst = append(dst, at.KeyID[:]...)
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(at.TagKey)))
	dst = append(dst, at.TagKey...)
	return append(dst, make([]byte, spare)...), nil
}

// parseTagPosition is the inverse of appendTagPosition. Its input was encrypted by this region, so a failure is an
// internal error.
func parseTagPosition(b []byte) (at store.TagPosition, err error) {
	if len(b) != tagPositionBytes {
		return at, fmt.Errorf("api: page token has a position of %d bytes", len(b))
	}
	n := int(binary.BigEndian.Uint16(b[len(at.KeyID):]))
	if n == 0 || n > len(b)-tagPositionHeaderBytes {
		return at, fmt.Errorf("api: page token has a position with a tag key of %d bytes", n)
	}
	return store.TagPosition{
		KeyID: crypto.KeyID(b[:len(at.KeyID)]), TagKey: string(b[tagPositionHeaderBytes : tagPositionHeaderBytes+n]),
	}, nil
}
