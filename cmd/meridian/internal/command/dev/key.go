package dev

import (
	"context"
	"errors"
	"time"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli"
	"meridian/cmd/meridian/internal/devregion"
	"meridian/cmd/meridian/internal/kms"
)

// demoKey is the key that the demo alias names in one region.
type demoKey struct{ id, spec string }

// ensureDemoKey creates the demo key and its alias, unless the region has them from an earlier run.
func ensureDemoKey(ctx context.Context, r *devregion.Region) (demoKey, error) {
	c, err := connect(r, r.Nodes...)
	if err != nil {
		return demoKey{}, err
	}
	defer c.Close()
	k, err := c.Probe().Describe(ctx, devregion.DemoAlias)
	if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Code == protocol.CodeForbiddenAliasNotFound {
		k, err = c.CreateKey(ctx, kms.CreateKeyRequest{Description: "made by meridian dev"})
		if err == nil {
			_, err = c.CreateAlias(ctx, devregion.DemoAlias, k.ID)
		}
	}
	return demoKey{k.ID, k.Spec}, err
}

// connect returns a client that tries the given nodes of a region in order. The caller closes it.
func connect(r *devregion.Region, nodes ...*devregion.Node) (*kms.Client, error) {
	conn, err := r.Client(nodes...)
	return &kms.Client{Conn: conn}, err
}

// connectAsCommand returns a client for a whole region that retries and reports errors as a command does.
func connectAsCommand(r *devregion.Region) (*kms.Client, error) {
	c, err := connect(r, r.Nodes...)
	c.Retry = true
	c.ConvertError = func(err error, node string) error { return cli.CallError(err, node, "", time.Now()) }
	return c, err
}
