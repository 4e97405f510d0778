package kms

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/store/storepb"
	"meridian/store/workload"
)

// UserTrust lets the workloads with a subject get sessions of a user.
type UserTrust struct {
	User     string   `json:"user" api:"-"`
	Issuer   string   `json:"issuer,omitempty" api:"IssuerName"` // empty if the issuer has not arrived from the partner
	IssuerID string   `json:"issuer_id"`
	Subject  string   `json:"subject"`          // * stands for any text
	Claims   []string `json:"claims,omitempty"` // as NAME=VALUE
	Unsafe   bool     `json:"unsafe,omitempty"` // it is known to admit strangers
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

// SubjectText returns the trust's subject with its claims and exceptions.
func (t UserTrust) SubjectText() string {
	if len(t.Except) == 0 {
		return t.Selector().String()
	}
	return t.Selector().String() + " except " + strings.Join(t.Except, ", ")
}

// Selector returns the part of the trust's identity that says whom it admits.
func (t UserTrust) Selector() TrustSelector { return TrustSelector{t.Subject, t.Claims} }

// TrustSelector holds the subject and the sorted claims of a trust.
type TrustSelector struct {
	Subject string   `json:"subject"`
	Claims  []string `json:"claims,omitempty"`
}

func (s TrustSelector) String() string {
	return (&storepb.Trust{Subject: s.Subject, Claims: s.Claims}).Describe()
}

// Equal reports whether two selectors are the same.
func (s TrustSelector) Equal(other TrustSelector) bool {
	return s.Subject == other.Subject && slices.Equal(s.Claims, other.Claims)
}

// addTo sets the parameter Claims if there are any or if isExact is set, and otherwise Subject.
func (s TrustSelector) addTo(p params, isExact bool) params {
	if len(s.Claims) == 0 && !isExact {
		return p.set("Subject", s.Subject)
	}
	return p.set("Claims", jsonArray(append([]string{workload.SubjectClaim + s.Subject}, s.Claims...)))
}

func jsonArray(items []string) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // the escapes would count toward the parameter's limit
	_ = encoder.Encode(items)    // cannot fail for strings
	return strings.TrimSpace(text.String())
}

// WiderTrust is a trust that admits the tokens of another, and more.
type WiderTrust struct {
	TrustSelector
	IssuerID string `json:"issuer_id"`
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
	UserName, Issuer string
	TrustSelector
	MaxSession     time.Duration // zero keeps that of an existing trust
	SkipOwnerCheck bool
}

// AddedTrust is the response of AddUserTrust.
type AddedTrust struct {
	Trust UserTrust
	Wider []WiderTrust
	ResponseInfo
}

// AddUserTrust adds a trust to a user. If the user has it already, only its session length can change.
func (c *Client) AddUserTrust(ctx context.Context, r UserTrustRequest) (AddedTrust, error) {
	p := r.addTo(userParams(r.UserName).set("Issuer", r.Issuer), false)
	if r.MaxSession > 0 {
		p.set("MaxSessionDuration", strconv.Itoa(int(r.MaxSession.Seconds())))
	}
	if r.SkipOwnerCheck {
		p.set("SkipOwnerCheck", "true")
	}
	added, err := get[AddedTrust](ctx, c, protocol.ActionAddUserTrust, p)
	added.Trust.User = r.UserName
	return added, err
}

// SetUserGrant gives a grant to the sessions of a user, or withdraws it.
func (c *Client) SetUserGrant(ctx context.Context, user, grant string, isGranted bool) (ResponseInfo, error) {
	p := userParams(user).set("Grant", grant).set("Granted", strconv.FormatBool(isGranted))
	return c.send(ctx, protocol.ActionSetUserGrant, p)
}

// TrustRemoval is the response of RemoveUserTrust.
type TrustRemoval struct {
	Removed int `json:"removed"` // the number of trusts in exactly that subject
	// ExceptedFrom lists the subjects of the trusts that now have the subject as an exception.
	ExceptedFrom []string `json:"excepted_from,omitempty"`
	// Remaining lists the subjects of the trusts that still admit some workloads of a removed wildcard.
	Remaining []string `json:"remaining,omitempty"`
	// Wider lists the trusts that still admit the tokens of a trust that was removed exactly.
	Wider        []WiderTrust `json:"wider,omitempty"`
	OtherRegions []string     `json:"other_regions,omitempty"` // may hold the same trusts, unchanged
	ResponseInfo
}

// RemoveUserTrust revokes a subject and its sessions. With claims or isExact, it removes only the trust with exactly
// that selector. An empty issuer means every issuer.
func (c *Client) RemoveUserTrust(
	ctx context.Context, user, issuer string, s TrustSelector, isExact bool,
) (TrustRemoval, error) {
	p := s.addTo(userParams(user).with("Issuer", issuer), isExact)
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
