package kms

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/clierr"
)

// Explanation is the result of `meridian explain`.
type Explanation struct {
	Request     string `json:"request" api:"-"`
	ErrorCode   string `json:"refused_with" api:"RefusedWith"`
	Region      string `json:"region,omitempty" api:"-"`
	Node        string `json:"node" api:"NodeId"`
	Time        string `json:"time"`                  // by that node's clock
	CallerTime  string `json:"caller_time,omitempty"` // the request's own timestamp
	ClockAhead  int64  `json:"clock_ahead_seconds"`   // the caller's clock; negative if behind
	AccessKeyID string `json:"access_key_id"`
	Principal   string `json:"principal"`
	Source      string `json:"source"`
	Action      string `json:"action"`

	Parameter string `json:"parameter,omitempty"` // the parameter that was rejected, if the action knows it
	Problem   string `json:"problem,omitempty"`   // the cause of an HTTP 503, or of a rejected parameter or key

	Permission *MissingPermission `json:"permission,omitempty"` // set if a permission was missing
	// ExchangeDenial says why a workload's token was not exchanged for a session.
	ExchangeDenial string       `json:"exchange_denial,omitempty"`
	TriedTrusts    []TriedTrust `json:"tried_trusts,omitempty"`

	isFromPartner bool
}

// TriedTrust says why one trust of the user has not admitted a token.
type TriedTrust struct {
	Trust  string `json:"trust"`
	Issuer string `json:"issuer" api:"IssuerName"`
	Reason string `json:"reason"`
}

// MissingPermission is the permission that a denied request lacked, and the statement that explains the decision.
type MissingPermission struct {
	Action   string `json:"action"`
	Resource string `json:"resource"`
	// Decision is Denied (by Statement), NotAllowed (Statement is the nearest match) or RootOnly.
	Decision   string   `json:"decision"`
	Policy     string   `json:"policy,omitempty" api:"PolicyName"`      // empty means the key's policy
	Number     int      `json:"statement_number" api:"StatementNumber"` // counts from 1; 0 if there is no statement
	Statement  string   `json:"statement,omitempty"`
	Mismatches []string `json:"mismatches,omitempty"`
}

// ExplainRefusal asks why the request with the given id was rejected. It asks the partner too if the region does not
// know the request or is unavailable.
func (c *Client) ExplainRefusal(ctx context.Context, id string) (Explanation, error) {
	e, err := c.explainInRegion(ctx, id)
	code := clierr.ExitCode(err)
	mayBeInPartner := code == clierr.ExitNotFound || code == clierr.ExitUnavailable && c.ReachesPartner()
	if !mayBeInPartner {
		return e, err
	}
	missing := c.AskPartner(ctx, func(partner *Client) error {
		other, otherErr := partner.explainInRegion(ctx, id)
		switch {
		case otherErr == nil:
			e = other
			e.isFromPartner = true
			err = nil
		case clierr.ExitCode(otherErr) == clierr.ExitNotFound:
			return nil
		}
		return otherErr
	})
	if len(missing) > 0 {
		return e, fmt.Errorf("%w. The request may have gone to %s: ask there too", err, strings.Join(missing, ", "))
	}
	return e, err
}

// explainInRegion asks the client's region alone, and computes the caller's clock skew from the response.
func (c *Client) explainInRegion(ctx context.Context, id string) (Explanation, error) {
	e, info, err := call[Explanation](ctx, c, protocol.ActionExplainRefusal, params{"Request": id})
	e.Request = id
	e.Region = info.Region
	arrived, errArrived := time.Parse(time.RFC3339, e.Time)
	dated, errDated := time.Parse(time.RFC3339, e.CallerTime)
	if errArrived == nil && errDated == nil {
		e.ClockAhead = dated.Unix() - arrived.Unix()
	}
	return e, err
}

// Fields returns label and value pairs that describe the request and the cause of its rejection: why authentication
// failed, the parameter that was rejected, or the permission that was needed and the statement that decided. A value
// may be empty.
func (e Explanation) Fields() []string {
	request := strings.TrimSpace(e.Action + " at " + e.Time + " on " + e.Node)
	if e.isFromPartner {
		request += " in " + e.Region
	}
	if e.ErrorCode == protocol.CodeServiceUnavailableTemporary && e.ExchangeDenial == "" {
		caller := cmp.Or(e.Principal, "not yet authenticated") + ", from " + e.Source
		return []string{"request", request, "caller", caller, "failed", e.ErrorCode, "why", e.Problem}
	}
	if e.Action == protocol.ActionAssumeRoleWithOIDC { // such a request has no access key or timestamp
		pairs := []string{
			"request", request,
			"caller", "a workload or a person, from " + e.Source,
			"denied", e.ErrorCode,
			"why", cmp.Or(e.ExchangeDenial, e.problemText()),
		}
		for _, t := range e.TriedTrusts {
			pairs = append(pairs, "tried", t.Trust+" of issuer "+t.Issuer+": "+t.Reason)
		}
		return pairs
	}
	pairs := []string{
		"request", request,
		"caller", e.Principal + ", access key " + e.AccessKeyID + ", from " + e.Source,
		"clock", e.clockSkewText(),
		"denied", e.ErrorCode,
	}
	p := e.Permission
	if p == nil {
		return append(pairs, "why", cmp.Or(e.problemText(), authenticationCauses[e.ErrorCode]))
	}
	pairs = append(pairs, "needs", p.Action+" on "+p.Resource)
	return append(pairs, p.reasonFields()...)
}

// problemText names the rejected parameter and its problem. It is empty if the rejection had another cause.
func (e Explanation) problemText() string {
	if e.Parameter == "" {
		return e.Problem
	}
	return "parameter " + e.Parameter + ": " + e.Problem
}

// authenticationCauses explains the error codes of failed authentication, in which no policy is involved.
var authenticationCauses = map[string]string{
	protocol.CodeSignatureDoesNotMatch: "the secret is wrong, or the request was modified in transit. The error " +
		"response contained the node's string to sign",
	protocol.CodeInvalidTimeStampExpired: "the caller's clock is off by more than 15 minutes, " +
		"or the request is too old",
	protocol.CodeSignatureNonceUsed: "the same signed request was already received; sign each attempt again",
	protocol.CodeForbiddenAccessKey: "the access key has expired, or it or its user is disabled; " +
		"see meridian ak list",
	protocol.CodeInvalidSecurityTokenExpired: "the session has expired or was revoked; see meridian user trust list and " +
		"meridian issuer lock-outs",
}

// IsDenial reports whether an error code means that a call lacked a permission or failed authentication. The region
// can explain such a call if it knows the call's access key.
func IsDenial(code string) bool {
	_, failedAuthentication := authenticationCauses[code]
	return failedAuthentication || protocol.IsPermissionCode(code) || IsSessionRejected(code)
}

// IsSessionRejected reports whether an error code means that a workload's token or its session was not accepted.
func IsSessionRejected(code string) bool {
	return code == protocol.CodeExchangeDenied ||
		code == protocol.CodeOIDCTokenExpired ||
		code == protocol.CodeOIDCTokenInvalid ||
		code == protocol.CodeInvalidSecurityTokenExpired
}

// clockSkewText describes how far the caller's clock was from the node's.
func (e Explanation) clockSkewText() string {
	switch skew := time.Duration(e.ClockAhead) * time.Second; {
	case e.CallerTime == "":
		return "the request had no valid timestamp"
	case skew.Abs() <= time.Second: // timestamps have a resolution of one second
		return "agrees with the node's"
	case skew > 0:
		return skew.String() + " ahead of the node's"
	default:
		return skew.Abs().String() + " behind the node's"
	}
}

// reasonFields returns the label and value pairs that explain the authorization decision.
func (p *MissingPermission) reasonFields() []string {
	statement := fmt.Sprintf("statement %d of policy %s", p.Number, p.Policy)
	if p.Policy == "" {
		statement = fmt.Sprintf("statement %d of the key's policy", p.Number)
	}
	switch {
	case p.Decision == "RootOnly" && protocol.IsOperatorPermission(p.Action):
		return []string{"why", "only root can do this, or a session of a user with the grant operate; no policy can allow it"}
	case p.Decision == "RootOnly":
		return []string{"why", "only root can do this; no policy can allow it"}
	case p.Decision == "Denied":
		return []string{"why", statement + " denies it"}
	case p.Number == 0:
		return []string{"why", "no statement grants the user any permission; see meridian policy attach"}
	}
	var mismatches []string
	for _, mismatch := range p.Mismatches {
		mismatches = append(mismatches, mismatchText(mismatch))
	}
	return []string{"why", "no statement allows it", "nearest", statement + ": " + strings.Join(mismatches, ", and ")}
}

// mismatchText describes one part of a statement that did not match: its actions, its resources or a condition.
func mismatchText(mismatch string) string {
	switch mismatch {
	case "Action":
		return "it applies to other actions"
	case "Resource":
		return "it applies to other resources"
	case "LocalKey":
		return "the key is local and the user is from the other region, so the statement must name the key's id"
	}
	return "its condition " + mismatch + " is not met"
}
