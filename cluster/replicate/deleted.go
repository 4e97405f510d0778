package replicate

import (
	"bytes"
	"context"
	"slices"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// MaxDeletedKeysPerPage is how many deleted keys one call of [Service.RemainingCopies] asks about.
const MaxDeletedKeysPerPage = 16 * MaxKeysPerRequest

// RemainingCopy is another region's copy of a key that this region has deleted or destroyed.
type RemainingCopy struct {
	Key    crypto.KeyID
	Report *storepb.KeyReport
}

// RemainingCopies asks a linked region about one page of the keys that this region has deleted or destroyed, starting
// at the id from. It returns the copies that the region has, and the start of the next page, or nil after the last.
//
// A deleted key has no record from which a global change could be sent, so a region that missed the deletion can only
// be asked. A copy that no longer lists this region is left out: the deletion here concerned only this region's copy.
func (s *Service) RemainingCopies(
	ctx context.Context, peer string, from crypto.KeyID,
) (copies []RemainingCopy, next *crypto.KeyID, err error) {
	ids, err := s.deletedKeys(ctx, from)
	if err != nil {
		return nil, nil, err
	}
	if len(ids) > MaxDeletedKeysPerPage {
		next = &ids[MaxDeletedKeysPerPage]
		ids = ids[:MaxDeletedKeysPerPage]
	}
	queries := make([]*snapshot, len(ids))
	for i, id := range ids {
		queries[i] = &snapshot{Key: &store.Key{ID: id}, share: &storepb.KeyShare{KeyId: id[:]}}
	}
	ctx, cancel := context.WithTimeout(ctx, ReplyTimeout)
	defer cancel()
	for _, o := range s.deliver(ctx, peer, queries, modeCompare) {
		switch {
		case o.Err != nil:
			return nil, nil, reject("%s", o.reason())
		case o.hasKey() && !o.Report.SenderRemoved:
			copies = append(copies, RemainingCopy{o.key.ID, o.Report})
		}
	}
	return copies, next, nil
}

// deletedKeys returns the sorted ids of the soft-deleted and destroyed keys, starting at from.
func (s *Service) deletedKeys(ctx context.Context, from crypto.KeyID) (ids []crypto.KeyID, err error) {
	var revocations []store.KeyRevocation
	err = s.cfg.Region.Read(ctx, func(v *store.View) (err error) {
		revocations, err = v.ListedKeyRevocations()
		return err
	})
	for _, r := range revocations {
		if (r.Deletes() || r.State == store.Destroyed) && compareIDs(r.Key, from) >= 0 {
			ids = append(ids, r.Key)
		}
	}
	slices.SortFunc(ids, compareIDs)
	return ids, err
}

func compareIDs(a, b crypto.KeyID) int { return bytes.Compare(a[:], b[:]) }
