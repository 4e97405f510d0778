package store

import (
	"cmp"
	"errors"
	"fmt"

	bolterrors "go.etcd.io/bbolt/errors"
	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/pair"
	"meridian/store/replica"
	"meridian/store/storepb"
)

// loadState reads the state record, which holds the applied position, the state hash and the counters.
func loadState(meta table) (*storepb.StateRecord, error) {
	state := new(storepb.StateRecord)
	switch found, err := meta.load(record.MetaState, state); {
	case err != nil:
		return nil, err
	case !found:
		return nil, corruptf("no state record")
	case len(state.StateHash) != len(record.Digest{}):
		return nil, corruptf("state hash of %d bytes", len(state.StateHash))
	}
	return state, nil
}

// saveState writes the state record with the current state hash. Every batch ends with it.
func (a *applier) saveState() error {
	a.state.StateHash = a.hash[:]
	return a.putMeta(record.MetaState, a.state)
}

// putMeta writes a record of the Meta bucket, which is not part of the state hash.
func (a *applier) putMeta(key []byte, m proto.Message) error {
	message, err := encode(m)
	if err != nil {
		return err
	}
	value, _ := record.AppendChecksum(record.Meta, key, message)
	return guardWrite(func() error { return a.tables[record.Meta].b.Put(key, value) })
}

// encode marshals a message deterministically, with spare capacity for the checksum.
func encode(m proto.Message) ([]byte, error) {
	options := proto.MarshalOptions{Deterministic: true}
	buffer := make([]byte, 0, options.Size(m)+record.ChecksumBytes)
	options.UseCachedSize = true // m has not changed since Size
	message, err := options.MarshalAppend(buffer, m)
	if err != nil {
		return nil, fmt.Errorf("store: encode: %w", err)
	}
	return message, nil
}

// fail records the first storage error, which aborts the batch after the current command. A nil err is ignored. After
// an error, put and remove do nothing and all results are discarded. Handlers therefore need not propagate storage
// errors, and normally return only rejections and ErrUnknownCommand.
func (a *applier) fail(err error) { a.err = cmp.Or(a.err, err) }

// guardWrite runs a bbolt write, and adds context to its error. It returns ErrCorrupt if the write meets a corrupt
// page.
func guardWrite(write func() error) error {
	switch err := catchCorruption(write); {
	case errors.Is(err, bolterrors.ErrIncompatibleValue):
		return corruptf("a record is marked as a bucket")
	case err != nil:
		return fmt.Errorf("store: write: %w", err)
	}
	return nil
}

// put creates or replaces a record, and updates the state hash, the record count and the change log. m is nil for an
// index entry, which has only a key. The caller must invalidate the record's cache entry. put stores an error in a.err,
// and does nothing once that is set.
func (a *applier) put(id record.Bucket, key []byte, m proto.Message) {
	if a.err != nil {
		return
	}
	var message []byte
	if m != nil {
		message, a.err = encode(m)
		if a.err != nil {
			return
		}
	}
	t := a.tables[id]
	old, err := t.storedValue(key)
	if err != nil {
		a.err = err
		return
	}
	if old != nil {
		_, d, err := t.verify(key, old)
		if err != nil {
			a.err = err
			return
		}
		a.hash.Toggle(d)
	} else {
		a.state.Records++
	}
	value, d := record.AppendChecksum(id, key, message)
	a.hash.Toggle(d)
	a.logRowChange(id, key, old, value)
	a.checkCommit(t, key, old, value)
	a.fail(guardWrite(func() error { return t.b.Put(key, value) }))
}

// remove deletes a record, and updates the state hash, the record count and the change log. A missing record is
// corruption, because commands only remove records that the state refers to. Like put, remove leaves the record's cache
// entry to the caller and stores an error in a.err.
func (a *applier) remove(id record.Bucket, key []byte) {
	if a.err != nil {
		return
	}
	t := a.tables[id]
	old, err := t.storedValue(key)
	a.err = cmp.Or(err, t.checkPath(key, true))
	if a.err != nil {
		return
	}
	if old == nil {
		a.err = corruptf("%s record %x is missing", id.Name(), key)
		return
	}
	_, d, err := t.verify(key, old)
	if err != nil {
		a.err = err
		return
	}
	a.hash.Toggle(d)
	a.state.Records--
	a.logRowChange(id, key, old, nil)
	a.checkCommit(t, key, old, nil)
	a.fail(guardWrite(func() error { return t.b.Delete(key) }))
}

// load decodes a record into m and reports whether the record exists. After a storage error, which it passes to fail,
// it returns false.
func (a *applier) load(id record.Bucket, key []byte, m proto.Message) bool {
	found, err := a.tables[id].load(key, m)
	a.fail(err)
	return found && err == nil
}

// has reports whether a record exists. It passes a storage error to fail.
func (a *applier) has(id record.Bucket, key []byte) bool {
	_, found, err := a.tables[id].get(key)
	a.fail(err)
	return found
}

// loadKey returns a key's record, or rejects the command with KEY_NOT_FOUND.
func (a *applier) loadKey(id crypto.KeyID) (*storepb.KeyRecord, error) {
	k := new(storepb.KeyRecord)
	if !a.load(record.Keys, id[:], k) {
		return nil, reject(storepb.Code_KEY_NOT_FOUND)
	}
	return k, nil
}

// putKey replaces the key record old with k and updates the key's entries in the Due index. old is nil for a new key.
// For a replicated key, it records the change in k, and raises the revision if a shared property has changed.
func (a *applier) putKey(id crypto.KeyID, old, k *storepb.KeyRecord) {
	a.trackKey(id, old, k)
	if r := k.Replication; r != nil {
		replica.Revise(old, k, a.replicaEnv())
		r.Changed = a.index
		if k.State != storepb.KeyState_PENDING_DELETION {
			r.StateBeforeOrder = 0
		}
	}
	a.putKeyRecord(id, old, k)
}

// putKeyRecord is putKey for a change that no other region has to learn.
func (a *applier) putKeyRecord(id crypto.KeyID, old, k *storepb.KeyRecord) {
	a.caches.keys.invalidate(id, a.index)
	a.put(record.Keys, id[:], k)
	a.updateDueIndex(id, old, k)
}

// updateDueIndex moves a key's entries in the Due index from the due times of old to the due times of k. Either record
// may be nil.
func (a *applier) updateDueIndex(id crypto.KeyID, old, k *storepb.KeyRecord) {
	for _, d := range []struct {
		kind    byte
		dueTime func(*storepb.KeyRecord) int64
	}{
		{record.DueDeletion, a.deletionDue},
		{record.DueRotation, a.rotationDue},
		{record.DueSwitch, a.switchDue},
		{record.DueExpiry, expiryDue},
		{record.DueSync, func(k *storepb.KeyRecord) int64 { return int64(k.GetReplication().GetChanged()) }},
	} {
		from := d.dueTime(old)
		to := d.dueTime(k)
		if from != 0 && from != to {
			a.remove(record.Due, record.TimedKey(d.kind, from, id))
		}
		if to != 0 && from != to {
			a.put(record.Due, record.TimedKey(d.kind, to, id), nil)
		}
	}
}

// deletionDue returns the time of the key's scheduled deletion. It returns 0 if the key is not pending deletion, or must
// wait for its replicas or its home.
func (a *applier) deletionDue(k *storepb.KeyRecord) int64 {
	if k.GetState() != storepb.KeyState_PENDING_DELETION {
		return 0
	}
	if a.isShared(k) && (!replica.CanDestroy(k.Replication, a.regionID()) || pair.AwaitsHome(k, a.regionID())) {
		return 0
	}
	return k.DeleteAtMs
}

// rotationDue returns the time of the key's next rotation. It returns 0 if rotation is off, the key is not enabled, or
// another region rotates it.
func (a *applier) rotationDue(k *storepb.KeyRecord) int64 {
	if replica.State(k) != storepb.KeyState_ENABLED || a.requirePrimary(k) != nil {
		return 0
	}
	return k.NextRotationMs
}

// switchDue returns the time at which the last rotation added the key's pending version. It returns 0 if no version is
// pending, or if the version waits for other regions.
func (a *applier) switchDue(k *storepb.KeyRecord) int64 {
	if len(k.GetNextVersion()) == 0 || a.isShared(k) {
		return 0
	}
	return k.LastRotationMs
}

// expiryDue returns the time at which the key's imported material expires, or 0 if there is none or it never expires.
func expiryDue(k *storepb.KeyRecord) int64 { return k.GetMaterialExpiresMs() }

// putVersion adds a key version, which must not exist yet. The caller must update the key record.
func (a *applier) putVersion(
	id crypto.KeyID, version crypto.VersionID, createdMs int64, algorithm uint32, wrapped []byte,
) {
	a.putVersionRecord(id, version, &storepb.VersionRecord{CreatedMs: createdMs, Algorithm: algorithm, Wrapped: wrapped})
}

// putVersionRecord is putVersion for a complete record.
func (a *applier) putVersionRecord(id crypto.KeyID, version crypto.VersionID, v *storepb.VersionRecord) {
	a.caches.versions.invalidate(versionRef{id, version}, a.index)
	a.state.Versions++
	a.put(record.Versions, record.VersionKey(id, version), v)
}

// removeVersion deletes a key version without leaving a tombstone. key is its record key in the Versions bucket. The
// caller must update the key record.
func (a *applier) removeVersion(id crypto.KeyID, key []byte) {
	a.caches.versions.invalidate(versionRef{id, crypto.VersionID(key[record.IDBytes:])}, a.index)
	a.state.Versions--
	a.remove(record.Versions, key)
}
