package actions

import (
	"context"

	"meridian/crypto"
)

// newMaterial makes the material of a new version, for the place that it belongs to: it leaves this node wrapped only,
// and only after it has been seen to work.
func (c *Call) newMaterial(ctx context.Context, b crypto.Binding) (wrapped []byte, err error) {
	var material crypto.Secret
	if b.Algorithm.Symmetric() {
		material = crypto.NewMaterial(b.Algorithm)
	} else {
		pair, err := c.newKeyPair(ctx, b.Algorithm)
		if err != nil {
			return nil, err
		}
		material, err = pair.Marshal()
		if err != nil {
			return nil, err
		}
	}
	defer material.Wipe()
	backend := c.service.cfg.Backend
	wrapped, err = backend.Wrap(b, material)
	if err != nil {
		return nil, err
	}
	return wrapped, c.selfCheck(ctx, b, wrapped)
}

// selfCheck proves that wrapped material does what it is for.
func (c *Call) selfCheck(ctx context.Context, b crypto.Binding, wrapped []byte) error {
	check := func() error { return c.service.cfg.Backend.SelfCheck(b, wrapped) }
	if b.Algorithm.Symmetric() {
		return check()
	}
	return c.inTurn(ctx, c.service.asymmetric, c.Owner(), check)
}
