package ram

import (
	"cmp"
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/audit/usage"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

// recentUses holds the recent key usage of the users that a change may affect.
type recentUses struct {
	*usage.Report
	byKey map[crypto.KeyID]map[string]usage.KeyUsage // by key, then by principal
}

// gatherUses asks all nodes for recent key usage: of the one key in keys, or else of the affected users. It must run
// after those users are read and before they are compared.
func (im *policyImpact) gatherUses(ctx context.Context, keys []checkedKey) (err error) {
	var q usage.Query
	if len(keys) == 1 {
		q.Key = &keys[0].id
	} else {
		for _, user := range im.users {
			q.Who = append(q.Who, user.principal)
		}
	}
	im.recent.Report, err = usage.Gather(ctx, im.call.Config().Backend, q)
	if err != nil {
		return err
	}
	im.recent.byKey = map[crypto.KeyID]map[string]usage.KeyUsage{}
	for _, use := range im.recent.Uses {
		if im.recent.byKey[use.Key] == nil {
			im.recent.byKey[use.Key] = map[string]usage.KeyUsage{}
		}
		im.recent.byKey[use.Key][use.Who] = use
	}
	return nil
}

// addUses adds the recent uses of a key to the rows of their users. The key must be selected in the comparer.
func (im *policyImpact) addUses(id crypto.KeyID) {
	for principal, use := range im.recent.byKey[id] {
		i, isAffected := im.userIndex[principal]
		if !isAffected {
			continue
		}
		for _, row := range im.changedRows(&im.users[i], protocol.ResourceKey) {
			row.addUse(use)
		}
	}
}

// addUse counts a used key in the row, and keeps the most recent uses.
func (row *impactRow) addUse(use usage.KeyUsage) {
	row.used++
	row.uses = append(row.uses, use)
	slices.SortStableFunc(row.uses, func(a, b usage.KeyUsage) int { return cmp.Compare(b.Last, a.Last) })
	row.uses = row.uses[:min(len(row.uses), maxExamples)]
}

// writeUses writes to the response how many keys the row covers, how many of them were used, and each of the row's
// uses.
func (im *policyImpact) writeUses(v *store.View, row *impactRow) (err error) {
	c := im.call
	c.Response.Number("KeyCount", int64(row.keys))
	c.Response.Number("UsedKeyCount", int64(row.used))
	actions.WriteList(c, "Uses", "Use", row.uses, func(use usage.KeyUsage) {
		c.Response.Text(actions.ParamKeyID, use.Key.String())
		err = cmp.Or(err, writeFirstAlias(c, v, c.ARN(actions.KeyPrefix, use.Key.String())))
		writeUse(c, use)
	})
	return err
}
