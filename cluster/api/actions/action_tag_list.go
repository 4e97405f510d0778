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
	// paramNextToken continues a listing where the previous response ended.
	paramNextToken = "NextToken"
	// maxTagRows bounds the rows of one ListTagResources response.
	maxTagRows = 200
	// maxScannedKeys bounds the keys that one request examines, which takes tens of milliseconds at most. The response
	// for a rare tag may therefore have a NextToken but no rows.
	maxScannedKeys = 1000
)

func handleListResourceTags(ctx context.Context, c *Call) error {
	return c.readKey(ctx, func(v *store.View, k *store.Key) error {
		tags, err := v.Tags(k.ID)
		if err != nil {
			return err
		}
		c.Response.List("Tags", "Tag")
		for _, tag := range tags {
			c.Response.Item()
			c.Response.Text("KeyId", k.ID.String())
			c.Response.Text("TagKey", tag.Key)
			c.Response.Text("TagValue", tag.Value)
			c.Response.EndItem()
		}
		c.Response.EndList()
		return nil
	})
}

func handleListTagResources(ctx context.Context, c *Call) error {
	query, err := c.parseTagQuery()
	if err != nil {
		return err
	}
	return c.read(ctx, func(v *store.View) error {
		if err := c.authorizeTagQuery(v, query.Keys); err != nil {
			return err
		}
		query.Shown = func(id crypto.KeyID) (bool, error) { return c.isAllowedOnKey(v, c.Action.Permissions[0].Action, id) }
		rows, next, more, err := v.TagRows(query)
		if err != nil {
			return err
		}
		c.Response.List("TagResources", "TagResource")
		for _, row := range rows {
			c.Response.Item()
			c.Response.Text("ResourceId", row.KeyID.String())
			c.Response.Text("ResourceType", "key")
			c.Response.Text("TagKey", row.Key)
			c.Response.Text("TagValue", row.Value)
			c.Response.EndItem()
		}
		c.Response.EndList()
		if !more {
			return nil
		}
		token, err := c.newTagToken(next)
		if err != nil {
			return err
		}
		c.Response.Text(paramNextToken, token)
		return nil
	})
}

// authorizeTagQuery requires the permission on each named key. A caller that names no key needs an attached policy that
// allows the action on at least some key.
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
	return c.authorize(v, action, c.ARN(keyPrefix, "*"))
}

// parseTagQuery builds the store's query from the parameters.
func (c *Call) parseTagQuery() (q store.TagQuery, err error) {
	if err := c.checkResourceType(); err != nil {
		return q, err
	}
	q.From, err = c.parseTagToken(c.Params.Value(paramNextToken))
	if err != nil {
		return q, err
	}
	tags, err := c.parseNumberedTags()
	if err != nil {
		return q, err
	}
	for _, tag := range tags {
		q.Have = append(q.Have, store.TagMatch{Tag: store.Tag{Key: tag.Key, Value: tag.Value}, AnyValue: tag.Value == ""})
	}
	q.Keys, err = c.parseListedKeys()
	if err != nil {
		return q, err
	}
	q.Limit = maxTagRows
	q.Scan = maxScannedKeys
	return q, nil
}

// parseListedKeys returns the keys that ResourceId.N names, or nil, meaning all keys, if the parameter is absent. An
// entry that is not the ID or ARN of a key in this region is skipped.
func (c *Call) parseListedKeys() ([]crypto.KeyID, error) {
	texts, err := parseNumberedList(c.Params, "ResourceId", maxTaggedKeys)
	if err != nil || len(texts) == 0 {
		return nil, err
	}
	ids := []crypto.KeyID{}
	for i, text := range texts {
		if problem := textProblem(text, maxKeyIDChars); problem != "" {
			return nil, wire.Invalid("ResourceId."+decimal(int64(i+1)), problem)
		}
		if name := parseKeyRef(text, c.service.cfg.RegionID, c.service.cfg.Account); name.kind == refID {
			ids = append(ids, name.id)
		}
	}
	return ids, nil
}
