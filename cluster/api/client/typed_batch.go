package client

import (
	"context"
	"strconv"

	"meridian/cluster/protocol"
)

// BatchEncryptRequest is the input of [Client.BatchEncrypt].
type BatchEncryptRequest struct {
	// KeyID is the default for items whose KeyID is empty.
	KeyID string
	// EncryptionContext is the default for items whose context is nil. An item's own context replaces it entirely.
	EncryptionContext map[string]string
	Items             []EncryptRequest
}

// BatchEncrypt is [Client.Encrypt] for many items in one request. An item that fails does not fail the call, so check
// the Err of every result.
//
// Like the other batch methods, it sends exactly one request. The server rejects a request without items, with more
// than [MaxBatchItems], or with a body of more than [MaxBatchBytes].
func (c *Client) BatchEncrypt(ctx context.Context, req BatchEncryptRequest) (*BatchResponse[EncryptResponse], error) {
	call := newBatchCall(protocol.ActionBatchEncrypt)
	call.defaults.setOptional("KeyId", req.KeyID)
	call.setContext("EncryptionContext", req.EncryptionContext)
	for _, item := range req.Items {
		call.addItem()
		call.setBytes("Plaintext", item.Plaintext)
		call.setOptional("KeyId", item.KeyID)
		call.setContext("EncryptionContext", item.EncryptionContext)
	}
	return callBatch(ctx, c, call, func(_ int, body *itemBody, metadata ResponseMetadata) (*EncryptResponse, error) {
		ciphertext, err := body.ciphertext(metadata)
		return &EncryptResponse{
			ResponseMetadata: metadata,
			KeyID:            body.KeyID,
			KeyVersionID:     body.KeyVersionID,
			CiphertextBlob:   ciphertext,
		}, err
	})
}

// BatchDecryptRequest is the input of [Client.BatchDecrypt].
type BatchDecryptRequest struct {
	// EncryptionContext is the default for items whose context is nil. An item's own context replaces it entirely.
	EncryptionContext map[string]string
	Items             []DecryptRequest
}

// BatchDecrypt is [Client.Decrypt] for many items in one request, with the limits of [Client.BatchEncrypt]. The caller
// should wipe the plaintexts after use.
//
// With [Config.Failover], a second region may serve the whole call. Items whose key has no replica there then fail as
// if the key did not exist, so check the response's Region before you conclude that from an item's error.
func (c *Client) BatchDecrypt(ctx context.Context, req BatchDecryptRequest) (*BatchResponse[DecryptResponse], error) {
	call := newBatchCall(protocol.ActionBatchDecrypt)
	call.setContext("EncryptionContext", req.EncryptionContext)
	for _, item := range req.Items {
		call.addItem()
		call.setBytes("CiphertextBlob", item.CiphertextBlob)
		call.setContext("EncryptionContext", item.EncryptionContext)
	}
	return callBatch(ctx, c, call, func(i int, body *itemBody, metadata ResponseMetadata) (*DecryptResponse, error) {
		plaintext, err := body.plaintext(metadata, isTextCiphertext(req.Items[i].CiphertextBlob))
		return &DecryptResponse{
			ResponseMetadata: metadata,
			KeyID:            body.KeyID,
			KeyVersionID:     body.KeyVersionID,
			Plaintext:        plaintext,
		}, err
	})
}

// BatchGenerateDataKeyRequest is the input of [Client.BatchGenerateDataKey].
type BatchGenerateDataKeyRequest struct {
	// KeyID is the default for items whose KeyID is empty.
	KeyID string
	// KeySpec and NumberOfBytes are the defaults for items that set neither.
	KeySpec       string
	NumberOfBytes int
	// EncryptionContext is the default for items whose context is nil. An item's own context replaces it entirely.
	EncryptionContext map[string]string
	// Items has one entry for each data key. The zero value uses all the defaults.
	Items []GenerateDataKeyRequest
}

// BatchGenerateDataKey is [Client.GenerateDataKey] for many items in one request, with the limits of
// [Client.BatchEncrypt]. The caller should wipe the data keys after use.
func (c *Client) BatchGenerateDataKey(
	ctx context.Context, req BatchGenerateDataKeyRequest,
) (*BatchResponse[GenerateDataKeyResponse], error) {
	call := newBatchCall(protocol.ActionBatchGenerateDataKey)
	call.defaults.setOptional("KeyId", req.KeyID)
	call.defaults.setDataKeySize(req.KeySpec, req.NumberOfBytes)
	call.setContext("EncryptionContext", req.EncryptionContext)
	for _, item := range req.Items {
		call.addItem()
		call.setOptional("KeyId", item.KeyID)
		call.setOptional("KeySpec", item.KeySpec)
		if item.NumberOfBytes != 0 {
			call.setOptional("NumberOfBytes", strconv.Itoa(item.NumberOfBytes))
		}
		call.setContext("EncryptionContext", item.EncryptionContext)
	}
	convert := func(_ int, body *itemBody, metadata ResponseMetadata) (*GenerateDataKeyResponse, error) {
		ciphertext, err := body.ciphertext(metadata)
		if err != nil {
			return nil, err
		}
		dataKey, err := body.plaintext(metadata, false)
		return &GenerateDataKeyResponse{
			ResponseMetadata: metadata,
			KeyID:            body.KeyID,
			KeyVersionID:     body.KeyVersionID,
			Plaintext:        dataKey,
			CiphertextBlob:   ciphertext,
		}, err
	}
	return callBatch(ctx, c, call, convert)
}

// BatchReEncryptRequest is the input of [Client.BatchReEncrypt].
type BatchReEncryptRequest struct {
	// DestinationKeyID is the default for items whose DestinationKeyID is empty.
	DestinationKeyID string
	// SourceEncryptionContext and DestinationEncryptionContext are the defaults for items in which that context is
	// nil. An item's own context replaces the default entirely.
	SourceEncryptionContext      map[string]string
	DestinationEncryptionContext map[string]string
	Items                        []ReEncryptRequest
}

// BatchReEncrypt is [Client.ReEncrypt] for many items in one request, with the limits of [Client.BatchEncrypt].
func (c *Client) BatchReEncrypt(
	ctx context.Context, req BatchReEncryptRequest,
) (*BatchResponse[ReEncryptResponse], error) {
	call := newBatchCall(protocol.ActionBatchReEncrypt)
	call.defaults.setOptional("DestinationKeyId", req.DestinationKeyID)
	call.setContext("SourceEncryptionContext", req.SourceEncryptionContext)
	call.setContext("DestinationEncryptionContext", req.DestinationEncryptionContext)
	for _, item := range req.Items {
		call.addItem()
		call.setBytes("CiphertextBlob", item.CiphertextBlob)
		call.setOptional("DestinationKeyId", item.DestinationKeyID)
		call.setOptional("SourceKeyId", item.SourceKeyID)
		call.setOptional("SourceKeyVersionId", item.SourceKeyVersionID)
		call.setOptional("SourceEncryptionAlgorithm", item.SourceEncryptionAlgorithm)
		call.setContext("SourceEncryptionContext", item.SourceEncryptionContext)
		call.setContext("DestinationEncryptionContext", item.DestinationEncryptionContext)
	}
	return callBatch(ctx, c, call, func(_ int, body *itemBody, metadata ResponseMetadata) (*ReEncryptResponse, error) {
		ciphertext, err := body.ciphertext(metadata)
		return &ReEncryptResponse{
			ResponseMetadata: metadata,
			KeyID:            body.KeyID,
			KeyVersionID:     body.KeyVersionID,
			CiphertextBlob:   ciphertext,
		}, err
	})
}
