package record

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"

	"meridian/crypto"
)

// IDBytes is the length of key ids, version ids and command ids.
const IDBytes = 16

// VersionKey returns the key of a key version in the Versions and Tombstones buckets.
func VersionKey(id crypto.KeyID, version crypto.VersionID) []byte {
	return append(append(make([]byte, 0, 2*IDBytes), id[:]...), version[:]...)
}

// CreatedKey returns a key of the Created bucket, which sorts by creation time and then by key id.
func CreatedKey(createdMs int64, id crypto.KeyID) []byte {
	return append(binary.BigEndian.AppendUint64(make([]byte, 0, 8+IDBytes), uint64(createdMs)), id[:]...)
}

// TimedKey returns a key of the Due or Expiry bucket, which sorts by kind, time and id.
func TimedKey(kind byte, ms int64, id [IDBytes]byte) []byte {
	key := append(make([]byte, 0, 1+8+IDBytes), kind)
	key = binary.BigEndian.AppendUint64(key, uint64(ms))
	return append(key, id[:]...)
}

// ParseTimedKey parses the output of TimedKey.
func ParseTimedKey(key []byte) (kind byte, ms int64, id [IDBytes]byte, ok bool) {
	if len(key) != 1+8+IDBytes {
		return 0, 0, id, false
	}
	return key[0], int64(binary.BigEndian.Uint64(key[1:])), [IDBytes]byte(key[9:]), true
}

// ChildKey returns the key of a named record that belongs to a KMS key: an alias in KeyAliases, or a tag in Tags.
func ChildKey(id crypto.KeyID, name string) []byte {
	return append(append(make([]byte, 0, IDBytes+len(name)), id[:]...), name...)
}

// AliasNameKey returns the key of an alias in the AliasNames bucket.
func AliasNameKey(name []byte) []byte {
	sum := sha256.Sum256(name)
	return sum[:IDBytes]
}

// NonceKey identifies a nonce in the Nonces and Expiry buckets. It hashes the access key id and the nonce, because both
// can have any length.
func NonceKey(accessKeyID, nonce string) [IDBytes]byte {
	in := binary.BigEndian.AppendUint32(nil, uint32(len(accessKeyID)))
	in = append(in, accessKeyID...)
	sum := sha256.Sum256(append(in, nonce...))
	return [IDBytes]byte(sum[:])
}

const softDeletedPrefix = "deleted/"

// SoftDeletedKey returns the key in the Region bucket under which a record of a soft-deleted KMS key is kept. from and
// key are the record's original bucket and key. A separate bucket would have changed the format of files, snapshots and
// backups.
func SoftDeletedKey(from Bucket, key []byte) []byte {
	return append(append([]byte(softDeletedPrefix), byte(from)), key...)
}

// ParseSoftDeletedKey returns the original bucket and key of a soft-deleted record, or false if regionKey is not the
// output of SoftDeletedKey.
func ParseSoftDeletedKey(regionKey []byte) (from Bucket, key []byte, ok bool) {
	rest, ok := bytes.CutPrefix(regionKey, []byte(softDeletedPrefix))
	if !ok || len(rest) == 0 || Bucket(rest[0]) >= NumBuckets {
		return 0, nil, false
	}
	return Bucket(rest[0]), rest[1:], true
}

// UserKey returns the key of a user in the Region bucket.
func UserKey(name string) []byte { return []byte("user/" + name) }

// OwnerKey returns the key in the Region bucket that maps an access key to its user.
func OwnerKey(accessKeyID string) []byte { return []byte("access-key/" + accessKeyID) }

// NamedPolicyKey returns the key of a named policy in the Region bucket.
func NamedPolicyKey(name string) []byte { return []byte("policy/" + name) }

// IssuerKey returns the key of an issuer in the Region bucket.
func IssuerKey(id string) []byte { return []byte("issuer/" + id) }

// LockOutKey returns the key of a lock-out in the Region bucket. Its id starts with that of its issuer.
func LockOutKey(id string) []byte { return []byte("lock-out/" + id) }

// DeletedUserKey is the key of a user's tombstone in Region.
func DeletedUserKey(originalID string) []byte { return []byte("deleted-user/" + originalID) }

// AwaitedKey returns the key in the Region bucket of the note about a replica that a restore has lost.
func AwaitedKey(id []byte) []byte { return append([]byte("awaited/"), id...) }

// The following keys in the Region bucket belong to a pair of regions. An item is the kind and the name of an object.

// OutboxItemKey returns the key of an object's entry in the outbox.
func OutboxItemKey(item []byte) []byte { return append([]byte("pair/item/"), item...) }

// OutboxQueueKey returns the key of a position in one of the outbox's queues.
func OutboxQueueKey(queue byte, position []byte) []byte {
	return append(append([]byte("pair/queue/"), queue), position...)
}

// PairProblemKey returns the key of an object's problem.
func PairProblemKey(item []byte) []byte { return append([]byte("pair/problem/"), item...) }

// LocalKey returns the key of a local object's index entry.
func LocalKey(item []byte) []byte { return append([]byte("pair/local/"), item...) }

// PairedUserKey returns the key that maps the id of a paired user to its name.
func PairedUserKey(id string) []byte { return []byte("pair/user/" + id) }
