package embedded

import (
	"bytes"
	"encoding/binary"
	"errors"

	"google.golang.org/protobuf/encoding/protowire"

	"meridian/cluster/migrate/agefile"
	"meridian/crypto"
)

// WasEnvelope reports whether the value of the last Search is in a binary format that shows all its wrapped keys.
func (s *Scanner) WasEnvelope() bool {
	const tinkPrefixBytes = 5 // a version of 0 or 1, and a key id
	start := s.Start()
	hasTinkPrefix := len(start) > tinkPrefixBytes && start[0] <= 1
	return isTinkEnvelope(start) || hasTinkPrefix && isTinkEnvelope(start[tinkPrefixBytes:]) ||
		isTinkKeyset(start) || isSDKMessage(start) || isAgeFile(start)
}

func isBlob(data []byte) bool {
	_, err := crypto.BlobHeader(data)
	return err == nil || crypto.IsBase64OfBlob(data)
}

func isAgeFile(start []byte) bool {
	file, err := agefile.Open(bytes.NewReader(start), int64(len(start)))
	return err == nil && !file.IsArmored || errors.Is(err, agefile.ErrNoStanza)
}

// isTinkEnvelope checks for a wrapped key between its length and a payload.
func isTinkEnvelope(start []byte) bool {
	if len(start) < 4 {
		return false
	}
	length := int64(binary.BigEndian.Uint32(start))
	return length < int64(len(start)-4) && isBlob(start[4:][:length])
}

// isTinkKeyset checks for the message EncryptedKeyset: a ciphertext in field 2, and optional metadata in field 3.
func isTinkKeyset(value []byte) bool {
	rest, hasField := bytes.CutPrefix(value, []byte{2<<3 | byte(protowire.BytesType)})
	keyset, length := protowire.ConsumeBytes(rest)
	if !hasField || length < 0 || !isBlob(keyset) {
		return false
	}
	rest = rest[length:]
	number, _, length := protowire.ConsumeField(rest)
	return len(rest) == 0 || number == 3 && length == len(rest)
}

// isSDKMessage checks for the header of a message of the AWS Encryption SDK, up to its content type.
func isSDKMessage(start []byte) bool {
	var at int // after the version, the algorithm suite and the message id
	switch {
	case bytes.HasPrefix(start, []byte("\x01\x80")):
		at = 4 + 16
	case bytes.HasPrefix(start, []byte("\x02\x04\x78")), bytes.HasPrefix(start, []byte("\x02\x05\x78")):
		at = 3 + 32
	default:
		return false
	}
	readLength := func() int {
		at += 2
		if at > len(start) {
			return 0
		}
		return int(binary.BigEndian.Uint16(start[at-2:]))
	}
	skipField := func() {
		length := readLength()
		at += length
	}
	skipField() // the encryption context
	keys := readLength()
	for range 3 * keys { // each has a provider, the provider's information and a ciphertext
		skipField()
	}
	return keys > 0 && at < len(start) && (start[at] == 1 || start[at] == 2)
}
