package api

import (
	"slices"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
)

// CheckPermissions is the dry run of a write. For every write action, it must return the same denial as the write
// itself, and change nothing.
func TestCheckPermissionsRespondsLikeEveryWrite(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	eachAction(t, func(t *testing.T, a *actions.Action) {
		if a.Kind != protocol.KindWrite {
			return
		}
		p := fixtureOf(t, h, a)
		check := with(p, protocol.ParamCheckedAction, a.Name, rowsParam, "-")
		wantSameDenial := func() {
			t.Helper()
			want, _ := u.expectDenied(t, a, p)
			if got := u.call(t, "CheckPermissions", check); got.code != want.code || got.message() != want.message() {
				t.Errorf("got %s, want the denial of the write: %s", got.raw, want.raw)
			}
		}
		permitted := u
		if forRootAlone(a) {
			u.may(t, allow("*", "*")) // Even this policy does not allow an action that is reserved for root.
			wantSameDenial()
			permitted = h
		} else {
			// Withhold each of the permissions that the write needs, in turn.
			for _, g := range grantsFor(t, h, a, p) {
				u.may(t, g.allowEverythingElse()...)
				wantSameDenial()
			}
			u.may(t, allow("* meridian:* "+a.Permissions[0].Action, "*"))
		}
		// ExportUser's sample request can never pass, because it names a destination region that is not trusted.
		if a.Name == "ExportUser" {
			return
		}
		steps := h.stepsOf(func() { permitted.ok(t, "CheckPermissions", check) })
		if slices.Contains(steps, "propose") || slices.Contains(steps, "wrap") {
			t.Errorf("got the steps %q, want only reads", steps)
		}
	})
}

func TestCheckPermissionsTakesOnlyWrites(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, name := range []string{"Decrypt", "CheckPermissions", "Absent"} {
		h.fails(t, protocol.CodeInvalidParameter, "CheckPermissions", params{protocol.ParamCheckedAction: name})
	}
}

// A user may update only itself. The dry run of UpdateUser passes, but not with a new name, because a rename needs the
// permission on that name too.
func TestCheckPermissionsOfARename(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	u.may(t, allow("ram:UpdateUser", "acs:ram:*:*:user/"+u.user))
	check := u.named(protocol.ParamCheckedAction, "UpdateUser")
	u.ok(t, "CheckPermissions", check)
	u.fails(t, protocol.CodeNoPermission, "CheckPermissions", with(check, "NewUserName", "other"))
}

// With NewKey=true, CheckPermissions checks a write to a key that does not exist yet, and assumes that the key has the
// tags in the request. The user here may use only keys tagged team=pay, and the request has that tag, so writes to the
// new key pass. But the same request can also name an existing key, through an alias or a ResourceId. The tag must not
// be assumed for that key.
func TestCheckPermissionsAssumesTagsOnlyForTheNewKey(t *testing.T) {
	h := newHarness(t, Limits{})
	other := h.keyCalled(t, "alias/other")
	u := h.newUser(t, allow("kms:*", kmsARN+"alias/*"), allow("kms:CreateKey", "*"),
		allow("kms:*", "*", when("StringEquals", "kms:tag/team", "pay")))
	check := func(write string, more ...string) params {
		return with(params{
			protocol.ParamCheckedAction: write, protocol.ParamNewKey: "true", "KeyId": other,
			"Tags": `[{"TagKey":"team","TagValue":"pay"}]`,
		}, more...)
	}
	u.ok(t, "CheckPermissions", check("CreateAlias", "AliasName", "alias/new"))
	u.ok(t, "CheckPermissions", check("SetDeletionProtection", "EnableDeletionProtection", "true"))
	for _, p := range []params{
		check("CreateAlias", "AliasName", "alias/new", "Tags", "-"),
		check("UpdateAlias", "AliasName", "alias/other"),
		check("DeleteAlias", "AliasName", "alias/other"),
		check("UntagResources", "ResourceType", "key", "ResourceId.1", other, "TagKey.1", "team"),
	} {
		u.fails(t, protocol.CodeForbiddenNoPermission, "CheckPermissions", p)
	}

	// The error must be the same whether or not the key in KeyId exists.
	for _, id := range []string{other, "alias/other", "alias/absent"} {
		u.fails(t, protocol.CodeForbiddenKeyNotFound, "CheckPermissions", check("CreateKeyVersion", "KeyId", id))
	}
}

// Unlike AWS's, Alibaba Cloud's CancelKeyDeletion enables the key. If the key has an AWS policy, that action therefore
// needs kms:EnableKey too, and so must its dry run with CheckPermissions.
func TestCheckPermissionsOfACancellationThatEnablesTheKey(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	key := h.newKey(t)
	named := awsPrincipal("user/" + u.user)
	check := params{protocol.ParamCheckedAction: "CancelKeyDeletion", "KeyId": key}
	h.putAWSPolicy(t, key, allow("kms:CancelKeyDeletion", "*", named))
	u.failsSaying(t, protocol.CodeForbiddenNoPermission, "kms:EnableKey", "CheckPermissions", check)
	h.putAWSPolicy(t, key, allow("kms:CancelKeyDeletion kms:EnableKey", "*", named))
	u.ok(t, "CheckPermissions", check)
}

// A region rejects a write whose parameters, such as RegionId, address it to the partner region. The exception is a
// region that has declared its partner lost and taken over, which is not the case here. CheckPermissions, the dry run
// of a write, must return the same rejection.
func TestCheckPermissionsOfAWriteForThePartner(t *testing.T) {
	f := newFailoverFixture(t)
	check := params{protocol.ParamCheckedAction: "CreateKey"}
	f.partner.ok(t, "CheckPermissions", check)
	for _, param := range []string{protocol.ParamRegionID, protocol.ParamFailoverFrom} {
		f.partner.failsSaying(t, protocol.CodeInvalidParameter, "has not taken over", "CheckPermissions",
			with(check, param, regionA))
	}
}
