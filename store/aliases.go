package store

import (
	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// maxNameBytes bounds aliases, tag keys and node ids well inside what a bbolt
// key may hold. The API allows 255 characters after "alias/".
const maxNameBytes = 1024

func checkAliasName(name string) error {
	if name == "" || len(name) > maxNameBytes {
		return invalid("alias name of %d bytes", len(name))
	}
	return nil
}

// createAlias gives a key a name.
func (a *applier) createAlias(c *storepb.CreateAlias) (*storepb.Result, error) {
	if err := checkAliasName(c.Name); err != nil {
		return nil, err
	}
	id, err := a.aliasTarget(c.KeyId)
	if err != nil {
		return nil, err
	}
	if a.has(record.Aliases, []byte(c.Name)) {
		return nil, refuse(storepb.Code_ALIAS_EXISTS)
	}
	if c.Limit != 0 && a.state.Aliases >= c.Limit {
		return nil, refuseLimit("aliases", c.Limit)
	}
	a.state.Aliases++
	a.memos.aliases.touch(c.Name, a.index)
	a.put(record.Aliases, []byte(c.Name), &storepb.AliasRecord{KeyId: id[:], CreatedMs: a.stamp})
	a.put(record.AliasNames, record.AliasNameKey([]byte(c.Name)), nil)
	a.put(record.KeyAliases, record.Under(id, c.Name), nil)
	return &storepb.Result{Code: storepb.Code_OK}, nil
}

// updateAlias points a name at another key. The state of the old one does not
// matter.
func (a *applier) updateAlias(c *storepb.UpdateAlias) (*storepb.Result, error) {
	old, oldID, err := a.alias(c.Name)
	if err != nil {
		return nil, err
	}
	id, err := a.aliasTarget(c.KeyId)
	if err != nil {
		return nil, err
	}
	if id != oldID {
		alias := proto.CloneOf(old)
		alias.KeyId = id[:]
		alias.UpdatedMs = a.stamp
		a.memos.aliases.touch(c.Name, a.index)
		a.put(record.Aliases, []byte(c.Name), alias)
		a.remove(record.KeyAliases, record.Under(oldID, c.Name))
		a.put(record.KeyAliases, record.Under(id, c.Name), nil)
	}
	return &storepb.Result{Code: storepb.Code_OK, AliasKeyId: oldID[:]}, nil
}

// deleteAlias removes a name. The key stays.
func (a *applier) deleteAlias(c *storepb.DeleteAlias) (*storepb.Result, error) {
	_, id, err := a.alias(c.Name)
	if err != nil {
		return nil, err
	}
	a.removeAlias(id, c.Name)
	return &storepb.Result{Code: storepb.Code_OK, AliasKeyId: id[:]}, nil
}

// alias reads an alias record for a command.
func (a *applier) alias(name string) (*storepb.AliasRecord, crypto.KeyID, error) {
	if err := checkAliasName(name); err != nil {
		return nil, crypto.KeyID{}, err
	}
	alias := new(storepb.AliasRecord)
	if !a.load(record.Aliases, []byte(name), alias) {
		return nil, crypto.KeyID{}, refuse(storepb.Code_ALIAS_NOT_FOUND)
	}
	id, err := aliasKey(name, alias)
	return alias, id, err
}

// aliasTarget returns the id of a key that a name may be given to.
func (a *applier) aliasTarget(rawID []byte) (crypto.KeyID, error) {
	id, err := keyID(rawID)
	if err != nil {
		return id, err
	}
	k, err := a.key(id)
	if err != nil {
		return id, err
	}
	if k.State == storepb.KeyState_PENDING_DELETION {
		return id, refuseState(k.State)
	}
	return id, nil
}

// removeAlias takes a name and its other records out.
func (a *applier) removeAlias(id crypto.KeyID, name string) {
	a.state.Aliases--
	a.memos.aliases.touch(name, a.index)
	a.remove(record.Aliases, []byte(name))
	a.remove(record.AliasNames, record.AliasNameKey([]byte(name)))
	a.remove(record.KeyAliases, record.Under(id, name))
}
