package api

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/protocol"
	"meridian/cluster/clustertest"
	"meridian/store/storepb"
)

func TestRefusalsNeedALease(t *testing.T) {
	h := newHarness(t, Limits{})
	known, off := h.newUser(t), h.newUser(t)
	h.ok(t, "UpdateAccessKey", off.named("Status", "Inactive"))
	wrong, unknown, wrongRoot := *known, *known, *h
	wrong.secret, wrongRoot.secret = off.secret, off.secret
	unknown.accessKey, _ = access.NewAccessKey()
	for code, u := range map[string]*harness{
		forbidden: known, protocol.CodeForbiddenAccessKey: off, protocol.CodeSignatureDoesNotMatch: &wrong, protocol.CodeInvalidAccessKeyIdNotFound: &unknown,
	} {
		u.fails(t, code, "GetRandomPassword", nil)
		h.noLease = true
		steps := h.stepsOf(func() { u.fails(t, protocol.CodeServiceUnavailableTemporary, "GetRandomPassword", nil) })
		if h.noLease = false; slices.Contains(steps, heldRead) != (u == known) {
			t.Errorf("in place of %s: %q; only who is authenticated may be held", code, steps)
		}
	}
	h.noLease = true
	for _, action := range []string{"GetCallerIdentity", "DescribeRegions"} {
		known.fails(t, protocol.CodeServiceUnavailableTemporary, action, nil)
		h.ok(t, action, nil)
	}
	h.fails(t, protocol.CodeServiceUnavailableTemporary, "ListUsers", nil)
	if steps := h.stepsOf(func() { wrongRoot.fails(t, protocol.CodeSignatureDoesNotMatch, "ListKeys", nil) }); steps != nil {
		t.Errorf("the root is recognised by %q; want nil", steps)
	}
}

// What a node has without a lease decides nothing, in either direction.
func TestNoActionRestsOnAStaleIdentity(t *testing.T) {
	h := newHarness(t, Limits{})
	gone, back, later := h.newUser(t, allow("*", "*")), h.newUser(t), h.newUser(t)
	requests := map[string]params{}
	for _, a := range allActions() {
		requests[a.Name] = fixtureOf(t, h, &a)
	}
	h.ok(t, "RestrictUser", back.named("Status", "Inactive"))
	h.fallBehind(t)
	h.ok(t, "UpdateAccessKey", gone.named("Status", "Inactive"))
	h.ok(t, "RestrictUser", back.named("Status", "Active"))
	for action, p := range requests {
		gone.fails(t, protocol.CodeForbiddenAccessKey, action, p)
	}
	back.ok(t, "GetCallerIdentity", nil)
	later.newAccessKey(t).ok(t, "GetCallerIdentity", nil)
}

// A view may prove too old when the work is done: the next one is judged anew.
func TestOnlyTheLastViewCounts(t *testing.T) {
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

// withConflict runs f, and calls change after the user's first command is authorized but before it is applied. It
// returns how many commands the user proposed.
func (h *harness) withConflict(change, f func()) (commands int) {
	h.proposing = func(c *storepb.Command) {
		if c.GetGrounds().GetAccessKeyId() == h.accessKey {
			if commands++; commands == 1 {
				change()
			}
		}
	}
	defer func() { h.proposing = nil }()
	f()
	return commands
}

func TestWhatOvertakesAWrite(t *testing.T) {
	h := newHarness(t, Limits{})
	other, otherKey := h.newUser(t, allow("kms:*", "*")), h.newKey(t)
	var u *harness
	var key string
	does := func(action string, more ...string) func() {
		return func() { h.ok(t, action, with(u.named("KeyId", key), more...)) }
	}
	for name, tt := range map[string]struct {
		change   func()
		code     string
		commands int
	}{
		"another user's policy": {func() { other.may(t, deny("*", "*")) }, "", 1},
		"another user":          {does("RestrictUser", "UserName", other.user, "Status", "Inactive"), "", 1},
		"another key's policy":  {func() { h.setKeyPolicy(t, otherKey, deny("*", "*", whom("*"))) }, "", 1},
		"another access key":    {does("CreateAccessKey"), "", 1},
		"a wider policy":        {func() { u.may(t, allow("*", "*")) }, "", 2},
		"a new name":            {does("UpdateUser", "NewUserName", "renamed"), "", 2},
		"a narrower policy":     {func() { u.may(t, allow("kms:Encrypt", "*")) }, forbidden, 1},
		"no policy":             {does("DetachPolicyFromUser"), forbidden, 1},
		"the key's policy":      {func() { h.setKeyPolicy(t, key, deny("*", "*", whom("*"))) }, forbidden, 1},
		"the key's tags":        {does("TagResource", "Tags", `[{"TagKey":"team","TagValue":"red"}]`), forbidden, 1},
		"the user is off":       {does("RestrictUser", "Status", "Inactive"), protocol.CodeForbiddenAccessKey, 1},
		"the access key is off": {does("UpdateAccessKey", "Status", "Inactive"), protocol.CodeForbiddenAccessKey, 1},
		"no access key":         {does("DeleteAccessKey"), protocol.CodeInvalidAccessKeyIdNotFound, 1},
	} {
		u, key = h.newUser(t, allow("kms:*", "*", when("StringNotEquals", "kms:tag/team", "red"))), h.newKey(t)
		var r reply
		commands := u.withConflict(tt.change, func() { r = u.call(t, "DisableKey", params{"KeyId": key}) })
		if state := h.key(t, key).State.String(); r.code != tt.code || commands != tt.commands || (state == "Disabled") != (tt.code == "") {
			t.Errorf("%s: %s after %d commands, and the key is %s", name, r.raw, commands, state)
		}
	}
}

// Each write that a user can make is forbidden or done; and its nonce is used up only then.
func TestEveryWriteIsJudgedAgain(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("*", "*"))
	// A node makes one change to users after the other, so those that overtake come from another.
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
			t.Errorf("after its right was taken: %s", r.raw)
		}
		renew := func() { managed.may(t, allow("*", "*")) }
		renew()
		if commands := u.withConflict(renew, func() { r = u.send(t, second.server, requestStyles[1], again) }); r.code != "" || commands != 2 {
			t.Errorf("after its right was renewed: %s, by %d commands; want success and commands = 2", r.raw, commands)
		}
	})
}

// An import under PKCS #1 v1.5 has used its token up when it is overtaken.
func TestImportIsJudgedAgainWithoutItsToken(t *testing.T) {
	h := newHarness(t, Limits{})
	u, key := h.newUser(t, allow("*", "*")), h.keyIn(t, "PendingImport")
	for _, tt := range []struct{ statement, code, state string }{{deny("*", "*"), forbidden, "PendingImport"}, {allow("*", "*"), "", "Enabled"}} {
		u.may(t, allow("*", "*"))
		p := h.importParams(t, key, "RSAES_PKCS1_V1_5", testMaterial)
		h.checking = func() { h.checking = nil; u.may(t, tt.statement) }
		if u.fails(t, tt.code, "ImportKeyMaterial", p); h.key(t, key).State.String() != tt.state {
			t.Errorf("the key is not %s", tt.state)
		}
	}
}

func TestAliasThatMovesIsJudgedAgain(t *testing.T) {
	h := newHarness(t, Limits{})
	theirs := h.newKey(t)
	u := h.newUser(t, allow("kms:*", "*"), deny("kms:*", kmsARN+"key/"+theirs))
	for _, action := range []string{"UpdateAlias", "DeleteAlias"} {
		p := aliasFixture(true, true)(t, h)
		u.withConflict(func() { h.ok(t, "UpdateAlias", with(p, "KeyId", theirs)) }, func() { u.fails(t, forbidden, action, p) })
	}
}

func TestWriteThatIsAlwaysOvertakenEnds(t *testing.T) {
	h := newHarness(t, Limits{})
	u, key := h.newUser(t, allow("kms:*", "*")), h.newKey(t)
	h.proposed = func() *storepb.Result {
		h.clock.advance(time.Second)
		return &storepb.Result{Code: storepb.Code_OVERTAKEN}
	}
	u.fails(t, protocol.CodeRejectedThrottling, "DisableKey", params{"KeyId": key})
}

func TestUsersOnThreeNodes(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := realRegion(t, 3)
		h.server = servers[0]
		u := h.newUser(t, allow("meridian:DescribeCluster meridian:DescribeKeyring meridian:SaveBackup", "*"))
		answers := func(code string, s *Server, action string) {
			t.Helper()
			if r := u.send(t, s, requestStyles[0], u.request(requestStyles[0], action, nil)); r.code != code {
				t.Errorf("%s: %.200q, want code %q", action, r.raw, code)
			}
		}
		for _, action := range needNodes {
			answers("", servers[1], action)
		}
		for _, s := range servers {
			answers(forbidden, s, "ListKeys")
		}
		h.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
		for _, s := range servers {
			answers(protocol.CodeForbiddenAccessKey, s, "GetCallerIdentity")
		}
		region.Kill(1)
		region.Kill(2)
		for end := time.Now().Add(time.Minute); u.call(t, "GetCallerIdentity", nil).status != http.StatusServiceUnavailable; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("a node without a majority goes on refusing by what it has")
			}
		}
		h.ok(t, "GetCallerIdentity", nil)
	})
}
