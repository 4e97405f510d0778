package kms

import (
	"context"
	"errors"
	"maps"
	"strconv"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store/policy"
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

// permissionCheckLevel is the feature level of the first release with CheckPermissions.
const permissionCheckLevel = 9

var errNeedsLaterRelease = errors.New("this change needs feature level 9, but the node runs a release before 0.4.0: " +
	"upgrade all nodes of the region, and then run meridian cluster upgrade")

// checkPermissions calls CheckPermissions in place of a write. If the node lacks that action, checkPermissions fails
// for a write that such a node cannot make, and otherwise tells OnUnchecked.
func (c *Client) checkPermissions(ctx context.Context, write string, p params) error {
	maps.Copy(p, c.assumed)
	p.set(protocol.ParamCheckedAction, write)
	_, err := c.exchange(ctx, nil, func(out any) (client.Response, error) {
		return c.Conn.CallVersion(ctx, protocol.MeridianVersion, protocol.ActionCheckPermissions, p, out)
	})
	switch {
	case !IsUnknownAction(err), c.OnUnchecked == nil:
		return err
	case needsPermissionCheckLevel(write, p):
		return errNeedsLaterRelease
	}
	c.OnUnchecked()
	return nil
}

// needsPermissionCheckLevel reports whether a write uses a feature that no release below permissionCheckLevel has.
func needsPermissionCheckLevel(write string, p params) bool {
	switch write {
	case protocol.ActionSetUserGrant, protocol.ActionLockOutPeople, protocol.ActionUnlockPeople:
		return true
	case protocol.ActionAddUserTrust, protocol.ActionRemoveUserTrust:
		return p["Claims"] != ""
	case protocol.ActionGetParametersForImport:
		return crypto.EncryptionScheme(p["WrappingAlgorithm"]).WrapsKey()
	case protocol.ActionSetKeyPolicy:
		return hasNotPrincipal(p["Policy"])
	case protocol.ActionCreateKey:
		isNewImport := p["Origin"] == "EXTERNAL" && crypto.AlgorithmOf(p["KeySpec"]).ImportLevel() >= permissionCheckLevel
		return isNewImport || hasNotPrincipal(p["Policy"])
	}
	return false
}

func hasNotPrincipal(keyPolicy string) bool {
	parsed, err := policy.ParseKey(keyPolicy)
	return err == nil && parsed.HasNotPrincipal()
}

// IsUnknownAction reports whether the service lacks the called action or its API version.
func IsUnknownAction(err error) bool {
	return HasErrorCode(err, protocol.CodeInvalidActionNotFound) || HasErrorCode(err, protocol.CodeInvalidVersion)
}
