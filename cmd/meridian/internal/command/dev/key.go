package dev

import (
	"context"
	"errors"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/devregion"
)

// demoKey is the key that the demo alias names in one region.
type demoKey struct{ id, spec string }

// ensureDemoKey creates the demo key and its alias, unless the region has them from an earlier run.
func ensureDemoKey(ctx context.Context, r *devregion.Region) (demoKey, error) {
	c, err := r.Client(r.Nodes...)
	if err != nil {
		return demoKey{}, err
	}
	defer c.Close()
	var key struct {
		KeyMetadata struct{ KeyId, KeySpec string }
	}
	lookup := map[string]string{"KeyId": devregion.DemoAlias, protocol.ParamProbe: "true"}
	_, err = c.Call(ctx, protocol.ActionDescribeKey, lookup, &key)
	if apiErr, ok := errors.AsType[*client.Error](err); ok && apiErr.Code == protocol.CodeForbiddenAliasNotFound {
		if _, err := c.Call(
			ctx, protocol.ActionCreateKey, map[string]string{"Description": "made by meridian dev"}, &key,
		); err != nil {
			return demoKey{}, err
		}
		_, err = c.Call(
			ctx, protocol.ActionCreateAlias,
			map[string]string{"KeyId": key.KeyMetadata.KeyId, "AliasName": devregion.DemoAlias},
			nil,
		)
	}
	return demoKey{key.KeyMetadata.KeyId, key.KeyMetadata.KeySpec}, err
}
