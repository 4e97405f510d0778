package kms

import (
	"context"
	"slices"
	"strings"

	"meridian/cluster/protocol"
	"meridian/store/workload"
)

// Issuer is a service that signs the tokens of workloads.
type Issuer struct {
	Name      string   `json:"issuer" api:"IssuerName"`
	ID        string   `json:"issuer_id" api:"IssuerId"`
	URL       string   `json:"iss" api:"IssuerUrl"`
	Audiences []string `json:"audiences"`
	NameClaim string   `json:"name_claim,omitempty"`
	KeyIDs    []string `json:"key_ids"`
	KeysURL   string   `json:"keys_url,omitempty"` // empty if the keys were uploaded
	KeysDate  string   `json:"keys_changed"`
	Created   string   `json:"created" api:"CreateDate"`
	// SkippedKeys describes the unusable keys that CreateIssuer or UpdateIssuer has found.
	SkippedKeys []string `json:"skipped_keys,omitempty"`
	// UnsafeUsers, which only Issuers sets, names the users with a trust that admits strangers through the issuer.
	UnsafeUsers []string `json:"unsafe_users,omitempty"`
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

// CreateIssuer adds an issuer with the name, URL, audiences and name claim in issuer.
func (c *Client) CreateIssuer(ctx context.Context, issuer Issuer, keys KeySource) (Issuer, ResponseInfo, error) {
	p := keys.params().
		set("IssuerName", issuer.Name).
		set("IssuerUrl", issuer.URL).
		with("NameClaim", issuer.NameClaim).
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

// LockOut is a person who is locked out of an issuer.
type LockOut struct {
	Person string `json:"person"`
	Since  string `json:"since" api:"CreateDate"`
}

// CreatedCredential is an access key or a trust that a person has created.
type CreatedCredential struct {
	Region      string `json:"region" api:"-"`
	User        string `json:"user" api:"UserName"`
	AccessKeyID string `json:"access_key_id,omitempty"`
	Trust       string `json:"trust,omitempty"`
	Status      string `json:"status"`
	Created     string `json:"created" api:"CreateDate"`
	CreatedBy   string `json:"created_by"`
	// ExportedTo lists the regions that may have a copy. Those regions do not know who created it.
	ExportedTo []string `json:"exported_to,omitempty"`
}

func peopleParams(issuer string, people []string) params {
	return params{"Issuer": issuer, "People": jsonArray(people)}
}

// LockOutPeople locks up to workload.MaxPeoplePerCall people out of an issuer.
func (c *Client) LockOutPeople(ctx context.Context, issuer string, people []string) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionLockOutPeople, peopleParams(issuer, people))
}

// UnlockPeople lifts the lock-outs of as many.
func (c *Client) UnlockPeople(ctx context.Context, issuer string, people []string) (ResponseInfo, error) {
	return c.send(ctx, protocol.ActionUnlockPeople, peopleParams(issuer, people))
}

// LockOuts returns the lock-outs of an issuer, in no particular order.
func (c *Client) LockOuts(ctx context.Context, issuer string) ([]LockOut, error) {
	return Collect(markedPages[LockOut](ctx, c, protocol.ActionListLockOuts, maxItems(maxRAMItems).set("Issuer", issuer)))
}

// CreatedCredentials returns the credentials in the client's region that any number of people have created.
func (c *Client) CreatedCredentials(ctx context.Context, issuer string, people []string) ([]CreatedCredential, error) {
	var all []CreatedCredential
	for part := range slices.Chunk(people, workload.MaxPeoplePerCall) {
		body, info, err := call[struct{ Credentials []CreatedCredential }](
			ctx, c, protocol.ActionListCreatedCredentials, peopleParams(issuer, part))
		if err != nil {
			return nil, err
		}
		for _, k := range body.Credentials {
			k.Region = info.Region
			all = append(all, k)
		}
	}
	return all, nil
}
