package kms

import (
	"context"

	"meridian/cluster/protocol"
)

// Tag is a tag as the command line shows it.
type Tag struct {
	Name  string `json:"name" api:"TagKey"`
	Value string `json:"value" api:"TagValue"`
}

// Tags is a list of tags in a request.
type Tags []Tag

// String returns the tags as the API's parameter Tags.
func (tags Tags) String() string {
	type tag struct{ TagKey, TagValue string }
	var all []tag
	for _, t := range tags {
		all = append(all, tag{t.Name, t.Value})
	}
	return jsonParam(all)
}

// ListTags returns the tags of a key, in order of name. The slice is never nil.
func (c *Client) ListTags(ctx context.Context, id string) ([]Tag, error) {
	return getList[Tag](ctx, c, protocol.ActionListResourceTags, params{"KeyId": id})
}

// TagResource adds tags to a key, or replaces their values.
func (c *Client) TagResource(ctx context.Context, id string, tags Tags) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionTagResource, params{"KeyId": id, "Tags": tags.String()})
}

// UntagResource removes the named tags from a key.
func (c *Client) UntagResource(ctx context.Context, id string, names []string) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionUntagResource, params{"KeyId": id, "TagKeys": jsonParam(names)})
}
