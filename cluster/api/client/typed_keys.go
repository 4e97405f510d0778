package client

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"meridian/cluster/protocol"
)

// KeyMetadata describes a key. Times are strings in RFC 3339, and are empty where they do not apply.
type KeyMetadata struct {
	KeyID           string `json:"KeyId"`
	ARN             string `json:"Arn"`
	KeyState        string // Enabled, Disabled, PendingDeletion or PendingImport
	KeySpec         string // such as Aliyun_AES_256 or RSA_2048
	KeyUsage        string // as in [CreateKeyRequest]
	Origin          string // Aliyun_KMS, or EXTERNAL for imported key material
	ProtectionLevel string // SOFTWARE
	Description     string
	Creator         string // the account id
	CreationDate    string
	DeleteDate      string // when a key in PendingDeletion will be deleted

	PrimaryKeyVersion  string // the version that encrypts; symmetric keys only
	MaterialExpireTime string // when imported key material expires

	AutomaticRotation string // Enabled, Disabled, or Suspended while the key is not Enabled
	RotationInterval  string // in seconds, such as 604800s
	LastRotationDate  string // when the newest version was created
	NextRotationDate  string

	DeletionProtection            string // Enabled or Disabled
	DeletionProtectionDescription string
}

// CreateKeyRequest is the input of [Client.CreateKey]. The zero value creates a symmetric AES-256 key.
type CreateKeyRequest struct {
	Description string
	// KeySpec is Aliyun_AES_256 (the default), or another of [meridian/crypto.KeySpecs], such as RSA_2048 or EC_P256.
	KeySpec string
	// KeyUsage is ENCRYPT/DECRYPT, SIGN/VERIFY, GENERATE_VERIFY_MAC, KEY_AGREEMENT or ENCAPSULATE_DECAPSULATE. The default
	// is the first of these that the key spec supports.
	KeyUsage string
	// Origin is Aliyun_KMS (the default), or EXTERNAL for a symmetric key whose material will be imported.
	Origin string
	// RotationInterval, unless zero, enables automatic rotation of a symmetric key. It must be 7 to 730 days.
	RotationInterval time.Duration
	// Tags are the key's initial tags, at most 20. They need the permission kms:TagResource.
	Tags map[string]string
	// Policy is the key policy as a JSON document. It needs the permission kms:SetKeyPolicy.
	Policy string
}

// CreateKeyResponse is the result of [Client.CreateKey].
type CreateKeyResponse struct {
	ResponseMetadata
	KeyMetadata KeyMetadata
}

// CreateKey creates a key and, unless its material will be imported, its first version. If the error matches
// [ErrOutcomeUnknown], the key may exist, and a retry may create a second one.
func (c *Client) CreateKey(ctx context.Context, req CreateKeyRequest) (*CreateKeyResponse, error) {
	params := parameters{}
	params.setOptional("Description", req.Description)
	params.setOptional("KeySpec", req.KeySpec)
	params.setOptional("KeyUsage", req.KeyUsage)
	params.setOptional("Origin", req.Origin)
	params.setOptional("Policy", req.Policy)
	if req.RotationInterval != 0 {
		params["EnableAutomaticRotation"] = "true"
		params["RotationInterval"] = strconv.FormatInt(int64(req.RotationInterval/time.Second), 10) + "s"
	}
	if len(req.Tags) > 0 {
		if err := params.setJSON("Tags", tagList(req.Tags)); err != nil {
			return nil, err
		}
	}
	var resp CreateKeyResponse
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionCreateKey, params, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// tag is an element of the parameter Tags.
type tag struct{ TagKey, TagValue string }

// tagList converts tags to the list that the API takes, sorted by key.
func tagList(tags map[string]string) []tag {
	var list []tag
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		list = append(list, tag{TagKey: key, TagValue: tags[key]})
	}
	return list
}

// DescribeKeyRequest is the input of [Client.DescribeKey].
type DescribeKeyRequest struct {
	KeyID string // a key id, key ARN, alias or alias ARN
}

// DescribeKeyResponse is the result of [Client.DescribeKey].
type DescribeKeyResponse struct {
	ResponseMetadata
	KeyMetadata KeyMetadata
}

// DescribeKey returns the metadata of a key.
func (c *Client) DescribeKey(ctx context.Context, req DescribeKeyRequest) (*DescribeKeyResponse, error) {
	params := parameters{"KeyId": req.KeyID}
	var resp DescribeKeyResponse
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionDescribeKey, params, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// EnableKeyRequest is the input of [Client.EnableKey].
type EnableKeyRequest struct {
	KeyID string // a key id or key ARN; an alias is rejected
}

// EnableKeyResponse is the result of [Client.EnableKey].
type EnableKeyResponse struct{ ResponseMetadata }

// EnableKey makes a disabled key usable again. It does nothing to a key that is already enabled.
func (c *Client) EnableKey(ctx context.Context, req EnableKeyRequest) (*EnableKeyResponse, error) {
	params := parameters{"KeyId": req.KeyID}
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionEnableKey, params, nil)
	if err != nil {
		return nil, err
	}
	return &EnableKeyResponse{metadata}, nil
}

// DisableKeyRequest is the input of [Client.DisableKey].
type DisableKeyRequest struct {
	KeyID string // a key id or key ARN; an alias is rejected
}

// DisableKeyResponse is the result of [Client.DisableKey].
type DisableKeyResponse struct{ ResponseMetadata }

// DisableKey makes a key unusable until it is enabled again. It does nothing to a key that is already disabled.
func (c *Client) DisableKey(ctx context.Context, req DisableKeyRequest) (*DisableKeyResponse, error) {
	params := parameters{"KeyId": req.KeyID}
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionDisableKey, params, nil)
	if err != nil {
		return nil, err
	}
	return &DisableKeyResponse{metadata}, nil
}

// CreateAliasRequest is the input of [Client.CreateAlias].
type CreateAliasRequest struct {
	AliasName string // must start with "alias/"
	KeyID     string // a key id or key ARN
}

// CreateAliasResponse is the result of [Client.CreateAlias].
type CreateAliasResponse struct{ ResponseMetadata }

// CreateAlias gives a key a name that other actions accept in place of its id.
func (c *Client) CreateAlias(ctx context.Context, req CreateAliasRequest) (*CreateAliasResponse, error) {
	params := parameters{"AliasName": req.AliasName, "KeyId": req.KeyID}
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionCreateAlias, params, nil)
	if err != nil {
		return nil, err
	}
	return &CreateAliasResponse{metadata}, nil
}
