package actions

import (
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/policy"
)

// Programs such as SOPS store an ARN with each ciphertext, and send it to decrypt. This file keeps that ARN valid after
// its region has left the key or the pair. No record lists a key's former regions, so any region is accepted. That is
// safe only for decryption, which fails if an alias names another key here than it did there.

// isDecryption reports whether a permission is checked on the key of an existing ciphertext.
func isDecryption(permission protocol.Permission) bool {
	switch permission.Action {
	case policy.ActionDecrypt, policy.ActionAsymmetricDecrypt, policy.ActionReEncryptFrom:
		return true
	}
	return false
}

// FindExpectedKey is FindKey for a parameter that only confirms a ciphertext's key. If that key has ever been
// replicated or paired, the parameter may be an ARN of any region. The caller must have checked the permission on
// ciphertextKey, and must compare the two keys.
func (c *Call) FindExpectedKey(
	v *store.View, ciphertextKey *store.Key, param string, permission protocol.Permission,
) (*store.Key, error) {
	name := c.KeyRefParam(param)
	if name.Kind != RefOtherRegion || ciphertextKey.Replication == nil {
		return c.FindKey(v, param, permission)
	}
	return c.findByStoredARN(v, name, param, permission)
}

// findDecryptingReplica is findByStoredARN for an ARN that selects the key. It rejects a key that no other region's ARN
// can have named.
func (c *Call) findDecryptingReplica(
	v *store.View, arn KeyRef, param string, permission protocol.Permission,
) (*store.Key, error) {
	k, err := c.findByStoredARN(v, arn, param, permission)
	switch {
	case err != nil:
		return nil, err
	case k.Replication != nil, c.namedPartner.Covers(k.Pairing):
		return k, nil
	case c.namedPartner != nil:
		return nil, c.errNotPaired(param, c.namedPartner)
	}
	return nil, c.ErrWrongRegion(param, arn.Region)
}

// findByStoredARN looks up the id or alias of another region's ARN in this region, and checks the permission on the
// key. The partner's alias/default comes from the pair's record, even if the pair has ended. It sets c.namedPartner.
func (c *Call) findByStoredARN(
	v *store.View, arn KeyRef, param string, permission protocol.Permission,
) (*store.Key, error) {
	pair, err := v.Pair()
	if err != nil {
		return nil, err
	}
	isPartner := pair != nil && pair.Partner == arn.Region
	c.namedPartner = nil
	if isPartner && pair.ServesPartnerName() {
		c.namedPartner = pair
	}
	local := c.asLocalARN(arn)
	if isPartner && local.Alias == protocol.FirstAlias {
		return c.findPartnerDefaultKey(v, pair, param, permission.Action)
	}
	return c.findKeyByRef(v, local, param, permission)
}
