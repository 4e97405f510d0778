package crypto

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"hash"
)

const (
	// TagKeyBytes is the length of the key that [DataKeyTags] uses.
	TagKeyBytes = 32
	// DataKeyTagBytes is the length of a tag.
	DataKeyTagBytes = 16
)

// NewTagKey returns a random key for [DataKeyTags].
func NewTagKey() Secret {
	key := make(Secret, TagKeyBytes)
	rand.Read(key)
	return key
}

// DataKeyTags computes keyed tags of data keys:
//
//	the first 16 bytes of HMAC-SHA-256(tag key, u32(position) || data key)
//
// Two regions with the same tag key compute the same tag for the same data key at the same position. Without the tag
// key, the tags reveal nothing else, not even whether two positions hold the same data key. A DataKeyTags is not safe
// for concurrent use.
type DataKeyTags struct {
	mac hash.Hash
	buf [sha256.Size]byte
}

// NewDataKeyTags returns a DataKeyTags for a key of TagKeyBytes; it does not check the length. The key is retained only
// within the MAC's state.
func NewDataKeyTags(key Secret) *DataKeyTags { return &DataKeyTags{mac: hmac.New(sha256.New, key)} }

// Wipe erases the last data key from the MAC, but not the tag key, so t stays usable. The hash buffers any input that
// does not fill a block, and Reset does not clear that buffer, so Wipe overwrites it. Wipe does nothing if t is nil.
func (t *DataKeyTags) Wipe() {
	if t == nil {
		return
	}
	var zeros [sha256.BlockSize]byte
	t.mac.Reset()
	t.mac.Write(zeros[:1]) // a whole block in one Write would bypass the buffer
	t.mac.Write(zeros[1:])
	t.mac.Reset()
	clear(t.buf[:])
}

// Append appends the tag of the data key at the given position to dst. A copy of the data key stays in t until Wipe.
func (t *DataKeyTags) Append(dst []byte, position int, dataKey []byte) []byte {
	t.mac.Reset()
	binary.BigEndian.PutUint32(t.buf[:4], uint32(position))
	t.mac.Write(t.buf[:4])
	t.mac.Write(dataKey)
	return append(dst, t.mac.Sum(t.buf[:0])[:DataKeyTagBytes]...)
}
