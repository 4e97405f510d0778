package ram

import (
	"cmp"
	"context"
	"slices"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/trust"
)

var (
	subjectParam = actions.ParamSpec{
		Name: actions.ParamSubject, Required: true, Max: trust.MaxSubjectBytes,
		Note: "the claim sub of the tokens; * stands for any text",
	}
	trustFields = []actions.ResponseField{
		{Path: "TrustId", Type: "string"},
		{Path: "IssuerId", Type: "string"},
		{Path: "IssuerName", Type: "string"},
		{Path: "Subject", Type: "string"},
		{Path: "DeniedSubjects.Subject[]", Type: "string", Note: "exceptions that RemoveUserTrust has made"},
		{
			Path: "Status", Type: "string",
			Note: "Active; Inactive if it was removed but must be remembered; or NoIssuer",
		},
		{Path: "MaxSessionDuration", Type: "integer"},
		{Path: "CreateDate", Type: "timestamp"},
		{Path: "SessionsEndedDate", Type: "timestamp", Note: "empty unless EndUserSessions was called"},
		{Path: "OtherRegions.RegionId[]", Type: "string", Note: "the regions that it was exported to or imported from"},
	}
)

// activeTrusts returns the trusts of a user that were not removed.
func activeTrusts(u *storepb.User) []*storepb.AccessKey {
	return slices.DeleteFunc(u.Trusts(), (*storepb.AccessKey).GetInactive)
}

func checkRoomForTrust(u *storepb.User) error {
	switch {
	case len(activeTrusts(u)) >= trust.MaxPerUser:
		return wire.NewError(protocol.CodeRejectedLimitExceeded, trust.MaxPerUser, "trusts of a user")
	case len(u.Trusts()) >= trust.MaxStoredPerUser:
		return wire.NewError(protocol.CodeRejectedLimitExceeded, trust.MaxStoredPerUser,
			"trusts of a user, including the removed ones that another region knows")
	}
	return nil
}

// addTrust adds t to a user, with a new secret. Tokens from before the last end of the user's sessions stay rejected.
func addTrust(c *actions.Call, u *storepb.User, t *storepb.Trust) (_ *storepb.AccessKey, err error) {
	if err := checkRoomForTrust(u); err != nil {
		return nil, err
	}
	for _, other := range u.Trusts() {
		t.SessionsEndedMs = max(t.SessionsEndedMs, other.Trust.SessionsEndedMs)
	}
	k := &storepb.AccessKey{CreatedMs: c.Arrived.UnixMilli(), Trust: t}
	u.AccessKeys = append(u.AccessKeys, k)
	return k, renewSecret(c, u, k)
}

// inheritExceptions keeps a new trust from admitting a removed subject through a wildcard. A trust that lies within an
// exception is meant to admit it again.
func inheritExceptions(u *storepb.User, k *storepb.AccessKey) error {
	for _, other := range activeTrusts(u) {
		for _, denied := range other.Trust.DeniedSubjects {
			isWider := trust.Overlap(denied, k.Trust.Subject) && !trust.Match(denied, k.Trust.Subject)
			if !isWider || other.Trust.IssuerId != k.Trust.IssuerId {
				continue
			}
			if err := denySubject(u, k, denied); err != nil {
				return err
			}
		}
	}
	return nil
}

// renewSecret gives a trust a new id and secret, so that no earlier session of it is known.
func renewSecret(c *actions.Call, u *storepb.User, k *storepb.AccessKey) (err error) {
	id, secret := access.NewTrustSecret(k.Trust)
	defer secret.Wipe()
	k.Id = id
	k.Wrapped, err = c.Config().Backend.Wrap(crypto.AccessKeyBinding(c.Config().RegionID, u.Id, id), secret)
	return err
}

var addUserTrustAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionAddUserTrust,
	Summary: "Lets the workloads with a subject exchange their tokens for sessions of a user. If the user has that trust " +
		"already, it sets only MaxSessionDuration.",
	Params: []actions.ParamSpec{
		userParam, issuerParam, subjectParam,
		{
			Name: "MaxSessionDuration", Type: actions.TypeInteger, Min: 1, Max: int64(trust.MaxSession.Seconds()),
			Note: "seconds; one hour for a new trust",
		},
	},
	ResponseFields: nestFields("Trust", trustFields),
	Errors: []string{
		protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistIssuer, protocol.CodeRejectedLimitExceeded,
	},
	Handle:    userWriteHandler(addUserTrust),
	Authorize: func(_ context.Context, c *actions.Call) error { return checkTrustCreator(c) },
}

// checkTrustCreator rejects a caller whose own credentials a trust would outlast.
func checkTrustCreator(c *actions.Call) error {
	if !c.Identity.Expires.IsZero() {
		return wire.Invalid(actions.ParamSubject,
			"a session or a temporary access key cannot add a trust, which would outlast it")
	}
	return nil
}

func addUserTrust(c *actions.Call, v *store.View, set *storepb.SetUser) error {
	subject := c.Param(actions.ParamSubject)
	if err := trust.CheckPattern(subject); err != nil {
		return wire.Invalid(actions.ParamSubject, err.Error())
	}
	if err := checkTrustCreator(c); err != nil {
		return err
	}
	issuer, err := findIssuer(c, v)
	if err != nil {
		return err
	}
	u := set.User
	t := &storepb.Trust{IssuerId: issuer.Id, Subject: subject, MaxSessionSeconds: uint32(trust.DefaultSession.Seconds())}
	k := u.TrustIn(t)
	switch {
	case k == nil:
		if k, err = addTrust(c, u, t); err == nil {
			err = inheritExceptions(u, k)
		}
	case k.Inactive && len(activeTrusts(u)) >= trust.MaxPerUser:
		err = checkRoomForTrust(u)
	case k.Inactive: // the sessions from before the removal must stay revoked
		k.Inactive = false
		k.ImportedFrom = ""
		err = renewSecret(c, u, k)
	}
	if err != nil {
		return err
	}
	k.Trust.MaxSessionSeconds = cmp.Or(uint32(c.IntParam("MaxSessionDuration")), k.Trust.MaxSessionSeconds)
	c.Response.Object("Trust")
	writeTrustFields(c, k, issuer)
	c.Response.End()
	return nil
}

var removeUserTrustAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRemoveUserTrust,
	Summary: "Revokes a subject and its sessions. It removes the user's trusts in exactly that subject, and makes the " +
		"subject an exception in the others that admit it. A trust that is removed leaves narrower ones in place.",
	Params: []actions.ParamSpec{
		userParam, subjectParam,
		{Name: issuerParam.Name, Max: issuerParam.Max, Punctuation: issuerParam.Punctuation, Note: "default: every issuer"},
	},
	ResponseFields: append([]actions.ResponseField{
		{Path: "Removed", Type: "integer", Note: "the number of trusts in exactly that subject"},
		{Path: "ExceptedFrom.Subject[]", Type: "string", Note: "the subjects of the trusts that now have the exception"},
		{Path: "Remaining.Subject[]", Type: "string", Note: "those of the trusts that still admit some of these subjects"},
	}, otherRegionsField),
	Errors: []string{
		protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserTrust, protocol.CodeRejectedLimitExceeded,
	},
	Handle:       userWriteHandler(removeUserTrust),
	OnlyDisables: func(*actions.Call) bool { return true },
}

var otherRegionsField = actions.ResponseField{
	Path: "OtherRegions.RegionId[]", Type: "string",
	Note: "the regions with an exported copy of an affected trust, which this call does not change",
}

func removeUserTrust(c *actions.Call, v *store.View, set *storepb.SetUser) error {
	u := set.User
	subject := c.Param(actions.ParamSubject)
	if err := trust.CheckSyntax(subject); err != nil {
		return wire.Invalid(actions.ParamSubject, err.Error())
	}
	overlapping, errTrusts := overlappingTrusts(v, u, c.Param(actions.ParamIssuer), subject)
	pair, errPair := v.Pair()
	if err := cmp.Or(errTrusts, errPair); err != nil {
		return err
	}
	if len(overlapping) == 0 {
		return wire.NewError(protocol.CodeEntityNotExistUserTrust, u.Name, "trust that covers "+actions.Quoted(subject))
	}
	mayDelete := !u.Pairing.IsPaired() || u.Pairing.Home == c.Config().RegionID && !pair.IsSuspended()
	isExact := func(k *storepb.AccessKey) bool { return k.Trust.Subject == subject }
	removesTrust := slices.ContainsFunc(overlapping, isExact)
	var exceptedFrom, remaining []string
	for _, k := range overlapping {
		switch {
		case isExact(k) && mayDelete && !mustRemember(u, k):
			u.AccessKeys = without(u.AccessKeys, k)
		case isExact(k):
			k.Inactive = true
		case k.Inactive:
		case removesTrust && !trust.Match(k.Trust.Subject, subject): // it may be meant to replace the removed one
			remaining = append(remaining, k.Trust.Subject)
		default:
			exceptedFrom = append(exceptedFrom, k.Trust.Subject)
			if err := denySubject(u, k, subject); err != nil {
				return err
			}
		}
	}
	set.Withdraws = true
	c.Response.Number("Removed", int64(countFunc(overlapping, isExact)))
	c.WriteStrings("ExceptedFrom", "Subject", exceptedFrom)
	c.WriteStrings("Remaining", "Subject", remaining)
	c.WriteStrings("OtherRegions", "RegionId", transferRegions(overlapping...))
	return nil
}

// mustRemember reports whether a removed trust must stay stored: an import could bring it back, or it alone knows when the
// user's sessions were ended.
func mustRemember(u *storepb.User, k *storepb.AccessKey) bool {
	knowsEnd := func(other *storepb.AccessKey) bool {
		return other != k && other.Trust.SessionsEndedMs >= k.Trust.SessionsEndedMs
	}
	return len(transferRegions(k)) > 0 || k.Trust.SessionsEndedMs != 0 && !slices.ContainsFunc(u.Trusts(), knowsEnd)
}

// overlappingTrusts returns the trusts of a user that match any subject of a pattern, in an issuer if one is named. That may be
// removed.
func overlappingTrusts(v *store.View, u *storepb.User, issuerName, pattern string) (all []*storepb.AccessKey, _ error) {
	for _, k := range u.Trusts() {
		issuer, err := v.Issuer(k.Trust.IssuerId)
		if err != nil {
			return nil, err
		}
		isOfIssuer := issuerName == "" || issuerName == k.Trust.IssuerId || issuerName == issuer.GetName()
		if isOfIssuer && trust.Overlap(k.Trust.Subject, pattern) {
			all = append(all, k)
		}
	}
	return all, nil
}

// denySubject makes a subject an exception in a trust of u.
func denySubject(u *storepb.User, k *storepb.AccessKey, subject string) error {
	if trust.Denies(k.Trust, subject) {
		return nil
	}
	denied := 0
	for _, other := range u.Trusts() {
		denied += len(other.Trust.DeniedSubjects)
	}
	if denied >= trust.MaxDeniedSubjects {
		failure := wire.NewError(protocol.CodeRejectedLimitExceeded, trust.MaxDeniedSubjects, "exceptions of a user")
		failure.Recommend = "Remove the trust in " + k.Trust.Subject + " instead, and add narrower ones."
		return failure
	}
	k.Trust = trust.Restrict(k.Trust, &storepb.Trust{DeniedSubjects: []string{subject}})
	return nil
}

// transferRegions returns the sorted regions that trusts were exported to or imported from.
func transferRegions(trusts ...*storepb.AccessKey) (regions []string) {
	for _, k := range trusts {
		regions = append(append(regions, k.ExportedTo...), k.ImportedFrom)
	}
	slices.Sort(regions)
	return without(slices.Compact(regions), "")
}

var endUserSessionsAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionEndUserSessions,
	Summary: "Ends all sessions of a user, and rejects the tokens that were issued until now, so that a thief cannot " +
		"exchange one again. The trusts stay.",
	Params: []actions.ParamSpec{
		userParam,
		{
			Name: "NewSecrets", Type: actions.TypeBoolean, Default: "false",
			Note: "also replace the secrets of the trusts, which a stolen host knows; only in the user's home region",
		},
	},
	ResponseFields: []actions.ResponseField{{Path: "SessionsEndedDate", Type: "timestamp"}, otherRegionsField},
	Errors:         []string{protocol.CodeEntityNotExistUser, protocol.CodeEntityNotExistUserTrust},
	Handle:         userWriteHandler(endUserSessions),
	OnlyDisables:   func(c *actions.Call) bool { return !actions.IsTrue(c.Param("NewSecrets")) },
}

func endUserSessions(c *actions.Call, _ *store.View, set *storepb.SetUser) error {
	u := set.User
	if len(u.Trusts()) == 0 {
		return wire.NewError(protocol.CodeEntityNotExistUserTrust, u.Name, "trust, so it has no sessions")
	}
	now := c.Config().Now()
	for _, k := range u.Trusts() {
		k.Trust = trust.EndSessions(k.Trust, now)
		if actions.IsTrue(c.Param("NewSecrets")) && !k.Inactive {
			if err := renewSecret(c, u, k); err != nil {
				return err
			}
		}
	}
	set.Withdraws = true
	c.Response.Time("SessionsEndedDate", now)
	c.WriteStrings("OtherRegions", "RegionId", transferRegions(u.Trusts()...))
	return nil
}

var listUserTrustsAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionListUserTrusts,
	Summary: "Lists a user's trusts, oldest first.",
	Params:  []actions.ParamSpec{userParam},
	ResponseFields: append(
		nestFields("Trusts.Trust[]", trustFields, actions.ResponseField{
			Path: "LastUsedDate", Type: "string", Note: "timestamp of the last call with one of its sessions, or empty",
		}),
		actions.ResponseField{Path: "SilentNodes.NodeId[]", Type: "string", Note: "as in DescribeUsers"},
	),
	Errors: []string{protocol.CodeEntityNotExistUser},
	Handle: handleListUserTrusts,
}

func handleListUserTrusts(ctx context.Context, c *actions.Call) error {
	var trusts []*storepb.AccessKey
	issuers := map[string]*storepb.Issuer{}
	err := userReadHandler(func(_ *actions.Call, v *store.View, u *storepb.User) (err error) {
		trusts = u.Trusts()
		for _, k := range trusts {
			if issuers[k.Trust.IssuerId], err = v.Issuer(k.Trust.IssuerId); err != nil {
				return err
			}
		}
		return nil
	})(ctx, c)
	if err != nil {
		return err
	}
	uses := gatherAccessKeyUses(ctx, c, []describedUser{{accessKeys: trusts, showsLastUse: true}})
	actions.WriteList(c, "Trusts", "Trust", trusts, func(k *storepb.AccessKey) {
		writeTrustFields(c, k, issuers[k.Trust.IssuerId])
		c.Response.Time("LastUsedDate", uses.last[k.Id])
	})
	c.WriteNodeIDs("SilentNodes", uses.unreachable)
	return nil
}

// writeTrustFields writes the fields of a trust. issuer may be nil.
func writeTrustFields(c *actions.Call, k *storepb.AccessKey, issuer *storepb.Issuer) {
	t := k.Trust
	status := protocol.TrustActive
	if k.Inactive {
		status = protocol.TrustInactive
	} else if issuer == nil || issuer.Removed {
		status = protocol.TrustWithoutIssuer
	}
	var ended time.Time
	if t.SessionsEndedMs != 0 {
		ended = time.UnixMilli(t.SessionsEndedMs)
	}
	c.Response.Text("TrustId", k.Id)
	c.Response.Text("IssuerId", t.IssuerId)
	c.Response.Text("IssuerName", issuer.GetName())
	c.Response.Text(actions.ParamSubject, t.Subject)
	c.WriteStrings("DeniedSubjects", "Subject", t.DeniedSubjects)
	c.Response.Text(actions.ParamStatus, status)
	c.Response.Number("MaxSessionDuration", int64(t.MaxSessionSeconds))
	c.Response.Time("CreateDate", time.UnixMilli(k.CreatedMs))
	c.Response.Time("SessionsEndedDate", ended)
	c.WriteStrings("OtherRegions", "RegionId", transferRegions(k))
}
