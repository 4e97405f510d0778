package api

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
)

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
			u.may(t, allow("*", "*"))
			wantSameDenial()
			permitted = h
		} else {
			for _, g := range grantsFor(t, h, a, p) {
				u.may(t, strings.Replace(allow(g.action, "*"), `"Action"`, `"NotAction"`, 1),
					strings.Replace(allow(g.action, g.resource), `"Resource"`, `"NotResource"`, 1))
				wantSameDenial()
			}
			u.may(t, allow("* meridian:* "+a.Permissions[0].Action, "*"))
		}
		if a.Name == "ExportUser" { // its fixture has no pinned transport key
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

func TestCheckPermissionsOfARename(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	u.may(t, allow("ram:UpdateUser", "acs:ram:*:*:user/"+u.user))
	check := u.named(protocol.ParamCheckedAction, "UpdateUser")
	u.ok(t, "CheckPermissions", check)
	u.fails(t, protocol.CodeNoPermission, "CheckPermissions", with(check, "NewUserName", "other"))
}
