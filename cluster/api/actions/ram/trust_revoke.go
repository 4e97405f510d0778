package ram

import (
	"cmp"
	"slices"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/workload"
)

var removeUserTrustAction = actions.Action{
	Version: protocol.MeridianVersion,
	Name:    protocol.ActionRemoveUserTrust,
	Summary: "Revokes a subject and its sessions. It removes the user's trusts in exactly that subject, and makes the " +
		"subject an exception in the others that admit it. A trust that is removed leaves narrower ones in place. With " +
		"Claims, it removes only the trust with exactly that subject and those claims.",
	Params: []actions.ParamSpec{
		userParam, subjectParam, claimsParam,
		{Name: issuerParam.Name, Max: issuerParam.Max, Punctuation: issuerParam.Punctuation, Note: "default: every issuer"},
	},
	ResponseFields: append([]actions.ResponseField{
		{Path: "Removed", Type: "integer", Note: "the number of trusts in exactly that subject"},
		{Path: "ExceptedFrom.Subject[]", Type: "string", Note: "the subjects of the trusts that now have the exception"},
		{Path: "Remaining.Subject[]", Type: "string", Note: "those of the trusts that still admit some of these subjects"},
		otherRegionsField,
	}, widerTrustFields...),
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
	requested, err := requestedTrust(c)
	if err != nil {
		return err
	}
	subject := requested.Subject
	overlapping, errTrusts := overlappingTrusts(v, u, c.Param(actions.ParamIssuer), subject)
	pair, errPair := v.Pair()
	if err := cmp.Or(errTrusts, errPair); err != nil {
		return err
	}
	removesOne := c.Param(claimsParam.Name) != ""
	if removesOne {
		overlapping = slices.DeleteFunc(overlapping, func(k *storepb.AccessKey) bool {
			return k.Trust.Subject != subject || !slices.Equal(k.Trust.Claims, requested.Claims)
		})
	}
	if len(overlapping) == 0 {
		return wire.NewError(protocol.CodeEntityNotExistUserTrust, u.Name, "trust that covers "+actions.Quoted(requested.Describe()))
	}
	hasNewerCharacter := func(k *storepb.AccessKey) bool { return workload.HasNewerCharacter(k.Trust.Describe()) }
	if workload.HasNewerCharacter(subject) && !slices.ContainsFunc(overlapping, hasNewerCharacter) {
		return newerPersonError(actions.ParamSubject, subject)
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
		case removesTrust && !workload.Match(k.Trust.Subject, subject): // it may be meant to replace the removed one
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
	var wider []*storepb.AccessKey
	for _, k := range overlapping {
		if removesOne {
			wider = append(wider, widerTrusts(u, k.Trust)...)
		}
	}
	writeWiderTrusts(c, wider)
	return nil
}

// mustRemember reports whether a removed trust must stay stored: an import could bring it back, or it alone knows when
// the user's sessions were ended.
func mustRemember(u *storepb.User, k *storepb.AccessKey) bool {
	knowsEnd := func(other *storepb.AccessKey) bool {
		return other != k && other.Trust.SessionsEndedMs >= k.Trust.SessionsEndedMs
	}
	return len(transferRegions(k)) > 0 || k.Trust.SessionsEndedMs != 0 && !slices.ContainsFunc(u.Trusts(), knowsEnd)
}

// overlappingTrusts returns the trusts of a user that match any subject of a pattern, in an issuer if one is named.
// That may be removed.
func overlappingTrusts(v *store.View, u *storepb.User, issuerName, pattern string) (all []*storepb.AccessKey, _ error) {
	for _, k := range u.Trusts() {
		issuer, err := v.Issuer(k.Trust.IssuerId)
		if err != nil {
			return nil, err
		}
		isOfIssuer := issuerName == "" || issuerName == k.Trust.IssuerId || issuerName == issuer.GetName()
		if isOfIssuer && workload.Overlap(k.Trust.Subject, pattern) {
			all = append(all, k)
		}
	}
	return all, nil
}

// denySubject makes a subject an exception in a trust of u.
func denySubject(u *storepb.User, k *storepb.AccessKey, subject string) error {
	if workload.Denies(k.Trust, subject) {
		return nil
	}
	denied := 0
	for _, other := range u.Trusts() {
		denied += len(other.Trust.DeniedSubjects)
	}
	if denied >= workload.MaxDeniedSubjects {
		failure := wire.NewError(protocol.CodeRejectedLimitExceeded, workload.MaxDeniedSubjects, "exceptions of a user")
		failure.Recommend = "Remove the " + k.Describe() + " instead, and add narrower ones."
		return failure
	}
	k.Trust = workload.Restrict(k.Trust, &storepb.Trust{DeniedSubjects: []string{subject}})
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
		k.Trust = workload.EndSessions(k.Trust, now)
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
