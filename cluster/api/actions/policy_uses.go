package actions

import (
	"cmp"
	"context"
	"slices"

	"meridian/cluster/audit/usage"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
)

// recentUses are those by the users whose rights a change may touch.
type recentUses struct {
	*usage.Report
	by map[userOfKey]usage.Use
}

type userOfKey struct {
	principal string
	key       crypto.KeyID
}

// gatherUses comes when the holders are known, and before they are compared. keys are those that were read with them.
func (im *impact) gatherUses(ctx context.Context, keys []checkedKey) (err error) {
	var q usage.Question
	if len(keys) == 1 {
		q.Key = &keys[0].id
	} else {
		for _, h := range im.holders {
			q.Who = append(q.Who, im.principal(h.user.Name))
		}
	}
	if im.recent.Report, err = usage.Gather(ctx, im.call.service.cfg.Backend, q); err != nil {
		return err
	}
	im.recent.by = map[userOfKey]usage.Use{}
	for _, use := range im.recent.Uses {
		im.recent.by[userOfKey{use.Who, use.Key}] = use
	}
	return nil
}

func (im *impact) principal(user string) string {
	return policy.UserARN(im.call.service.cfg.Account, user)
}

// noteUse keeps the latest few of a row.
func (im *impact) noteUse(row *impactRow, user string, key crypto.KeyID) {
	if len(im.recent.by) == 0 {
		return
	}
	if use, used := im.recent.by[userOfKey{im.principal(user), key}]; used {
		row.used, row.uses = row.used+1, append(row.uses, use)
		slices.SortStableFunc(row.uses, func(a, b usage.Use) int { return cmp.Compare(b.Last, a.Last) })
		row.uses = row.uses[:min(len(row.uses), namedResources)]
	}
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
