package replicate

import (
	"bytes"
	"cmp"
	"errors"
	"math"
	"slices"

	"google.golang.org/protobuf/proto"

	"meridian/crypto"
	"meridian/store"
	"meridian/store/pair"
	"meridian/store/storepb"
)

// This file keeps a moved alias on its old key until the partner has stored the new one. The package documentation
// explains how.

// askAboutAliases adds to needs the aliases that a share would remove from its key. Their number is limited, because
// each can enlarge the request.
func askAboutAliases(v *store.View, share *storepb.KeyShare, needs *storepb.PairReport) error {
	id := crypto.KeyID(share.KeyId)
	aliases, _, err := v.AliasesOf(id, 0, math.MaxInt32)
	for _, alias := range aliases {
		if alias.Name == pair.RegionalAlias || hasAlias(share, alias.Name) || len(needs.Asked) == pair.MaxChanges {
			continue
		}
		_, moved, err := v.AliasDates(alias.Name)
		if err != nil {
			return err
		}
		question := &storepb.PairProblem{Item: store.KeyItem(id), Detail: alias.Name, SinceMs: moved.UnixMilli()}
		needs.Asked = append(needs.Asked, question)
		// An entry without versions makes a sender of any release repeat the request.
		needs.MissingVersions = append(needs.MissingVersions, &storepb.MissingVersions{KeyId: share.KeyId})
	}
	return err
}

func hasAlias(share *storepb.KeyShare, name string) bool {
	return slices.ContainsFunc(share.Aliases, func(a *storepb.SharedAlias) bool { return a.Name == name })
}

func lacksVersions(needs *storepb.PairReport, key []byte) bool {
	return slices.ContainsFunc(needs.MissingVersions, func(m *storepb.MissingVersions) bool {
		return bytes.Equal(m.KeyId, key) && len(m.VersionIds) > 0
	})
}

// keepMovedAliases adds each alias that the partner has asked about to the share of its old key, unless the alias was
// deleted, its new key is not sent from this region, or the partner can move it now.
func (x *pairExchange) keepMovedAliases(v *store.View, region string, needs *storepb.PairReport) error {
	r := x.request
	shares := store.SharesByKey(x.shares)
	for _, asked := range needs.Asked {
		i := slices.IndexFunc(r.Changes, func(c *storepb.PairChange) bool {
			return c.Key != nil && proto.Equal(c.Item, asked.Item)
		})
		target, errTarget := v.Alias(asked.Detail)
		created, _, errDates := v.AliasDates(asked.Detail)
		switch err := cmp.Or(errTarget, errDates); {
		case i < 0, errors.Is(err, store.ErrAliasNotFound):
			continue
		case err != nil:
			return err
		case created.UnixMilli() > asked.SinceMs: // it was deleted and created again
			continue
		}
		switch k, err := v.Key(target); {
		case err != nil:
			return err
		case !k.Pairing.IsPaired(), k.Replication.GetPrimaryRegion() != region:
			continue
		case shares[target] == nil:
			x.aliasMoves = append(x.aliasMoves, store.KeyItem(target), asked.Item)
		case !lacksVersions(needs, target[:]):
			continue
		}
		old := r.Changes[i]
		share := shares[crypto.KeyID(old.Item.Name)]
		if !hasAlias(share, asked.Detail) { // Read may call this function again
			share.Aliases = append(share.Aliases, &storepb.SharedAlias{Name: asked.Detail, MovedMs: asked.SinceMs})
		}
		old.Problem = storepb.PairProblem_ALIAS_TAKEN
		if lacksVersions(needs, old.Item.Name) { // the problem replaces the one that the partner would find
			old.Problem = storepb.PairProblem_LACKS_MATERIAL
		}
		// The last change that names an alias gets it, so the old key goes first.
		r.Changes = slices.Insert(slices.Delete(r.Changes, i, i+1), 0, old)
	}
	return nil
}
