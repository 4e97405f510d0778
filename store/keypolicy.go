package store

import (
	"cmp"
	"errors"
	"fmt"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/policy"
	"meridian/store/storepb"
)

// setKeyPolicy replaces a key's policy, or removes it if the new policy is empty. A key that is pending deletion is
// rejected unless the command sets SeenAt.
func (a *applier) setKeyPolicy(c *storepb.SetKeyPolicy) (*storepb.Result, error) {
	return a.updateKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if k.State == storepb.KeyState_PENDING_DELETION && c.SeenAt == 0 {
			return rejectState(k.State)
		}
		a.markAttributesChanged(crypto.KeyID(c.KeyId), k)
		if k.Pairing != nil {
			k.Pairing.Unusable = false
		}
		hadPolicy := k.Policy
		k.Policy = c.Policy != ""
		switch {
		case k.Policy:
			stored := &storepb.PolicyRecord{Policy: c.Policy, Principals: c.Principals, AwsPolicy: c.AwsPolicy}
			a.put(record.Policies, c.KeyId, stored)
		case hadPolicy:
			a.remove(record.Policies, c.KeyId)
		}
		return nil
	})
}

// markAttributesChanged invalidates the cached KeyAttributes of a key whose tags or policy change. From AccessLevel on
// it also records the log index in k, so that writes authorized under the old attributes are detected as conflicts. The
// caller must write k.
func (a *applier) markAttributesChanged(id crypto.KeyID, k *storepb.KeyRecord) {
	a.caches.attributes.invalidate(id, a.index)
	if a.featureLevel() >= AccessLevel {
		k.TermsChanged = a.index
	}
}

// Policy returns a key's policy record, or nil if the key has no policy. It returns ErrKeyNotFound if the key does not
// exist.
func (v *View) Policy(id crypto.KeyID) (*storepb.PolicyRecord, error) {
	k, err := v.Key(id)
	if err != nil {
		return nil, err
	}
	return v.readPolicy(k)
}

// readPolicy reads a key's policy record, or returns nil if the key has no policy.
func (v *View) readPolicy(k *Key) (*storepb.PolicyRecord, error) {
	if !k.hasPolicy {
		return nil, nil
	}
	r := new(storepb.PolicyRecord)
	found, err := v.loadRecord(record.Policies, k.ID[:], r)
	if err == nil && !found {
		err = corruptf("key %s has no policy record", k.ID)
	}
	return r, err
}

// KeysWithEnforcedPolicy returns the keys whose policy takes part in authorization, which are the policies stored with
// their principals. It scans all key policies.
func (v *View) KeysWithEnforcedPolicy() (keys []crypto.KeyID, _ error) {
	var r storepb.PolicyRecord
	err := v.forEachKeyRecord(record.Policies, &r, func(id crypto.KeyID) {
		if r.Principals != nil {
			keys = append(keys, id)
		}
	})
	return keys, err
}

// KeyAttributes are the properties of a key that authorization uses: its tags and its policy. They are shared between
// readers and must not be modified.
type KeyAttributes struct {
	Tags   map[string]string
	Policy *policy.Policy // nil if the key has no enforced policy
	Local  bool           // the key does not follow to a partner, so the wildcards of that region's users do not reach it
}

// KeyAttributes returns a key's tags and compiled policy. For a key that does not exist it returns the zero value and
// no error.
func (v *View) KeyAttributes(id crypto.KeyID) (KeyAttributes, error) {
	k, err := v.Key(id)
	switch {
	case errors.Is(err, ErrKeyNotFound):
		return KeyAttributes{}, nil
	case err != nil:
		return KeyAttributes{}, err
	case k.tagCount == 0 && !k.hasPolicy:
		return KeyAttributes{Local: k.Pairing.GetLocal()}, nil
	}
	return readCached(v, v.caches.attributes, id, func() (KeyAttributes, error) { return v.readKeyAttributes(k, nil) })
}

// PolicyFilter reports whether the policy of a key with the given tags is worth parsing, which can take milliseconds.
type PolicyFilter func(tags map[string]string, r *storepb.PolicyRecord) bool

// PeekKeyAttributes is like KeyAttributes, but adds nothing to the caches, so that a search of many keys does not evict
// the keys that are in use. The key must exist. It calls isNeeded before it parses a policy, and omits the policy if
// isNeeded returns false. A nil filter accepts every policy.
func (v *View) PeekKeyAttributes(id crypto.KeyID, isNeeded PolicyFilter) (KeyAttributes, error) {
	if cached, ok := v.caches.attributes.get(id, v.state.AppliedIndex); ok {
		return cached, nil
	}
	return readGuarded(func() (KeyAttributes, error) {
		k, err := v.peekKey(id)
		if err != nil {
			return KeyAttributes{}, err
		}
		if k.tagCount == 0 && !k.hasPolicy {
			return KeyAttributes{Local: k.Pairing.GetLocal()}, nil
		}
		return v.readKeyAttributes(k, isNeeded)
	})
}

// readKeyAttributes reads a key's tags and, if its policy is enforced and needed, parses the policy and binds its
// principals to user ids. isNeeded may be nil. The caller must run it inside catchCorruption.
func (v *View) readKeyAttributes(k *Key, isNeeded PolicyFilter) (t KeyAttributes, err error) {
	tags, errTags := v.readTags(k)
	r, err := v.readPolicy(k)
	if err = cmp.Or(errTags, err); err != nil {
		return t, err
	}
	return v.buildKeyAttributes(k, tags, r, isNeeded)
}

// buildKeyAttributes is readKeyAttributes for records that have been read. r is nil if the key has no policy.
func (v *View) buildKeyAttributes(
	k *Key, tags []Tag, r *storepb.PolicyRecord, isNeeded PolicyFilter,
) (t KeyAttributes, err error) {
	t.Local = k.Pairing.GetLocal()
	t.Tags = make(map[string]string, len(tags))
	for _, tag := range tags {
		t.Tags[tag.Key] = tag.Value
	}
	if r.GetPrincipals() == nil {
		return t, nil
	}
	if isNeeded != nil && !isNeeded(t.Tags, r) {
		return t, nil
	}
	t.Policy, err = policy.ParseKey(r.Policy)
	if err != nil {
		return t, fmt.Errorf("store: policy of key %s: %w", k.ID, err)
	}
	t.Policy.Bind(v.region.Account, r.Principals.IDs())
	return t, nil
}
