package key

import (
	"context"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/store"
)

var listKeysAction = actions.Action{
	Version: protocol.KMSVersion,
	Name:    protocol.ActionListKeys,
	Summary: "Lists the region's keys in pages, in order of creation.",
	Params: []actions.ParamSpec{
		pageNumberParam, pageSizeParam,
		{
			Name: "Filters",
			Type: actions.TypeJSON,
			Note: "list of {\"Key\":...,\"Values\":[...]}, at most 10 filters with 10 values each; " +
				`Key: KeyState, KeySpec, KeyUsage, ProtectionLevel, CreatorType`,
		},
	},
	ResponseFields: slices.Concat([]actions.ResponseField{
		{Path: "Keys.Key[].KeyId", Type: "string"},
		{Path: "Keys.Key[].KeyArn", Type: "string"},
	}, pageFields),
	Errors: []string{protocol.CodeInvalidParameter},
	Handle: handleListKeys,
}

func handleListKeys(ctx context.Context, c *actions.Call) error {
	return listKeys(ctx, c, func(_ *store.View, k *store.Key) error {
		c.Response.Text("KeyId", k.ID.String())
		c.Response.Text("KeyArn", c.ShownKeyARN(k))
		return nil
	})
}

var describeKeysAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionDescribeKeys,
	Summary: "Lists keys like ListKeys, and includes each key's metadata.",
	Params: []actions.ParamSpec{
		pageNumberParam, pageSizeParam, {Name: "Filters", Type: actions.TypeJSON, Note: "same as in ListKeys"},
	},
	ResponseFields: slices.Concat(
		[]actions.ResponseField{
			{
				Path: "Keys.Key[].KeyMetadata",
				Type: "object",
				Note: "as returned by DescribeKey; only KeyId and Arn if the caller lacks that permission",
			},
		},
		pageFields,
	),
	Errors: []string{protocol.CodeInvalidParameter},
	Handle: handleDescribeKeys,
}

// handleDescribeKeys lists keys with their metadata. For a key that the caller may not describe, it writes only the ID
// and ARN.
func handleDescribeKeys(ctx context.Context, c *actions.Call) error {
	describe := func(v *store.View, k *store.Key) error {
		allowed, err := c.IsAllowedOnKey(v, c.Action.Permissions[1].Action, k.ID)
		if allowed {
			writeKeyMetadata(c, k)
			return nil
		}
		writeKeyIdentity(c, k)
		return err
	}
	return c.RunLargeRead(ctx, func() error { return listKeys(ctx, c, describe) })
}

// writeKeyIdentity writes the object KeyMetadata with only the fields that ListKeys reveals.
func writeKeyIdentity(c *actions.Call, k *store.Key) {
	c.Response.Object("KeyMetadata")
	c.Response.Text("KeyId", k.ID.String())
	c.Response.Text("Arn", c.ShownKeyARN(k))
	c.Response.End()
}

// listKeys writes one page of keys, and calls item to write the fields of each.
func listKeys(ctx context.Context, c *actions.Call, item func(*store.View, *store.Key) error) error {
	filters, err := parseFilters(c.Params.Value("Filters"))
	if err != nil {
		return err
	}
	p := requestedPage(c)
	return c.Read(ctx, func(v *store.View) error {
		keys, total, err := v.Keys(p.offset(), int(p.size), filters.storeFilter(c.Config().Now()))
		if err != nil {
			return err
		}
		c.Response.List("Keys", "Key")
		for _, k := range keys {
			c.Response.Item()
			if err := item(v, k); err != nil {
				return err
			}
			c.Response.EndItem()
		}
		c.Response.EndList()
		writePage(c, p, total)
		return nil
	})
}
