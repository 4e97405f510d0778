package api

import (
	"bytes"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/policycatalog"
	"meridian/cluster/api/protocol"
	"meridian/cluster/api/wire"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

func eachRAMAction(t *testing.T, f func(t *testing.T, a *actions.Action)) {
	for _, a := range allActions() {
		if a.Version == protocol.RAMVersion || a.Version == protocol.STSVersion {
			t.Run(a.Name, func(t *testing.T) { f(t, &a) })
		}
	}
}

// Answers have the members of the tables, which package actions compares with the documents.
func TestShapeOfRAM(t *testing.T) {
	h := newHarness(t, Limits{})
	h.allowUsers(t)
	eachRAMAction(t, func(t *testing.T, a *actions.Action) {
		for _, w := range []requestStyle{{method: "POST", v3: true}, {method: "GET", xml: true}} {
			r := h.callWithStyle(t, w, a.Name, fixtureOf(t, h, a))
			if r.code != alwaysRejected[a.Name] || r.code == "" && w.xml && !strings.HasSuffix(r.raw, "</"+nameOf(a.Name)+"Response>") {
				t.Fatalf("%s returned %s; want the code %q, and in XML the action's response element",
					a.Name, r.raw, alwaysRejected[a.Name])
			} else if r.code != "" {
				continue
			}
			listed := []string{"RequestId"}
			for _, m := range a.ResponseFields {
				listed = append(listed, m.Path)
				values := fieldsAt(r.body, strings.Split(m.Path, "."))
				isOptional := strings.HasSuffix(m.Path, "[]") || m.Path == "Marker" || strings.Contains(m.Path, "Pairing.") ||
					strings.HasPrefix(m.Note, "only ")
				if len(values) == 0 && !isOptional {
					t.Errorf("no %s in %s", m.Path, r.raw)
				}
				for _, v := range values {
					if v != "" || !strings.Contains(m.Note, "empty") {
						checkField(t, m.Path, m.Type, v, w.xml)
					}
				}
			}
			for _, path := range fieldsOf("", r.body) {
				if !slices.Contains(listed, path) {
					t.Errorf("undocumented member %s in %s", path, r.raw)
				}
			}
		}
	})
}

// Each code that one parameter brings about, in each action that lists it. TestMain sees to it that none is left out.
func TestCodesOfRAMParameters(t *testing.T) {
	h := newHarness(t, Limits{})
	h.allowUsers(t)
	causes := map[string][]string{
		protocol.CodeEntityNotExistUser:                      {"UserName", "absent"},
		protocol.CodeEntityNotExistUserAccessKey:             {"UserAccessKeyId", h.newUser(t).accessKey},
		protocol.CodeEntityNotExistPolicy:                    {"PolicyName", "AdministratorAccess"}, // is no custom one
		protocol.CodeEntityNotExistPolicyVersion:             {"VersionId", "v3"},
		protocol.CodeEntityNotExistUserPolicy:                {"PolicyName", "AdministratorAccess", "PolicyType", "System"},
		protocol.CodeEntityAlreadyExistsPolicy:               {"PolicyName", "AdministratorAccess"},
		protocol.CodeDeleteConflictPolicyVersionDefault:      {"VersionId", "v2"},
		protocol.CodeMalformedPolicyDocument:                 {"PolicyDocument", document(allow("*", "*", when("StringEquals", "kms:Colour", "red")))},
		protocol.CodeInvalidParameter:                        {"Status", "active"},
		protocol.CodeInvalidParameterPolicyType:              {"PolicyType", "custom"},
		protocol.CodeInvalidParameterUserNameInvalidChars:    {"UserName", "a*b"},
		protocol.CodeInvalidParameterUserNameLength:          {"UserName", strings.Repeat("x", 65)},
		protocol.CodeInvalidParameterNewUserNameInvalidChars: {"NewUserName", "a/b"},
		protocol.CodeInvalidParameterNewUserNameLength:       {"NewUserName", strings.Repeat("x", 65)},
		protocol.CodeInvalidParameterPolicyNameInvalidChars:  {"PolicyName", "a_b"},
		protocol.CodeInvalidParameterPolicyNameLength:        {"PolicyName", strings.Repeat("x", 129)},
		protocol.CodeInvalidParameterDescriptionLength:       {"Description", strings.Repeat("é", 1025)},
		protocol.CodeInvalidParameterPolicyDocumentLength:    {"PolicyDocument", documentOf(6145)},
	}
	eachRAMAction(t, func(t *testing.T, a *actions.Action) {
		p := fixtureOf(t, h, a)
		before := h.Applied()
		for _, code := range a.Errors {
			if causes[code] != nil {
				h.fails(t, code, a.Name, with(p, causes[code]...))
			}
		}
		for _, spec := range a.Params {
			if spec.Required || spec.Name == "UserName" { // the root is no user
				h.fails(t, protocol.CodeMissingParameter, a.Name, with(p, spec.Name, "-"))
			}
			if past := strings.Repeat("1", int(min(spec.Max, 2000))+1); spec.Type == actions.TypeString && spec.Max > 0 {
				if r := h.call(t, a.Name, with(p, spec.Name, past)); !strings.HasPrefix(r.code, protocol.CodeInvalidParameter) || !strings.Contains(r.message(), spec.Name) {
					t.Errorf("%s past its limit: %s", spec.Name, r.raw)
				}
			}
		}
		if h.Applied() != before {
			t.Error("a refusal has changed the state")
		}
	})
}

func documentOf(bytes int) string {
	text := document(allow("kms:*", "*"))
	return text + strings.Repeat(" ", bytes-len(text))
}

func TestUsersAndPoliciesGoInOrder(t *testing.T) {
	h := newHarness(t, Limits{})
	p := userFixture()(t, h)
	taken := h.newUser(t).user
	h.fails(t, protocol.CodeEntityAlreadyExistsUser, "CreateUser", p)
	h.fails(t, protocol.CodeEntityAlreadyExistsUser, "UpdateUser", with(p, "NewUserName", taken))
	h.fails(t, protocol.CodeEntityAlreadyExistsPolicy, "CreatePolicy", with(p, "PolicyDocument", documentOf(100)))
	h.fails(t, protocol.CodeEntityAlreadyExistsUserPolicy, "AttachPolicyToUser", p)
	h.fails(t, protocol.CodeDeleteConflictUserAccessKey, "DeleteUser", p)
	h.ok(t, "DeleteAccessKey", p)
	h.fails(t, protocol.CodeDeleteConflictUserPolicy, "DeleteUser", p)
	h.fails(t, protocol.CodeDeleteConflictPolicyUser, "DeletePolicy", p)
	h.ok(t, "DetachPolicyFromUser", p)
	h.fails(t, protocol.CodeDeleteConflictPolicyVersion, "DeletePolicy", p)
	h.ok(t, "DeletePolicy", with(p, "CascadingDelete", "true"))
	h.ok(t, "DeleteUser", p)
	h.fails(t, protocol.CodeEntityNotExistUser, "GetUser", p)
	h.fails(t, protocol.CodeEntityNotExistPolicy, "GetPolicy", p)
}

// pages returns the names of a list, page by page.
func (h *harness) pages(t *testing.T, action, inner string, p params) (all [][]string) {
	t.Helper()
	for more := true; more; {
		r := h.ok(t, action, p)
		all = append(all, r.list(strings.TrimPrefix(action, "List"), inner, inner+"Name"))
		more, p = r.body["IsTruncated"] == true, with(p, "Marker", r.text("Marker"))
	}
	return all
}

// fill applies a command for each of n names.
func (h *harness) fill(t testing.TB, n int64, command func(name string) *storepb.Command) {
	t.Helper()
	var commands []*storepb.Command
	for i := range n {
		commands = append(commands, command("filling-"+decimal(i)))
	}
	h.applyAll(t, commands)
}

func TestLimitsOfUsers(t *testing.T) {
	h := newHarness(t, Limits{})
	h.allowUsers(t)
	h.fill(t, 999, func(name string) *storepb.Command {
		return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: &storepb.SetUser{Name: name, User: &storepb.User{Id: name, Name: name}, Limit: 999}}}
	})
	longest, text := strings.Repeat("x", 64), strings.Repeat("é", 128)
	h.ok(t, "CreateUser", params{"UserName": longest, "DisplayName": text, "MobilePhone": text, "Email": text, "Comments": text})
	h.fails(t, protocol.CodeLimitExceededUser, "CreateUser", params{"UserName": "more"})
	r := h.ok(t, "UpdateUser", params{"UserName": longest, "NewUserName": strings.Repeat("y", 64), "NewComments": ""}) // needs no room
	if r.text("User.Email") != text || r.text("User.Comments") != "" {
		t.Errorf(`UpdateUser returned %s; want User.Email = %v and User.Comments = ""`, r.raw, text)
	}
	whole, paged := h.pages(t, "ListUsers", "User", params{"MaxItems": "1000"}), h.pages(t, "ListUsers", "User", nil)
	if len(whole) != 1 || len(whole[0]) != 1000 || len(paged) != 10 || !slices.Equal(slices.Concat(paged...), whole[0]) || !slices.IsSorted(whole[0]) {
		t.Errorf("%d users on %d pages, and %d pages of 100", len(whole[0]), len(whole), len(paged))
	}
	for _, items := range []string{"0", "1001"} {
		h.fails(t, protocol.CodeInvalidParameter, "ListUsers", params{"MaxItems": items})
	}
}

func TestLimitsOfPolicies(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	h.fill(t, 1499, func(name string) *storepb.Command {
		p := &storepb.NamedPolicy{Name: name, DefaultVersion: 1, LastVersion: 1, Versions: []*storepb.PolicyVersion{{Number: 1, Document: documentOf(100)}}}
		return &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: &storepb.SetNamedPolicy{Name: name, Policy: p, Limit: 1499}}}
	})
	p := u.named("PolicyName", strings.Repeat("x", 128), "Description", strings.Repeat("é", 1024), "PolicyDocument", documentOf(6144))
	h.ok(t, "CreatePolicy", p)
	h.fails(t, protocol.CodeLimitExceededPolicy, "CreatePolicy", with(p, "PolicyName", "more"))

	for range 4 {
		h.ok(t, "CreatePolicyVersion", p)
	}
	h.fails(t, protocol.CodeLimitExceededPolicyVersion, "CreatePolicyVersion", p)
	h.ok(t, "CreatePolicyVersion", with(p, "RotateStrategy", rotateOldest))
	if got := h.ok(t, "ListPolicyVersions", p).list("PolicyVersions", "PolicyVersion", "VersionId"); strings.Join(got, " ") != "v1 v3 v4 v5 v6" {
		t.Errorf("versions %v, want the default and the newest", got)
	}

	for i := range int64(10) {
		h.ok(t, "AttachPolicyToUser", with(p, "PolicyName", "filling-"+decimal(i)))
	}
	h.fails(t, protocol.CodeLimitExceededUserPolicy, "AttachPolicyToUser", p)
	h.ok(t, "AttachPolicyToUser", with(p, "PolicyName", "AdministratorAccess", "PolicyType", "System"))

	system := slices.Concat(h.pages(t, "ListPolicies", "Policy", params{"PolicyType": "System", "MaxItems": "2"})...)
	custom := slices.Concat(h.pages(t, "ListPolicies", "Policy", params{"PolicyType": "Custom", "MaxItems": "1000"})...)
	all := slices.Concat(h.pages(t, "ListPolicies", "Policy", params{"MaxItems": "500"})...)
	if len(system) != len(policycatalog.SystemPolicies) || len(custom) != 1500 || !slices.Equal(all, append(system, custom...)) {
		t.Errorf("%d system and %d custom policies, %d in all", len(system), len(custom), len(all))
	}
}

func TestAccessKeysThatEnd(t *testing.T) {
	const days90 = 90 * 24 * 3600
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("ram:CreateAccessKey", "*"))
	u.newAccessKey(t)
	h.fails(t, protocol.CodeLimitExceededUserAccessKey, "CreateAccessKey", u.named())
	for _, seconds := range []int64{0, days90 + 1} {
		h.fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", u.named("DurationSeconds", decimal(seconds)))
	}
	u.newAccessKey(t, "DurationSeconds", decimal(days90))
	job := u.newAccessKey(t, "DurationSeconds", "60")
	for _, outlasting := range []string{"", "61"} {
		job.fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", params{"UserName": h.newUser(t).user, "DurationSeconds": outlasting})
	}
	job.ok(t, "CreateAccessKey", params{"DurationSeconds": "60"})
	for range 200 - 3 {
		u.newAccessKey(t, "DurationSeconds", "1")
	}
	h.fails(t, protocol.CodeLimitExceededUserAccessKey, "CreateAccessKey", u.named("DurationSeconds", "1"))

	end := h.clock.now().Add(61 * time.Second) // the second in which it was made does not count
	h.clock.advance(61*time.Second - 1)
	job.ok(t, "GetCallerIdentity", nil)
	h.clock.advance(1)
	if r := job.fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil); !strings.Contains(r.message(), "expired at "+end.Format(wire.TimeLayout)) {
		t.Errorf("GetCallerIdentity returned %s; "+
			`want the message to contain "expired at "+end.Format(wire.TimeLayout)`, r.raw)
	}
	h.fails(t, protocol.CodeEntityNotExistUserAccessKey, "UpdateAccessKey", job.named("Status", "Active"))
	u.newAccessKey(t, "DurationSeconds", "1")
	if left := h.ok(t, "ListAccessKeys", u.named()).list("AccessKeys", "AccessKey", "AccessKeyId"); len(left) != 4 {
		t.Errorf("%d access keys are left, want 4", len(left))
	}
	job.fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "GetCallerIdentity", nil)
}

func TestAccessKeyForV3Only(t *testing.T) {
	u := newHarness(t, Limits{}).newUser(t).newAccessKey(t, "MinSignature", "v3")
	u.fails(t, protocol.CodeInvalidSignatureMethod, "GetCallerIdentity", nil)
	if r := u.callWithStyle(t, requestStyle{method: "POST", v3: true}, "GetCallerIdentity", nil); r.text("Arn") != principal+"user/"+u.user || r.text("IdentityType") != "RAMUser" {
		t.Errorf(`the response is %s; want Arn = %q and IdentityType = "RAMUser"`, r.raw, principal+"user/"+u.user)
	}
}

// Who may manage its own access keys and texts gets at no other user's, by no parameter.
func TestUsersManageThemselvesAlone(t *testing.T) {
	h := newHarness(t, Limits{})
	u, other := h.newUser(t), h.newUser(t)
	u.may(t, allow("ram:*", principal+"user/"+u.user+" acs:ram:*:system:policy/*"))
	u.ok(t, "CreateAccessKey", nil)
	if keys := u.ok(t, "ListAccessKeys", nil).list("AccessKeys", "AccessKey", "AccessKeyId"); len(keys) != 2 || keys[0] != u.accessKey {
		t.Errorf("its own access keys: %v; want len(keys) = 2 and keys[0] = %v", keys, u.accessKey)
	}
	u.fails(t, protocol.CodeEntityNotExistUserAccessKey, "DeleteAccessKey", params{"UserAccessKeyId": other.accessKey})
	for _, name := range []string{other.user, "absent"} {
		if r, _ := u.expectDenied(t, entry("UpdateUser"), u.named("NewUserName", name)); !strings.HasSuffix(r.message(), ramARN+"user/"+name+".") {
			t.Errorf("the response is %s; want the message to end with %q", r.raw, ramARN+"user/"+name+".")
		}
	}
	// The action has no PolicyType, and would change the custom policy.
	u.expectDenied(t, entry("CreatePolicyVersion"), u.named("PolicyType", "System", "PolicyDocument", documentOf(100), "SetAsDefault", "true"))
}

func TestSecretIsShownOnce(t *testing.T) {
	var kept bytes.Buffer // all that the node logs, proposes, remembers and answers later
	h := newHarness(t, Limits{}).onNewNode(t, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(&kept, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	h.proposing = func(c *storepb.Command) {
		data, err := proto.Marshal(c)
		if kept.Write(data); err != nil {
			t.Error(err)
		}
	}
	u := h.newUser(t)
	refusal := u.fails(t, forbidden, "ListKeys", nil)
	for _, action := range []string{"GetUser", "ListUsers", "ListAccessKeys", "GetAccessKeyLastUsed", "UpdateAccessKey", "ExplainRefusal"} {
		kept.WriteString(h.ok(t, action, u.named("Status", "Active", "Request", refusal.text("RequestId"))).raw)
	}
	state, err := os.ReadFile(h.path)
	if err != nil {
		t.Fatal(err)
	}
	for where, text := range map[string]string{"the state": string(state), "logs and answers": kept.String() + refusal.raw} {
		if !strings.Contains(text, u.accessKey) || strings.Contains(text, u.secret) || strings.Contains(text, b64(u.secret[:30])) {
			t.Errorf("%s must hold the access key's id, and not its secret", where)
		}
	}
	// Neither can hide the other.
	if _, err := access.NewRoot(testAccount, access.RootKey{ID: u.accessKey, Secret: []byte(testSecret)}); err == nil || !strings.Contains(err.Error(), "choose a different id for root") {
		t.Errorf("the root with a user's access key id: %v; "+
			`want an error that contains "choose a different id for root"`, err)
	}
}

func TestUsersNeedTheirFeatureLevel(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	before := h.Applied()
	for action, code := range map[string]string{
		"CreateUser": protocol.CodeUnsupportedOperation, "CreatePolicy": protocol.CodeUnsupportedOperation,
		"SetKeyPolicy": protocol.CodeMalformedPolicyDocument, "CreateKey": protocol.CodeInvalidParameter,
	} {
		p := with(newPolicyFixture(t, h), "UserName", "a", "KeyId", key, "Policy", document(deny("kms:*", "*", whom("*"))))
		if action == "SetKeyPolicy" {
			delete(p, "PolicyName")
		}
		if r := h.fails(t, code, action, p); !strings.Contains(r.message(), "feature level 6") {
			t.Errorf(`the response is %s; want the message to contain "feature level 6"`, r.raw)
		}
	}
	if users := h.ok(t, "ListUsers", nil).list("Users", "User", "UserName"); len(users) > 0 || h.Applied() != before {
		t.Errorf("users %v, %d writes; want users to be empty and h.Applied() = %v", users, h.Applied()-before, before)
	}
}
