package actions

import (
	"cmp"
	"context"
	"slices"

	"meridian/cluster/audit/usage"
	"meridian/crypto"
	"meridian/store"
)

// recentUses are those by the users whose rights a change may touch.
type recentUses struct {
	*usage.Report
	byKey map[crypto.KeyID]map[string]usage.Use // and by principal
}

// gatherUses comes when the holders are known, and before they are compared. keys are those that were read with them.
func (im *impact) gatherUses(ctx context.Context, keys []checkedKey) (err error) {
	var q usage.Question
	if len(keys) == 1 {
		q.Key = &keys[0].id
	} else {
		for _, h := range im.holders {
			q.Who = append(q.Who, h.principal)
		}
	}
	im.recent.Report, err = usage.Gather(ctx, im.call.service.cfg.Backend, q)
	if err != nil {
		return err
	}
	im.recent.byKey = map[crypto.KeyID]map[string]usage.Use{}
	for _, use := range im.recent.Uses {
		if im.recent.byKey[use.Key] == nil {
			im.recent.byKey[use.Key] = map[string]usage.Use{}
		}
		im.recent.byKey[use.Key][use.Who] = use
	}
	return nil
}

// addUse keeps the latest few uses of a row.
func (row *impactRow) addUse(use usage.Use) {
	row.used++
	row.uses = append(row.uses, use)
	slices.SortStableFunc(row.uses, func(a, b usage.Use) int { return cmp.Compare(b.Last, a.Last) })
	row.uses = row.uses[:min(len(row.uses), namedResources)]
}

func (im *impact) answerUses(v *store.View, row *impactRow) (err error) {
	c := im.call
	c.Answer.Number("KeyCount", int64(row.keys))
	c.Answer.Number("UsedKeyCount", int64(row.used))
	answerList(c, "Uses", "Use", row.uses, func(use usage.Use) {
		c.Answer.Text(paramKeyID, use.Key.String())
		err = cmp.Or(err, c.answerFirstAlias(v, c.arn(keyPrefix, use.Key.String())))
		c.answerUse(use)
	})
	return err
}
