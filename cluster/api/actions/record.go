package actions

import (
	"slices"

	"meridian/cluster/access"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/cluster/audit"
	"meridian/crypto"
)

// A call's line in the audit trail has the keys that it has found or judged, which naming.go notes for all actions, and the
// parameters below. No other parameter gets there.

// paramReason is a parameter of every action, for the trail alone.
const paramReason = "Reason"

// recordedParams say whom or what an action is about, and which way it goes.
var recordedParams = []string{
	paramUser, "NewUserName", paramAccessKey, paramStatus, paramPolicyName, "VersionId",
	"NodeId", "Role", "Region", paramFrom, paramTo, "Fingerprint", paramApply, paramWithKeys,
	"PendingWindowInDays", "EnableDeletionProtection", "EnableAutomaticRotation", "RotationInterval", "KeySpec", "Origin", "Level", "Digest",
}

// recordedOf returns those of an action. What is hot has none but for batches: nothing is looked up for it.
func recordedOf(a *Action) (names []string) {
	for _, p := range a.Params {
		if (a.Kind != protocol.KindCrypto || a.Rows) && (p.Type == TypeAliasName || slices.Contains(recordedParams, p.Name)) {
			names = append(names, p.Name)
		}
	}
	return names
}

// recordParams comes after their check.
func (c *Call) recordParams() {
	for _, name := range c.Action.recorded {
		switch value := c.Params.Value(name); {
		case name == "AliasName":
			c.recordAlias(value)
		case name != paramAccessKey || access.IsUserKeyID(value): // else it may be the secret
			c.Record.Param(name, excerpt(value))
		}
	}
}

// recordAlias leaves out what is no alias: it may be a secret in the wrong place.
func (c *Call) recordAlias(alias string) {
	if isAliasName(alias) {
		c.Record.Alias = alias
	}
}

// RecordCaller notes who has asked for what, as far as that is known.
func (c *Call) RecordCaller(x *wire.Request, authentic bool) {
	r := c.Record
	if c.Identity != nil {
		r.AccessKeyID = c.Identity.AccessKeyID
	}
	if authentic {
		r.Who, r.Reason = c.Identity.Principal, x.Params.Value(paramReason)
	}
	a := c.Action
	if a == nil {
		a, _ = Lookup(x.Claim.Version, x.Claim.Action)
	}
	if a != nil {
		r.Action = a.Name
		r.Lasting = a.Lasting || a.Kind == protocol.KindWrite
	}
}

// IsMinor reports whether a user's request did nothing that needs a permission. Even a user without any can send such
// requests, so the audit trail samples them.
func (c *Call) IsMinor(failure *wire.Error) bool {
	switch {
	case c.Identity == nil || c.Identity.Root:
		return false
	case failure != nil || len(c.Action.Permissions) == 0:
		return true
	}
	return c.Record.Batch && !slices.ContainsFunc(c.Record.Keys, func(u audit.Use) bool { return u.Rows > 0 })
}

// recordContexts notes them as policies judge them. Those of a batch are its rows'.
func (c *Call) recordContexts() {
	if !c.Action.Rows {
		c.Record.Context, c.Record.SourceContext = meant(c.crypto.context.Context), meant(c.crypto.source.Context)
	}
}

// rowTally counts the rows of a batch by their keys.
type rowTally map[crypto.KeyID][]audit.Use

// count takes a row that was refused under whatever version, or done under one.
func (t rowTally) count(key crypto.KeyID, version crypto.VersionID, refused *wire.Error) {
	uses := t[key]
	at := slices.IndexFunc(uses, func(u audit.Use) bool { return refused != nil || u.Version == version || u.Version.IsZero() })
	if at < 0 {
		at = len(uses)
		uses = append(uses, audit.Use{Key: key})
		t[key] = uses
	}
	if refused != nil {
		uses[at].Refused++
	} else {
		uses[at].Version = version
		uses[at].Rows++
	}
}

func (t rowTally) record(r *audit.Record) {
	r.Batch = true
	r.Keys = r.Keys[:0]
	for _, uses := range t {
		r.Keys = append(r.Keys, uses...)
	}
	slices.SortStableFunc(r.Keys, func(a, b audit.Use) int { return slices.Compare(a.Key[:], b.Key[:]) })
}
