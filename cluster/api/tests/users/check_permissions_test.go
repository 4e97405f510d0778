package users_test

import (
	"slices"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// CheckPermissions is the dry run of a write. For every write action, it must return the same denial as the write
// itself, and change nothing.
func TestCheckPermissionsRespondsLikeEveryWrite(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	eachAction(t, func(t *testing.T, a *actions.Action) {
		if a.Kind != protocol.KindWrite {
			return
		}
		p := apitest.FixtureOf(t, h, a)
		check := apitest.With(p, protocol.ParamCheckedAction, a.Name, apitest.RowsParam, "-")
		wantSameDenial := func() {
			t.Helper()
			want, _ := expectDenied(t, u, a, p)
			if got := u.Call(t, "CheckPermissions", check); got.Code != want.Code || got.Message() != want.Message() {
				t.Errorf("got %s, want the denial of the write: %s", got.Raw, want.Raw)
			}
		}
		permitted := u
		if apitest.ForRootAlone(a) {
			u.May(t, apitest.Allow("*", "*")) // Even this policy does not allow an action that is reserved for root.
			wantSameDenial()
			permitted = h
		} else {
			// Withhold each of the permissions that the write needs, in turn.
			for _, g := range grantsFor(t, h, a, p) {
				u.May(t, g.allowEverythingElse()...)
				wantSameDenial()
			}
			u.May(t, apitest.Allow("* meridian:* "+a.Permissions[0].Action, "*"))
		}
		// ExportUser's sample request can never pass, because it names a destination region that is not trusted.
		if a.Name == "ExportUser" {
			return
		}
		steps := h.StepsOf(func() { permitted.OK(t, "CheckPermissions", check) })
		if slices.Contains(steps, "propose") || slices.Contains(steps, "wrap") {
			t.Errorf("got the steps %q, want only reads", steps)
		}
	})
}

func TestCheckPermissionsTakesOnlyWrites(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, name := range []string{"Decrypt", "CheckPermissions", "Absent"} {
		h.Fails(t, protocol.CodeInvalidParameter, "CheckPermissions", params{protocol.ParamCheckedAction: name})
	}
}

// A user may update only itself. The dry run of UpdateUser passes, but not with a new name, because a rename needs the
// permission on that name too.
func TestCheckPermissionsOfARename(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	u.May(t, apitest.Allow("ram:UpdateUser", "acs:ram:*:*:user/"+u.User))
	check := u.Named(protocol.ParamCheckedAction, "UpdateUser")
	u.OK(t, "CheckPermissions", check)
	u.Fails(t, protocol.CodeNoPermission, "CheckPermissions", apitest.With(check, "NewUserName", "other"))
}

// With NewKey=true, CheckPermissions checks a write to a key that does not exist yet, and assumes that the key has the
// tags in the request. The user here may use only keys tagged team=pay, and the request has that tag, so writes to the
// new key pass. But the same request can also name an existing key, through an alias or a ResourceId. The tag must not
// be assumed for that key.
func TestCheckPermissionsAssumesTagsOnlyForTheNewKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	other := h.KeyCalled(t, "alias/other")
	u := h.NewUser(t, apitest.Allow("kms:*", apitest.KMSARN+"alias/*"), apitest.Allow("kms:CreateKey", "*"),
		apitest.Allow("kms:*", "*", apitest.When("StringEquals", "kms:tag/team", "pay")))
	check := func(write string, more ...string) params {
		return apitest.With(params{
			protocol.ParamCheckedAction: write, protocol.ParamNewKey: "true", "KeyId": other,
			"Tags": `[{"TagKey":"team","TagValue":"pay"}]`,
		}, more...)
	}
	u.OK(t, "CheckPermissions", check("CreateAlias", "AliasName", "alias/new"))
	u.OK(t, "CheckPermissions", check("SetDeletionProtection", "EnableDeletionProtection", "true"))
	for _, p := range []params{
		check("CreateAlias", "AliasName", "alias/new", "Tags", "-"),
		check("UpdateAlias", "AliasName", "alias/other"),
		check("DeleteAlias", "AliasName", "alias/other"),
		check("UntagResources", "ResourceType", "key", "ResourceId.1", other, "TagKey.1", "team"),
	} {
		u.Fails(t, protocol.CodeForbiddenNoPermission, "CheckPermissions", p)
	}

	// The error must be the same whether or not the key in KeyId exists.
	for _, id := range []string{other, "alias/other", "alias/absent"} {
		u.Fails(t, protocol.CodeForbiddenKeyNotFound, "CheckPermissions", check("CreateKeyVersion", "KeyId", id))
	}
}

// Unlike AWS's, Alibaba Cloud's CancelKeyDeletion enables the key. If the key has an AWS policy, that action therefore
// needs kms:EnableKey too, and so must its dry run with CheckPermissions.
func TestCheckPermissionsOfACancellationThatEnablesTheKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	key := h.NewKey(t)
	named := apitest.AWSPrincipal("user/" + u.User)
	check := params{protocol.ParamCheckedAction: "CancelKeyDeletion", "KeyId": key}
	h.PutAWSPolicy(t, key, apitest.Allow("kms:CancelKeyDeletion", "*", named))
	u.FailsSaying(t, protocol.CodeForbiddenNoPermission, "kms:EnableKey", "CheckPermissions", check)
	h.PutAWSPolicy(t, key, apitest.Allow("kms:CancelKeyDeletion kms:EnableKey", "*", named))
	u.OK(t, "CheckPermissions", check)
}

// A region rejects a write whose parameters, such as RegionId, address it to the partner region. The exception is a
// region that has declared its partner lost and taken over, which is not the case here. CheckPermissions, the dry run
// of a write, must return the same rejection.
func TestCheckPermissionsOfAWriteForThePartner(t *testing.T) {
	f := apitest.NewFailoverFixture(t)
	check := params{protocol.ParamCheckedAction: "CreateKey"}
	f.Partner.OK(t, "CheckPermissions", check)
	for _, param := range []string{protocol.ParamRegionID, protocol.ParamFailoverFrom} {
		f.Partner.FailsSaying(t, protocol.CodeInvalidParameter, "has not taken over", "CheckPermissions",
			apitest.With(check, param, apitest.RegionA))
	}
}
