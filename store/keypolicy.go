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

// setKeyPolicy replaces the policy of a key, or takes it out.
func (a *applier) setKeyPolicy(c *storepb.SetKeyPolicy) (*storepb.Result, error) {
	return a.changeKey(c.KeyId, func(k *storepb.KeyRecord) error {
		if k.State == storepb.KeyState_PENDING_DELETION && c.SeenAt == 0 {
			return refuseState(k.State)
		}
		a.changeTerms(crypto.KeyID(c.KeyId), k)
		had := k.Policy
		k.Policy = c.Policy != ""
		switch {
		case k.Policy:
			a.put(record.Policies, c.KeyId, &storepb.PolicyRecord{Policy: c.Policy, Principals: c.Principals})
		case had:
			a.remove(record.Policies, c.KeyId)
		}
		return nil
	})
}

// changeTerms notes in k that its tags or its policy change.
func (a *applier) changeTerms(id crypto.KeyID, k *storepb.KeyRecord) {
	a.memos.terms.touch(id, a.index)
	if a.level() >= AccessLevel {
		k.TermsChanged = a.index
	}
}

// Policy returns the policy of a key, nil if it has none; or ErrKeyNotFound.
func (v *View) Policy(id crypto.KeyID) (*storepb.PolicyRecord, error) {
	k, err := v.Key(id)
	if err != nil || !k.policy {
		return nil, err
	}
	r := new(storepb.PolicyRecord)
	found, err := v.loadGuarded(record.Policies, id[:], r)
	if err == nil && !found {
		err = damaged("key %s has no policy record", id)
	}
	return r, err
}

// KeysWithJudgedPolicy looks at every policy.
func (v *View) KeysWithJudgedPolicy() (keys []crypto.KeyID, _ error) {
	var r storepb.PolicyRecord
	err := v.eachOfKeys(record.Policies, &r, func(id crypto.KeyID) {
		if r.Principals != nil {
			keys = append(keys, id)
		}
	})
	return keys, err
}

// Terms are what a key adds to the judging of a request. They are shared between readers: never modify them.
type Terms struct {
	Tags   map[string]string
	Policy *policy.Policy // nil: it has none that is judged
}

// Terms returns those of a key. One that does not exist has none.
func (v *View) Terms(id crypto.KeyID) (Terms, error) {
	switch k, err := v.Key(id); {
	case errors.Is(err, ErrKeyNotFound), err == nil && k.tags == 0 && !k.policy:
		return Terms{}, nil
	case err != nil:
		return Terms{}, err
	}
	return recall(v, v.memos.terms, id, func() (Terms, error) { return v.readTerms(id) })
}

func (v *View) readTerms(id crypto.KeyID) (t Terms, err error) {
	tags, errTags := v.Tags(id)
	t.Tags = make(map[string]string, len(tags))
	for _, tag := range tags {
		t.Tags[tag.Key] = tag.Value
	}
	r, err := v.Policy(id)
	if err = cmp.Or(errTags, err); err != nil || r.GetPrincipals() == nil {
		return t, err
	}
	t.Policy, err = policy.ParseKey(r.Policy)
	if err != nil {
		return t, fmt.Errorf("store: policy of key %s: %w", id, err)
	}
	t.Policy.Bind(v.region.Account, r.Principals.IDs())
	return t, nil
}
