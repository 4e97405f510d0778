package actions

import (
	"context"

	"meridian/store"
)

func handleDescribeKey(ctx context.Context, c *Call) error {
	return c.readKey(ctx, func(_ *store.View, k *store.Key) error {
		c.writeKeyMetadata(k)
		return nil
	})
}
