package users_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// A node without a read lease may have outdated user records, so it returns 503 instead of a denial. Only root's access
// key can be checked without a lease, because it is in the node's configuration.
func TestUsersAreRejectedOnlyUnderALease(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	known, inactive := h.NewUser(t), h.NewUser(t)
	h.OK(t, "UpdateAccessKey", inactive.Named("Status", "Inactive"))
	wrongSecret, unknown, wrongRoot := *known, *known, *h
	wrongSecret.Secret, wrongRoot.Secret = inactive.Secret, inactive.Secret
	unknown.AccessKey, _ = access.NewAccessKey()
	// While the node has a read lease, each of these callers gets its own error code. Without a lease, each gets a 503.
	for code, u := range map[string]*apitest.Harness{
		apitest.Forbidden:                       known,
		protocol.CodeForbiddenAccessKey:         inactive,
		protocol.CodeSignatureDoesNotMatch:      &wrongSecret,
		protocol.CodeInvalidAccessKeyIdNotFound: &unknown,
	} {
		u.Fails(t, code, "GetRandomPassword", nil)
		h.NoLease = true
		steps := h.StepsOf(func() { u.Fails(t, protocol.CodeServiceUnavailableTemporary, "GetRandomPassword", nil) })
		h.NoLease = false
		if slices.Contains(steps, apitest.HeldRead) != (u == known) {
			t.Errorf("in place of %s, the call took the steps %q; want only an authenticated call to wait for the lease", code, steps)
		}
	}
	// Without a read lease, the node still authenticates the root user, and serves it if the action reads no state.
	h.NoLease = true
	for _, action := range []string{"GetCallerIdentity", "DescribeRegions"} {
		known.Fails(t, protocol.CodeServiceUnavailableTemporary, action, nil)
		h.OK(t, action, nil)
	}
	h.Fails(t, protocol.CodeServiceUnavailableTemporary, "ListUsers", nil)
	steps := h.StepsOf(func() { wrongRoot.Fails(t, protocol.CodeSignatureDoesNotMatch, "ListKeys", nil) })
	if steps != nil {
		t.Errorf("checking the root key's signature took the steps %q; want none", steps)
	}
}

// A node that has fallen behind must neither accept a deactivated access key, nor reject a new or reactivated one.
func TestNoActionIsAuthenticatedFromStaleState(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	deactivated := h.NewUser(t, apitest.Allow("*", "*"))
	reactivated := h.NewUser(t)
	withNewKey := h.NewUser(t)
	requests := map[string]params{}
	for _, a := range apitest.AllActions() {
		requests[a.Name] = apitest.FixtureOf(t, h, &a)
	}
	h.OK(t, "RestrictUser", reactivated.Named("Status", "Inactive"))
	h.FallBehind(t) // Stale reads do not see the following changes.
	h.OK(t, "UpdateAccessKey", deactivated.Named("Status", "Inactive"))
	h.OK(t, "RestrictUser", reactivated.Named("Status", "Active"))
	for action, p := range requests {
		deactivated.Fails(t, protocol.CodeForbiddenAccessKey, action, p)
	}
	reactivated.OK(t, "GetCallerIdentity", nil)
	withNewKey.NewAccessKey(t).OK(t, "GetCallerIdentity", nil)
}

// If a node's view of the state was stale, the node runs a read a second time. Only that second run may decide whether
// the caller has access. The hook h.again forces a second run, and changes the user's policy in between. If only the
// first run was denied, the call must succeed, and ExplainRefusal must find no denial for it.
func TestRepeatedReadIsAuthorizedOnItsLastView(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("kms:*", "*"))
	p := params{"KeyId": h.NewKey(t), "Plaintext": "AA=="}
	for _, action := range []string{"Encrypt", "DescribeKey", "EnableKey", "ListKeys"} {
		h.Again = func() { h.Again = nil; u.May(t, apitest.Deny("kms:*", "*")) }
		u.Fails(t, apitest.Forbidden, action, p)
		h.Again = func() { h.Again = nil; u.May(t, apitest.Allow("kms:*", "*")) }
		h.Fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal",
			params{"Request": u.OK(t, action, p).Text("RequestId")})
	}
}

// withConflict runs the function f, which makes a write as the user. It calls the function change once, after the
// user's first command is authorized and before that command is applied. It returns how many commands the user
// proposed.
func withConflict(h *apitest.Harness, change, f func()) (commands int) {
	h.Proposing = func(c *storepb.Command) {
		if c.GetGrounds().GetAccessKeyId() == h.AccessKey {
			commands++
			if commands == 1 {
				change()
			}
		}
	}
	defer func() { h.Proposing = nil }()
	f()
	return commands
}

// Something changes after a user's DisableKey is authorized, and before it is applied. If the change concerns that user
// or key, the write is authorized again, and then either denied or proposed a second time.
func TestWriteIsAuthorizedAgainOnlyAfterARelevantChange(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	other, otherKey := h.NewUser(t, apitest.Allow("kms:*", "*")), h.NewKey(t)
	var u *apitest.Harness
	var key string
	calling := func(action string, more ...string) func() {
		return func() { h.OK(t, action, apitest.With(u.Named("KeyId", key), more...)) }
	}
	for name, tt := range map[string]struct {
		change   func()
		code     string // of DisableKey; empty for success
		commands int    // how often DisableKey is proposed
	}{
		"another user's policy": {func() { other.May(t, apitest.Deny("*", "*")) }, "", 1},
		"another user":          {calling("RestrictUser", "UserName", other.User, "Status", "Inactive"), "", 1},
		"another key's policy": {func() { h.SetKeyPolicy(t, otherKey, apitest.Deny("*", "*", apitest.Whom("*"))) },
			"", 1},
		"another access key": {calling("CreateAccessKey"), "", 1},
		"a wider policy":     {func() { u.May(t, apitest.Allow("*", "*")) }, "", 2},
		"a new name":         {calling("UpdateUser", "NewUserName", "renamed"), "", 2},
		"a narrower policy":  {func() { u.May(t, apitest.Allow("kms:Encrypt", "*")) }, apitest.Forbidden, 1},
		"no policy":          {calling("DetachPolicyFromUser"), apitest.Forbidden, 1},
		"the key's policy": {func() { h.SetKeyPolicy(t, key, apitest.Deny("*", "*", apitest.Whom("*"))) },
			apitest.Forbidden, 1},
		"the key's tags": {calling("TagResource", "Tags", `[{"TagKey":"team","TagValue":"red"}]`),
			apitest.Forbidden, 1},
		"a deactivated user":     {calling("RestrictUser", "Status", "Inactive"), protocol.CodeForbiddenAccessKey, 1},
		"an inactive access key": {calling("UpdateAccessKey", "Status", "Inactive"), protocol.CodeForbiddenAccessKey, 1},
		"no access key":          {calling("DeleteAccessKey"), protocol.CodeInvalidAccessKeyIdNotFound, 1},
	} {
		u = h.NewUser(t, apitest.Allow("kms:*", "*", apitest.When("StringNotEquals", "kms:tag/team", "red")))
		key = h.NewKey(t)
		var r apitest.Reply
		commands := withConflict(u, tt.change, func() { r = u.Call(t, "DisableKey", params{"KeyId": key}) })
		if r.Code != tt.code || commands != tt.commands {
			t.Errorf("%s: got %s after %d commands; want the code %q after %d", name, r.Raw, commands, tt.code, tt.commands)
		}
		if state := h.Key(t, key).State.String(); (state == "Disabled") != (tt.code == "") {
			t.Errorf("%s: the key is %s; want it disabled only if the call succeeded", name, state)
		}
	}
}

// Each write action must be denied if its user loses the permission after the write is authorized, and before it is
// applied. The denial must not use up the request's signature nonce, so the same request succeeds on another node once
// the permission is back.
func TestEveryWriteIsAuthorizedAgainAfterAPolicyChange(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("*", "*"))
	// A node makes only one change to users at a time. So the policy change that interrupts the write has to go through
	// another node.
	managed, second := u.OnNewNode(t), u.OnNewNode(t)
	eachAction(t, func(t *testing.T, a *actions.Action) {
		if a.Kind != protocol.KindWrite || apitest.ForRootAlone(a) {
			return
		}
		request := u.Request(apitest.RequestStyles[1], a.Name, apitest.FixtureOf(t, h, a))
		again := apitest.CloneRequest(t, request)
		var r apitest.Reply
		withConflict(u, func() { managed.May(t, apitest.Deny("*", "*")) },
			func() { r = u.Serve(t, u.Server, apitest.RequestStyles[1], request) })
		if r.Code != deniedCode(a) {
			t.Errorf("after the permission was removed: got %s; want %s", r.Raw, deniedCode(a))
		}
		renew := func() { managed.May(t, apitest.Allow("*", "*")) }
		renew()
		commands := withConflict(u, renew, func() { r = u.Serve(t, second.Server, apitest.RequestStyles[1], again) })
		if r.Code != "" || commands != 2 {
			t.Errorf("after the permission was restored: got %s after %d commands; want success after 2", r.Raw, commands)
		}
	})
}

// ImportKeyMaterial with PKCS #1 v1.5 marks its token as used before it stores the material. The hook h.checking
// replaces the user's policy between those steps, so the import is authorized again. If the new policy denies the
// import, it must fail. If it allows the import, it must succeed although the token is already marked as used.
func TestImportIsAuthorizedAgainAfterItsTokenIsUsedUp(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u, key := h.NewUser(t, apitest.Allow("*", "*")), h.KeyIn(t, "PendingImport")
	for _, tt := range []struct{ statement, code, state string }{
		{apitest.Deny("*", "*"), apitest.Forbidden, "PendingImport"}, {apitest.Allow("*", "*"), "", "Enabled"},
	} {
		u.May(t, apitest.Allow("*", "*"))
		p := h.ImportParams(t, key, "RSAES_PKCS1_V1_5", apitest.Material)
		h.Checking = func() { h.Checking = nil; u.May(t, tt.statement) }
		u.Fails(t, tt.code, "ImportKeyMaterial", p)
		if got := h.Key(t, key).State.String(); got != tt.state {
			t.Errorf("the key is %s, want %s", got, tt.state)
		}
	}
}

// After a user's UpdateAlias or DeleteAlias is authorized, and before it is applied, root points the alias at a key
// that the user is denied. The user's write must then be denied too.
func TestWriteIsDeniedIfItsAliasMovesToAForbiddenKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	forbiddenKey := h.NewKey(t)
	u := h.NewUser(t, apitest.Allow("kms:*", "*"), apitest.Deny("kms:*", apitest.KMSARN+"key/"+forbiddenKey))
	for _, action := range []string{"UpdateAlias", "DeleteAlias"} {
		p := apitest.AliasFixture(true, true)(t, h)
		withConflict(u, func() { h.OK(t, "UpdateAlias", apitest.With(p, "KeyId", forbiddenKey)) },
			func() { u.Fails(t, apitest.Forbidden, action, p) })
	}
}

// If the state that authorized a write changes before the write is applied, the store returns the code OVERTAKEN, and
// the server retries the write. If that happens on every attempt, the caller must get a throttling error.
func TestWriteThatAlwaysConflictsIsThrottled(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u, key := h.NewUser(t, apitest.Allow("kms:*", "*")), h.NewKey(t)
	h.Proposed = func() *storepb.Result {
		h.Clock.Advance(time.Second)
		return &storepb.Result{Code: storepb.Code_OVERTAKEN}
	}
	u.Fails(t, protocol.CodeRejectedThrottling, "DisableKey", params{"KeyId": key})
}

// A user's permissions, and the deactivation of its access key, take effect on every node. A node without a quorum
// serves only the root user.
func TestUsersOnThreeNodes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := apitest.RealRegion(t, 3)
		h.Server = servers[0]
		u := h.NewUser(t, apitest.Allow("meridian:DescribeCluster meridian:DescribeKeyring meridian:SaveBackup", "*"))
		wantCode := func(code string, s *api.Server, action string) {
			t.Helper()
			if r := u.Serve(t, s, apitest.RequestStyles[0],
				u.Request(apitest.RequestStyles[0], action, nil)); r.Code != code {
				t.Errorf("%s: %.200q, want code %q", action, r.Raw, code)
			}
		}
		// The user is created through the first node, and its policy applies on the others.
		for _, action := range needNodes {
			wantCode("", servers[1], action)
		}
		for _, s := range servers {
			wantCode(apitest.Forbidden, s, "ListKeys")
		}
		h.OK(t, "UpdateAccessKey", u.Named("Status", "Inactive"))
		for _, s := range servers {
			wantCode(protocol.CodeForbiddenAccessKey, s, "GetCallerIdentity")
		}
		// Once the remaining node has lost its lease, it can no longer tell whether the access key is inactive.
		region.Kill(1)
		region.Kill(2)
		end := time.Now().Add(time.Minute)
		for u.Call(t, "GetCallerIdentity", nil).Status != http.StatusServiceUnavailable {
			if time.Now().After(end) {
				t.Fatal("a node without a quorum still rejects the user from its local state; want status 503")
			}
			time.Sleep(10 * time.Millisecond)
		}
		h.OK(t, "GetCallerIdentity", nil)
	})
}
