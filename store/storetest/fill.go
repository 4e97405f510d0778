package storetest

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// chunkKeys is the number of keys per transaction.
const chunkKeys = 50_000

// randomInsertFill is the average page fill of a bucket that has grown by random inserts. Splits leave pages between
// half full and full, and ln 2 full on average.
const randomInsertFill = 0.69

// Fill adds n enabled keys, each with one version, to the state file at path. The region must be initialized, and no
// store may have the file open. wrap wraps the 32 random bytes of each version's material.
//
// The result looks as if the keys had been created one by one, a millisecond apart, before the state's last timestamp.
// Checksums, counters and the state hash are correct, and pages are as full as random ids would leave them. The applied
// index does not change, so all nodes of a region need a copy of the same file.
func Fill(path string, n int, wrap func(crypto.Binding, []byte) ([]byte, error)) error {
	return FillNamed(path, n, wrap, nil)
}

// Names gives the aliases and tags of keys by their position in the order of creation.
type Names interface {
	Alias(i int) string
	Tags(i int) []*storepb.Tag
}

// FillNamed is like [Fill], but each key also gets an alias and tags, unless names is nil.
func FillNamed(path string, n int, wrap func(crypto.Binding, []byte) ([]byte, error), names Names) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{
		Timeout:         time.Second,
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: 16 << 30,
	})
	if err != nil {
		return fmt.Errorf("storetest: %w", err)
	}
	f := &filler{db: db, wrap: wrap, names: names, ids: make([]crypto.KeyID, n), sorted: make([]int32, n)}
	for i := range f.ids {
		f.ids[i] = crypto.NewKeyID()
		f.sorted[i] = int32(i)
	}
	slices.SortFunc(f.sorted, func(a, b int32) int { return bytes.Compare(f.ids[a][:], f.ids[b][:]) })
	if names != nil {
		f.byAlias = sortByAlias(names, n)
	}
	for from := 0; from < n; from += chunkKeys {
		to := min(from+chunkKeys, n)
		if err := db.Update(func(tx *bbolt.Tx) error { return f.writeChunk(tx, from, to) }); err != nil {
			return errors.Join(fmt.Errorf("storetest: %w", err), db.Close())
		}
	}
	return db.Close()
}

// A filler holds the state of Fill. ids is in creation order, and sorted lists the indexes of ids in id order.
type filler struct {
	db     *bbolt.DB
	wrap   func(crypto.Binding, []byte) ([]byte, error)
	ids    []crypto.KeyID
	sorted []int32

	names   Names   // may be nil
	byAlias []int32 // the indexes of ids in alias order

	region         string
	firstCreatedMs int64 // creation time of the first key
	hash           record.Digest
}

// writeChunk writes the keys at positions [from, to) in id order, and the Created entries at the same positions in
// creation order, so that every bucket is written sequentially.
func (f *filler) writeChunk(tx *bbolt.Tx, from, to int) error {
	state, err := f.loadState(tx, from == 0)
	if err != nil {
		return err
	}
	keys := bucket(tx, record.Keys)
	versions := bucket(tx, record.Versions)
	created := bucket(tx, record.Created)
	keys.FillPercent = randomInsertFill
	versions.FillPercent = randomInsertFill
	created.FillPercent = 0.9
	for _, i := range f.sorted[from:to] {
		id := f.ids[i]
		version := crypto.NewVersionID()
		createdMs := f.firstCreatedMs + int64(i)
		var material [32]byte
		rand.Read(material[:])
		wrapped, err := f.wrap(crypto.MaterialBinding(f.region, id, version, crypto.AlgorithmXAES256GCM), material[:])
		if err != nil {
			return err
		}
		var tags []*storepb.Tag
		if f.names != nil {
			tags = f.names.Tags(int(i))
		}
		err = errors.Join(
			f.put(record.Keys, keys, id[:], &storepb.KeyRecord{
				State:          storepb.KeyState_ENABLED,
				Creator:        "1234567890123456",
				CreatedMs:      createdMs,
				PrimaryVersion: version[:],
				Versions:       1,
				Tags:           uint32(len(tags)),
			}),
			f.put(record.Versions, versions, record.VersionKey(id, version), &storepb.VersionRecord{
				CreatedMs: createdMs,
				Algorithm: uint32(crypto.AlgorithmXAES256GCM),
				Wrapped:   wrapped,
			}))
		if err != nil {
			return err
		}
	}
	for i := from; i < to; i++ {
		key := record.CreatedKey(f.firstCreatedMs+int64(i), f.ids[i])
		if err := f.put(record.Created, created, key, nil); err != nil {
			return err
		}
	}
	if f.names != nil {
		if err := f.writeNames(tx, state, from, to); err != nil {
			return err
		}
	}
	n := uint64(to - from)
	state.Keys += n
	state.Versions += n
	state.Records += 3 * n
	return f.saveState(tx, state)
}

func sortByAlias(names Names, n int) []int32 {
	aliases := make([]string, n)
	order := make([]int32, n)
	for i := range n {
		aliases[i] = names.Alias(i)
		order[i] = int32(i)
	}
	slices.SortFunc(order, func(a, b int32) int { return strings.Compare(aliases[a], aliases[b]) })
	return order
}

// writeNames writes the tags and aliases of a chunk, again in the order of each bucket.
func (f *filler) writeNames(tx *bbolt.Tx, state *storepb.StateRecord, from, to int) (err error) {
	put := func(id record.Bucket, key []byte, m proto.Message) {
		b := bucket(tx, id)
		b.FillPercent = randomInsertFill
		err = errors.Join(err, f.put(id, b, key, m))
		state.Records++
	}
	for _, i := range f.sorted[from:to] {
		for _, tag := range f.names.Tags(int(i)) {
			put(record.Tags, record.ChildKey(f.ids[i], tag.Key), &storepb.TagRecord{Value: tag.Value})
		}
		put(record.KeyAliases, record.ChildKey(f.ids[i], f.names.Alias(int(i))), nil)
	}
	for _, i := range f.byAlias[from:to] {
		name := []byte(f.names.Alias(int(i)))
		put(record.Aliases, name, &storepb.AliasRecord{KeyId: f.ids[i][:], CreatedMs: f.firstCreatedMs + int64(i)})
		put(record.AliasNames, record.AliasNameKey(name), nil)
		state.Aliases++
	}
	return err
}

// loadState reads the state record. For the first chunk it also initializes the filler's region, hash and first
// creation time.
func (f *filler) loadState(tx *bbolt.Tx, first bool) (*storepb.StateRecord, error) {
	state := new(storepb.StateRecord)
	if err := load(tx, record.Meta, record.MetaState, state); err != nil {
		return nil, err
	}
	if !first {
		return state, nil
	}
	region := new(storepb.RegionRecord)
	if err := load(tx, record.Region, record.RegionKey, region); err != nil {
		return nil, err
	}
	if len(state.StateHash) != len(f.hash) {
		return nil, errors.New("no state hash")
	}
	f.region = region.Region
	f.hash = record.Digest(state.StateHash)
	f.firstCreatedMs = max(1, state.LastStampMs-int64(len(f.ids)))
	return state, nil
}

// saveState writes the state record with the updated hash.
func (f *filler) saveState(tx *bbolt.Tx, state *storepb.StateRecord) error {
	state.StateHash = f.hash[:]
	return putState(tx, state)
}

// put writes a new record and adds it to the state hash.
func (f *filler) put(id record.Bucket, b *bbolt.Bucket, key []byte, m proto.Message) error {
	var message []byte
	if m != nil {
		var err error
		message, err = proto.Marshal(m)
		if err != nil {
			return err
		}
	}
	value, d := record.AppendChecksum(id, key, message)
	f.hash.Toggle(d)
	return b.Put(key, value)
}

// load reads the record under key in bucket id, verifies its checksum and decodes it into m. A missing record is an
// error.
func load(tx *bbolt.Tx, id record.Bucket, key []byte, m proto.Message) error {
	b := bucket(tx, id)
	if b == nil {
		return fmt.Errorf("no bucket %s: not a state file", id.Name())
	}
	value := b.Get(key)
	if value == nil {
		return fmt.Errorf("no %s record: the region was not initialized", id.Name())
	}
	message, _, ok := record.VerifyChecksum(id, key, value)
	if !ok {
		return fmt.Errorf("%s record has a wrong checksum", id.Name())
	}
	return proto.Unmarshal(message, m)
}

func bucket(tx *bbolt.Tx, id record.Bucket) *bbolt.Bucket { return tx.Bucket([]byte(id.Name())) }
