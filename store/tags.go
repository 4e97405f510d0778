package store

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// maxTagBatch limits both the keys and the tags of one TagKeys or UntagKeys command, so that transactions stay small.
const maxTagBatch = 64

// tagKeys atomically adds tags to keys in any state. An existing tag gets the new value. The limit applies only to keys
// whose number of tags would grow.
func (a *applier) tagKeys(c *storepb.TagKeys) (*storepb.Result, error) {
	if err := checkTags(c.Tags); err != nil {
		return nil, err
	}
	if len(c.Tags) == 0 || len(c.Tags) > maxTagBatch {
		return nil, rejectInvalid("%d tags", len(c.Tags))
	}
	return a.changeTags(c.KeyIds, func(t *tagChange) error {
		t.put = c.Tags
		for _, tag := range c.Tags {
			if !a.has(record.Tags, record.ChildKey(t.id, tag.Key)) {
				t.after.Tags++
			}
		}
		if c.Limit != 0 && t.after.Tags > c.Limit && t.after.Tags > t.before.Tags {
			return rejectLimit("tags", uint64(c.Limit)).forKey(t.id)
		}
		return nil
	})
}

// untagKeys atomically removes the listed tags, or all tags, from keys in any state.
func (a *applier) untagKeys(c *storepb.UntagKeys) (*storepb.Result, error) {
	switch {
	case c.All != (len(c.TagKeys) == 0):
		return nil, rejectInvalid("%d tag keys, all %t", len(c.TagKeys), c.All)
	case len(c.TagKeys) > maxTagBatch:
		return nil, rejectInvalid("%d tag keys", len(c.TagKeys))
	}
	return a.changeTags(c.KeyIds, func(t *tagChange) error {
		tags := a.recordKeysOf(record.Tags, t.id)
		if len(tags) != int(t.before.Tags) {
			return corruptf("key %s has %d tags, not %d", t.id, len(tags), t.before.Tags)
		}
		for _, key := range tags {
			if c.All || slices.Contains(c.TagKeys, string(key[record.IDBytes:])) {
				t.remove = append(t.remove, key)
			}
		}
		t.after.Tags -= uint32(len(t.remove))
		return nil
	})
}

// checkTags rejects duplicate, empty and overlong tag keys.
func checkTags(tags []*storepb.Tag) error {
	for i, tag := range tags {
		for _, earlier := range tags[:i] {
			if tag.Key == earlier.Key {
				return rejectInvalid("tag %q twice", tag.Key)
			}
		}
		if tag.Key == "" || len(tag.Key) > maxNameBytes {
			return rejectInvalid("tag key of %d bytes", len(tag.Key))
		}
	}
	return nil
}

// A tagChange is the planned change to the tags of one key.
type tagChange struct {
	id            crypto.KeyID
	before, after *storepb.KeyRecord
	put           []*storepb.Tag
	remove        [][]byte // record keys in the Tags bucket
}

// changeTags calls plan for every key before it writes anything, so that a rejection leaves all keys unchanged.
func (a *applier) changeTags(rawIDs [][]byte, plan func(*tagChange) error) (*storepb.Result, error) {
	ids, err := distinctKeyIDs(rawIDs)
	if err != nil {
		return nil, err
	}
	changes := make([]tagChange, len(ids))
	for i, id := range ids {
		k := new(storepb.KeyRecord)
		if !a.load(record.Keys, id[:], k) {
			return nil, reject(storepb.Code_KEY_NOT_FOUND).forKey(id)
		}
		changes[i] = tagChange{id: id, before: k, after: proto.CloneOf(k)}
		if err := plan(&changes[i]); err != nil {
			return nil, err
		}
	}
	for _, t := range changes {
		a.applyTags(t)
	}
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// applyTags writes a planned tag change. It marks the key's attributes as changed even if no tag differs.
func (a *applier) applyTags(t tagChange) {
	for _, tag := range t.put {
		a.put(record.Tags, record.ChildKey(t.id, tag.Key), &storepb.TagRecord{Value: tag.Value})
	}
	for _, key := range t.remove {
		a.remove(record.Tags, key)
	}
	a.markAttributesChanged(t.id, t.after)
	if !proto.Equal(t.before, t.after) {
		a.putKey(t.id, t.before, t.after)
	}
}

// distinctKeyIDs parses the key ids of a tag command. It rejects duplicates, an empty list, and more than maxTagBatch
// ids.
func distinctKeyIDs(rawIDs [][]byte) ([]crypto.KeyID, error) {
	if len(rawIDs) == 0 || len(rawIDs) > maxTagBatch {
		return nil, rejectInvalid("%d keys", len(rawIDs))
	}
	ids := make([]crypto.KeyID, len(rawIDs))
	for i, rawID := range rawIDs {
		id, err := parseKeyID(rawID)
		if err != nil {
			return nil, err
		}
		if slices.Contains(ids[:i], id) {
			return nil, rejectInvalid("key %s twice", id)
		}
		ids[i] = id
	}
	return ids, nil
}
