package store

import (
	"time"

	"meridian/crypto"
	"meridian/store/storepb"
)

// SplitPurges divides soft-deleted keys into those that the region may purge alone at now, and those that need its
// partner's confirmation. It skips the keys that are not soft-deleted. Package pair has the rules.
func (v *View) SplitPurges(ids []crypto.KeyID, now time.Time) (alone []crypto.KeyID, shared []*Key, _ error) {
	p, err := v.Pair()
	if err != nil {
		return nil, nil, err
	}
	// The delay gives the operator time to undelete a key that the lost region may have kept.
	isAlone := p.GetState() == storepb.Pair_SURVIVOR && now.Sub(timeFromMs(p.TakeoverMs)) >= UndeleteWindow
	for _, id := range ids {
		k, err := v.DeletedKey(id)
		switch {
		case err != nil:
			return nil, nil, err
		case k == nil:
		case isAlone || !p.MayShare(k.Pairing):
			alone = append(alone, id)
		default:
			shared = append(shared, k)
		}
	}
	return alone, shared, nil
}
