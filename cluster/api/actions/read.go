package actions

import (
	"context"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
)

// Read runs f on a view of the state, and again on a newer one if that view turns out to be stale. It clears the
// response and c.Denial before every run, including the first, and sets c.Index. Except in a write, the permissions
// that are not on a key are checked on the same view.
func (c *Call) Read(ctx context.Context, f func(v *store.View) error) error {
	return c.Config().Backend.ReadWith(ctx, c.ReadOptions, func(v *store.View) error {
		c.Response.Reset()
		c.Index = v.Index()
		c.Denial = nil
		if c.Action.Kind != protocol.KindWrite { // a write is guarded by its preconditions
			if err := c.authorizeNonKey(v); err != nil {
				return err
			}
		}
		return f(v)
	})
}

// ReadKey is like Read, and passes f the key that KeyId names after checking the action's first permission on it. It
// does not check the key's state.
func (c *Call) ReadKey(ctx context.Context, f func(*store.View, *store.Key) error) error {
	return c.Read(ctx, func(v *store.View) error {
		k, err := c.FindKey(v, ParamKeyID, c.Action.Permissions[0])
		if err != nil {
			return err
		}
		return f(v, k)
	})
}

// RunLargeRead runs work, which reads a lot or writes megabytes, in a slot of the asymmetric queue. It calls
// AwaitConsistency first, and leaves it to work to open a view. It runs nothing once ctx is done, so a read that works
// in steps stops when its caller has gone.
func (c *Call) RunLargeRead(ctx context.Context, work func() error) error {
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if err := c.AwaitConsistency(ctx); err != nil {
		return err
	}
	return c.RunAsymmetric(ctx, c.Owner(), work)
}

// AwaitConsistency waits until the node's state satisfies the request's consistency headers, if there are any. It then
// replaces c.ReadOptions with the index that it saw, and like Read it clears the response. It runs before a queue slot
// is taken, so that waiting for an index that never comes does not hold a slot.
func (c *Call) AwaitConsistency(ctx context.Context) (err error) {
	if c.ReadOptions != (node.ReadOptions{}) {
		err = c.Read(ctx, func(*store.View) error { return nil })
		c.ReadOptions = node.ReadOptions{MinIndex: c.Index}
	}
	return err
}
