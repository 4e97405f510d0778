package crypto

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// KeyID is the UUID (RFC 9562) of a customer master key. The zero value means no key.
type KeyID [16]byte

// VersionID is the UUID (RFC 9562) of one version of a key's material. The zero value means no version.
type VersionID [16]byte

// uuidTextBytes is the length of a UUID's text, 8-4-4-4-12 hexadecimal digits.
const uuidTextBytes = 36

// NewKeyID returns a new random identifier, UUID version 4.
func NewKeyID() KeyID { return KeyID(newUUID()) }

// NewVersionID returns a new random identifier, UUID version 4.
func NewVersionID() VersionID { return VersionID(newUUID()) }

// ParseKeyID parses the 36-character form of a UUID, in upper or lower case. It accepts any UUID, including all zeros.
func ParseKeyID(text string) (KeyID, bool) {
	id, ok := parseUUID(text)
	return KeyID(id), ok
}

// ParseVersionID is [ParseKeyID] for a version id.
func ParseVersionID(text string) (VersionID, bool) {
	id, ok := parseUUID(text)
	return VersionID(id), ok
}

// String returns the text form in lower case.
func (id KeyID) String() string { return string(id.AppendTo(make([]byte, 0, uuidTextBytes))) }

// AppendTo appends the text form in lower case, 36 bytes.
func (id KeyID) AppendTo(dst []byte) []byte { return appendUUID(dst, id) }

// MarshalText implements [encoding.TextMarshaler] with the text form.
func (id KeyID) MarshalText() ([]byte, error) { return id.AppendTo(nil), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (id *KeyID) UnmarshalText(text []byte) error {
	var ok bool
	*id, ok = ParseKeyID(string(text))
	if !ok {
		return fmt.Errorf("crypto: %.40q is not a key id", text)
	}
	return nil
}

// String returns the text form in lower case.
func (id VersionID) String() string { return string(id.AppendTo(make([]byte, 0, uuidTextBytes))) }

// AppendTo appends the text form in lower case, 36 bytes.
func (id VersionID) AppendTo(dst []byte) []byte { return appendUUID(dst, id) }

// IsZero reports whether id is the zero value, which means no version.
func (id VersionID) IsZero() bool { return id == VersionID{} }

// MarshalText implements [encoding.TextMarshaler] with the text form.
func (id VersionID) MarshalText() ([]byte, error) { return id.AppendTo(nil), nil }

func newUUID() (id [16]byte) {
	rand.Read(id[:])
	id[6] = id[6]&0x0f | 0x40 // version 4
	id[8] = id[8]&0x3f | 0x80 // variant of RFC 9562
	return id
}

func appendUUID(dst []byte, id [16]byte) []byte {
	start := len(dst)
	dst = append(dst, "00000000-0000-0000-0000-000000000000"...)
	text := (*[uuidTextBytes]byte)(dst[start:])
	middle := hexDigits(id[4:])
	late := hexDigits(id[8:])
	binary.BigEndian.PutUint64(text[0:], hexDigits(id[0:]))
	binary.BigEndian.PutUint32(text[9:], uint32(middle>>32))
	binary.BigEndian.PutUint32(text[14:], uint32(middle))
	binary.BigEndian.PutUint32(text[19:], uint32(late>>32))
	binary.BigEndian.PutUint32(text[24:], uint32(late))
	binary.BigEndian.PutUint64(text[28:], hexDigits(id[12:]))
	return dst
}

// hexDigits returns the eight lower-case hex digits of the first four bytes of b, in big-endian order. Each item of a
// batch has two UUIDs in its response, so it computes all digits at once.
func hexDigits(b []byte) uint64 {
	const ones = 0x0101010101010101
	w := uint64(binary.BigEndian.Uint32(b))
	w = (w | w<<16) & 0x0000ffff0000ffff
	w = (w | w<<8) & 0x00ff00ff00ff00ff
	w = (w | w<<4) & 0x0f0f0f0f0f0f0f0f // each byte now holds one digit's value
	letters := (w + ones*6) >> 4 & ones
	return w + ones*'0' + letters*('a'-'0'-10)
}

// parseUUID parses only the 8-4-4-4-12 form. It rejects braces, a urn prefix, and digits without hyphens.
func parseUUID(text string) (id [16]byte, ok bool) {
	if len(text) != uuidTextBytes || text[8] != '-' || text[13] != '-' || text[18] != '-' || text[23] != '-' {
		return id, false
	}
	digits := text[:8] + text[9:13] + text[14:18] + text[19:23] + text[24:]
	if _, err := hex.Decode(id[:], []byte(digits)); err != nil {
		return [16]byte{}, false
	}
	return id, true
}
