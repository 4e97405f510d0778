package api

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// A node without a read lease may have outdated user records, so it returns 503 instead of a denial. Only root's access
// key can be checked without a lease, because it is in the node's configuration.
func TestUsersAreRejectedOnlyUnderALease(t *testing.T) {
	h := newHarness(t, Limits{})
	known, inactive := h.newUser(t), h.newUser(t)
	h.ok(t, "UpdateAccessKey", inactive.named("Status", "Inactive"))
	wrongSecret, unknown, wrongRoot := *known, *known, *h
	wrongSecret.secret, wrongRoot.secret = inactive.secret, inactive.secret
	unknown.accessKey, _ = access.NewAccessKey()
	// While the node has a read lease, each of these callers gets its own error code. Without a lease, each gets a 503.
	for code, u := range map[string]*harness{
		forbidden:                               known,
		protocol.CodeForbiddenAccessKey:         inactive,
		protocol.CodeSignatureDoesNotMatch:      &wrongSecret,
		protocol.CodeInvalidAccessKeyIdNotFound: &unknown,
	} {
		u.fails(t, code, "GetRandomPassword", nil)
		h.noLease = true
		steps := h.stepsOf(func() { u.fails(t, protocol.CodeServiceUnavailableTemporary, "GetRandomPassword", nil) })
		h.noLease = false
		if slices.Contains(steps, heldRead) != (u == known) {
			t.Errorf("in place of %s, the call took the steps %q; want only an authenticated call to wait for the lease", code, steps)
		}
	}
	// Without a read lease, the node still authenticates the root user, and serves it if the action reads no state.
	h.noLease = true
	for _, action := range []string{"GetCallerIdentity", "DescribeRegions"} {
		known.fails(t, protocol.CodeServiceUnavailableTemporary, action, nil)
		h.ok(t, action, nil)
	}
	h.fails(t, protocol.CodeServiceUnavailableTemporary, "ListUsers", nil)
	steps := h.stepsOf(func() { wrongRoot.fails(t, protocol.CodeSignatureDoesNotMatch, "ListKeys", nil) })
	if steps != nil {
		t.Errorf("checking the root key's signature took the steps %q; want none", steps)
	}
}

// A node that has fallen behind must neither accept a deactivated access key, nor reject a new or reactivated one.
func TestNoActionIsAuthenticatedFromStaleState(t *testing.T) {
	h := newHarness(t, Limits{})
	deactivated := h.newUser(t, allow("*", "*"))
	reactivated := h.newUser(t)
	withNewKey := h.newUser(t)
	requests := map[string]params{}
	for _, a := range allActions() {
		requests[a.Name] = fixtureOf(t, h, &a)
	}
	h.ok(t, "RestrictUser", reactivated.named("Status", "Inactive"))
	h.fallBehind(t) // Stale reads do not see the following changes.
	h.ok(t, "UpdateAccessKey", deactivated.named("Status", "Inactive"))
	h.ok(t, "RestrictUser", reactivated.named("Status", "Active"))
	for action, p := range requests {
		deactivated.fails(t, protocol.CodeForbiddenAccessKey, action, p)
	}
	reactivated.ok(t, "GetCallerIdentity", nil)
	withNewKey.newAccessKey(t).ok(t, "GetCallerIdentity", nil)
}

// If a node's view of the state was stale, the node runs a read a second time. Only that second run may decide whether
// the caller has access. The hook h.again forces a second run, and changes the user's policy in between. If only the
// first run was denied, the call must succeed, and ExplainRefusal must find no denial for it.
func TestRepeatedReadIsAuthorizedOnItsLastView(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("kms:*", "*"))
	p := params{"KeyId": h.newKey(t), "Plaintext": "AA=="}
	for _, action := range []string{"Encrypt", "DescribeKey", "EnableKey", "ListKeys"} {
		h.again = func() { h.again = nil; u.may(t, deny("kms:*", "*")) }
		u.fails(t, forbidden, action, p)
		h.again = func() { h.again = nil; u.may(t, allow("kms:*", "*")) }
		h.fails(t, protocol.CodeForbiddenResourceNotFound, "ExplainRefusal", params{"Request": u.ok(t, action, p).text("RequestId")})
	}
}

// withConflict runs the function f, which makes a write as the user. It calls the function change once, after the
// user's first command is authorized and before that command is applied. It returns how many commands the user
// proposed.
func (h *harness) withConflict(change, f func()) (commands int) {
	h.proposing = func(c *storepb.Command) {
		if c.GetGrounds().GetAccessKeyId() == h.accessKey {
			commands++
			if commands == 1 {
				change()
			}
		}
	}
	defer func() { h.proposing = nil }()
	f()
	return commands
}

// Something changes after a user's DisableKey is authorized, and before it is applied. If the change concerns that user
// or key, the write is authorized again, and then either denied or proposed a second time.
func TestWriteIsAuthorizedAgainOnlyAfterARelevantChange(t *testing.T) {
	h := newHarness(t, Limits{})
	other, otherKey := h.newUser(t, allow("kms:*", "*")), h.newKey(t)
	var u *harness
	var key string
	calling := func(action string, more ...string) func() {
		return func() { h.ok(t, action, with(u.named("KeyId", key), more...)) }
	}
	for name, tt := range map[string]struct {
		change   func()
		code     string // of DisableKey; empty for success
		commands int    // how often DisableKey is proposed
	}{
		"another user's policy":  {func() { other.may(t, deny("*", "*")) }, "", 1},
		"another user":           {calling("RestrictUser", "UserName", other.user, "Status", "Inactive"), "", 1},
		"another key's policy":   {func() { h.setKeyPolicy(t, otherKey, deny("*", "*", whom("*"))) }, "", 1},
		"another access key":     {calling("CreateAccessKey"), "", 1},
		"a wider policy":         {func() { u.may(t, allow("*", "*")) }, "", 2},
		"a new name":             {calling("UpdateUser", "NewUserName", "renamed"), "", 2},
		"a narrower policy":      {func() { u.may(t, allow("kms:Encrypt", "*")) }, forbidden, 1},
		"no policy":              {calling("DetachPolicyFromUser"), forbidden, 1},
		"the key's policy":       {func() { h.setKeyPolicy(t, key, deny("*", "*", whom("*"))) }, forbidden, 1},
		"the key's tags":         {calling("TagResource", "Tags", `[{"TagKey":"team","TagValue":"red"}]`), forbidden, 1},
		"a deactivated user":     {calling("RestrictUser", "Status", "Inactive"), protocol.CodeForbiddenAccessKey, 1},
		"an inactive access key": {calling("UpdateAccessKey", "Status", "Inactive"), protocol.CodeForbiddenAccessKey, 1},
		"no access key":          {calling("DeleteAccessKey"), protocol.CodeInvalidAccessKeyIdNotFound, 1},
	} {
		u = h.newUser(t, allow("kms:*", "*", when("StringNotEquals", "kms:tag/team", "red")))
		key = h.newKey(t)
		var r reply
		commands := u.withConflict(tt.change, func() { r = u.call(t, "DisableKey", params{"KeyId": key}) })
		if r.code != tt.code || commands != tt.commands {
			t.Errorf("%s: got %s after %d commands; want the code %q after %d", name, r.raw, commands, tt.code, tt.commands)
		}
		if state := h.key(t, key).State.String(); (state == "Disabled") != (tt.code == "") {
			t.Errorf("%s: the key is %s; want it disabled only if the call succeeded", name, state)
		}
	}
}

// Each write action must be denied if its user loses the permission after the write is authorized, and before it is
// applied. The denial must not use up the request's signature nonce, so the same request succeeds on another node once
// the permission is back.
func TestEveryWriteIsAuthorizedAgainAfterAPolicyChange(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("*", "*"))
	// A node makes only one change to users at a time. So the policy change that interrupts the write has to go through
	// another node.
	managed, second := u.onNewNode(t), u.onNewNode(t)
	eachAction(t, func(t *testing.T, a *actions.Action) {
		if a.Kind != protocol.KindWrite || forRootAlone(a) {
			return
		}
		request := u.request(requestStyles[1], a.Name, fixtureOf(t, h, a))
		again := cloneRequest(t, request)
		var r reply
		u.withConflict(func() { managed.may(t, deny("*", "*")) }, func() { r = u.send(t, u.server, requestStyles[1], request) })
		if r.code != deniedCode(a) {
			t.Errorf("after the permission was removed: got %s; want %s", r.raw, deniedCode(a))
		}
		renew := func() { managed.may(t, allow("*", "*")) }
		renew()
		commands := u.withConflict(renew, func() { r = u.send(t, second.server, requestStyles[1], again) })
		if r.code != "" || commands != 2 {
			t.Errorf("after the permission was restored: got %s after %d commands; want success after 2", r.raw, commands)
		}
	})
}

// ImportKeyMaterial with PKCS #1 v1.5 marks its token as used before it stores the material. The hook h.checking
// replaces the user's policy between those steps, so the import is authorized again. If the new policy denies the
// import, it must fail. If it allows the import, it must succeed although the token is already marked as used.
func TestImportIsAuthorizedAgainAfterItsTokenIsUsedUp(t *testing.T) {
	h := newHarness(t, Limits{})
	u, key := h.newUser(t, allow("*", "*")), h.keyIn(t, "PendingImport")
	for _, tt := range []struct{ statement, code, state string }{
		{deny("*", "*"), forbidden, "PendingImport"}, {allow("*", "*"), "", "Enabled"},
	} {
		u.may(t, allow("*", "*"))
		p := h.importParams(t, key, "RSAES_PKCS1_V1_5", testMaterial)
		h.checking = func() { h.checking = nil; u.may(t, tt.statement) }
		u.fails(t, tt.code, "ImportKeyMaterial", p)
		if got := h.key(t, key).State.String(); got != tt.state {
			t.Errorf("the key is %s, want %s", got, tt.state)
		}
	}
}

// After a user's UpdateAlias or DeleteAlias is authorized, and before it is applied, root points the alias at a key
// that the user is denied. The user's write must then be denied too.
func TestWriteIsDeniedIfItsAliasMovesToAForbiddenKey(t *testing.T) {
	h := newHarness(t, Limits{})
	forbiddenKey := h.newKey(t)
	u := h.newUser(t, allow("kms:*", "*"), deny("kms:*", kmsARN+"key/"+forbiddenKey))
	for _, action := range []string{"UpdateAlias", "DeleteAlias"} {
		p := aliasFixture(true, true)(t, h)
		u.withConflict(func() { h.ok(t, "UpdateAlias", with(p, "KeyId", forbiddenKey)) }, func() { u.fails(t, forbidden, action, p) })
	}
}

// If the state that authorized a write changes before the write is applied, the store returns the code OVERTAKEN, and
// the server retries the write. If that happens on every attempt, the caller must get a throttling error.
func TestWriteThatAlwaysConflictsIsThrottled(t *testing.T) {
	h := newHarness(t, Limits{})
	u, key := h.newUser(t, allow("kms:*", "*")), h.newKey(t)
	h.proposed = func() *storepb.Result {
		h.clock.advance(time.Second)
		return &storepb.Result{Code: storepb.Code_OVERTAKEN}
	}
	u.fails(t, protocol.CodeRejectedThrottling, "DisableKey", params{"KeyId": key})
}

// A user's permissions, and the deactivation of its access key, take effect on every node. A node without a quorum
// serves only the root user.
func TestUsersOnThreeNodes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := realRegion(t, 3)
		h.server = servers[0]
		u := h.newUser(t, allow("meridian:DescribeCluster meridian:DescribeKeyring meridian:SaveBackup", "*"))
		wantCode := func(code string, s *Server, action string) {
			t.Helper()
			if r := u.send(t, s, requestStyles[0], u.request(requestStyles[0], action, nil)); r.code != code {
				t.Errorf("%s: %.200q, want code %q", action, r.raw, code)
			}
		}
		// The user is created through the first node, and its policy applies on the others.
		for _, action := range needNodes {
			wantCode("", servers[1], action)
		}
		for _, s := range servers {
			wantCode(forbidden, s, "ListKeys")
		}
		h.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
		for _, s := range servers {
			wantCode(protocol.CodeForbiddenAccessKey, s, "GetCallerIdentity")
		}
		// Once the remaining node has lost its lease, it can no longer tell whether the access key is inactive.
		region.Kill(1)
		region.Kill(2)
		end := time.Now().Add(time.Minute)
		for u.call(t, "GetCallerIdentity", nil).status != http.StatusServiceUnavailable {
			if time.Now().After(end) {
				t.Fatal("a node without a quorum still rejects the user from its local state; want status 503")
			}
			time.Sleep(10 * time.Millisecond)
		}
		h.ok(t, "GetCallerIdentity", nil)
	})
}
