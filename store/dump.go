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

// A dump is the records of a state in the order of buckets and keys, each as
//
//	bucket (1 byte) || u16(bytes of the key) || u32(bytes of the value) || key || value
//
// and seven zeros at the end. Unlike a snapshot it can be checked as it streams by, and has no free pages, in which destroyed keys linger.
const (
	dumpHeadBytes = 1 + 2 + 4
	maxValueBytes = 16 << 20 // far above any command
)

// Record is one record of a state. It is valid until the next is read.
type Record struct {
	bucket     record.Bucket
	key, value []byte
}

// Compare is the order of records in a dump; their values do not count.
func (r Record) Compare(other Record) int {
	return cmp.Or(cmp.Compare(r.bucket, other.bucket), bytes.Compare(r.key, other.key))
}

// Equal reports whether two records say the same.
func (r Record) Equal(other Record) bool {
	return r.Compare(other) == 0 && bytes.Equal(r.value, other.value)
}

// Decode returns a *Key, *Version, Alias, Ownership, KeyPolicy or KeyTag, or a *storepb.User, NamedPolicy, Roster, TrustRecord or
// TransportKeysRecord, and nil for other records. Deleted keys and their versions are among them.
func (r Record) Decode() (any, error) {
	const id = record.IDBytes
	if from, key, aside := record.ParseAsideKey(r.key); aside && r.bucket == record.Region {
		r.bucket = from
		r.key = key
	}
	switch {
	case r.bucket == record.Keys && len(r.key) == id:
		k := new(storepb.KeyRecord)
		if err := r.decode(k); err != nil {
			return nil, err
		}
		return keyOf(crypto.KeyID(r.key), k)
	case r.bucket == record.Versions && len(r.key) == 2*id:
		v := new(storepb.VersionRecord)
		err := r.decode(v)
		return decodeVersion(crypto.KeyID(r.key), crypto.VersionID(r.key[id:]), v), err
	case r.bucket == record.Aliases:
		a := new(storepb.AliasRecord)
		err := r.decode(a)
		key, errKey := aliasKey(string(r.key), a)
		return Alias{Name: string(r.key), KeyID: key}, cmp.Or(err, errKey)
	case r.bucket == record.Policies && len(r.key) == id:
		p := new(storepb.PolicyRecord)
		err := r.decode(p)
		return KeyPolicy{crypto.KeyID(r.key), p.Policy}, err
	case r.bucket == record.Tags && len(r.key) > id:
		t := new(storepb.TagRecord)
		err := r.decode(t)
		return KeyTag{crypto.KeyID(r.key), string(r.key[id:]), t.Value}, err
	case r.is(record.Region, record.Trust):
		trust := new(storepb.TrustRecord)
		return trust, r.decode(trust)
	case r.is(record.Region, record.Roster):
		roster := new(storepb.Roster)
		return roster, r.decode(roster)
	case r.is(record.Region, record.TransportKeys):
		keys := new(storepb.TransportKeysRecord)
		return keys, r.decode(keys)
	case r.under(record.UserKey("")):
		u := new(storepb.User)
		return u, r.decode(u)
	case r.under(record.NamedPolicyKey("")):
		p := new(storepb.NamedPolicy)
		return p, r.decode(p)
	case r.under(record.OwnerKey("")):
		owner := new(storepb.AccessKeyOwner)
		err := r.decode(owner)
		return Ownership{string(r.key[len(record.OwnerKey("")):]), owner.User}, err
	}
	return nil, nil
}

// KeyPolicy is the policy of a key.
type KeyPolicy struct {
	KeyID    crypto.KeyID
	Document string
}

// KeyTag is one tag of a key.
type KeyTag struct {
	KeyID       crypto.KeyID
	Name, Value string
}

// Ownership names the user of an access key; none if that is deleted.
type Ownership struct{ AccessKeyID, User string }

func (r Record) under(prefix []byte) bool {
	return r.bucket == record.Region && bytes.HasPrefix(r.key, prefix)
}

func (r Record) is(bucket record.Bucket, key []byte) bool {
	return r.bucket == bucket && bytes.Equal(r.key, key)
}

func (r Record) decode(m proto.Message) error {
	return table{id: r.bucket}.decode(r.key, r.value[:len(r.value)-record.ChecksumBytes], m)
}

// Dump writes the state to w, in small pieces. A damaged one gives ErrDamaged, and a dump without an end.
func (v *View) Dump(w io.Writer) error {
	var b []byte
	err := v.walk(func(r Record) error {
		b = binary.BigEndian.AppendUint16(append(b[:0], byte(r.bucket)), uint16(len(r.key)))
		b = append(append(binary.BigEndian.AppendUint32(b, uint32(len(r.value))), r.key...), r.value...)
		_, err := w.Write(b)
		return err
	})
	if err == nil {
		_, err = w.Write(make([]byte, dumpHeadBytes))
	}
	return err
}

// DumpReader reads a dump, and no byte beyond its end.
type DumpReader struct {
	From io.Reader

	buffer []byte
	all    tally
	state  storepb.StateRecord
}

// Next returns the next record, checked, and io.EOF once all have proved to be a whole state. Other errors: ErrDamaged,
// ErrFeatureLevel, io.ErrUnexpectedEOF, and those of From.
func (d *DumpReader) Next() (Record, error) {
	head, err := d.read(dumpHeadBytes)
	if err != nil {
		return Record{}, err
	}
	bucket := record.Bucket(head[0])
	key := int(binary.BigEndian.Uint16(head[1:]))
	value := binary.BigEndian.Uint32(head[3:])
	switch {
	case bucket == 0 && key == 0 && value == 0:
		return Record{}, cmp.Or(d.all.check(&d.state), io.EOF)
	case bucket >= record.Buckets || value > maxValueBytes:
		return Record{}, damaged("a record of %d bytes in bucket %d", value, bucket)
	}
	b, err := d.read(key + int(value))
	if err != nil {
		return Record{}, err
	}
	r := Record{bucket, b[:key], b[key:]}
	if err = d.all.add(r); err == nil && r.is(record.Meta, record.MetaState) {
		err = r.decode(&d.state)
	}
	if d.state.Format > fileFormat {
		err = fmt.Errorf("%w: file format %d", ErrFeatureLevel, d.state.Format)
	}
	return r, err
}

func (d *DumpReader) read(n int) ([]byte, error) {
	d.buffer = slices.Grow(d.buffer[:0], n)[:n]
	_, err := io.ReadFull(d.From, d.buffer)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return d.buffer, err
}
