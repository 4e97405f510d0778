package store

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// A dump holds the records of a state in bucket and key order, each encoded as
//
//	bucket (1 byte) || u16(key length) || u32(value length) || key || value
//
// It ends with a header of seven zero bytes. Unlike a snapshot, a dump can be verified while it is streamed, and it
// has no free pages, which could still contain destroyed keys.
const (
	dumpHeaderBytes = 1 + 2 + 4
	maxValueBytes   = 16 << 20 // far larger than any command
)

// Record is one raw record of a state. It is valid only until the next record is read.
type Record struct {
	bucket     record.Bucket
	key, value []byte
}

// Compare orders records as a dump does, by bucket and then by key. It ignores their values.
func (r Record) Compare(other Record) int {
	return cmp.Or(cmp.Compare(r.bucket, other.bucket), bytes.Compare(r.key, other.key))
}

// Equal reports whether two records have the same bucket, key and value.
func (r Record) Equal(other Record) bool {
	return r.Compare(other) == 0 && bytes.Equal(r.value, other.value)
}

// Decode returns the record's content as a *Key, *Version, Alias, AccessKeyOwner, KeyPolicy or KeyTag, or as a pointer
// to a storepb.User, NamedPolicy, Issuer, LockOut, Roster, TrustRecord, Pair or TransportKeysRecord. It returns nil for
// any other record. The records of soft-deleted keys are decoded like those of live keys.
func (r Record) Decode() (any, error) {
	const idLen = record.IDBytes
	if from, key, softDeleted := record.ParseSoftDeletedKey(r.key); softDeleted && r.bucket == record.Region {
		r.bucket = from
		r.key = key
	}
	switch {
	case r.bucket == record.Keys && len(r.key) == idLen:
		k := new(storepb.KeyRecord)
		if err := r.decode(k); err != nil {
			return nil, err
		}
		return decodeKey(crypto.KeyID(r.key), k)
	case r.bucket == record.Versions && len(r.key) == 2*idLen:
		v := new(storepb.VersionRecord)
		err := r.decode(v)
		return decodeVersion(crypto.KeyID(r.key), crypto.VersionID(r.key[idLen:]), v), err
	case r.bucket == record.Aliases:
		a := new(storepb.AliasRecord)
		err := r.decode(a)
		key, errKey := aliasKeyID(string(r.key), a)
		return Alias{Name: string(r.key), KeyID: key}, cmp.Or(err, errKey)
	case r.bucket == record.Policies && len(r.key) == idLen:
		p := new(storepb.PolicyRecord)
		err := r.decode(p)
		return KeyPolicy{crypto.KeyID(r.key), p.Policy}, err
	case r.bucket == record.Tags && len(r.key) > idLen:
		t := new(storepb.TagRecord)
		err := r.decode(t)
		return KeyTag{crypto.KeyID(r.key), string(r.key[idLen:]), t.Value}, err
	case r.hasKey(record.Region, record.Trust):
		trust := new(storepb.TrustRecord)
		return trust, r.decode(trust)
	case r.hasKey(record.Region, record.Pair):
		pair := new(storepb.Pair)
		return pair, r.decode(pair)
	case r.hasKey(record.Region, record.Membership):
		membership := new(storepb.Roster)
		return membership, r.decode(membership)
	case r.hasKey(record.Region, record.TransportKeys):
		keys := new(storepb.TransportKeysRecord)
		return keys, r.decode(keys)
	case r.isRegionRecordWithPrefix(record.UserKey("")):
		u := new(storepb.User)
		return u, r.decode(u)
	case r.isRegionRecordWithPrefix(record.NamedPolicyKey("")):
		p := new(storepb.NamedPolicy)
		return p, r.decode(p)
	case r.isRegionRecordWithPrefix(record.IssuerKey("")):
		i := new(storepb.Issuer)
		return i, r.decode(i)
	case r.isRegionRecordWithPrefix(record.LockOutKey("")):
		l := new(storepb.LockOut)
		return l, r.decode(l)
	case r.isRegionRecordWithPrefix(record.OwnerKey("")):
		owner := new(storepb.AccessKeyOwner)
		err := r.decode(owner)
		return AccessKeyOwner{string(r.key[len(record.OwnerKey("")):]), owner.User}, err
	}
	return nil, nil
}

// KeyPolicy is a key's policy document.
type KeyPolicy struct {
	KeyID    crypto.KeyID
	Document string
}

// KeyTag is one tag of a key.
type KeyTag struct {
	KeyID       crypto.KeyID
	Name, Value string
}

// AccessKeyOwner maps an access key to the name of its user. User is empty if the access key was deleted.
type AccessKeyOwner struct{ AccessKeyID, User string }

func (r Record) isRegionRecordWithPrefix(prefix []byte) bool {
	return r.bucket == record.Region && bytes.HasPrefix(r.key, prefix)
}

func (r Record) hasKey(bucket record.Bucket, key []byte) bool {
	return r.bucket == bucket && bytes.Equal(r.key, key)
}

// decode unmarshals the record's value, whose checksum must already be verified, into m.
func (r Record) decode(m proto.Message) error {
	return table{id: r.bucket}.decode(r.key, r.value[:len(r.value)-record.ChecksumBytes], m)
}

// Dump writes the state to w, with one Write call per record. If the state is corrupt, Dump returns ErrCorrupt and does
// not write the end marker.
func (v *View) Dump(w io.Writer) error {
	var b []byte
	err := v.forEachRecord(func(r Record) error {
		b = append(b[:0], byte(r.bucket))
		b = binary.BigEndian.AppendUint16(b, uint16(len(r.key)))
		b = binary.BigEndian.AppendUint32(b, uint32(len(r.value)))
		b = append(b, r.key...)
		b = append(b, r.value...)
		_, err := w.Write(b)
		return err
	})
	if err == nil {
		_, err = w.Write(make([]byte, dumpHeaderBytes))
	}
	return err
}

// DumpReader reads and verifies a dump. It never reads past the dump's end marker.
type DumpReader struct {
	From io.Reader

	buffer   []byte
	verifier recordVerifier
	state    storepb.StateRecord
}

// Next verifies and returns the next record. At the end it returns io.EOF, but only if the records match the state hash
// and the counters. It can also return ErrCorrupt, ErrFeatureLevel, io.ErrUnexpectedEOF, or an error from d.From.
func (d *DumpReader) Next() (Record, error) {
	header, err := d.read(dumpHeaderBytes)
	if err != nil {
		return Record{}, err
	}
	bucket := record.Bucket(header[0])
	keyLen := int(binary.BigEndian.Uint16(header[1:]))
	valueLen := binary.BigEndian.Uint32(header[3:])
	switch {
	case bucket == 0 && keyLen == 0 && valueLen == 0:
		return Record{}, cmp.Or(d.verifier.check(&d.state), io.EOF)
	case bucket >= record.NumBuckets || valueLen > maxValueBytes:
		return Record{}, corruptf("a record of %d bytes in bucket %d", valueLen, bucket)
	}
	b, err := d.read(keyLen + int(valueLen))
	if err != nil {
		return Record{}, err
	}
	r := Record{bucket, b[:keyLen], b[keyLen:]}
	if err = d.verifier.add(r); err == nil && r.hasKey(record.Meta, record.MetaState) {
		err = r.decode(&d.state)
	}
	if d.state.Format > fileFormat {
		err = fmt.Errorf("%w: file format %d", ErrFeatureLevel, d.state.Format)
	}
	return r, err
}

// read reads exactly n bytes into the reader's reusable buffer.
func (d *DumpReader) read(n int) ([]byte, error) {
	d.buffer = slices.Grow(d.buffer[:0], n)[:n]
	_, err := io.ReadFull(d.From, d.buffer)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return d.buffer, err
}
