package actions

import (
	"context"

	"meridian/cluster"
	"meridian/store"
)

// read answers from one view of the state. The view may turn out to be too old once the work is done; then f runs again
// on a newer one, with an empty answer.
func (c *Call) read(ctx context.Context, f func(v *store.View) error) error {
	return c.service.cfg.Backend.ReadWith(ctx, c.Wanted, func(v *store.View) error {
		c.Answer.Reset()
		c.Index = v.Index()
		return f(v)
	})
}

// readKey is read for the key that KeyId names, if the caller may see it.
func (c *Call) readKey(ctx context.Context, f func(*store.View, *store.Key) error) error {
	return c.read(ctx, func(v *store.View) error {
		k, err := c.findKey(v, paramKeyID, c.Action.RAM[0])
		if err != nil {
			return err
		}
		return f(v, k)
	})
}

// largeRead does work that reads much, or answers megabytes, in a slot of the asymmetric work. What the caller wants to wait for
// is waited for first: an index that never comes must not hold a slot.
func (c *Call) largeRead(ctx context.Context, work func() error) error {
	if c.Wanted != (cluster.ReadOptions{}) {
		if err := c.read(ctx, func(*store.View) error { return nil }); err != nil {
			return err
		}
		c.Wanted = cluster.ReadOptions{MinIndex: c.Index}
	}
	return c.inTurn(ctx, c.service.asymmetric, c.Owner(), work)
}
