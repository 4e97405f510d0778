package client

import (
	"bytes"
	"context"
	"crypto/subtle"
	"encoding/base64"
	"fmt"
	"strconv"

	"meridian/cluster/protocol"
	"meridian/crypto"
)

// EncryptRequest is the input of [Client.Encrypt].
type EncryptRequest struct {
	// KeyID names a symmetric key by its id, its ARN, an alias or an alias ARN.
	KeyID string
	// Plaintext is the data to encrypt, not Base64. By default, a region accepts 1 to 4096 bytes.
	Plaintext []byte
	// EncryptionContext is optional authenticated data. Decrypt needs the same pairs. It is not secret.
	EncryptionContext map[string]string
}

// EncryptResponse is the result of [Client.Encrypt].
type EncryptResponse struct {
	ResponseMetadata
	KeyID        string `json:"KeyId"` // the key's id, even if the request named an alias or ARN
	KeyVersionID string `json:"KeyVersionId"`
	// CiphertextBlob is the ciphertext, not Base64. Its header names the region, the key and the key version.
	CiphertextBlob []byte
}

// Encrypt encrypts a small plaintext under the primary version of a symmetric key. For larger data, use
// [Client.GenerateDataKey]. Encrypt neither modifies nor retains req.Plaintext.
func (c *Client) Encrypt(ctx context.Context, req EncryptRequest) (*EncryptResponse, error) {
	encoded := PlaintextOf(req.Plaintext)
	defer encoded.Wipe()
	params := parameters{"KeyId": req.KeyID, "Plaintext": encoded.Param()}
	if err := params.setContext("EncryptionContext", req.EncryptionContext); err != nil {
		return nil, err
	}
	var resp EncryptResponse
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionEncrypt, params, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// DecryptRequest is the input of [Client.Decrypt].
type DecryptRequest struct {
	// CiphertextBlob is the ciphertext, not Base64. It identifies its own key.
	CiphertextBlob []byte
	// EncryptionContext must have the pairs that were given when the ciphertext was created.
	EncryptionContext map[string]string
}

// DecryptResponse is the result of [Client.Decrypt].
type DecryptResponse struct {
	ResponseMetadata
	KeyID        string
	KeyVersionID string
	// Plaintext is the decrypted data, not Base64. The caller should wipe it with clear after use.
	Plaintext []byte
}

// Decrypt decrypts a ciphertext that Encrypt, GenerateDataKey or ReEncrypt created. With [Config.Failover], a second
// region may serve the call.
//
// Other clients can pass text that is not Base64 to the Encrypt action. Meridian records that in the ciphertext's
// authenticated header, and Decrypt then returns the bytes of that text. Another service's ciphertexts have no such
// flag, so Decrypt returns an error if their plaintext is not Base64. [Client.Call] with a [Plaintext] returns it raw.
func (c *Client) Decrypt(ctx context.Context, req DecryptRequest) (*DecryptResponse, error) {
	params := parameters{"CiphertextBlob": base64.StdEncoding.EncodeToString(req.CiphertextBlob)}
	if err := params.setContext("EncryptionContext", req.EncryptionContext); err != nil {
		return nil, err
	}
	var body plaintextBody
	defer body.wipe()
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionDecrypt, params, &body)
	if err != nil {
		return nil, err
	}
	plaintext, err := body.plaintext(metadata, isTextCiphertext(req.CiphertextBlob))
	if err != nil {
		return nil, err
	}
	return &DecryptResponse{
		ResponseMetadata: metadata,
		KeyID:            body.KeyID,
		KeyVersionID:     body.KeyVersionID,
		Plaintext:        plaintext,
	}, nil
}

// isTextCiphertext reports whether a ciphertext's header says that the plaintext was sent as text rather than Base64.
// The flag is authenticated, so it can be trusted once the server has decrypted the ciphertext.
func isTextCiphertext(ciphertext []byte) bool {
	blob, err := crypto.ParseBlob(ciphertext)
	return err == nil && blob.Text
}

// plaintextBody is the JSON body of a response that contains a plaintext.
type plaintextBody struct {
	KeyID          string `json:"KeyId"`
	KeyVersionID   string `json:"KeyVersionId"`
	CiphertextBlob []byte
	Plaintext      Plaintext
}

func (b *plaintextBody) wipe() { b.Plaintext.Wipe() }

// plaintext returns the plaintext in a new buffer, decoded from Base64 unless isText is set. The API has no empty
// plaintexts, so a missing one is an error rather than an empty result that a caller might use as a key.
func (b *plaintextBody) plaintext(metadata ResponseMetadata, isText bool) ([]byte, error) {
	malformed := func(reason string) error {
		return fmt.Errorf("%s: %w: %s (request %s)",
			metadata.Endpoint, errMalformedResponse, reason, metadata.RequestID)
	}
	switch {
	case len(b.Plaintext) == 0:
		return nil, malformed("it has no plaintext")
	case isText:
		return bytes.Clone(b.Plaintext), nil
	}
	data, err := b.Plaintext.Decode()
	// The decoder skips line breaks and ignores trailing bits, so it accepts some text that is not the encoding of
	// its result. Encoding the result again detects that.
	encoded := base64.StdEncoding.AppendEncode(make([]byte, 0, 64), data) // a data key needs no allocation
	defer clear(encoded)
	if err != nil || subtle.ConstantTimeCompare(encoded, b.Plaintext) != 1 {
		clear(data)
		return nil, malformed("its plaintext is not Base64")
	}
	return data, nil
}

// GenerateDataKeyRequest is the input of [Client.GenerateDataKey].
type GenerateDataKeyRequest struct {
	// KeyID names the symmetric key that encrypts the data key, by its id, its ARN, an alias or an alias ARN.
	KeyID string
	// KeySpec is the type of the data key: AES_256, which is the default, or AES_128.
	KeySpec string
	// NumberOfBytes, unless zero, is the length of the data key, at most 1024. It overrides KeySpec.
	NumberOfBytes int
	// EncryptionContext is optional authenticated data. Decrypt needs the same pairs. It is not secret.
	EncryptionContext map[string]string
}

// GenerateDataKeyResponse is the result of [Client.GenerateDataKey].
type GenerateDataKeyResponse struct {
	ResponseMetadata
	KeyID        string
	KeyVersionID string
	// Plaintext is the data key. The caller should wipe it with clear after use.
	Plaintext []byte
	// CiphertextBlob is the encrypted data key. Store it with the data, and pass it to Decrypt to get the key back.
	CiphertextBlob []byte
}

// GenerateDataKey returns a new random data key for envelope encryption, both in plaintext and encrypted under a key.
func (c *Client) GenerateDataKey(ctx context.Context, req GenerateDataKeyRequest) (*GenerateDataKeyResponse, error) {
	params := parameters{"KeyId": req.KeyID}
	params.setDataKeySize(req.KeySpec, req.NumberOfBytes)
	if err := params.setContext("EncryptionContext", req.EncryptionContext); err != nil {
		return nil, err
	}
	var body plaintextBody
	defer body.wipe()
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionGenerateDataKey, params, &body)
	if err != nil {
		return nil, err
	}
	dataKey, err := body.plaintext(metadata, false)
	if err != nil {
		return nil, err
	}
	return &GenerateDataKeyResponse{
		ResponseMetadata: metadata,
		KeyID:            body.KeyID,
		KeyVersionID:     body.KeyVersionID,
		Plaintext:        dataKey,
		CiphertextBlob:   body.CiphertextBlob,
	}, nil
}

// setDataKeySize sets those of KeySpec and NumberOfBytes that are not zero.
func (p parameters) setDataKeySize(keySpec string, numberOfBytes int) {
	p.setOptional("KeySpec", keySpec)
	if numberOfBytes != 0 {
		p["NumberOfBytes"] = strconv.Itoa(numberOfBytes)
	}
}

// ReEncryptRequest is the input of [Client.ReEncrypt].
type ReEncryptRequest struct {
	// CiphertextBlob is the ciphertext, not Base64.
	CiphertextBlob []byte
	// SourceEncryptionContext must have the pairs that were given when the ciphertext was created.
	SourceEncryptionContext map[string]string
	// DestinationKeyID names the new symmetric key by its id, its ARN, an alias or an alias ARN.
	DestinationKeyID string
	// DestinationEncryptionContext is the encryption context of the new ciphertext.
	DestinationEncryptionContext map[string]string

	// SourceKeyID is required if the source key is asymmetric. Otherwise it is optional, and must be the key that
	// the ciphertext names.
	SourceKeyID string
	// SourceKeyVersionID and SourceEncryptionAlgorithm apply only if the source key is asymmetric. The algorithm is
	// RSAES_OAEP_SHA_256, RSAES_OAEP_SHA_1 or SM2PKE.
	SourceKeyVersionID        string
	SourceEncryptionAlgorithm string
}

// ReEncryptResponse is the result of [Client.ReEncrypt].
type ReEncryptResponse struct {
	ResponseMetadata
	KeyID          string `json:"KeyId"` // the destination key
	KeyVersionID   string `json:"KeyVersionId"`
	CiphertextBlob []byte
}

// ReEncrypt decrypts a ciphertext and encrypts it again under another key, key version or encryption context. The
// plaintext never leaves the server.
func (c *Client) ReEncrypt(ctx context.Context, req ReEncryptRequest) (*ReEncryptResponse, error) {
	params := parameters{
		"CiphertextBlob":   base64.StdEncoding.EncodeToString(req.CiphertextBlob),
		"DestinationKeyId": req.DestinationKeyID,
	}
	params.setOptional("SourceKeyId", req.SourceKeyID)
	params.setOptional("SourceKeyVersionId", req.SourceKeyVersionID)
	params.setOptional("SourceEncryptionAlgorithm", req.SourceEncryptionAlgorithm)
	if err := params.setContext("SourceEncryptionContext", req.SourceEncryptionContext); err != nil {
		return nil, err
	}
	if err := params.setContext("DestinationEncryptionContext", req.DestinationEncryptionContext); err != nil {
		return nil, err
	}
	var resp ReEncryptResponse
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, protocol.ActionReEncrypt, params, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}
