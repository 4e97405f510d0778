package jobs

import (
	"fmt"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// CreateFirstKey gives a region that has not served yet a key with the alias protocol.FirstAlias. It finishes the work
// of an interrupted call, and does nothing if the alias exists.
func (j *Jobs) CreateFirstKey() error {
	existing, err := store.FromView(j.Store, func(v *store.View) ([]*store.Key, error) {
		page, _, err := v.Keys(0, 1, nil)
		return page, err
	})
	if err != nil {
		return err
	}
	id := crypto.NewKeyID()
	if len(existing) > 0 {
		id = existing[0].ID
	} else if err := j.createKey(id); err != nil {
		return err
	}
	alias := &storepb.CreateAlias{Name: protocol.FirstAlias, KeyId: id[:]}
	result, err := j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_CreateAlias{CreateAlias: alias}})
	if err == nil && result.Code != storepb.Code_OK && result.Code != storepb.Code_ALIAS_EXISTS {
		err = fmt.Errorf("creating %s: %s %s", protocol.FirstAlias, result.Code, result.What)
	}
	return err
}

// createKey creates the first key, with the defaults of the CreateKey action.
func (j *Jobs) createKey(id crypto.KeyID) error {
	version := crypto.NewVersionID()
	wrapped, err := j.newMaterial(crypto.MaterialBinding(j.Region, id, version, crypto.AlgorithmXAES256GCM))
	if err != nil {
		return err
	}
	result, err := j.Propose(j.ctx, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
		KeyId:       id[:],
		VersionId:   version[:],
		Algorithm:   uint32(crypto.AlgorithmXAES256GCM),
		Wrapped:     wrapped,
		Description: protocol.FirstKeyDescription,
		Creator:     j.Account,
	}}})
	if err == nil && result.Code != storepb.Code_OK {
		err = fmt.Errorf("creating the first key: %s %s", result.Code, result.What)
	}
	return err
}
