package actions

import (
	"context"

	"meridian/store"
)

func handleListKeys(ctx context.Context, c *Call) error {
	return c.listKeys(ctx, func(_ *store.View, k *store.Key) error {
		c.Response.Text("KeyId", k.ID.String())
		c.Response.Text("KeyArn", c.keyARN(k.ID))
		return nil
	})
}

// handleDescribeKeys lists keys with their metadata. For a key that the caller may not describe, it writes only the ID
// and ARN.
func handleDescribeKeys(ctx context.Context, c *Call) error {
	describe := func(v *store.View, k *store.Key) error {
		allowed, err := c.isAllowedOnKey(v, c.Action.Permissions[1].Action, k.ID)
		if allowed {
			c.writeKeyMetadata(k)
			return nil
		}
		c.Response.Object("KeyMetadata")
		c.Response.Text("KeyId", k.ID.String())
		c.Response.Text("Arn", c.keyARN(k.ID))
		c.Response.End()
		return err
	}
	return c.runLargeRead(ctx, func() error { return c.listKeys(ctx, describe) })
}

// listKeys writes one page of keys, and calls item to write the fields of each.
func (c *Call) listKeys(ctx context.Context, item func(*store.View, *store.Key) error) error {
	filters, err := parseFilters(c.Params.Value("Filters"))
	if err != nil {
		return err
	}
	p := c.requestedPage()
	return c.read(ctx, func(v *store.View) error {
		keys, total, err := v.Keys(p.offset(), int(p.size), filters.storeFilter(c.service.cfg.Now()))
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
		c.writePage(p, total)
		return nil
	})
}
