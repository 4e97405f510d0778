package users_test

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
	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

func eachRAMAction(t *testing.T, f func(t *testing.T, a *actions.Action)) {
	for _, a := range apitest.AllActions() {
		if a.Version == protocol.RAMVersion || a.Version == protocol.STSVersion {
			t.Run(a.Name, func(t *testing.T) { f(t, &a) })
		}
	}
}

// Each response of RAM and STS has exactly the fields that its action declares. The tests of package actions compare
// those declarations with Alibaba's documentation.
func TestRAMResponsesHaveExactlyTheDeclaredFields(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	eachRAMAction(t, func(t *testing.T, a *actions.Action) {
		for _, style := range []apitest.RequestStyle{{Method: "POST", V3: true}, {Method: "GET", XML: true}} {
			r := h.CallWithStyle(t, style, a.Name, apitest.FixtureOf(t, h, a))
			if r.Code != apitest.AlwaysRejected[a.Name] {
				t.Fatalf("got %s, want the code %q", r.Raw, apitest.AlwaysRejected[a.Name])
			}
			if r.Code != "" {
				continue
			}
			if end := "</" + apitest.NameOf(a.Name) + "Response>"; style.XML && !strings.HasSuffix(r.Raw, end) {
				t.Fatalf("got %s, want it to end with %s", r.Raw, end)
			}
			checkDeclaredFields(t, a, r, style.XML)
		}
	})
}

func checkDeclaredFields(t *testing.T, a *actions.Action, r apitest.Reply, isXML bool) {
	t.Helper()
	declared := []string{"RequestId"}
	for _, field := range a.ResponseFields {
		declared = append(declared, field.Path)
		values := apitest.FieldsAt(r.Body, strings.Split(field.Path, "."))
		isOptional := strings.HasSuffix(field.Path, "[]") || field.Path == "Marker" ||
			strings.Contains(field.Path, "Pairing.") || strings.HasPrefix(field.Note, "only ")
		if len(values) == 0 && !isOptional {
			t.Errorf("the field %s is missing from %s", field.Path, r.Raw)
		}
		for _, v := range values {
			if v != "" || !strings.Contains(field.Note, "empty") {
				apitest.CheckField(t, field.Path, field.Type, v, isXML)
			}
		}
	}
	for _, path := range apitest.FieldsOf("", r.Body) {
		if !slices.Contains(declared, path) {
			t.Errorf("undeclared field %s in %s", path, r.Raw)
		}
	}
}

// Each RAM (user and policy management) or STS action must return the error codes that it declares. A table gives the
// parameter values that trigger each code. The action must also reject a missing or overlong parameter. None of these
// requests may write anything.
func TestCodesOfRAMParameters(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	unknownCondition := apitest.Document(apitest.Allow("*", "*", apitest.When("StringEquals", "kms:Colour", "red")))
	causes := map[string][]string{
		protocol.CodeEntityNotExistUser:                      {"UserName", "absent"},
		protocol.CodeEntityNotExistUserAccessKey:             {"UserAccessKeyId", h.NewUser(t).AccessKey},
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
		p := apitest.FixtureOf(t, h, a)
		before := h.Applied()
		for _, code := range a.Errors {
			if causes[code] != nil {
				h.Fails(t, code, a.Name, apitest.With(p, causes[code]...))
			}
		}
		for _, spec := range a.Params {
			// UserName is normally optional, because it defaults to the caller. Root is not a user, and so must give
			// it.
			if spec.Required || spec.Name == "UserName" {
				h.Fails(t, protocol.CodeMissingParameter, a.Name, apitest.With(p, spec.Name, "-"))
			}
			if spec.Type == actions.TypeString && spec.Max > 0 {
				tooLong := strings.Repeat("1", int(min(spec.Max, 2000))+1)
				r := h.Call(t, a.Name, apitest.With(p, spec.Name, tooLong))
				if !strings.HasPrefix(r.Code, protocol.CodeInvalidParameter) || !strings.Contains(r.Message(), spec.Name) {
					t.Errorf("with too long a value: got %s, want InvalidParameter for %s", r.Raw, spec.Name)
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
	text := apitest.Document(apitest.Allow("kms:*", "*"))
	return text + strings.Repeat(" ", bytes-len(text))
}

func TestUsersAndPoliciesCannotBeDuplicatedOrDeletedWhileInUse(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	// p names a user, its access key, and its attached policy, which has two versions.
	p := apitest.UserFixture()(t, h)
	taken := h.NewUser(t).User
	h.Fails(t, protocol.CodeEntityAlreadyExistsUser, "CreateUser", p)
	h.Fails(t, protocol.CodeEntityAlreadyExistsUser, "UpdateUser", apitest.With(p, "NewUserName", taken))
	h.Fails(t, protocol.CodeEntityAlreadyExistsPolicy, "CreatePolicy", apitest.With(p, "PolicyDocument", documentOf(100)))
	h.Fails(t, protocol.CodeEntityAlreadyExistsUserPolicy, "AttachPolicyToUser", p)

	// A user can be deleted only without access keys and policies. A policy must be detached first, and needs
	// CascadingDelete if it has several versions.
	h.Fails(t, protocol.CodeDeleteConflictUserAccessKey, "DeleteUser", p)
	h.OK(t, "DeleteAccessKey", p)
	h.Fails(t, protocol.CodeDeleteConflictUserPolicy, "DeleteUser", p)
	h.Fails(t, protocol.CodeDeleteConflictPolicyUser, "DeletePolicy", p)
	h.OK(t, "DetachPolicyFromUser", p)
	h.Fails(t, protocol.CodeDeleteConflictPolicyVersion, "DeletePolicy", p)
	h.OK(t, "DeletePolicy", apitest.With(p, "CascadingDelete", "true"))
	h.OK(t, "DeleteUser", p)
	h.Fails(t, protocol.CodeEntityNotExistUser, "GetUser", p)
	h.Fails(t, protocol.CodeEntityNotExistPolicy, "GetPolicy", p)
}

// pages calls a list action until the list ends, and returns the names on each page.
func pages(t *testing.T, h *apitest.Harness, action, inner string, p params) (all [][]string) {
	t.Helper()
	for more := true; more; {
		r := h.OK(t, action, p)
		all = append(all, r.List(strings.TrimPrefix(action, "List"), inner, inner+"Name"))
		more = r.Body["IsTruncated"] == true
		p = apitest.With(p, "Marker", r.Text("Marker"))
	}
	return all
}

// A region can have 1,000 users, and lists them in pages of up to 1,000.
func TestLimitsOfUsers(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.Fill(t, 999, func(name string) *storepb.Command {
		set := &storepb.SetUser{Name: name, User: &storepb.User{Id: name, Name: name}, Limit: 999}
		return &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}}
	})
	longest := strings.Repeat("x", 64)
	text := strings.Repeat("é", 128)
	h.OK(t, "CreateUser", params{
		"UserName": longest, "DisplayName": text, "MobilePhone": text, "Email": text, "Comments": text,
	})
	h.Fails(t, protocol.CodeLimitExceededUser, "CreateUser", params{"UserName": "more"})

	// A rename still works at the limit.
	r := h.OK(t, "UpdateUser", params{"UserName": longest, "NewUserName": strings.Repeat("y", 64), "NewComments": ""})
	if r.Text("User.Email") != text || r.Text("User.Comments") != "" {
		t.Errorf("UpdateUser returned %s, want the same email and no comments", r.Raw)
	}

	whole := pages(t, h, "ListUsers", "User", params{"MaxItems": "1000"})
	if len(whole) != 1 || len(whole[0]) != 1000 {
		t.Errorf("got %d pages, the first with %d users; want one with 1000", len(whole), len(whole[0]))
	}
	if !slices.IsSorted(whole[0]) {
		t.Error("the users are not sorted by name")
	}
	paged := pages(t, h, "ListUsers", "User", nil)
	if len(paged) != 10 || !slices.Equal(slices.Concat(paged...), whole[0]) {
		t.Errorf("by default, got %d users on %d pages; want the same users on 10", len(slices.Concat(paged...)), len(paged))
	}
	for _, items := range []string{"0", "1001"} {
		h.Fails(t, protocol.CodeInvalidParameter, "ListUsers", params{"MaxItems": items})
	}
}

// A region can have 1,500 custom policies, a policy five versions, and a user ten custom policies.
func TestLimitsOfPolicies(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	h.Fill(t, 1499, func(name string) *storepb.Command {
		versions := []*storepb.PolicyVersion{{Number: 1, Document: documentOf(100)}}
		p := &storepb.NamedPolicy{Name: name, DefaultVersion: 1, LastVersion: 1, Versions: versions}
		set := &storepb.SetNamedPolicy{Name: name, Policy: p, Limit: 1499}
		return &storepb.Command{Body: &storepb.Command_SetNamedPolicy{SetNamedPolicy: set}}
	})
	p := u.Named("PolicyName", strings.Repeat("x", 128), "Description", strings.Repeat("é", 1024),
		"PolicyDocument", documentOf(6144))
	h.OK(t, "CreatePolicy", p)
	h.Fails(t, protocol.CodeLimitExceededPolicy, "CreatePolicy", apitest.With(p, "PolicyName", "more"))

	// A sixth version is rejected, unless the request allows the oldest non-default version to be deleted.
	for range 4 {
		h.OK(t, "CreatePolicyVersion", p)
	}
	h.Fails(t, protocol.CodeLimitExceededPolicyVersion, "CreatePolicyVersion", p)
	h.OK(t, "CreatePolicyVersion", apitest.With(p, "RotateStrategy", apitest.RotateOldest))
	versions := h.OK(t, "ListPolicyVersions", p).List("PolicyVersions", "PolicyVersion", "VersionId")
	if strings.Join(versions, " ") != "v1 v3 v4 v5 v6" {
		t.Errorf("got the versions %v, want the default and the four newest", versions)
	}

	// An eleventh custom policy cannot be attached, but a system policy can.
	for i := range int64(10) {
		h.OK(t, "AttachPolicyToUser", apitest.With(p, "PolicyName", "filling-"+apitest.Decimal(i)))
	}
	h.Fails(t, protocol.CodeLimitExceededUserPolicy, "AttachPolicyToUser", p)
	h.OK(t, "AttachPolicyToUser", apitest.With(p, "PolicyName", "AdministratorAccess", "PolicyType", "System"))

	// ListPolicies returns the system policies first, and then the custom ones.
	system := slices.Concat(pages(t, h, "ListPolicies", "Policy", params{"PolicyType": "System", "MaxItems": "2"})...)
	custom := slices.Concat(pages(t, h, "ListPolicies", "Policy", params{"PolicyType": "Custom", "MaxItems": "1000"})...)
	all := slices.Concat(pages(t, h, "ListPolicies", "Policy", params{"MaxItems": "500"})...)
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
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t, apitest.Allow("ram:CreateAccessKey", "*"))

	// A user can have two permanent access keys. Temporary ones do not count toward that limit, and last at most 90
	// days.
	u.NewAccessKey(t)
	h.Fails(t, protocol.CodeLimitExceededUserAccessKey, "CreateAccessKey", u.Named())
	for _, seconds := range []int64{0, days90 + 1} {
		h.Fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", u.Named("DurationSeconds", apitest.Decimal(seconds)))
	}
	u.NewAccessKey(t, "DurationSeconds", apitest.Decimal(days90))

	// A temporary access key cannot create one that outlasts it.
	job := u.NewAccessKey(t, "DurationSeconds", "60")
	for _, outlasting := range []string{"", "61"} {
		request := params{"UserName": h.NewUser(t).User, "DurationSeconds": outlasting}
		job.Fails(t, protocol.CodeInvalidParameter, "CreateAccessKey", request)
	}
	job.OK(t, "CreateAccessKey", params{"DurationSeconds": "60"})

	// A user can have 200 temporary access keys, and this one has three so far.
	for range 200 - 3 {
		u.NewAccessKey(t, "DurationSeconds", "1")
	}
	h.Fails(t, protocol.CodeLimitExceededUserAccessKey, "CreateAccessKey", u.Named("DurationSeconds", "1"))

	// An access key's lifetime counts from the start of the second after its creation. So the 60-second access key from
	// above expires after 61 seconds. It must work until one nanosecond before that.
	end := h.Clock.Now().Add(61 * time.Second)
	h.Clock.Advance(61*time.Second - 1)
	job.OK(t, "GetCallerIdentity", nil)
	h.Clock.Advance(1)
	job.FailsSaying(t, protocol.CodeForbiddenAccessKey, "expired at "+end.Format(wire.TimeLayout), "GetCallerIdentity", nil)
	h.Fails(t, protocol.CodeEntityNotExistUserAccessKey, "UpdateAccessKey", job.Named("Status", "Active"))

	// Creating an access key removes the user's expired ones. Four are left: the two permanent ones, the one that lasts
	// 90 days, and the new one.
	u.NewAccessKey(t, "DurationSeconds", "1")
	if left := h.OK(t, "ListAccessKeys", u.Named()).List("AccessKeys", "AccessKey", "AccessKeyId"); len(left) != 4 {
		t.Errorf("%d access keys are left, want 4", len(left))
	}
	job.Fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "GetCallerIdentity", nil)
}

// An access key with MinSignature=v3 rejects a request with a V1 signature, which is the harness's default.
func TestAccessKeyForV3Only(t *testing.T) {
	u := apitest.NewHarness(t, api.Limits{}).NewUser(t).NewAccessKey(t, "MinSignature", "v3")
	u.Fails(t, protocol.CodeInvalidSignatureMethod, "GetCallerIdentity", nil)
	r := u.CallWithStyle(t, apitest.RequestStyle{Method: "POST", V3: true}, "GetCallerIdentity", nil)
	apitest.WantTexts(t, r, "Arn", apitest.Principal+"user/"+u.User)
	apitest.WantTexts(t, r, "IdentityType", "RAMUser")
}

// A user has all RAM permissions, but only on itself and on system policies. No request parameter must let it act on
// another user, or on a custom policy.
func TestPermissionsOnOneselfReachNoOtherUser(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	other := h.NewUser(t)
	u.May(t, apitest.Allow("ram:*", apitest.Principal+"user/"+u.User+" acs:ram:*:system:policy/*"))
	u.OK(t, "CreateAccessKey", nil)
	keys := u.OK(t, "ListAccessKeys", nil).List("AccessKeys", "AccessKey", "AccessKeyId")
	if len(keys) != 2 || keys[0] != u.AccessKey {
		t.Errorf("the user lists the access keys %v, want %s and the new one", keys, u.AccessKey)
	}

	// The user cannot delete another user's access key by its id. It cannot rename itself either, because that needs a
	// permission on the new name.
	u.Fails(t, protocol.CodeEntityNotExistUserAccessKey, "DeleteAccessKey", params{"UserAccessKeyId": other.AccessKey})
	for _, name := range []string{other.User, "absent"} {
		r, _ := expectDenied(t, u, apitest.Entry("UpdateUser"), u.Named("NewUserName", name))
		if want := apitest.RAMARN + "user/" + name + "."; !strings.HasSuffix(r.Message(), want) {
			t.Errorf("got %s, want a message that ends with %q", r.Raw, want)
		}
	}
	// CreatePolicyVersion always changes a custom policy, so claiming PolicyType=System must not get the user past the
	// permission check.
	expectDenied(t, u, apitest.Entry("CreatePolicyVersion"),
		u.Named("PolicyType", "System", "PolicyDocument", documentOf(100), "SetAsDefault", "true"))
}

// An access key's secret appears only in the response to CreateAccessKey. It is not in the node's log, its Raft
// commands, its store, or any later response.
func TestSecretIsShownOnce(t *testing.T) {
	var kept bytes.Buffer // the node's log, its Raft commands, and its later responses
	h := apitest.NewHarness(t, api.Limits{}).OnNewNode(t, func(c *api.Config) {
		c.Logger = slog.New(slog.NewTextHandler(&kept, &slog.HandlerOptions{Level: slog.LevelDebug}))
	})
	h.Proposing = func(c *storepb.Command) {
		data, err := proto.Marshal(c)
		if err != nil {
			t.Error(err)
		}
		kept.Write(data)
	}
	u := h.NewUser(t)
	denial := u.Fails(t, apitest.Forbidden, "ListKeys", nil)
	for _, action := range []string{
		"GetUser", "ListUsers", "ListAccessKeys", "GetAccessKeyLastUsed", "UpdateAccessKey", "ExplainRefusal",
	} {
		kept.WriteString(h.OK(t, action, u.Named("Status", "Active", "Request", denial.Text("RequestId"))).Raw)
	}
	state, err := os.ReadFile(h.Path)
	if err != nil {
		t.Fatal(err)
	}
	for where, text := range map[string]string{"the state": string(state),
		"logs and responses": kept.String() + denial.Raw} {
		if !strings.Contains(text, u.AccessKey) {
			t.Errorf("the access key's id is not in %s, so the search for its secret proves nothing", where)
		}
		if strings.Contains(text, u.Secret) || strings.Contains(text, apitest.B64(u.Secret[:30])) {
			t.Errorf("the secret is in %s", where)
		}
	}

	// Root cannot be configured with the id of a user's access key, which it would shadow.
	const want = "choose a different id for root"
	_, err = access.NewRoot(apitest.Account, access.RootKey{ID: u.AccessKey, Secret: []byte(apitest.Secret)})
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("root with the id of a user's access key: got the error %v, want %q", err, want)
	}
}
