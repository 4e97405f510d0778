package client

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"unicode/utf8"
)

// ResponseMetadata says which request a typed response belongs to and where it came from. Every typed response embeds
// it. The fields have the same meaning as in [Response].
type ResponseMetadata struct {
	RequestID string  `json:"-"`
	Region    string  `json:"-"`
	Node      string  `json:"-"`
	Index     uint64  `json:"-"`
	Endpoint  string  `json:"-"`
	Pending   Pending `json:"-"`
}

// callTyped calls an action for a typed method and decodes the response into out, unless that is nil. It wipes the
// response body, which may contain a plaintext.
func (c *Client) callTyped(
	ctx context.Context, version, action string, params parameters, out any,
) (ResponseMetadata, error) {
	resp, err := c.CallVersion(ctx, version, action, params, out)
	clear(resp.Body)
	return ResponseMetadata{
		RequestID: resp.RequestID,
		Region:    resp.Region,
		Node:      resp.Node,
		Index:     resp.Index,
		Endpoint:  resp.Endpoint,
		Pending:   resp.Pending,
	}, err
}

// parameters holds the parameters of a request that a typed method builds.
type parameters map[string]string

// setOptional sets a parameter unless its value is empty.
func (p parameters) setOptional(name, value string) {
	if value != "" {
		p[name] = value
	}
}

// setContext sets a parameter to an encryption context in JSON, unless the context is empty. It rejects invalid UTF-8,
// which encoding/json would replace with U+FFFD, so that different contexts would become equal.
func (p parameters) setContext(name string, pairs map[string]string) error {
	if len(pairs) == 0 {
		return nil
	}
	for key, value := range pairs {
		if !utf8.ValidString(key) || !utf8.ValidString(value) {
			return fmt.Errorf("client: %s: the pair with the key %q is not valid UTF-8", name, key)
		}
	}
	return p.setJSON(name, pairs)
}

// setJSON sets a parameter to the JSON encoding of value. It does not escape HTML characters, because the longer
// escapes would count against the parameter's size limit.
func (p parameters) setJSON(name string, value any) error {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return fmt.Errorf("client: %s: %w", name, err)
	}
	p[name] = strings.TrimSuffix(text.String(), "\n")
	return nil
}
