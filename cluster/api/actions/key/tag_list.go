package key

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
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

var listResourceTagsAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionListResourceTags,
	Summary: "Lists the tags of one key.",
	Params:  []actions.ParamSpec{keyIDParam},
	ResponseFields: []actions.ResponseField{
		{Path: "Tags.Tag[].KeyId", Type: "string"},
		{Path: "Tags.Tag[].TagKey", Type: "string"},
		{Path: "Tags.Tag[].TagValue", Type: "string"},
	},
	Errors: keyErrors(),
	Handle: handleListResourceTags,
}

func handleListResourceTags(ctx context.Context, c *actions.Call) error {
	return c.ReadKey(ctx, func(v *store.View, k *store.Key) error {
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

var listTagResourcesAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionListTagResources,
	Summary: "Lists tags by key, by tag, or both, 200 rows per response. Omits keys that the caller has no permission to see.",
	Params: []actions.ParamSpec{
		regionParam, resourceTypeParam, actions.Optional(resourceIDsParam), actions.Optional(numberedTagsParam),
		{Name: paramNextToken, Note: "from the previous response; valid only for the same caller and query"},
	},
	ResponseFields: []actions.ResponseField{
		{Path: "TagResources.TagResource[].ResourceId", Type: "string"},
		{Path: "TagResources.TagResource[].ResourceType", Type: "string", Note: "key"},
		{Path: "TagResources.TagResource[].TagKey", Type: "string"},
		{Path: "TagResources.TagResource[].TagValue", Type: "string"},
		{Path: "NextToken", Type: "string", Note: "absent on the last page"},
	},
	Errors: []string{protocol.CodeInvalidParameter},
	Handle: handleListTagResources,
}

func handleListTagResources(ctx context.Context, c *actions.Call) error {
	query, err := parseTagQuery(ctx, c)
	if err != nil {
		return err
	}
	return c.Read(ctx, func(v *store.View) error {
		if err := authorizeTagQuery(c, v, query.Keys); err != nil {
			return err
		}
		query.Shown = func(id crypto.KeyID) (bool, error) {
			return c.IsAllowedOnKey(v, c.Action.Permissions[0].Action, id)
		}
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
		token, err := newTagToken(c, next)
		if err != nil {
			return err
		}
		c.Response.Text(paramNextToken, token)
		return nil
	})
}

// authorizeTagQuery requires the permission on each named key. A caller that names no key needs an attached policy that
// allows the action on at least some key.
func authorizeTagQuery(c *actions.Call, v *store.View, named []crypto.KeyID) error {
	action := c.Action.Permissions[0].Action
	for _, id := range named {
		if err := c.AuthorizeKey(v, action, id, ""); err != nil {
			return err
		}
	}
	if len(named) > 0 || slices.ContainsFunc(c.Identity.Policies, func(p *policy.Policy) bool {
		return p.AllowsAction(action)
	}) {
		return nil
	}
	return c.Authorize(v, action, c.ARN(actions.KeyPrefix, "*"))
}

// parseTagQuery builds the store's query from the parameters.
func parseTagQuery(ctx context.Context, c *actions.Call) (q store.TagQuery, err error) {
	if err := checkResourceType(c); err != nil {
		return q, err
	}
	q.From, err = parseTagToken(c, c.Params.Value(paramNextToken))
	if err != nil {
		return q, err
	}
	q.Have, err = parseTagMatches(c)
	if err != nil {
		return q, err
	}
	q.Keys, err = parseListedKeys(ctx, c)
	if err != nil {
		return q, err
	}
	q.Limit = maxTagRows
	q.Scan = maxScannedKeys
	return q, nil
}

// parseTagMatches returns the conditions of the parameters Tag.N. A tag with an empty value matches any value.
func parseTagMatches(c *actions.Call) (matches []store.TagMatch, _ error) {
	tags, err := parseNumberedTags(c)
	for _, tag := range tags {
		matches = append(matches, store.TagMatch{Tag: store.Tag{Key: tag.Key, Value: tag.Value}, AnyValue: tag.Value == ""})
	}
	return matches, err
}

// parseListedKeys returns the keys that ResourceId.N names, or nil, meaning all keys, if the parameter is absent. An
// entry that is not the ID or ARN of a key in this region or its partner is skipped. If all are skipped, the result is
// empty but not nil.
func parseListedKeys(ctx context.Context, c *actions.Call) ([]crypto.KeyID, error) {
	texts, err := parseNumberedList(c.Params, "ResourceId", maxTaggedKeys)
	if err != nil || len(texts) == 0 {
		return nil, err
	}
	ids := []crypto.KeyID{}
	for i, text := range texts {
		if problem := actions.TextProblem(text, actions.MaxKeyIDChars); problem != "" {
			return nil, wire.Invalid("ResourceId."+actions.Decimal(int64(i+1)), problem)
		}
		name := actions.ParseKeyRef(text, c.Config().RegionID, c.Config().Account)
		isListed := name.Kind == actions.RefID
		if name.Kind == actions.RefOtherRegion && name.ID != (crypto.KeyID{}) {
			pair, err := c.ReadPair(ctx)
			if err != nil {
				return nil, err
			}
			isListed = name.IsARNOfPartner(pair)
		}
		if isListed {
			ids = append(ids, name.ID)
		}
	}
	return ids, nil
}
