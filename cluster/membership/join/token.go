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

// Token is a join token, which an operator copies from a member to a new host.
type Token struct {
	Secret    [16]byte
	Authority [sha256.Size]byte // fingerprint of the node CA
	Region    string
	Address   string // the cluster address of a member
}

const tokenPrefix = "mer1."

// Text returns the token's printable form: the prefix, followed by the URL-safe Base64 of a CRC-32 and the body that it
// covers. The body is the secret, the CA fingerprint and "REGION ADDRESS".
func (t Token) Text() string {
	body := slices.Concat(t.Secret[:], t.Authority[:], []byte(t.Region+" "+t.Address))
	checksum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(body))
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(checksum, body...))
}

// ParseToken parses the output of Text. It ignores white space, because a terminal may have wrapped the token.
func ParseToken(text string) (t Token, err error) {
	encoded, ok := strings.CutPrefix(strings.Join(strings.Fields(text), ""), tokenPrefix)
	if !ok {
		return t, errors.New("not a join token: a token begins with " + tokenPrefix +
			" and is printed by `meridian init`, or on a member by `meridian cluster token`")
	}
	raw, err := base64.RawURLEncoding.DecodeString(encoded)
	tooShort := len(raw) < crc32.Size+len(t.Secret)+len(t.Authority)
	if err != nil || tooShort || binary.BigEndian.Uint32(raw) != crc32.ChecksumIEEE(raw[crc32.Size:]) {
		return t, errors.New("the token is truncated or mistyped: copy the whole token again")
	}
	rest := raw[crc32.Size:]
	rest = rest[copy(t.Secret[:], rest):]
	rest = rest[copy(t.Authority[:], rest):]
	t.Region, t.Address, _ = strings.Cut(string(rest), " ")
	return t, nil
}
