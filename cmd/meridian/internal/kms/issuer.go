package kms

import (
	"context"
	"strings"

	"meridian/cluster/api/protocol"
)

// Issuer is a service that signs the tokens of workloads.
type Issuer struct {
	Name      string   `json:"issuer" api:"IssuerName"`
	ID        string   `json:"issuer_id" api:"IssuerId"`
	URL       string   `json:"iss" api:"IssuerUrl"`
	Audiences []string `json:"audiences"`
	KeyIDs    []string `json:"key_ids"`
	KeysURL   string   `json:"keys_url,omitempty"` // empty if the keys were uploaded
	KeysDate  string   `json:"keys_changed"`
	Created   string   `json:"created" api:"CreateDate"`
	// SkippedKeys describes the unusable keys that CreateIssuer or UpdateIssuer has found.
	SkippedKeys []string `json:"skipped_keys,omitempty"`
}

// KeySource says where a region gets the public keys of an issuer. Exactly one of Keys, KeysURL and Discover is set.
type KeySource struct {
	Keys     string // a JSON Web Key Set
	KeysURL  string
	Discover bool
	CA       string // PEM, for KeysURL and Discover
}

func (k KeySource) params() params {
	p := params{}.with("Keys", k.Keys).with("KeysUrl", k.KeysURL).with("CA", k.CA)
	if k.Discover {
		p.set("Discover", "true")
	}
	return p
}

// CreateIssuer adds an issuer with the name, URL and audiences in issuer.
func (c *Client) CreateIssuer(ctx context.Context, issuer Issuer, keys KeySource) (Issuer, ResponseInfo, error) {
	p := keys.params().
		set("IssuerName", issuer.Name).
		set("IssuerUrl", issuer.URL).
		set("Audiences", strings.Join(issuer.Audiences, ","))
	body, info, err := call[struct{ Issuer Issuer }](ctx, c, protocol.ActionCreateIssuer, p)
	return body.Issuer, info, err
}

// UpdateIssuer replaces the source of an issuer's keys. name may be an id.
func (c *Client) UpdateIssuer(ctx context.Context, name string, keys KeySource) (Issuer, ResponseInfo, error) {
	p := keys.params().set("Issuer", name)
	body, info, err := call[struct{ Issuer Issuer }](ctx, c, protocol.ActionUpdateIssuer, p)
	return body.Issuer, info, err
}

// DeleteIssuer removes an issuer permanently, which ends its sessions.
func (c *Client) DeleteIssuer(ctx context.Context, id string) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionDeleteIssuer, params{"Issuer": id})
}

// Issuers returns all issuers, in order of name.
func (c *Client) Issuers(ctx context.Context) ([]Issuer, error) {
	return getList[Issuer](ctx, c, protocol.ActionListIssuers, nil)
}
