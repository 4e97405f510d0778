package actions

import (
	"cmp"
	"errors"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// Each region of a pair has its own alias/default. An application may be allowed to use only one of the two keys, and
// must keep working when it fails over. Its cryptographic calls therefore fall back to the other key.

// mayTryOtherDefaultKey reports whether the lookup that has set c.Denial may fall back. An ARN never does, because it
// says which region's alias it means.
func (c *Call) mayTryOtherDefaultKey(param string) bool {
	return c.Denial != nil && !c.Denial.Denied && c.Action.Kind == protocol.KindCrypto &&
		c.Params.Value(param) == protocol.FirstAlias
}

// otherDefaultKey returns the default key of the pair's region that the request is not meant for. found is false unless
// the pair shares both that key and the caller.
func (c *Call) otherDefaultKey(v *store.View) (id crypto.KeyID, found bool, _ error) {
	pair, err := pairWithName(v)
	if pair == nil {
		return id, false, err
	}
	copy(id[:], pair.PartnerDefaultKey)
	if c.signedFor == pair.Partner {
		id, err = v.Alias(protocol.FirstAlias)
	}
	k, errKey := v.Key(id)
	user, errUser := v.User(c.Identity.UserName)
	switch err := cmp.Or(err, errKey, errUser); {
	case errors.Is(err, store.ErrAliasNotFound), errors.Is(err, store.ErrKeyNotFound):
		return id, false, nil
	case err != nil:
		return id, false, err
	}
	return id, pair.Covers(k.Pairing) && pair.Covers(user.GetPairing()), nil
}
