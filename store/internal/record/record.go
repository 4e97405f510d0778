package record

import (
	"crypto/sha256"
	"encoding/binary"
)

// Bucket identifies a bucket of the state file.
type Bucket uint8

// The buckets, each described as "key -> value". Index buckets have only keys. id is the 16-byte id of a KMS key.
const (
	Meta         Bucket = iota // MetaState, MetaConfiguration: outside the state hash
	Region                     // RegionKey and other singletons; users, named policies, soft-deleted records
	Nodes                      // node id -> NodeRecord
	Keys                       // id -> KeyRecord
	Versions                   // id, version id -> VersionRecord
	Created                    // created ms, id: the order in which keys are listed
	Aliases                    // name -> AliasRecord
	AliasNames                 // first 16 bytes of SHA-256(name): confirms that a name is taken
	KeyAliases                 // id, name
	Tags                       // id, tag key -> TagRecord
	Policies                   // id -> PolicyRecord
	Due                        // kind, due ms, id: DueDeletion, DueRotation, DueSwitch, DueExpiry, DuePurge, DueSync
	Tombstones                 // id, version id -> Tombstone
	Nonces                     // hash of access key id and nonce -> NonceRecord
	Results                    // command id -> ResultRecord
	Expiry                     // kind, expires ms, 16 bytes; -> NonceRecord for ExpireOrderedNonce
	ImportTokens               // hash of the token -> ImportTokenRecord
	NumBuckets                 // the number of buckets
)

var bucketNames = [NumBuckets]string{
	"meta", "region", "nodes", "keys", "versions", "created", "aliases", "alias-names", "key-aliases", "tags",
	"policies", "due", "tombstones", "nonces", "results", "expiry",
	"import-tokens",
}

// Name returns the bucket's name in the file.
func (b Bucket) Name() string { return bucketNames[b] }

// Sequential reports whether the bucket's keys are inserted nearly in order, so that its pages can be filled further.
func (b Bucket) Sequential() bool { return b == Created || b == Results || b == Expiry || b == Due }

// The keys of the singleton records in Meta and Region.
var (
	MetaState         = []byte("state")         // -> StateRecord
	MetaConfiguration = []byte("configuration") // -> ConfigurationRecord
	RegionKey         = []byte("region")
	TransportKeys     = []byte("transport-keys") // -> TransportKeysRecord
	Membership        = []byte("roster")         // -> Roster
	Trust             = []byte("trust")          // -> TrustRecord
	Pair              = []byte("pair")           // -> Pair
)

// The kinds of entries in the Due bucket. The kind is the first byte of the key.
const (
	DueDeletion byte = iota + 1
	DueRotation
	DueSwitch // its time is when the pending version was added
	DueExpiry
	DuePurge
	DueSync // every replicated key; its "time" is the log index of its last change
)

// The kinds of entries in the Expiry bucket.
const (
	ExpireNonce byte = iota + 1
	ExpireResult
	ExpireImportToken
	ExpireOrderedNonce // not an index entry, but the nonce's only record
)

// ChecksumBytes is the length of the checksum at the end of every value.
const ChecksumBytes = 8

// Digest is the SHA-256 of one record, or the XOR of the digests of many records.
type Digest [sha256.Size]byte

// Toggle XORs other into d. That adds a record to a combined hash, or removes a record that was added before. The order
// of calls does not matter.
func (d *Digest) Toggle(other Digest) {
	for i := range d {
		d[i] ^= other[i]
	}
}

// DigestOf hashes the bucket name and the key, each prefixed with its length, followed by the message.
func DigestOf(b Bucket, key, message []byte) Digest {
	var buf [512]byte
	name := bucketNames[b]
	in := append(buf[:0], byte(len(name)))
	in = append(in, name...)
	in = binary.BigEndian.AppendUint32(in, uint32(len(key)))
	if len(in)+len(key)+len(message) <= len(buf) {
		in = append(in, key...)
		in = append(in, message...)
		return sha256.Sum256(in)
	}
	// A larger record is not copied, because a corrupt page can claim a length of gigabytes.
	hash := sha256.New()
	hash.Write(in)
	hash.Write(key)
	hash.Write(message)
	var d Digest
	hash.Sum(d[:0])
	return d
}

// AppendChecksum appends the checksum to message. It returns the value to store, which may share memory with message,
// and the record's digest.
func AppendChecksum(b Bucket, key, message []byte) ([]byte, Digest) {
	d := DigestOf(b, key, message)
	return append(message, d[:ChecksumBytes]...), d
}

// VerifyChecksum verifies the checksum of a stored value. It returns the message, which shares memory with value, and
// the record's digest.
func VerifyChecksum(b Bucket, key, value []byte) (message []byte, d Digest, ok bool) {
	n := len(value) - ChecksumBytes
	if n < 0 {
		return nil, d, false
	}
	d = DigestOf(b, key, value[:n])
	return value[:n:n], d, [ChecksumBytes]byte(value[n:]) == [ChecksumBytes]byte(d[:ChecksumBytes])
}
