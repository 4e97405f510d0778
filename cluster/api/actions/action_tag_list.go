package actions

import (
	"context"
	"slices"

	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/policy"
)

const (
	// paramNextToken goes on where an answer ended.
	paramNextToken = "NextToken"
	// tagRows is how many rows ListTagResources answers with.
	tagRows = 200
	// tagScan is how many keys it looks at for one answer, tens of milliseconds of work at the most: an answer to a rare tag
	// may hold no row but a NextToken.
	tagScan = 1000
)

func handleListResourceTags(ctx context.Context, c *Call) error {
	return c.readKey(ctx, func(v *store.View, k *store.Key) error {
		tags, err := v.Tags(k.ID)
		if err != nil {
			return err
		}
		c.Answer.List("Tags", "Tag")
		for _, tag := range tags {
			c.Answer.Item()
			c.Answer.Text("KeyId", k.ID.String())
			c.Answer.Text("TagKey", tag.Key)
			c.Answer.Text("TagValue", tag.Value)
			c.Answer.EndItem()
		}
		c.Answer.EndList()
		return nil
	})
}

func handleListTagResources(ctx context.Context, c *Call) error {
	query, err := c.tagQuery()
	if err != nil {
		return err
	}
	return c.read(ctx, func(v *store.View) error {
		if err := c.authorizeTagQuery(v, query.Keys); err != nil {
			return err
		}
		query.Shown = func(id crypto.KeyID) (bool, error) { return c.maySee(v, c.Action.Permissions[0].Action, id) }
		rows, next, more, err := v.TagRows(query)
		if err != nil {
			return err
		}
		c.Answer.List("TagResources", "TagResource")
		for _, row := range rows {
			c.Answer.Item()
			c.Answer.Text("ResourceId", row.KeyID.String())
			c.Answer.Text("ResourceType", "key")
			c.Answer.Text("TagKey", row.Key)
			c.Answer.Text("TagValue", row.Value)
			c.Answer.EndItem()
		}
		c.Answer.EndList()
		if !more {
			return nil
		}
		token, err := c.tagToken(next)
		if err != nil {
			return err
		}
		c.Answer.Text(paramNextToken, token)
		return nil
	})
}

// authorizeTagQuery wants the permission on each key that is named. Who names none needs it on some key, by a policy of its own.
func (c *Call) authorizeTagQuery(v *store.View, named []crypto.KeyID) error {
	action := c.Action.Permissions[0].Action
	for _, id := range named {
		if err := c.authorizeKey(v, action, id, ""); err != nil {
			return err
		}
	}
	if len(named) > 0 || slices.ContainsFunc(c.Identity.Policies, func(p *policy.Policy) bool { return p.Offers(action) }) {
		return nil
	}
	return c.authorize(v, action, c.arn(keyPrefix, "*"))
}

// tagQuery reads which rows are asked for.
func (c *Call) tagQuery() (q store.TagQuery, err error) {
	if err := c.onlyKeys(); err != nil {
		return q, err
	}
	q.From, err = c.parseTagToken(c.Params.Value(paramNextToken))
	if err != nil {
		return q, err
	}
	tags, err := c.numberedTags()
	if err != nil {
		return q, err
	}
	for _, tag := range tags {
		q.Have = append(q.Have, store.TagMatch{Tag: store.Tag{Key: tag.Key, Value: tag.Value}, AnyValue: tag.Value == ""})
	}
	q.Keys, err = c.listedKeys()
	if err != nil {
		return q, err
	}
	q.Limit = tagRows
	q.Scan = tagScan
	return q, nil
}

// listedKeys reads the keys whose rows are asked for; nil: all keys. A text that names no key of this region has no rows.
func (c *Call) listedKeys() ([]crypto.KeyID, error) {
	texts, err := numbered(c.Params, "ResourceId", maxTaggedKeys)
	if err != nil || len(texts) == 0 {
		return nil, err
	}
	ids := []crypto.KeyID{}
	for i, text := range texts {
		if fault := textFault(text, maxKeyIDChars); fault != "" {
			return nil, wire.Invalid("ResourceId."+decimal(int64(i+1)), fault)
		}
		if name := parseKeyName(text, c.service.cfg.RegionID, c.service.cfg.Account); name.kind == nameID {
			ids = append(ids, name.id)
		}
	}
	return ids, nil
}
