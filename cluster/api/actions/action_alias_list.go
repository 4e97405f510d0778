package actions

import (
	"context"

	"meridian/store"
)

func handleListAliases(ctx context.Context, c *Call) error {
	p := c.requestedPage()
	return c.read(ctx, func(v *store.View) error {
		aliases, total, err := v.Aliases(p.offset(), int(p.size))
		if err != nil {
			return err
		}
		c.writeAliases(aliases, p, total)
		return nil
	})
}

func handleListAliasesByKeyId(ctx context.Context, c *Call) error {
	p := c.requestedPage()
	return c.readKey(ctx, func(v *store.View, k *store.Key) error {
		aliases, total, err := v.AliasesOf(k.ID, p.offset(), int(p.size))
		if err != nil {
			return err
		}
		c.writeAliases(aliases, p, total)
		return nil
	})
}

func (c *Call) writeAliases(aliases []store.Alias, p listPage, total int) {
	c.Response.List("Aliases", "Alias")
	for _, alias := range aliases {
		c.Response.Item()
		c.Response.Text("AliasName", alias.Name)
		c.Response.Text("AliasArn", c.ARN("", alias.Name))
		c.Response.Text("KeyId", alias.KeyID.String())
		c.Response.EndItem()
	}
	c.Response.EndList()
	c.writePage(p, total)
}
