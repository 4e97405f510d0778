package client

import (
	"context"
	"fmt"
	"unsafe"

	"meridian/cluster/protocol"
)

// BatchResponse is the result of a batch action. T is the response of the single action.
type BatchResponse[T any] struct {
	ResponseMetadata
	// Items has one result for each item of the request, in the same order.
	Items []BatchResult[T]
}

// BatchResult is the outcome of one item of a batch. Exactly one of its fields is not nil.
type BatchResult[T any] struct {
	Response *T
	// Err has the code, message and details that the single action would have returned. Its Status is zero. An item
	// with the code [CodeRejectedThrottling] exceeded the caller's rate limit, and can be sent again later. One with
	// [ReasonCorrupt] needs a record that no node of the region can repair.
	Err *Error
}

// Limits of one batch request.
const (
	MaxBatchItems = protocol.MaxBatchItems
	MaxBatchBytes = protocol.MaxBatchBytes // of the percent-encoded body
)

// itemBody is one item in the JSON body of a batch action's response.
type itemBody struct {
	plaintextBody
	Code, Message string
	Details       *ErrorDetails
}

// ciphertext returns the item's ciphertext. A missing one is an error, because the caller would store it.
func (b *itemBody) ciphertext(metadata ResponseMetadata) ([]byte, error) {
	if len(b.CiphertextBlob) == 0 {
		return nil, fmt.Errorf("%s: %w: an item has no ciphertext (request %s)",
			metadata.Endpoint, errMalformedResponse, metadata.RequestID)
	}
	return b.CiphertextBlob, nil
}

// callBatch sends a batch, and calls convert for each item that succeeded.
func callBatch[T any](
	ctx context.Context, c *Client, call *batchCall, convert func(int, *itemBody, ResponseMetadata) (*T, error),
) (*BatchResponse[T], error) {
	items := call.finish()
	defer call.release()
	if call.err != nil {
		return nil, call.err
	}
	params := call.defaults
	params[protocol.ParamItems] = unsafe.String(unsafe.SliceData(items), len(items))

	body := batchBody{items: make([]itemBody, 0, call.added)}
	defer body.wipe()
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, call.action, params, &body)
	if err != nil {
		return nil, err
	}
	if len(body.items) != call.added {
		return nil, fmt.Errorf("%s: %w: it has %d items, but the request had %d (request %s)",
			metadata.Endpoint, errMalformedResponse, len(body.items), call.added, metadata.RequestID)
	}
	results := make([]BatchResult[T], call.added)
	for i := range results {
		item := &body.items[i]
		if item.Code != "" {
			results[i].Err = &Error{Code: item.Code, Message: item.Message,
				RequestID: metadata.RequestID, Endpoint: metadata.Endpoint}
			if item.Details != nil {
				results[i].Err.Details = *item.Details
			}
			continue
		}
		results[i].Response, err = convert(i, item, metadata)
		if err != nil {
			return nil, err
		}
	}
	return &BatchResponse[T]{ResponseMetadata: metadata, Items: results}, nil
}
