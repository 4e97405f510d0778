package kms

import (
	"context"
	"strconv"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

// KeyVersion is a key version in the form in which commands print it.
type KeyVersion struct {
	ID      string `json:"key_version_id" api:"KeyVersionId"`
	Created string `json:"created" api:"CreationDate"`
	Primary bool   `json:"primary,omitempty" api:"-"` // the version of a symmetric key that encrypts new data
}

// Versions returns all versions of a key, newest first. It does not set Primary.
func (c *Client) Versions(ctx context.Context, key string) ([]KeyVersion, error) {
	return Collect(numberedPages[KeyVersion](ctx, c, protocol.ActionListKeyVersions, params{"KeyId": key}))
}

// VersionPage returns one page of a key's versions, newest first, and the total number of versions. Pages count from 1.
func (c *Client) VersionPage(ctx context.Context, key string, number, size int) ([]KeyVersion, int, error) {
	p := params{"KeyId": key}.withPage(number, size)
	body, err := get[listBody[KeyVersion]](ctx, c, protocol.ActionListKeyVersions, p)
	return body.KeyVersions, body.TotalCount, err
}

// CreateKeyVersion rotates a key, and returns the ids of the key and the new version. force allows that even if the
// newest version is too recent.
func (c *Client) CreateKeyVersion(
	ctx context.Context, key string, force bool,
) (id, version string, info ResponseInfo, err error) {
	p := params{"KeyId": key}
	if force {
		p["Force"] = "true"
	}
	type created struct{ KeyID, KeyVersionID string }
	body, info, err := call[struct{ KeyVersion created }](ctx, c, protocol.ActionCreateKeyVersion, p)
	return body.KeyVersion.KeyID, body.KeyVersion.KeyVersionID, info, err
}

// UpdateRotationPolicy sets the interval of automatic rotation, such as 90d. An empty interval turns rotation off.
func (c *Client) UpdateRotationPolicy(ctx context.Context, id, interval string) (ResponseInfo, error) {
	p := params{"KeyId": id, "EnableAutomaticRotation": strconv.FormatBool(interval != "")}
	return c.send(ctx, protocol.ActionUpdateRotationPolicy, p.with("RotationInterval", interval))
}

// ImportParameters holds a public key for wrapping key material, and the token that goes with it, both in Base64.
type ImportParameters struct{ ImportToken, PublicKey, TokenExpireTime string }

// GetParametersForImport requests an RSA_2048 wrapping key for a scheme.
func (c *Client) GetParametersForImport(
	ctx context.Context, id string, scheme crypto.EncryptionScheme,
) (ImportParameters, ResponseInfo, error) {
	p := params{"KeyId": id, "WrappingAlgorithm": string(scheme), "WrappingKeySpec": "RSA_2048"}
	return call[ImportParameters](ctx, c, protocol.ActionGetParametersForImport, p)
}

// ImportRequest is the input of ImportKeyMaterial. The material and the token are in Base64.
type ImportRequest struct {
	KeyID, EncryptedKeyMaterial, ImportToken string
	KeyMaterialExpireUnix                    int64 `param:"optional"`
}

// ImportKeyMaterial imports wrapped material into a key.
func (c *Client) ImportKeyMaterial(ctx context.Context, r ImportRequest) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionImportKeyMaterial, encode(r))
}
