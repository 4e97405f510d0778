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
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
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

// Each response of RAM and STS has exactly the fields that its action declares. The tests of package actions compare
// those declarations with Alibaba's documentation.
func TestRAMResponsesHaveExactlyTheDeclaredFields(t *testing.T) {
	h := newHarness(t, Limits{})
	eachRAMAction(t, func(t *testing.T, a *actions.Action) {
		for _, style := range []requestStyle{{method: "POST", v3: true}, {method: "GET", xml: true}} {
			r := h.callWithStyle(t, style, a.Name, fixtureOf(t, h, a))
			if r.code != alwaysRejected[a.Name] {
				t.Fatalf("got %s, want the code %q", r.raw, alwaysRejected[a.Name])
			}
			if r.code != "" {
				continue
			}
			if end := "</" + nameOf(a.Name) + "Response>"; style.xml && !strings.HasSuffix(r.raw, end) {
				t.Fatalf("got %s, want it to end with %s", r.raw, end)
			}
			checkDeclaredFields(t, a, r, style.xml)
		}
	})
}

func checkDeclaredFields(t *testing.T, a *actions.Action, r reply, isXML bool) {
	t.Helper()
	declared := []string{"RequestId"}
	for _, field := range a.ResponseFields {
		declared = append(declared, field.Path)
		values := fieldsAt(r.body, strings.Split(field.Path, "."))
		isOptional := strings.HasSuffix(field.Path, "[]") || field.Path == "Marker" ||
			strings.Contains(field.Path, "Pairing.") || strings.HasPrefix(field.Note, "only ")
		if len(values) == 0 && !isOptional {
			t.Errorf("the field %s is missing from %s", field.Path, r.raw)
		}
		for _, v := range values {
			if v != "" || !strings.Contains(field.Note, "empty") {
				checkField(t, field.Path, field.Type, v, isXML)
			}
		}
	}
	for _, path := range fieldsOf("", r.body) {
		if !slices.Contains(declared, path) {
			t.Errorf("undeclared field %s in %s", path, r.raw)
		}
	}
}

// Each RAM (user and policy management) or STS action must return the error codes that it declares. A table gives the
// parameter values that trigger each code. The action must also reject a missing or overlong parameter. None of these
// requests may write anything.
func TestCodesOfRAMParameters(t *testing.T) {
	h := newHarness(t, Limits{})
	unknownCondition := document(allow("*", "*", when("StringEquals", "kms:Colour", "red")))
	causes := map[string][]string{
		protocol.CodeEntityNotExistUser:                      {"UserName", "absent"},
		protocol.CodeEntityNotExistUserAccessKey:             {"UserAccessKeyId", h.newUser(t).accessKey},
		protocol.CodeEntityNotExistPolicy:                    {"PolicyName", "AdministratorAccess"}, // not a custom policy
		protocol.CodeEntityNotExistPolicyVersion:             {"VersionId", "v3"},
		protocol.CodeEntityNotExistUserPolicy:                {"PolicyName", "AdministratorAccess", "PolicyType", "System"},
		protocol.CodeEntityAlreadyExistsPolicy:               {"PolicyName", "AdministratorAccess"},
		protocol.CodeDeleteConflictPolicyVersionDefault:      {"VersionId", "v2"},
		protocol.CodeMalformedPolicyDocument:                 {"PolicyDocument", unknownCondition},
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
			// UserName is normally optional, because it defaults to the caller. Root is not a user, and so must give
			// it.
			if spec.Required || spec.Name == "UserName" {
				h.fails(t, protocol.CodeMissingParameter, a.Name, with(p, spec.Name, "-"))
			}
			if spec.Type == actions.TypeString && spec.Max > 0 {
				tooLong := strings.Repeat("1", int(min(spec.Max, 2000))+1)
				r := h.call(t, a.Name, with(p, spec.Name, tooLong))
				if !strings.HasPrefix(r.code, protocol.CodeInvalidParameter) || !strings.Contains(r.message(), spec.Name) {
					t.Errorf("with too long a value: got %s, want InvalidParameter for %s", r.raw, spec.Name)
				}
			}
		}
		if h.Applied() != before {
			t.Errorf("the rejected requests have written %d commands, want none", h.Applied()-before)
		}
	})
}

// documentOf returns a valid policy of the given size.
func documentOf(bytes int) string {
	text := document(allow("kms:*", "*"))
	return text + strings.Repeat(" ", bytes-len(text))
}

func TestUsersAndPoliciesCannotBeDuplicatedOrDeletedWhileInUse(t *testing.T) {
	h := newHarness(t, Limits{})
	// p names a user, its access key, and its attached policy, which has two versions.
	p := userFixture()(t, h)
	taken := h.newUser(t).user
	h.fails(t, protocol.CodeEntityAlreadyExistsUser, "CreateUser", p)
	h.fails(t, protocol.CodeEntityAlreadyExistsUser, "UpdateUser", with(p, "NewUserName", taken))
	h.fails(t, protocol.CodeEntityAlreadyExistsPolicy, "CreatePolicy", with(p, "PolicyDocument", documentOf(100)))
	h.fails(t, protocol.CodeEntityAlreadyExistsUserPolicy, "AttachPolicyToUser", p)

	// A user can be deleted only without access keys and policies. A policy must be detached first, and needs
	// CascadingDelete if it has several versions.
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

// pages calls a list action until the list ends, and returns the names on each page.
func (h *harness) pages(t *testing.T, action, inner string, p params) (all [][]string) {
	t.Helper()
	for more := true; more; {
		r := h.ok(t, action, p)
		all = append(all, r.list(strings.TrimPrefix(action, "List"), inner, inner+"Name"))
		more = r.body["IsTruncated"] == true
		p = with(p, "Marker", r.text("Marker"))
	}
	return all
}

// fill applies n commands. The given function builds one for each of the names filling-0, filling-1 and so on.
func (h *harness) fill(t testing.TB, n int64, command func(name string) *storepb.Command) {
	t.Helper()
	var commands []*storepb.Command
	for i := range n {
		commands = append(commands, command("filling-"+decimal(i)))
	}
	h.applyAll(t, commands)
}

// A region can have 1,000 users, and lists them in pages of up to 1,000.
func TestLimitsOfUsers(t *testing.T) {
	h := newHarness(t, Limits{})
	h.fill(t, 999, func(name string) *storepb.Command {
		set := &storepb.SetUser{Name: name, User: &storepb.User{Id: name, Name: name}, Limit: 999}
		return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}}
	})
	longest := strings.Repeat("x", 64)
	text := strings.Repeat("é", 128)
	h.ok(t, "CreateUser", params{
		"UserName": longest, "DisplayName": text, "MobilePhone": text, "Email": text, "Comments": text,
	})
	h.fails(t, protocol.CodeLimitExceededUser, "CreateUser", params{"UserName": "more"})

	// A rename still works at the limit.
	r := h.ok(t, "UpdateUser", params{"UserName": longest, "NewUserName": strings.Repeat("y", 64), "NewComments": ""})
	if r.text("User.Email") != text || r.text("User.Comments") != "" {
		t.Errorf("UpdateUser returned %s, want the same email and no comments", r.raw)
	}

	whole := h.pages(t, "ListUsers", "User", params{"MaxItems": "1000"})
	if len(whole) != 1 || len(whole[0]) != 1000 {
		t.Errorf("got %d pages, the first with %d users; want one with 1000", len(whole), len(whole[0]))
	}
	if !slices.IsSorted(whole[0]) {
		t.Error("the users are not sorted by name")
	}
	paged := h.pages(t, "ListUsers", "User", nil)
	if len(paged) != 10 || !slices.Equal(slices.Concat(paged...), whole[0]) {
		t.Errorf("by default, got %d users on %d pages; want the same users on 10", len(slices.Concat(paged...)), len(paged))
	}
	for _, items := range []string{"0", "1001"} {
		h.fails(t, protocol.CodeInvalidParameter, "ListUsers", params{"MaxItems": items})
	}
}

// A region can have 1,500 custom policies, a policy five versions, and a user ten custom policies.
func TestLimitsOfPolicies(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	h.fill(t, 1499, func(name string) *storepb.Command {
		versions := []*storepb.PolicyVersion{{Number: 1, Document: documentOf(100)}}
		p := &storepb.NamedPolicy{Name: name, DefaultVersion: 1, LastVersion: 1, Versions: versions}
		set := &storepb.SetNamedPolicy{Name: name, Policy: p, Limit: 1499}
		return &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: set}}
	})
	p := u.named("PolicyName", strings.Repeat("x", 128), "Description", strings.Repeat("é", 1024),
		"PolicyDocument", documentOf(6144))
	h.ok(t, "CreatePolicy", p)
	h.fails(t, protocol.CodeLimitExceededPolicy, "CreatePolicy", with(p, "PolicyName", "more"))

	// A sixth version is rejected, unless the request allows the oldest non-default version to be deleted.
	for range 4 {
		h.ok(t, "CreatePolicyVersion", p)
	}
	h.fails(t, protocol.CodeLimitExceededPolicyVersion, "CreatePolicyVersion", p)
	h.ok(t, "CreatePolicyVersion", with(p, "RotateStrategy", rotateOldest))
	versions := h.ok(t, "ListPolicyVersions", p).list("PolicyVersions", "PolicyVersion", "VersionId")
	if strings.Join(versions, " ") != "v1 v3 v4 v5 v6" {
		t.Errorf("got the versions %v, want the default and the four newest", versions)
	}

	// An eleventh custom policy cannot be attached, but a system policy can.
	for i := range int64(10) {
		h.ok(t, "AttachPolicyToUser", with(p, "PolicyName", "filling-"+decimal(i)))
	}
	h.fails(t, protocol.CodeLimitExceededUserPolicy, "AttachPolicyToUser", p)
	h.ok(t, "AttachPolicyToUser", with(p, "PolicyName", "AdministratorAccess", "PolicyType", "System"))

	// ListPolicies returns the system policies first, and then the custom ones.
	system := slices.Concat(h.pages(t, "ListPolicies", "Policy", params{"PolicyType": "System", "MaxItems": "2"})...)
	custom := slices.Concat(h.pages(t, "ListPolicies", "Policy", params{"PolicyType": "Custom", "MaxItems": "1000"})...)
	all := slices.Concat(h.pages(t, "ListPolicies", "Policy", params{"MaxItems": "500"})...)
	if len(system) != len(policycatalog.SystemPolicies) || len(custom) != 1500 {
		t.Errorf("got %d system and %d custom policies, want %d and 1500",
			len(system), len(custom), len(policycatalog.SystemPolicies))
	}
	if !slices.Equal(all, append(system, custom...)) {
		t.Errorf("the unfiltered list has %d policies; want the system policies, and then the custom ones", len(all))
	}
}

func TestTemporaryAccessKeys(t *testing.T) {
	const days90 = 90 * 24 * 3600
	h := newHarness(t, Limits{})
	u := h.newUser(t, allow("ram:CreateAccessKey", "*"))

	// A user can have two permanent access keys. Temporary ones do not count toward that limit, and last at most 90
	// days.
	u.newAccessKey(t)
	h.fails(t, protocol.CodeLimitExceededUserAccessKey, "CreateAccessKey", u.named())
	for _, seconds := range []int64{0, days90 + 1} {
		h.fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", u.named("DurationSeconds", decimal(seconds)))
	}
	u.newAccessKey(t, "DurationSeconds", decimal(days90))

	// A temporary access key cannot create one that outlasts it.
	job := u.newAccessKey(t, "DurationSeconds", "60")
	for _, outlasting := range []string{"", "61"} {
		request := params{"UserName": h.newUser(t).user, "DurationSeconds": outlasting}
		job.fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", request)
	}
	job.ok(t, "CreateAccessKey", params{"DurationSeconds": "60"})

	// A user can have 200 temporary access keys, and this one has three so far.
	for range 200 - 3 {
		u.newAccessKey(t, "DurationSeconds", "1")
	}
	h.fails(t, protocol.CodeLimitExceededUserAccessKey, "CreateAccessKey", u.named("DurationSeconds", "1"))

	// An access key's lifetime counts from the start of the second after its creation. So the 60-second access key from
	// above expires after 61 seconds. It must work until one nanosecond before that.
	end := h.clock.now().Add(61 * time.Second)
	h.clock.advance(61*time.Second - 1)
	job.ok(t, "GetCallerIdentity", nil)
	h.clock.advance(1)
	job.failsSaying(t, protocol.CodeForbiddenAccessKey, "expired at "+end.Format(wire.TimeLayout), "GetCallerIdentity", nil)
	h.fails(t, protocol.CodeEntityNotExistUserAccessKey, "UpdateAccessKey", job.named("Status", "Active"))

	// Creating an access key removes the user's expired ones. Four are left: the two permanent ones, the one that lasts
	// 90 days, and the new one.
	u.newAccessKey(t, "DurationSeconds", "1")
	if left := h.ok(t, "ListAccessKeys", u.named()).list("AccessKeys", "AccessKey", "AccessKeyId"); len(left) != 4 {
		t.Errorf("%d access keys are left, want 4", len(left))
	}
	job.fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "GetCallerIdentity", nil)
}

// An access key with MinSignature=v3 rejects a request with a V1 signature, which is the harness's default.
func TestAccessKeyForV3Only(t *testing.T) {
	u := newHarness(t, Limits{}).newUser(t).newAccessKey(t, "MinSignature", "v3")
	u.fails(t, protocol.CodeInvalidSignatureMethod, "GetCallerIdentity", nil)
	r := u.callWithStyle(t, requestStyle{method: "POST", v3: true}, "GetCallerIdentity", nil)
	wantTexts(t, r, "Arn", principal+"user/"+u.user)
	wantTexts(t, r, "IdentityType", "RAMUser")
}

// A user has all RAM permissions, but only on itself and on system policies. No request parameter must let it act on
// another user, or on a custom policy.
func TestPermissionsOnOneselfReachNoOtherUser(t *testing.T) {
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	other := h.newUser(t)
	u.may(t, allow("ram:*", principal+"user/"+u.user+" acs:ram:*:system:policy/*"))
	u.ok(t, "CreateAccessKey", nil)
	keys := u.ok(t, "ListAccessKeys", nil).list("AccessKeys", "AccessKey", "AccessKeyId")
	if len(keys) != 2 || keys[0] != u.accessKey {
		t.Errorf("the user lists the access keys %v, want %s and the new one", keys, u.accessKey)
	}

	// The user cannot delete another user's access key by its id. It cannot rename itself either, because that needs a
	// permission on the new name.
	u.fails(t, protocol.CodeEntityNotExistUserAccessKey, "DeleteAccessKey", params{"UserAccessKeyId": other.accessKey})
	for _, name := range []string{other.user, "absent"} {
		r, _ := u.expectDenied(t, entry("UpdateUser"), u.named("NewUserName", name))
		if want := ramARN + "user/" + name + "."; !strings.HasSuffix(r.message(), want) {
			t.Errorf("got %s, want a message that ends with %q", r.raw, want)
		}
	}
	// CreatePolicyVersion always changes a custom policy, so claiming PolicyType=System must not get the user past the
	// permission check.
	u.expectDenied(t, entry("CreatePolicyVersion"),
		u.named("PolicyType", "System", "PolicyDocument", documentOf(100), "SetAsDefault", "true"))
}

// An access key's secret appears only in the response to CreateAccessKey. It is not in the node's log, its Raft
// commands, its store, or any later response.
func TestSecretIsShownOnce(t *testing.T) {
	var kept bytes.Buffer // the node's log, its Raft commands, and its later responses
	h := newHarness(t, Limits{}).onNewNode(t, func(c *Config) {
		c.Logger = slog.New(slog.NewTextHandler(&kept, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	h.proposing = func(c *storepb.Command) {
		data, err := proto.Marshal(c)
		if err != nil {
			t.Error(err)
		}
		kept.Write(data)
	}
	u := h.newUser(t)
	denial := u.fails(t, forbidden, "ListKeys", nil)
	for _, action := range []string{
		"GetUser", "ListUsers", "ListAccessKeys", "GetAccessKeyLastUsed", "UpdateAccessKey", "ExplainRefusal",
	} {
		kept.WriteString(h.ok(t, action, u.named("Status", "Active", "Request", denial.text("RequestId"))).raw)
	}
	state, err := os.ReadFile(h.path)
	if err != nil {
		t.Fatal(err)
	}
	for where, text := range map[string]string{"the state": string(state), "logs and responses": kept.String() + denial.raw} {
		if !strings.Contains(text, u.accessKey) {
			t.Errorf("the access key's id is not in %s, so the search for its secret proves nothing", where)
		}
		if strings.Contains(text, u.secret) || strings.Contains(text, b64(u.secret[:30])) {
			t.Errorf("the secret is in %s", where)
		}
	}

	// Root cannot be configured with the id of a user's access key, which it would shadow.
	const want = "choose a different id for root"
	_, err = access.NewRoot(testAccount, access.RootKey{ID: u.accessKey, Secret: []byte(testSecret)})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("root with the id of a user's access key: got the error %v, want %q", err, want)
	}
}
