package kms

import (
	"context"
	"maps"
	"strconv"

	"meridian/cluster/api/client"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// CheckOnlyIf returns a client for a dry run, if dryRun is set. That client sends no write: it asks the region whether
// the write would be denied, and returns the denial or an empty result. It sends reads as usual.
func (c Client) CheckOnlyIf(dryRun bool) *Client {
	c.checksOnly = c.checksOnly || dryRun
	return &c
}

// CheckOnNewKey is like CheckOnlyIf(true) for writes to the key that r would create. It returns an id for that key.
func (c Client) CheckOnNewKey(r CreateKeyRequest) (_ *Client, id string) {
	c.assumed = params{protocol.ParamNewKey: "true", "Local": strconv.FormatBool(r.Local)}.
		with("Tags", encode(r)["Tags"]).
		with("Policy", r.Policy)
	return c.CheckOnlyIf(true), crypto.NewKeyID().String()
}

// checkPermissions calls CheckPermissions in place of a write.
func (c *Client) checkPermissions(ctx context.Context, write string, p params) error {
	maps.Copy(p, c.assumed)
	p.set(protocol.ParamCheckedAction, write)
	if err := c.explainCall(protocol.ActionCheckPermissions, p); err != nil {
		return err
	}
	_, err := c.exchange(ctx, nil, func(out any) (client.Response, error) {
		return c.Conn.CallVersion(ctx, protocol.MeridianVersion, protocol.ActionCheckPermissions, p, out)
	})
	return err
}
