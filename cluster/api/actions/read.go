package actions

import (
	"context"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/store"
)

// read answers from one view of the state. The view may turn out to be too old once the work is done; then f runs again
// on a newer one, with an empty answer.
func (c *Call) read(ctx context.Context, f func(v *store.View) error) error {
	return c.service.cfg.Backend.ReadWith(ctx, c.Wanted, func(v *store.View) error {
		c.Answer.Reset()
		c.Index, c.Denial = v.Index(), nil
		if c.Action.Kind != protocol.KindWrite { // which has its grounds
			if err := c.authorizeAhead(v); err != nil {
				return err
			}
		}
		return f(v)
	})
}

// readKey is read for the key that KeyId names, if the caller may see it.
func (c *Call) readKey(ctx context.Context, f func(*store.View, *store.Key) error) error {
	return c.read(ctx, func(v *store.View) error {
		k, err := c.findKey(v, paramKeyID, c.Action.Permissions[0])
		if err != nil {
			return err
		}
		return f(v, k)
	})
}

// largeRead does work that reads much, or answers megabytes, in a slot of the asymmetric work.
func (c *Call) largeRead(ctx context.Context, work func() error) error {
	if err := c.awaitWanted(ctx); err != nil {
		return err
	}
	return c.inTurn(ctx, c.service.asymmetric, c.Owner(), work)
}

// awaitWanted comes before a slot is taken: an index that never comes must not hold one.
func (c *Call) awaitWanted(ctx context.Context) (err error) {
	if c.Wanted != (cluster.ReadOptions{}) {
		err = c.read(ctx, func(*store.View) error { return nil })
		c.Wanted = cluster.ReadOptions{MinIndex: c.Index}
	}
	return err
}
