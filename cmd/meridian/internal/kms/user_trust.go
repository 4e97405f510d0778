package kms

import (
	"cmp"
	"context"
	"strings"

	"meridian/cluster/api/protocol"
)

// UserTrust lets the workloads with a subject get sessions of a user.
type UserTrust struct {
	User     string `json:"user" api:"-"`
	Issuer   string `json:"issuer,omitempty" api:"IssuerName"` // empty if the issuer has not arrived from the partner
	IssuerID string `json:"issuer_id"`
	Subject  string `json:"subject"` // * stands for any text
	// Except lists the subjects that were removed from a trust with a wildcard.
	Except            []string `json:"except,omitempty" api:"DeniedSubjects"`
	Status            string   `json:"status"` // Active, Inactive, NoIssuer
	MaxSessionSeconds int64    `json:"max_session_seconds" api:"MaxSessionDuration"`
	Created           string   `json:"created" api:"CreateDate"`
	SessionsEnded     string   `json:"sessions_ended,omitempty" api:"SessionsEndedDate"`
	OtherRegions      []string `json:"other_regions,omitempty"` // exported to or imported from
	LastUsed          string   `json:"last_used,omitempty" api:"LastUsedDate"`
	UnreachableNodes  []string `json:"silent_nodes,omitempty" api:"-"`      // may know of a later use
	UncountedRegions  []string `json:"uncounted_regions,omitempty" api:"-"` // likewise
}

// IssuerText returns the name of the trust's issuer or, if that is unknown, its id.
func (t UserTrust) IssuerText() string { return cmp.Or(t.Issuer, t.IssuerID) }

// SubjectText returns the trust's subject with its exceptions.
func (t UserTrust) SubjectText() string {
	if len(t.Except) == 0 {
		return t.Subject
	}
	return t.Subject + " except " + strings.Join(t.Except, ", ")
}

// LastUseText describes the last call with a session of the trust, and names the nodes and regions that it omits.
func (t UserTrust) LastUseText() string { return cmp.Or(t.LastUsed, "no known use") + t.LastUseGaps() }

// LastUseGaps returns the end of LastUseText, which names the nodes and regions that it omits.
func (t UserTrust) LastUseGaps() string { return lastUseGaps(t.UnreachableNodes, t.UncountedRegions) }

// UserTrusts returns a user's trusts, oldest first, with their last use in either region of a pair.
func (c *Client) UserTrusts(ctx context.Context, user string) ([]UserTrust, error) {
	trusts, err := c.RegionalUserTrusts(ctx, user)
	if len(trusts) > 0 {
		c.addPartnerTrustUses(ctx, user, trusts)
	}
	return trusts, err
}

// RegionalUserTrusts is like UserTrusts for a caller that does not show the last use. It does not ask the partner.
func (c *Client) RegionalUserTrusts(ctx context.Context, user string) ([]UserTrust, error) {
	body, err := get[struct {
		Trusts      []UserTrust `api:",always"`
		SilentNodes []string
	}](ctx, c, protocol.ActionListUserTrusts, userParams(user))
	for i := range body.Trusts {
		body.Trusts[i].User = user
		body.Trusts[i].UnreachableNodes = body.SilentNodes
	}
	return body.Trusts, err
}

// UserTrustRequest is the input of AddUserTrust.
type UserTrustRequest struct {
	UserName, Issuer, Subject string
	MaxSessionDuration        int64 `param:"optional"` // in seconds
}

// AddUserTrust adds a trust to a user. If the user has it already, only its session length can change.
func (c *Client) AddUserTrust(ctx context.Context, r UserTrustRequest) (UserTrust, ResponseInfo, error) {
	body, info, err := call[struct{ Trust UserTrust }](ctx, c, protocol.ActionAddUserTrust, encode(r))
	body.Trust.User = r.UserName
	return body.Trust, info, err
}

// TrustRemoval is the response of RemoveUserTrust.
type TrustRemoval struct {
	Removed int `json:"removed"` // the number of trusts in exactly that subject
	// ExceptedFrom lists the subjects of the trusts that now have the subject as an exception.
	ExceptedFrom []string `json:"excepted_from,omitempty"`
	// Remaining lists the subjects of the trusts that still admit some workloads of a removed wildcard.
	Remaining    []string `json:"remaining,omitempty"`
	OtherRegions []string `json:"other_regions,omitempty"` // may hold the same trusts, unchanged
	ResponseInfo
}

// RemoveUserTrust revokes a subject and its sessions. An empty issuer means every issuer.
func (c *Client) RemoveUserTrust(ctx context.Context, user, issuer, subject string) (TrustRemoval, error) {
	p := userParams(user).with("Issuer", issuer).set("Subject", subject)
	return get[TrustRemoval](ctx, c, protocol.ActionRemoveUserTrust, p)
}

// EndedSessions is the response of EndUserSessions.
type EndedSessions struct {
	User         string   `json:"user" api:"-"`
	Ended        string   `json:"sessions_ended,omitempty" api:"SessionsEndedDate"`
	NewSecrets   bool     `json:"new_secrets" api:"-"`
	OtherRegions []string `json:"other_regions,omitempty"` // may hold the same trusts, with sessions of their own
}

// EndUserSessions ends all sessions of a user, and makes the region reject the tokens that were issued until now.
func (c *Client) EndUserSessions(ctx context.Context, user string, newSecrets bool) (EndedSessions, error) {
	p := userParams(user)
	if newSecrets {
		p.set("NewSecrets", "true")
	}
	ended, err := get[EndedSessions](ctx, c, protocol.ActionEndUserSessions, p)
	ended.User = user
	ended.NewSecrets = newSecrets
	return ended, err
}
