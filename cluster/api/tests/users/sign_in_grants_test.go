package users_test

import (
	"slices"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// Forcing a rotation is reserved for root. Root can give that power to a user's OIDC sessions with the grant "operate".
// The grant "administer" does not give it, and the same user's access keys never have it.
func TestOperateGrantAllowsSessionsButNotAccessKeysToForceARotation(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	ada := h.NewPerson(t)
	session := ada.NewSession(t)
	force := params{"KeyId": h.NewKey(t), "Force": "true"}
	apitest.Says(t, session.Fails(t, apitest.NoPermission, "CreateKeyVersion", force), "the grant operate")
	h.OK(t, "SetUserGrant", ada.Grant("administer", "true"))
	session.Fails(t, apitest.NoPermission, "CreateKeyVersion", force)
	h.OK(t, "SetUserGrant", ada.Grant("operate", "true"))
	session.OK(t, "CreateKeyVersion", force)
	withKey := h.SigningWith(h.OK(t, "CreateAccessKey", ada.Named()), ada.User)
	withKey.Fails(t, apitest.NoPermission, "CreateKeyVersion", force)

	// Root withdraws the grant "operate" after a request has been authorized, but before the request's write is
	// applied. The request must fail.
	h.Proposing = func(*storepb.Command) {
		h.Proposing = nil
		h.OK(t, "SetUserGrant", ada.Grant("operate", "false"))
	}
	session.Fails(t, apitest.NoPermission, "CreateKeyVersion", force)
}

// The grants "operate" and "administer" open some of root's actions to a user's OIDC sessions, but the user's policy
// must still allow those actions. This user may only encrypt, so its session is denied in spite of both grants.
func TestGrantsDoNotReplacePermissions(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	w := h.NewWorkload(t, apitest.PodSubject)
	w.May(t, apitest.Allow("kms:Encrypt", "*"))
	h.OK(t, "SetUserGrant", w.Grant("operate", "true"))
	h.OK(t, "SetUserGrant", w.Grant("administer", "true"))
	session := w.NewSession(t)
	session.Fails(t, apitest.NoPermission, "CreateKeyVersion", params{"KeyId": h.NewKey(t), "Force": "true"})
	session.Fails(t, protocol.CodeNoPermission, "CreateAccessKey", w.Named())

	// A grant, which is an extra right for OIDC sessions, can be given only to a user that exists and has an OIDC login.
	withoutTrust := h.NewUser(t).Named("Grant", "operate", "Granted", "true")
	h.Fails(t, protocol.CodeEntityNotExistUserTrust, "SetUserGrant", withoutTrust)
	h.Fails(t, protocol.CodeEntityNotExistUser, "SetUserGrant",
		apitest.With(w.Grant("operate", "true"), "UserName", "absent"))
}

// The grant "administer" lets a user's OIDC sessions create access keys and OIDC logins ("trusts"). Even so, only root
// can pass a grant on. Neither such a session nor an access key that it has created can call SetUserGrant, or let
// another person sign in as a user that has a grant.
func TestOnlyRootPassesOnAGrant(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	ada := h.NewPerson(t)
	session := ada.NewSession(t)
	app := h.NewUser(t)
	appTrust := ada.Named("UserName", app.User)
	h.OK(t, "SetUserGrant", ada.Grant("operate", "true"))
	apitest.Says(t, session.Fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", app.Named()), "the grant administer")
	session.Fails(t, protocol.CodeInvalidParameter, "AddUserTrust", appTrust)
	h.OK(t, "SetUserGrant", ada.Grant("administer", "true"))
	session.OK(t, "AddUserTrust", appTrust)
	admin := h.SigningWith(session.OK(t, "CreateAccessKey", ada.Named()), ada.User)
	for _, caller := range []*apitest.Harness{session, admin} {
		caller.Fails(t, apitest.NoPermission, "SetUserGrant",
			apitest.With(ada.Grant("operate", "true"), "UserName", app.User))
		caller.Fails(t, apitest.NoPermission, "AddUserTrust", ada.Named("Subject", "eve"))
	}
}

// An OIDC session has a policy that allows everything, and both of the extra rights that root can grant ("operate" and
// "administer"). It still cannot call DeleteIssuer or UnlockPeople, which only root may call. The test also checks the
// exact list of actions that the right "operate" opens.
func TestGrantsReachNoOtherActionOfRoot(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	ada := h.NewPerson(t)
	h.OK(t, "SetUserGrant", ada.Grant("operate", "true"))
	h.OK(t, "SetUserGrant", ada.Grant("administer", "true"))
	session := ada.NewSession(t)
	session.Fails(t, apitest.NoPermission, "DeleteIssuer", ada.Named())
	session.Fails(t, apitest.NoPermission, "UnlockPeople", ada.Named("People", apitest.People("eve")))
	var granted []string
	isForOperators := func(p protocol.Permission) bool { return protocol.IsOperatorPermission(p.Action) }
	for _, a := range protocol.Actions() {
		if slices.ContainsFunc(a.Permissions, isForOperators) {
			granted = append(granted, a.Name)
		}
	}
	if want := []string{"TakeOverRegion", "HandOverRegion", "ListDeletedKeys"}; !slices.Equal(granted, want) {
		t.Errorf("the grant operate covers %v, want %v", granted, want)
	}
}

// An export leaves out two things. One is the record of which OIDC session created an access key. The other is the grant
// "administer", so the user's sessions cannot create access keys in the destination.
func TestExportCarriesNoGrantAndNoCreator(t *testing.T) {
	j := &apitest.UserTransfer{Here: apitest.NewHarness(t, api.Limits{}),
		There: apitest.NewHarnessOf(t, api.Limits{}, apitest.FarRegion, apitest.FarAccount)}
	j.Key = j.Here.Pin(t, j.There)
	w := j.Here.NewWorkload(t, apitest.PodSubject)
	w.May(t, apitest.Allow("*", "*"))
	j.Here.OK(t, "SetUserGrant", w.Grant("administer", "true"))
	w.NewSession(t).OK(t, "CreateAccessKey", w.Named())
	j.CarryWorkload(t, w)
	err := j.There.ReadWith(t.Context(), node.ReadOptions{}, func(v *store.View) error {
		u, err := v.User(w.User)
		for _, k := range u.GetAccessKeys() {
			if k.CreatedBy != nil {
				t.Errorf("the imported access key %s has the creator %v, want none", k.Id, k.CreatedBy)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	w.In(j.There).NewSession(t).Fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", w.Named())
}
