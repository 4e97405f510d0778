package crypto

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
)

// Sizes of a blob, in bytes.
const (
	// MaxBlobBytes is the maximum length of a blob. It accommodates the largest plaintext that a region can be
	// configured to accept.
	MaxBlobBytes = 8192
	// MaxRegionBytes is the maximum length of a region name.
	MaxRegionBytes = 63

	blobFormat     = 1
	blobFixedBytes = 4  // format, algorithm, flags, length of region
	blobIDsBytes   = 32 // key id, version id
	minBlobBytes   = blobFixedBytes + 1 + blobIDsBytes + Overhead

	flagText = 0x01
)

// blobDomain separates the AAD of blobs from every other use of a key. Its last digit is the format's number.
const (
	blobDomain         = "meridian/blob/1"
	blobAADPrefixBytes = len(blobDomain) + 4
)

var (
	// ErrNotBlob means that the bytes are not a ciphertext blob under any key: they come from another system, are
	// truncated, or have an unknown format.
	ErrNotBlob = errors.New("crypto: not a ciphertext blob")
	// ErrBlobTooLarge means that a plaintext does not fit into a blob of MaxBlobBytes.
	ErrBlobTooLarge = fmt.Errorf("crypto: the plaintext does not fit into a blob of %d bytes", MaxBlobBytes)
)

// Header identifies the region, key version and algorithm of a blob.
type Header struct {
	Algorithm Algorithm
	Region    string // 1 to 63 bytes, see [ValidRegion]
	KeyID     KeyID
	VersionID VersionID
	// Text marks a plaintext that the API received as a string and returns as one. Other plaintexts are binary, and the
	// API transfers them in Base64.
	Text bool
}

// Blob is a parsed ciphertext blob that is not yet decrypted. Its header is not authenticated until Open succeeds.
//
// Format 1, lengths in bytes:
//
//	format      1   0x01
//	algorithm   1   0x01: XAES-256-GCM, 0x02: XSM4-GCM
//	flags       1   0x01: the plaintext is a string, see [Header]; all other bits reserved
//	length      1   of region, 1 to 63
//	region      n   lower-case letters, digits, hyphens
//	key id      16  UUID
//	version id  16  UUID
//	nonce       24
//	ciphertext  m   as long as the plaintext
//	tag         16
//
// The header is everything before the nonce. A blob has at most 8192 bytes. The last three parts are the output of
// [XGCM] under the material of the key version that the header names, with
//
//	AAD = "meridian/blob/1" || u32(length of header) || header || u32(pairs) || pairs
//	pair = u32(length of name) || name || u32(length of value) || value
//
// where u32 is four bytes, big-endian, and the pairs of the encryption context are sorted by the bytes of their names.
// A missing context and an empty one are both u32(0). A blob decrypts only with the region, key version and context
// that it was encrypted with. The API transfers it in standard Base64 with padding.
type Blob struct {
	Header
	header    []byte // the encoded header
	encrypted []byte // nonce, ciphertext, tag
}

// ValidRegion reports whether name is a valid region name: 1 to 63 lower-case letters, digits and hyphens, not starting
// with a hyphen.
func ValidRegion[T string | []byte](name T) bool {
	if len(name) < 1 || len(name) > MaxRegionBytes || name[0] == '-' {
		return false
	}
	for i := range len(name) {
		c := name[i]
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' {
			return false
		}
	}
	return true
}

// ParseBlob parses a blob without decrypting it. The result refers to b, which must not be modified while the result is
// in use. Every error wraps [ErrNotBlob].
func ParseBlob(b []byte) (Blob, error) {
	header, err := BlobHeader(b)
	if err != nil {
		return Blob{}, err
	}
	return Blob{Header: decodeHeader(header), header: header, encrypted: b[len(header):]}, nil
}

// decodeHeader decodes a valid header.
func decodeHeader(header []byte) Header {
	ids := len(header) - blobIDsBytes
	return Header{
		Algorithm: Algorithm(header[1]),
		Region:    regionString(header[blobFixedBytes:ids]),
		KeyID:     KeyID(header[ids:]),
		VersionID: VersionID(header[ids+16:]),
		Text:      header[2]&flagText != 0,
	}
}

// lastRegion is the region of a recently parsed blob.
var lastRegion atomic.Pointer[string]

// regionString returns name as a string. Most blobs are of one region, so it rarely allocates.
func regionString(name []byte) string {
	if last := lastRegion.Load(); last != nil && *last == string(name) {
		return *last
	}
	region := string(name)
	lastRegion.Store(&region)
	return region
}

// BlobHeader validates a blob's framing and returns its encoded header, as a subslice of b. Blobs of the same key
// version with the same flags have identical headers. Every error wraps [ErrNotBlob].
func BlobHeader(b []byte) ([]byte, error) {
	switch {
	case len(b) > MaxBlobBytes:
		return nil, fmt.Errorf("%w: longer than %d bytes", ErrNotBlob, MaxBlobBytes)
	case len(b) == 0:
		return nil, fmt.Errorf("%w: empty", ErrNotBlob)
	case b[0] != blobFormat:
		return nil, fmt.Errorf("%w: format 0x%02x is unknown, this version reads format 0x%02x",
			ErrNotBlob, b[0], blobFormat)
	case len(b) < minBlobBytes:
		return nil, fmt.Errorf("%w: shorter than the minimum of %d bytes", ErrNotBlob, minBlobBytes)
	case Algorithm(b[1]).Kind() != KindCipher:
		return nil, fmt.Errorf("%w: algorithm 0x%02x is unknown", ErrNotBlob, b[1])
	case b[2]&^flagText != 0:
		return nil, fmt.Errorf("%w: reserved flags 0x%02x are set", ErrNotBlob, b[2]&^flagText)
	}
	ids := blobFixedBytes + int(b[3])
	end := ids + blobIDsBytes
	switch {
	case len(b) < end+Overhead:
		return nil, fmt.Errorf("%w: truncated", ErrNotBlob)
	case !ValidRegion(b[blobFixedBytes:ids]):
		return nil, fmt.Errorf("%w: invalid region name in its header", ErrNotBlob)
	}
	return b[:end:end], nil
}

// PlaintextBytes returns the length of the blob's plaintext.
func (b Blob) PlaintextBytes() int { return max(len(b.encrypted)-Overhead, 0) }

// BlobBytes returns the length of a blob for the given region and plaintext length, before Base64 encoding. The result
// can exceed MaxBlobBytes.
func BlobBytes(region string, plaintext int) int {
	return blobFixedBytes + len(region) + blobIDsBytes + Overhead + plaintext
}

func (h Header) appendTo(dst []byte) []byte {
	flags := byte(0)
	if h.Text {
		flags = flagText
	}
	dst = append(dst, blobFormat, byte(h.Algorithm), flags, byte(len(h.Region)))
	dst = append(dst, h.Region...)
	dst = append(dst, h.KeyID[:]...)
	return append(dst, h.VersionID[:]...)
}

// EmptyBlob returns a blob that has this header, but does not decrypt. It stands for a blob of which only the header
// was read.
func (h Header) EmptyBlob() []byte { return append(h.appendTo(nil), make([]byte, Overhead+1)...) }

// SealBlob encrypts plaintext with the cipher x under the encryption context c, and appends the complete blob to dst.
// The spare capacity of dst must not overlap plaintext.
//
// SealBlob returns [ErrBlobTooLarge] if the plaintext is too long. It also fails if the header has an invalid region or
// an algorithm other than the cipher's.
func SealBlob(dst []byte, x Cipher, h Header, c Context, plaintext []byte) ([]byte, error) {
	if h.Algorithm != x.Algorithm() {
		return nil, fmt.Errorf("crypto: the header names %v, but the cipher is %v", h.Algorithm, x.Algorithm())
	}
	if !ValidRegion(h.Region) {
		return nil, fmt.Errorf("crypto: %q is not a valid region name", h.Region)
	}
	size := BlobBytes(h.Region, len(plaintext))
	if size > MaxBlobBytes {
		return nil, ErrBlobTooLarge
	}
	w := getWorkspace()
	defer w.release()
	header := size - Overhead - len(plaintext)
	w.aad = appendBlobDomain(w.aad, header)
	w.aad = h.appendTo(w.aad)
	w.aad = c.appendTo(w.aad)

	// Write the header last, like the nonce in subkey.seal, so that GCM detects a forbidden overlap before anything is
	// overwritten.
	start := len(dst)
	dst = slices.Grow(dst, size)
	dst = x.seal(w, dst[:start+header], plaintext, w.aad)
	copy(dst[start:], w.aad[blobAADPrefixBytes:][:header])
	return dst, nil
}

// Open decrypts the blob and appends the plaintext to dst. It returns [ErrOpen] if x is not the cipher of the blob's
// key version, c is a different context, or the blob was modified. The spare capacity of dst must not overlap the blob.
//
// The caller must look up x by the header's key and version ids, and compare the header's algorithm with the version's
// record.
func (b Blob) Open(dst []byte, x Cipher, c Context) ([]byte, error) {
	if b.Algorithm != x.Algorithm() {
		return nil, ErrOpen
	}
	w := getWorkspace()
	defer w.release()
	w.aad = append(appendBlobDomain(w.aad, len(b.header)), b.header...)
	w.aad = c.appendTo(w.aad)
	return x.open(w, dst, b.encrypted, w.aad)
}

// appendBlobDomain appends the blobAADPrefixBytes that precede the header in the AAD: the domain and the header's
// length.
func appendBlobDomain(dst []byte, header int) []byte {
	dst = append(dst, blobDomain...)
	return binary.BigEndian.AppendUint32(dst, uint32(header))
}

// IsBase64OfBlob reports whether data is the Base64 text of a blob, which remains if a ciphertext was encoded twice.
func IsBase64OfBlob(data []byte) bool {
	raw, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSpace(data))
	if err != nil {
		return false
	}
	_, err = ParseBlob(raw)
	return err == nil
}
