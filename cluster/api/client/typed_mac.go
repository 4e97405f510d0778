package client

import (
	"context"
	"fmt"

	"meridian/cluster/protocol"
)

// GenerateMacRequest is the input of [Client.GenerateMac].
type GenerateMacRequest struct {
	// KeyID names an HMAC key by its id, its ARN, an alias or an alias ARN.
	KeyID string
	// Message has 1 to 4096 bytes, and is not Base64.
	Message []byte
}

// GenerateMacResponse is the result of [Client.GenerateMac].
type GenerateMacResponse struct {
	ResponseMetadata
	KeyID     string `json:"KeyId"`
	Algorithm string // such as HMAC_SHA_256
	Mac       []byte
}

// GenerateMac computes the HMAC of a message. The same key always gives the same result.
func (c *Client) GenerateMac(ctx context.Context, req GenerateMacRequest) (*GenerateMacResponse, error) {
	message := PlaintextOf(req.Message)
	defer message.Wipe()
	params := parameters{"KeyId": req.KeyID, "Message": message.Param()}
	var resp GenerateMacResponse
	metadata, err := c.callTyped(ctx, protocol.MeridianVersion, protocol.ActionGenerateMac, params, &resp)
	if err != nil {
		return nil, err
	}
	if len(resp.Mac) == 0 { // a caller might compare it with another empty one
		return nil, fmt.Errorf("%s: %w: it has no MAC", metadata.Endpoint, errMalformedResponse)
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// VerifyMacRequest is the input of [Client.VerifyMac]. KeyID and Message are as in [GenerateMacRequest].
type VerifyMacRequest struct {
	KeyID   string
	Message []byte
	Mac     []byte
}

// VerifyMacResponse is the result of [Client.VerifyMac].
type VerifyMacResponse struct {
	ResponseMetadata
	KeyID string `json:"KeyId"`
	Valid bool
}

// VerifyMac verifies the HMAC of a message. A wrong MAC is not an error, so the caller must check the field Valid.
func (c *Client) VerifyMac(ctx context.Context, req VerifyMacRequest) (*VerifyMacResponse, error) {
	message := PlaintextOf(req.Message)
	defer message.Wipe()
	params := parameters{"KeyId": req.KeyID, "Message": message.Param(), "Mac": PlaintextOf(req.Mac).Param()}
	var resp VerifyMacResponse
	metadata, err := c.callTyped(ctx, protocol.MeridianVersion, protocol.ActionVerifyMac, params, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}
