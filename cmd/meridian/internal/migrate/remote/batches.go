package remote

import (
	"context"
	"encoding/base64"

	"meridian/cluster/api/client"
	"meridian/cluster/api/protocol"
	"meridian/cmd/meridian/internal/migrate/rowfile"
	"meridian/crypto"
)

// batchItem is the input of BatchEncrypt or BatchDecrypt for one row.
type batchItem struct {
	key     string // only for BatchEncrypt
	data    []byte
	context crypto.Context
	result  *Result // receives the response
}

// requestBytes returns an upper bound of the size that the item adds to a request, which is percent-encoded JSON.
func (item *batchItem) requestBytes() int {
	const namesAndPunctuation = 128
	const escapedByte = len(`\u0000`)
	text := namesAndPunctuation + len(item.key) + base64.StdEncoding.EncodedLen(len(item.data))
	return len("%00") * (text + escapedByte*len(item.context.Canonical()))
}

// batchCall sends items in one request. It stores the responses of the items that succeed, and returns an error or nil
// for each.
type batchCall func(context.Context, *client.Client, []batchItem) (client.ResponseMetadata, []*client.Error, error)

func encryptItems(
	ctx context.Context, c *client.Client, items []batchItem,
) (client.ResponseMetadata, []*client.Error, error) {
	requests := make([]client.EncryptRequest, len(items))
	for i, item := range items {
		requests[i] = client.EncryptRequest{
			KeyID: item.key, Plaintext: item.data, EncryptionContext: rowfile.ContextMap(item.context),
		}
	}
	resp, err := c.BatchEncrypt(ctx, client.BatchEncryptRequest{Items: requests})
	if err != nil {
		return client.ResponseMetadata{}, nil, err
	}
	failures := storeResponses(items, resp, func(r *client.EncryptResponse) []byte { return r.CiphertextBlob })
	return resp.ResponseMetadata, failures, nil
}

func decryptItems(
	ctx context.Context, c *client.Client, items []batchItem,
) (client.ResponseMetadata, []*client.Error, error) {
	requests := make([]client.DecryptRequest, len(items))
	for i, item := range items {
		requests[i] = client.DecryptRequest{CiphertextBlob: item.data, EncryptionContext: rowfile.ContextMap(item.context)}
	}
	resp, err := c.BatchDecrypt(ctx, client.BatchDecryptRequest{Items: requests})
	if err != nil {
		return client.ResponseMetadata{}, nil, err
	}
	failures := storeResponses(items, resp, func(r *client.DecryptResponse) []byte { return r.Plaintext })
	return resp.ResponseMetadata, failures, nil
}

func storeResponses[T any](items []batchItem, resp *client.BatchResponse[T], data func(*T) []byte) []*client.Error {
	failures := make([]*client.Error, len(items))
	for i, result := range resp.Items {
		failures[i] = result.Err
		if result.Err == nil {
			items[i].result.Data = data(result.Response)
		}
	}
	return failures
}

// callBatches sends items in as few requests as their size allows, and stores each item's result.
func (r *Region) callBatches(ctx context.Context, items []batchItem, call batchCall) error {
	const signatureBytes = 4 << 10 // signature V1 has its parameters in the body
	for len(items) > 0 {
		count := 1
		size := signatureBytes + items[0].requestBytes()
		for count < min(len(items), protocol.MaxBatchItems) {
			size += items[count].requestBytes()
			if size > protocol.MaxBatchBytes {
				break
			}
			count++
		}
		if err := r.callBatch(ctx, items[:count], call); err != nil {
			return err
		}
		items = items[count:]
	}
	return nil
}

// callBatch sends items in one request. It sends the items that were throttled again, with the usual backoff.
func (r *Region) callBatch(ctx context.Context, items []batchItem, call batchCall) error {
	return r.Retry(ctx, func(node int) (string, error) {
		metadata, failures, err := call(ctx, r.clients[node], items)
		var again []batchItem
		for i, failure := range failures {
			switch {
			case failure == nil:
			case classifyAttempt(failure) == attemptThrottled:
				again = append(again, items[i])
				err = failure
			case failure.Details.Parameter == "Plaintext": // it is never empty
				items[i].result.Err = ErrTooLarge()
			default:
				items[i].result.Err = &rowfile.RowError{Code: failure.Code, Reason: failure.Message}
			}
		}
		if len(again) > 0 {
			items = again
		}
		return metadata.RequestID, err
	})
}
