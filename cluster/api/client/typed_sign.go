package client

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

// MaxMessageBytes limits the message of a MAC, or of an algorithm that signs the message itself.
const MaxMessageBytes = protocol.MaxMessageBytes

// SignRequest is the input of [Client.Sign].
type SignRequest struct {
	// KeyID names a key with the usage SIGN/VERIFY by its id, its ARN, an alias or an alias ARN.
	KeyID string
	// KeyVersionID is required. [Client.GetPublicKey] finds the newest version.
	KeyVersionID string
	// Algorithm is required, and must be a scheme of the key spec, such as [crypto.ECDSASHA256] for EC_P256.
	Algorithm crypto.SignatureScheme
	// Digest is the hash of the message, not Base64. For [crypto.MLDSAMu], it is the result of [crypto.NewMuHash].
	Digest []byte
	// Message takes the place of Digest for [crypto.Ed25519] and [crypto.MLDSA]. It has 1 to [MaxMessageBytes] bytes,
	// and is not Base64.
	Message []byte
}

// SignResponse is the result of [Client.Sign].
type SignResponse struct {
	ResponseMetadata
	KeyID        string `json:"KeyId"`
	KeyVersionID string `json:"KeyVersionId"`
	Signature    []byte `json:"Value"` // for ECDSA and SM2, in ASN.1 DER
}

// Sign signs a digest or a message with the action AsymmetricSign. For crypto/x509 and crypto/tls, use a [Signer].
func (c *Client) Sign(ctx context.Context, req SignRequest) (*SignResponse, error) {
	message := PlaintextOf(req.Message)
	defer message.Wipe()
	params := signatureParameters(req.KeyID, req.KeyVersionID, req.Algorithm, req.Digest, message)
	var resp SignResponse
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionAsymmetricSign, params, &resp)
	if err != nil {
		return nil, err
	}
	if len(resp.Signature) == 0 {
		return nil, fmt.Errorf("%s: %w: it has no signature", metadata.Endpoint, errMalformedResponse)
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// signatureParameters returns the parameters that signing and verifying share. They refer to the memory of message.
func signatureParameters(
	keyID, versionID string, algorithm crypto.SignatureScheme, digest []byte, message Plaintext,
) parameters {
	params := parameters{"KeyId": keyID, "KeyVersionId": versionID, "Algorithm": string(algorithm)}
	params.setOptional("Digest", base64.StdEncoding.EncodeToString(digest))
	params.setOptional("Message", message.Param())
	return params
}

// VerifyRequest is the input of [Client.Verify]. All fields but Signature are as in [SignRequest].
type VerifyRequest struct {
	KeyID        string
	KeyVersionID string
	Algorithm    crypto.SignatureScheme
	Digest       []byte
	Message      []byte
	Signature    []byte
}

// VerifyResponse is the result of [Client.Verify].
type VerifyResponse struct {
	ResponseMetadata
	KeyID        string `json:"KeyId"`
	KeyVersionID string `json:"KeyVersionId"`
	Valid        bool   `json:"Value"`
}

// Verify verifies a signature with the action AsymmetricVerify. A wrong signature is not an error, so the caller must
// check the field Valid.
func (c *Client) Verify(ctx context.Context, req VerifyRequest) (*VerifyResponse, error) {
	message := PlaintextOf(req.Message)
	defer message.Wipe()
	params := signatureParameters(req.KeyID, req.KeyVersionID, req.Algorithm, req.Digest, message)
	params["Value"] = base64.StdEncoding.EncodeToString(req.Signature)
	var resp VerifyResponse
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionAsymmetricVerify, params, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// GetPublicKeyRequest is the input of [Client.GetPublicKey].
type GetPublicKeyRequest struct {
	// KeyID names an asymmetric key by its id, its ARN, an alias or an alias ARN.
	KeyID string
	// KeyVersionID selects a version. The default is the newest, which needs the permission kms:ListKeyVersions.
	KeyVersionID string
}

// GetPublicKeyResponse is the result of [Client.GetPublicKey].
type GetPublicKeyResponse struct {
	ResponseMetadata
	KeyID        string `json:"KeyId"`
	KeyVersionID string `json:"KeyVersionId"`
	PEM          string `json:"PublicKey"` // the SubjectPublicKeyInfo in PEM
	DER          []byte `json:"-"`         // the same in DER, as x509.ParsePKIXPublicKey takes it
}

// GetPublicKey returns the public key of one version of an asymmetric key.
func (c *Client) GetPublicKey(ctx context.Context, req GetPublicKeyRequest) (*GetPublicKeyResponse, error) {
	if req.KeyVersionID == "" {
		var err error
		req.KeyID, req.KeyVersionID, err = c.newestVersion(ctx, req.KeyID)
		if err != nil {
			return nil, err
		}
	}
	params := parameters{"KeyId": req.KeyID, "KeyVersionId": req.KeyVersionID}
	var resp GetPublicKeyResponse
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionGetPublicKey, params, &resp)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode([]byte(resp.PEM))
	if block == nil {
		return nil, fmt.Errorf("%s: %w: it has no public key in PEM", metadata.Endpoint, errMalformedResponse)
	}
	resp.DER = block.Bytes
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// newestVersion returns the id of a key's newest version. It also returns the key's id, because an alias may name
// another key by the next call.
func (c *Client) newestVersion(ctx context.Context, keyRef string) (keyID, versionID string, _ error) {
	var body struct {
		KeyVersions struct {
			KeyVersion []struct{ KeyId, KeyVersionId string }
		}
	}
	params := parameters{"KeyId": keyRef, "PageSize": "1"}
	if _, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionListKeyVersions, params, &body); err != nil {
		return "", "", err
	}
	if len(body.KeyVersions.KeyVersion) == 0 {
		return "", "", fmt.Errorf("client: key %s has no version with a public key", keyRef)
	}
	newest := body.KeyVersions.KeyVersion[0]
	return newest.KeyId, newest.KeyVersionId, nil
}
