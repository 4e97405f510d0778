package ram

import (
	"context"
	"errors"
	"strings"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/access/oidc"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

var assumeRoleWithOIDCAction = actions.Action{
	Version: protocol.STSVersion,
	Name:    protocol.ActionAssumeRoleWithOIDC,
	Summary: "Exchanges a workload's token for a session of a user that trusts the token's subject. The request needs " +
		"TLS, but no signature. The region stores no session. If the token's key is new, the call waits up to 10 s for a " +
		"poll of the issuer.",
	Params: []actions.ParamSpec{
		{Name: "RoleArn", Required: true, Max: 256, Note: "acs:ram::ACCOUNT:role/USERNAME; the account is not checked"},
		{Name: "OIDCProviderArn", Max: 256, Note: "acs:ram::ACCOUNT:oidc-provider/ISSUER; default: any trusted issuer"},
		{Name: "OIDCToken", Required: true, Note: "a JSON Web Token of at most " + actions.Decimal(oidc.MaxTokenBytes) + " bytes"},
		{Name: "RoleSessionName", Required: true, Max: 64, Punctuation: "._-@+=,", Note: "for the audit log; an issuer's NameClaim replaces it"},
		{
			Name:    paramDuration,
			Type:    actions.TypeInteger,
			Default: actions.Decimal(int64(workload.DefaultSession.Seconds())),
			Min:     1,
			Max:     int64(workload.MaxSession.Seconds()),
			Note:    "the session ends earlier if the trust allows less",
		},
		{Name: "Policy", UnsupportedReason: "a session always has the permissions of its user, so it takes no Policy"},
	},
	ResponseFields: []actions.ResponseField{
		{Path: "Credentials.AccessKeyId", Type: "string"},
		{Path: "Credentials.AccessKeySecret", Type: "string"},
		{Path: "Credentials.SecurityToken", Type: "string"},
		{Path: "Credentials.Expiration", Type: "timestamp"},
		{Path: "AssumedRoleUser.Arn", Type: "string"},
		{Path: "AssumedRoleUser.AssumedRoleId", Type: "string"},
		{Path: "OIDCTokenInfo.Issuer", Type: "string"},
		{Path: "OIDCTokenInfo.Subject", Type: "string"},
	},
	Errors: []string{
		protocol.CodeOIDCTokenInvalid, protocol.CodeOIDCTokenExpired, protocol.CodeExchangeDenied,
		protocol.CodeUnsupportedOperation,
	},
	Handle: handleAssumeRoleWithOIDC,
}

func handleAssumeRoleWithOIDC(ctx context.Context, c *actions.Call) error {
	r, err := parseExchangeRequest(c)
	if err != nil {
		return err
	}
	c.Record.AddParam(actions.ParamUserName, r.User)
	id, err := exchangeToken(ctx, c, r)
	hasCurrentKeys := true
	if polled := polledIssuersLackingKey(err); len(polled) > 0 {
		// The call holds neither a slot of the queue nor a view while it waits.
		hasCurrentKeys = c.Config().RefreshIssuers(ctx, c.Owner(), polled)
		id, err = exchangeToken(ctx, c, r)
	}
	if denial, ok := errors.AsType[*access.ExchangeDenial](err); ok {
		return denyExchange(c, r, denial, hasCurrentKeys)
	}
	switch {
	case err != nil:
		return err
	case id.Unavailable != "":
		return wire.Unavailable(id.Unavailable, time.Second)
	}
	if throttled := c.CheckExchangeRate(id); throttled != nil {
		return throttled
	}
	c.RecordPrincipal(id)
	writeSession(c, id, r.Token)
	return nil
}

// exchangeToken sets the request's token, and returns the identity of a new session.
func exchangeToken(ctx context.Context, c *actions.Call, r *access.ExchangeRequest) (id *access.Identity, _ error) {
	err := c.RunExchange(ctx, func() (err error) {
		if r.Token, err = oidc.ParseToken(c.Param("OIDCToken")); err != nil {
			c.ExchangeDenial = "the token is invalid: " + err.Error()
			return wire.NewError(protocol.CodeOIDCTokenInvalid, err.Error())
		}
		return c.Read(ctx, func(v *store.View) (err error) {
			id, err = c.Config().Users.Exchange(v, r)
			return err
		})
	})
	return id, err
}

// polledIssuersLackingKey returns the issuers whose next poll may bring the key for an exchange that has failed with
// err.
func polledIssuersLackingKey(err error) (polled []*storepb.Issuer) {
	denial, ok := errors.AsType[*access.ExchangeDenial](err)
	if !ok {
		return nil
	}
	for _, issuer := range denial.Issuers {
		if issuer.KeySet.Url != "" && !issuer.KeySet.Suspended {
			polled = append(polled, issuer)
		}
	}
	return polled
}

// parseExchangeRequest returns the request without its token.
func parseExchangeRequest(c *actions.Call) (*access.ExchangeRequest, error) {
	if !c.Secure {
		return nil, wire.NewError(protocol.CodeUnsupportedOperation, c.Action.Name,
			"it is served only over TLS, because whoever sees the token can use it")
	}
	user, ok := protocol.ParseRoleARN(c.Param("RoleArn"))
	if !ok || actions.ValueProblem(&userParam, user) != "" {
		return nil, wire.Invalid("RoleArn",
			"it must be acs:ram::ACCOUNT:role/USERNAME or arn:aws:iam::ACCOUNT:role/USERNAME")
	}
	issuer, ok := protocol.ParseProviderARN(c.Param("OIDCProviderArn"))
	if c.Param("OIDCProviderArn") != "" && (!ok || actions.ValueProblem(&issuerParam, issuer) != "") {
		return nil, wire.Invalid("OIDCProviderArn", "it must be acs:ram::ACCOUNT:oidc-provider/ISSUER")
	}
	return &access.ExchangeRequest{
		User:     user,
		Issuer:   issuer,
		Name:     c.Param("RoleSessionName"),
		Duration: time.Duration(c.IntParam(paramDuration)) * time.Second,
		Now:      c.Arrived,
	}, nil
}

// denyExchange keeps the reason of a denial for ExplainRefusal, and returns an error that does not reveal it. An
// unknown key is a temporary error while the region may lack the issuer's current keys.
func denyExchange(
	c *actions.Call, r *access.ExchangeRequest, denial *access.ExchangeDenial, hasCurrentKeys bool,
) error {
	c.ExchangeDenial = actions.Excerpt("user " + r.User + ": " + denial.Error())
	c.TriedTrusts = denial.Tried
	for i, t := range denial.Tried { // anybody can make a node remember these
		c.TriedTrusts[i].Reason = shorten(t.Reason)
	}
	c.Record.AddParam("ClaimedSubject", r.Token.Subject)
	failure := wire.NewError(protocol.CodeExchangeDenied, r.User)
	switch {
	case errors.Is(denial, oidc.ErrExpired):
		return wire.NewError(protocol.CodeOIDCTokenExpired)
	case errors.Is(denial, oidc.ErrUnknownKey):
		for _, issuer := range denial.Issuers {
			c.Config().UnknownIssuerKey(issuer)
		}
		if !hasCurrentKeys {
			failure = wire.Unavailable("it has not fetched the key that signed the token", time.Second)
			failure = failure.With(protocol.ErrorDetails{Reason: protocol.ReasonUnknownIssuerKey})
		}
	}
	failure.Recommend = "A caller with permission to read policies can see why: meridian explain " + c.RequestID
	return failure
}

func shorten(text string) string {
	const maxBytes = 200
	return strings.Clone(audit.Truncate(text, maxBytes))
}

func writeSession(c *actions.Call, id *access.Identity, token *oidc.Token) {
	resp := c.Response
	resp.Object("Credentials")
	resp.Text("AccessKeyId", id.AccessKeyID)
	resp.Text("AccessKeySecret", wire.UnsafeString(id.Secret))
	resp.Text("SecurityToken", id.Session.Token)
	resp.Time("Expiration", id.Expires)
	resp.End()
	id.Secret.Wipe()
	resp.Object("AssumedRoleUser")
	resp.Text("Arn", protocol.RoleARN(c.NamingOf(id.Pairing).Account, id.UserName)+"/"+id.Session.Name)
	resp.Text("AssumedRoleId", id.UserID+":"+id.Session.Name)
	resp.End()
	resp.Object("OIDCTokenInfo")
	resp.Text("Issuer", token.Issuer)
	resp.Text("Subject", token.Subject)
	resp.End()
}
