package actions

import (
	"slices"

	"meridian/cluster/access"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/audit"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/protocol"
)

// A call's audit record has the keys that the call looked up or was authorized on (see key_ref.go), and the parameters
// listed below. No other parameter is recorded.

// paramReason is accepted by every action, and is used only for the audit record.
const paramReason = "Reason"

// auditedParamNames lists the parameters that identify the target of an action or the change made to it.
var auditedParamNames = []string{
	ParamUserName, "NewUserName", ParamAccessKeyID, ParamStatus, ParamPolicyName, "VersionId",
	"NodeId", "Role", "Region", ParamFrom, ParamTo, "Fingerprint", ParamApply, ParamWithAccessKeys,
	"PendingWindowInDays", "EnableDeletionProtection", "EnableAutomaticRotation", "RotationInterval", "KeySpec",
	"Origin", "Level", "Digest", "Verifier", "Scope", "Lost", "GiveUpDamaged", "Force", "Local", "Generation",
	"LeaveOutKeys", "LeaveOutUsers", "LeaveOutPolicies", protocol.ParamCheckedAction,
	ParamIssuer, "IssuerUrl", "Audiences", "KeysUrl", "Discover", ParamSubject, "MaxSessionDuration", "NewSecrets",
	"Claims", "SkipOwnerCheck", "NameClaim", "Grant", "Granted", "HandoverId", "Cancel",
}

// paramPairSpec is audited although its actions are crypto actions, because they are slow anyway.
const paramPairSpec = "KeyPairSpec"

// auditedParamsOf returns the audited parameters of an action. Other crypto actions without rows have none, which keeps
// lookups off the hot path.
func auditedParamsOf(a *Action) (names []string) {
	isHotPath := a.Kind == protocol.KindCrypto && !a.TakesRows
	for _, p := range a.Params {
		isListed := p.Type == TypeAliasName || slices.Contains(auditedParamNames, p.Name)
		if isListed && !isHotPath || p.Name == paramPairSpec {
			names = append(names, p.Name)
		}
	}
	return names
}

// recordParams adds the audited parameters to the record. They must have been validated.
func (c *Call) recordParams() {
	for _, name := range c.Action.auditedParams {
		value := c.Params.Value(name)
		switch {
		case name == "AliasName":
			c.recordAlias(value)
		// anything else may be the access key's secret
		case name != ParamAccessKeyID || access.IsUserKeyID(value):
			c.Record.AddParam(name, Excerpt(value))
		}
	}
}

// recordAlias records an alias only if it is valid, because anything else may be a secret sent in the wrong parameter.
func (c *Call) recordAlias(alias string) {
	if IsAliasName(alias) {
		c.Record.Alias = alias
	}
}

// RecordCaller adds the access key and the action to the audit record, as far as they are known. The principal and the
// reason are added only if authentic is set, which requires that c.Identity is not nil.
func (c *Call) RecordCaller(x *wire.Request, authentic bool) {
	r := c.Record
	if c.Identity != nil {
		r.AccessKeyID = c.Identity.AccessKeyID
	}
	if authentic {
		c.RecordPrincipal(c.Identity)
		r.Reason = x.Params.Value(paramReason)
	}
	a := c.Action
	if a == nil {
		a, _ = c.Config().Actions.Lookup(x.Claim.Version, x.Claim.Action)
	}
	if a != nil {
		r.Action = a.Name
		r.IsChange = a.AuditAsChange || a.Kind == protocol.KindWrite
	}
}

// RecordPrincipal adds an authenticated identity to the audit record, with the workload if it is that of a session.
func (c *Call) RecordPrincipal(id *access.Identity) {
	r := c.Record
	r.AccessKeyID = id.AccessKeyID
	r.Who = id.ARN
	if s := id.Session; s != nil {
		r.Issuer = s.Issuer
		r.Subject = s.Subject
		r.Session = s.Name
	}
}

// IsMinor reports whether a user's request failed, needs no permission, or is a batch in which no row succeeded. Even a
// user without any permission can send such requests, so the audit trail samples them. IsMinor is false for the root
// user, for an unknown caller and for the exchange of a token.
func (c *Call) IsMinor(failure *wire.Error) bool {
	switch {
	case c.Identity == nil, c.Identity.IsRoot(), c.Identity.Kind == access.KindAnonymous:
		return false
	case failure != nil || len(c.Action.Permissions) == 0:
		return true
	}
	return c.Record.Batch && !slices.ContainsFunc(c.Record.Keys, func(u audit.KeyUse) bool { return u.Rows > 0 })
}

// IsProbe reports whether the caller has declared that it expects the lookup to fail. See [protocol.ParamProbe].
func (c *Call) IsProbe() bool {
	return c.Action != nil && c.Action.Kind == protocol.KindRead && IsTrue(c.Params.Value(protocol.ParamProbe)) &&
		protocol.AcceptsProbe(c.Action.Name)
}

// ProbeOutcome returns the audit outcome of a probe whose response has the given code.
func ProbeOutcome(code string) string {
	switch code {
	case protocol.CodeForbiddenNoPermission, protocol.CodeNoPermission:
		return auditsearch.OutcomeProbeDenied
	case protocol.CodeForbiddenKeyNotFound, protocol.CodeForbiddenAliasNotFound, protocol.CodeEntityNotExistUser,
		protocol.CodeEntityNotExistPolicy, protocol.CodeInvalidParameterWrongRegion:
		return auditsearch.OutcomeProbeNotFound
	}
	return code
}

// recordContexts records the encryption contexts in the form that policies evaluate. A batch has none, because each row
// has its own.
func (c *Call) recordContexts() {
	if !c.Action.TakesRows {
		c.Record.Context = ContextForPolicy(c.Crypto.Context.Context)
		c.Record.SourceContext = ContextForPolicy(c.Crypto.SourceContext.Context)
	}
}
