package actions

import (
	"context"

	"meridian/store"
)

func handleListKeys(ctx context.Context, c *Call) error {
	return c.listKeys(ctx, func(_ *store.View, k *store.Key) error {
		c.Answer.Text("KeyId", k.ID.String())
		c.Answer.Text("KeyArn", c.keyARN(k.ID))
		return nil
	})
}

func handleDescribeKeys(ctx context.Context, c *Call) error {
	describe := func(v *store.View, k *store.Key) error {
		may, err := c.maySee(v, c.Action.Permissions[1].Action, k.ID)
		if may {
			c.keyMetadata(k)
			return nil
		}
		c.Answer.Object("KeyMetadata")
		c.Answer.Text("KeyId", k.ID.String())
		c.Answer.Text("Arn", c.keyARN(k.ID))
		c.Answer.End()
		return err
	}
	return c.largeRead(ctx, func() error { return c.listKeys(ctx, describe) })
}

// listKeys answers a page of keys, each with the members that item adds.
func (c *Call) listKeys(ctx context.Context, item func(*store.View, *store.Key) error) error {
	filters, err := parseFilters(c.Params.Value("Filters"))
	if err != nil {
		return err
	}
	p := c.page()
	return c.read(ctx, func(v *store.View) error {
		keys, total, err := v.Keys(p.offset(), int(p.size), filters.at(c.service.cfg.Now()))
		if err != nil {
			return err
		}
		c.Answer.List("Keys", "Key")
		for _, k := range keys {
			c.Answer.Item()
			if err := item(v, k); err != nil {
				return err
			}
			c.Answer.EndItem()
		}
		c.Answer.EndList()
		c.answerPage(p, total)
		return nil
	})
}
