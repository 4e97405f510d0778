package client

import (
	"context"
	"fmt"
	"strings"
	"unsafe"

	"meridian/cluster/api/protocol"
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
	// with the code [CodeRejectedThrottling] exceeded the caller's rate limit, and can be sent again later.
	Err *Error
}

// Limits of one batch request.
const (
	MaxBatchItems = protocol.MaxBatchItems
	MaxBatchBytes = protocol.MaxBatchBytes // of the percent-encoded body
)

// batchCall collects the parameters of a batch action.
type batchCall struct {
	action   string
	defaults parameters
	items    []parameters
	err      error // the first parameter that could not be encoded
}

func newBatchCall(action string) *batchCall {
	return &batchCall{action: action, defaults: parameters{}}
}

// addItem appends an item, and returns its parameters for the caller to set.
func (b *batchCall) addItem() parameters {
	item := parameters{}
	b.items = append(b.items, item)
	return item
}

// setContext sets an encryption context of the last item, or the default if there is no item yet. An item's context
// that is empty but not nil is sent, because it overrides the default.
func (b *batchCall) setContext(name string, pairs map[string]string) {
	if pairs == nil || b.err != nil {
		return
	}
	if len(b.items) == 0 {
		b.err = b.defaults.setContext(name, pairs)
		return
	}
	last := len(b.items) - 1
	b.items[last][name] = "{}"
	if err := b.items[last].setContext(name, pairs); err != nil {
		b.err = fmt.Errorf("%w (item %d)", err, last)
	}
}

// encodeItems returns the items as a JSON array. Unlike encoding/json, it makes no intermediate copies, so wiping the
// result wipes every copy of a plaintext.
func encodeItems(items []parameters) []byte {
	capacity := len("[]")
	for _, item := range items {
		capacity += len("{},")
		for name, value := range item {
			capacity += len(`"":"",`) + len(name) + escapedLength(value)
		}
	}
	text := append(make([]byte, 0, capacity), '[')
	for i, item := range items {
		if i > 0 {
			text = append(text, ',')
		}
		text = appendItem(text, item)
	}
	return append(text, ']')
}

func appendItem(text []byte, item parameters) []byte {
	text = append(text, '{')
	start := len(text)
	for name, value := range item {
		if len(text) > start {
			text = append(text, ',')
		}
		text = append(appendJSONString(text, name), ':')
		if strings.HasSuffix(name, "EncryptionContext") { // the value is a JSON object already
			text = append(text, value...)
		} else {
			text = appendJSONString(text, value)
		}
	}
	return append(text, '}')
}

func needsJSONEscape(c byte) bool { return c < ' ' || c == '"' || c == '\\' }

// escapedLength returns the length of value in a JSON string that appendJSONString writes.
func escapedLength(value string) int {
	length := len(value)
	for i := range len(value) {
		if needsJSONEscape(value[i]) {
			length += len(`\u0000`) - 1
		}
	}
	return length
}

func appendJSONString(text []byte, value string) []byte {
	text = append(text, '"')
	for i := range len(value) {
		if needsJSONEscape(value[i]) {
			text = fmt.Appendf(text, `\u%04x`, value[i])
		} else {
			text = append(text, value[i])
		}
	}
	return append(text, '"')
}

// itemBody is one item in the JSON body of a batch action's response.
type itemBody struct {
	plaintextBody
	Code, Message string
	Details       protocol.ErrorDetails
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
	if call.err != nil {
		return nil, call.err
	}
	items := encodeItems(call.items)
	defer clear(items)
	params := call.defaults
	params[protocol.ParamItems] = unsafe.String(unsafe.SliceData(items), len(items))

	var body struct{ Items struct{ Item []itemBody } }
	defer func() {
		for i := range body.Items.Item {
			body.Items.Item[i].wipe()
		}
	}()
	metadata, err := c.callTyped(ctx, protocol.KMSVersion, call.action, params, &body)
	if err != nil {
		return nil, err
	}
	if len(body.Items.Item) != len(call.items) {
		return nil, fmt.Errorf("%s: %w: it has %d items, but the request had %d (request %s)",
			metadata.Endpoint, errMalformedResponse, len(body.Items.Item), len(call.items), metadata.RequestID)
	}
	results := make([]BatchResult[T], len(call.items))
	for i := range results {
		item := &body.Items.Item[i]
		if item.Code != "" {
			results[i].Err = &Error{Code: item.Code, Message: item.Message, Details: item.Details,
				RequestID: metadata.RequestID, Endpoint: metadata.Endpoint}
			continue
		}
		results[i].Response, err = convert(i, item, metadata)
		if err != nil {
			return nil, err
		}
	}
	return &BatchResponse[T]{ResponseMetadata: metadata, Items: results}, nil
}
