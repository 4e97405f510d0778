package join

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
)

// Token is what an operator carries from a member to a new host.
type Token struct {
	Secret    [16]byte
	Authority [sha256.Size]byte // fingerprint of the one that vouches for the nodes
	Region    string
	Address   string // of a member
}

const tokenPrefix = "mer1."

// Text is the token as it is typed: after the prefix, in Base64 for URLs, a CRC-32 of the rest, secret, authority, and
// "REGION ADDRESS".
func (t Token) Text() string {
	body := slices.Concat(t.Secret[:], t.Authority[:], []byte(t.Region+" "+t.Address))
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body)), body...))
}

// ParseToken reads what Text has written, also where a terminal has broken the line.
func ParseToken(text string) (t Token, err error) {
	encoded, ok := strings.CutPrefix(strings.Join(strings.Fields(text), ""), tokenPrefix)
	if !ok {
		return t, errors.New("that is no token: one begins with " + tokenPrefix + " and is printed by `meridian init`, or on a member by `meridian cluster token`")
	}
	raw, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(raw) < crc32.Size+len(t.Secret)+len(t.Authority) || binary.BigEndian.Uint32(raw) != crc32.ChecksumIEEE(raw[crc32.Size:]) {
		return t, errors.New("the token is cut short or mistyped: copy the whole of it again")
	}
	rest := raw[crc32.Size:]
	rest = rest[copy(t.Secret[:], rest):]
	rest = rest[copy(t.Authority[:], rest):]
	t.Region, t.Address, _ = strings.Cut(string(rest), " ")
	return t, nil
}
