package store

import (
	"slices"

	"meridian/crypto"
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// KeysNaming returns the keys whose policies have a user as a principal. It looks at every policy.
func (v *View) KeysNaming(userID string) (keys []crypto.KeyID, _ error) {
	var r storepb.PolicyRecord
	err := v.eachOfKeys(record.Policies, &r, func(id crypto.KeyID) {
		if slices.ContainsFunc(r.Principals.GetUsers(), func(p *storepb.Principal) bool { return p.Id == userID }) {
			keys = append(keys, id)
		}
	})
	return keys, err
}
