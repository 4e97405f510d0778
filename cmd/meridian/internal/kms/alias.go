package kms

import (
	"context"
	"iter"

	"meridian/cluster/protocol"
)

// Alias is an alias in the form in which commands print it.
type Alias struct {
	Name  string `json:"alias" api:"AliasName"`
	ARN   string `json:"arn" api:"AliasArn"`
	KeyID string `json:"key_id"`
}

// ListAliases lists the region's aliases, in order of name.
func (c *Client) ListAliases(ctx context.Context) iter.Seq2[Alias, error] {
	return numberedPages[Alias](ctx, c, protocol.ActionListAliases, params{})
}

// ListKeyAliases lists the aliases of one key, in order of name.
func (c *Client) ListKeyAliases(ctx context.Context, id string) iter.Seq2[Alias, error] {
	return numberedPages[Alias](ctx, c, protocol.ActionListAliasesByKeyId, params{"KeyId": id})
}

// CreateAlias gives a key a new alias.
func (c *Client) CreateAlias(ctx context.Context, name, id string) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionCreateAlias, params{"AliasName": name, "KeyId": id})
}

// UpdateAlias points an existing alias at another key.
func (c *Client) UpdateAlias(ctx context.Context, name, id string) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionUpdateAlias, params{"AliasName": name, "KeyId": id})
}

// DeleteAlias deletes an alias, but not its key.
func (c *Client) DeleteAlias(ctx context.Context, name string) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionDeleteAlias, params{"AliasName": name})
}
