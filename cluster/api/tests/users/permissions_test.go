package users_test

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/policycatalog"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store/storetest/tier"
)

// These tests run for every entry in the table of API actions. A new action fails here until it has a permission and a
// fixture.

// freeActions are the actions that any authenticated caller may use, without a permission.
var freeActions = []string{"DescribeRegions", "GetCallerIdentity", "CheckPermissions"}

// eachAction runs f for the actions that need a permission.
func eachAction(t *testing.T, f func(t *testing.T, a *actions.Action)) {
	for _, a := range apitest.AllActions() {
		isFree := slices.Contains(freeActions, a.Name)
		if isFree != (len(a.Permissions) == 0) {
			t.Errorf("%s needs the permissions %v; want none exactly for %v", a.Name, a.Permissions, freeActions)
		} else if !isFree {
			t.Run(a.Name, func(t *testing.T) { f(t, &a) })
		}
	}
}

// try is like the method call, but treats the error of a batch's first row as the response.
func try(tb testing.TB, h *apitest.Harness, action string, p params) apitest.Reply {
	tb.Helper()
	r := h.Call(tb, action, p)
	if r.Header.Get("Content-Type") == rows.ContentType {
		rows := rows.NewReader([]byte(r.Raw))
		if action == "ExportDataKeys" {
			rows.Message()
		}
		if _, rowErr := rows.Outcome(); rowErr != nil {
			hint := " A caller with permission to read policies can see why: meridian explain " +
				r.Header.Get("X-Acs-Request-Id")
			message, hasHint := strings.CutSuffix(rowErr.Message, hint)
			if hasHint != (rowErr.Code == apitest.Forbidden) {
				tb.Errorf("a row fails with %s: %s; want the hint to meridian explain exactly for a denial",
					rowErr.Code, rowErr.Message)
			}
			r.Code = rowErr.Code
			r.Raw = message
			r.Body = map[string]any{"Message": message}
		} else if rows.Err() != nil {
			tb.Fatal(rows.Err())
		}
	}
	return r
}

func deniedCode(a *actions.Action) string {
	if a.Version == protocol.RAMVersion {
		return protocol.CodeNoPermission
	}
	return apitest.Forbidden
}

// expectDenied requires that a request is denied before it writes or wraps anything. It returns the response, and the
// calls that the node has made to its backend.
func expectDenied(t *testing.T, h *apitest.Harness, a *actions.Action, p params) (r apitest.Reply, steps []string) {
	t.Helper()
	// Get the caller's identity into the cache, so that its lookup is not among the backend calls recorded below.
	h.OK(t, "GetCallerIdentity", nil)
	steps = h.StepsOf(func() { r = try(t, h, a.Name, p) })
	if r.Code != deniedCode(a) {
		t.Errorf("got %.300q, want the code %s", r.Raw, deniedCode(a))
	}
	if slices.Contains(steps, "propose") || slices.Contains(steps, "wrap") {
		t.Errorf("the denied request took the steps %q, want only reads", steps)
	}
	return r, steps
}

// keyReference is one way for a request to name a key, such as by id or by alias. It holds two requests, one for an
// existing key and one for a missing key, and the ARN that each refers to.
type keyReference struct {
	existing, missing       params
	existingARN, missingARN string
}

// keyReferences returns every way in which an action can name the key of the valid request p.
func keyReferences(t *testing.T, h *apitest.Harness, a *actions.Action, p params) (all []keyReference) {
	p = apitest.With(p, "ProtectedResourceArn", "-", "SourceKeyId", "-")
	for _, spec := range a.Params {
		name := strings.Replace(spec.Name, "ResourceId", "ResourceId.1", 1)
		key := p[name]
		switch name {
		case "ProtectedResourceArn":
			key = p["KeyId"]
		// Use a new key for SourceKeyId. If it named the ciphertext's own key, the ciphertext alone would cause the denial,
		// and the parameter would go untested.
		case "SourceKeyId":
			key = h.NewKey(t)
		}
		if key == "" || spec.Type != actions.TypeKeyID && name != "ResourceId.1" {
			continue
		}
		add := func(prefix, existing, missing, kind string) {
			rest := apitest.With(p, "KeyId", "-")
			all = append(all, keyReference{
				existing:    apitest.With(rest, name, prefix+existing),
				missing:     apitest.With(rest, name, prefix+missing),
				existingARN: apitest.KMSARN + kind + existing,
				missingARN:  apitest.KMSARN + kind + missing,
			})
		}
		add(apitest.KMSARN+"key/", key, apitest.AbsentKey, "key/")
		if name != "ProtectedResourceArn" {
			add("", key, apitest.AbsentKey, "key/")
		}
		if spec.Alias {
			alias := apitest.FreshAlias()
			h.OK(t, "CreateAlias", params{"AliasName": alias, "KeyId": key})
			add("", alias, "alias/absent", "")
			add(apitest.KMSARN, alias, "alias/absent", "")
		}
	}
	if a.Name == "DeleteAlias" {
		missing := apitest.With(p, "AliasName", "alias/absent")
		all = append(all, keyReference{p, missing, apitest.KMSARN + p["AliasName"], apitest.KMSARN + "alias/absent"})
	}
	if key := keyOfBlob(t, p); key != "" {
		missing := apitest.With(p, "CiphertextBlob",
			apitest.B64(otherKeyIn(string(apitest.Unb64(t, p["CiphertextBlob"])), key)))
		all = append(all, keyReference{p, missing, apitest.KMSARN + "key/" + key,
			apitest.KMSARN + "key/" + apitest.AbsentKey})
	}
	if key := p["KeyId"]; a.TakesRows && key != "" {
		missing := apitest.With(p, apitest.RowsParam, otherKeyIn(p[apitest.RowsParam], key))
		all = append(all, keyReference{p, missing, apitest.KMSARN + "key/" + key,
			apitest.KMSARN + "key/" + apitest.AbsentKey})
	}
	return all
}

func keyOfBlob(t *testing.T, p params) string {
	if blob, err := crypto.ParseBlob(apitest.Unb64(t, p["CiphertextBlob"])); err == nil {
		return blob.KeyID.String()
	}
	return ""
}

// otherKeyIn replaces the given key's binary ID in the raw bytes with that of AbsentKey, a key that does not exist.
func otherKeyIn(raw, key string) string {
	id, _ := crypto.ParseKeyID(key)
	absent, _ := crypto.ParseKeyID(apitest.AbsentKey)
	return strings.Replace(raw, string(id[:]), string(absent[:]), 1)
}

// Every action must be denied to a user without a policy, and the denial must not reveal whether a key exists. So an
// existing key and a missing one must cause the same response and the same backend calls, however the request names
// them. The test repeats this for a user who is allowed everything except those two keys.
func TestEveryActionIsDeniedWithoutPermission(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	withoutPolicy := h.NewUser(t)
	deniedOneKey := h.NewUser(t)
	eachAction(t, func(t *testing.T, a *actions.Action) {
		p := apitest.FixtureOf(t, h, a)
		r, _ := expectDenied(t, withoutPolicy, a, p)
		wantPrefix := apitest.Principal + "user/" + withoutPolicy.User + " is not authorized to perform "
		if !strings.HasPrefix(r.Message(), wantPrefix) {
			t.Errorf("got %s, want a message that starts with %q", r.Raw, wantPrefix)
		}
		if apitest.ForRootAlone(a) {
			return
		}
		references := keyReferences(t, h, a, p)
		if a.Permissions[0].Resource == protocol.ResourceKey && len(references) == 0 {
			t.Error("the action needs a permission on a key, but its fixture names none")
		}
		for _, ref := range references {
			// A request that names an alias needs a permission on the alias's key. Only DeleteAlias needs one on the alias.
			denied := ref.existingARN
			if strings.Contains(denied, ":alias/") && a.Name != "DeleteAlias" {
				denied = apitest.KMSARN + "key/" + h.OK(t, "DescribeKey", params{"KeyId": denied}).Text("KeyMetadata.KeyId")
			}
			deniedOneKey.May(t, apitest.Allow("*", "*"), apitest.Deny("*", denied+" "+ref.missingARN))

			ref.wantSameDenial(t, withoutPolicy, a)
			message, resource := ref.wantSameDenial(t, deniedOneKey, a)
			if !strings.HasSuffix(message, " on "+resource+".") {
				t.Errorf("the denial is %q, want it to name %s", message, resource)
			}
		}
	})
}

// wantSameDenial requires that the requests for the existing and the missing key get the same denial, apart from the
// key's name. It returns the error message for the existing key, and the name that this message uses for the key.
func (ref keyReference) wantSameDenial(t *testing.T, u *apitest.Harness, a *actions.Action) (message, resource string) {
	t.Helper()
	existing, existingSteps := expectDenied(t, u, a, ref.existing)
	missing, missingSteps := expectDenied(t, u, a, ref.missing)
	resource = ref.existingARN
	missingResource := ref.missingARN
	if strings.Contains(resource, ":alias/") && strings.Contains(existing.Message(), " behind ") {
		resource = "the key behind " + strings.TrimPrefix(resource, apitest.KMSARN)
		missingResource = "the key behind " + strings.TrimPrefix(missingResource, apitest.KMSARN)
	}
	isSameMessage := strings.Replace(missing.Message(), missingResource, resource, 1) == existing.Message()
	if !isSameMessage || missing.Status != existing.Status {
		t.Errorf("the denials differ in more than the key's name:\nexisting: %s\nmissing:  %s", existing.Raw, missing.Raw)
	}
	if !slices.Equal(existingSteps, missingSteps) {
		t.Errorf("%s takes the steps %q, but %s takes %q", ref.existingARN, existingSteps, ref.missingARN, missingSteps)
	}
	return existing.Message(), resource
}

// grant is a permission on a resource that a request names.
type grant struct{ action, resource string }

// allowEverythingElse returns statements that allow every other action, and this action on every other resource.
func (g grant) allowEverythingElse() []string {
	return []string{
		strings.Replace(apitest.Allow(g.action, "*"), `"Action"`, `"NotAction"`, 1),
		strings.Replace(apitest.Allow(g.action, g.resource), `"Resource"`, `"NotResource"`, 1),
	}
}

// grantsFor returns the permissions that the table requires for a request.
func grantsFor(t *testing.T, h *apitest.Harness, a *actions.Action, p params) (all []grant) {
	placeholders := strings.NewReplacer("REGION", apitest.RegionID, "ACCOUNT", apitest.Account, "alias/NAME",
		p["AliasName"],
		"USERNAME", p["UserName"], "POLICYNAME", p["PolicyName"])
	for _, need := range a.Permissions {
		keys := []string{p["KeyId"], p["ResourceId.1"], keyOfBlob(t, p)}
		switch {
		case need.Resource != protocol.ResourceKey:
			all = append(all, grant{need.Action, placeholders.Replace(string(need.Resource))})
			keys = nil
		case need.Action == "kms:ReEncryptTo":
			keys = []string{p["DestinationKeyId"]}
		case p["AliasName"] != "":
			keys = append(keys, h.Call(t, "DescribeKey", params{"KeyId": p["AliasName"]}).Text("KeyMetadata.KeyId"))
		}
		for _, key := range without(keys, "") {
			all = append(all, grant{need.Action, apitest.KMSARN + "key/" + key})
		}
	}
	return all
}

func without(texts []string, text string) []string {
	return slices.DeleteFunc(texts, func(other string) bool { return other == text })
}

// needNodes are the actions that succeed only on real Raft nodes, and so not in this harness. TestUsersOnThreeNodes
// covers them.
var needNodes = []string{"DescribeCluster", "DescribeKeyring", "SaveBackup"}

// Each action must succeed with only the permissions that the action table lists, and be denied if any one of them is
// missing, even if everything else is allowed. No policy opens up the actions that are reserved for root.
func TestEveryActionNeedsExactlyItsPermissions(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	eachAction(t, func(t *testing.T, a *actions.Action) {
		p := apitest.FixtureOf(t, h, a)
		if apitest.ForRootAlone(a) {
			u.May(t, apitest.Allow("* meridian:* "+a.Permissions[0].Action, "*"))
			r, _ := expectDenied(t, u, a, p)
			if !strings.Contains(r.Message(), "reserved for root") {
				t.Errorf("got %s, want a message that the action is reserved for root", r.Raw)
			}
			return
		}
		if a.Name == "CreateKey" { // Tags and a policy need further permissions, which have their own test.
			p = apitest.With(p, "Tags", "-", "Policy", "-")
		}
		var exactly []string
		for _, g := range grantsFor(t, h, a, p) {
			exactly = append(exactly, apitest.Allow(g.action, g.resource))
			u.May(t, g.allowEverythingElse()...)
			r, _ := expectDenied(t, u, a, p)
			if !strings.Contains(r.Message(), " "+g.action+" ") {
				t.Errorf("without %v: got %s, want a denial that names %s", g, r.Raw, g.action)
			}
		}
		u.May(t, exactly...)
		if slices.Contains(needNodes, a.Name) {
			return
		}
		if r := try(t, u, a.Name, p); r.Code != apitest.AlwaysRejected[a.Name] {
			t.Errorf("with %s: got %s, want the code %q", exactly, r.Raw, apitest.AlwaysRejected[a.Name])
		}
	})
}

// Each built-in policy lists only real permissions, and allows the actions that its name promises.
func TestSystemPolicies(t *testing.T) {
	var grantable []string
	for _, a := range apitest.AllActions() {
		for _, need := range a.Permissions {
			if !apitest.ForRootAlone(&a) {
				grantable = append(grantable, need.Action)
			}
		}
	}
	h := apitest.NewHarness(t, api.Limits{})
	encrypt := params{"KeyId": h.NewKey(t), "Plaintext": "AA=="}
	allowed := map[string]string{ // which of four sample actions each policy must allow
		"AdministratorAccess":        "Encrypt ListKeys CreateKey ListUsers",
		"AliyunKMSFullAccess":        "Encrypt ListKeys CreateKey",
		"AliyunKMSCryptoAdminAccess": "Encrypt ListKeys CreateKey",
		"MeridianViewerAccess":       "ListKeys ListUsers",
		"AliyunRAMFullAccess":        "ListUsers",
		"AliyunKMSCryptoUserAccess":  "Encrypt",
		"AliyunKMSReadOnlyAccess":    "ListKeys",
		"AliyunRAMReadOnlyAccess":    "ListUsers",
	}
	for _, p := range policycatalog.SystemPolicies {
		var d struct{ Statement []struct{ Action []string } }
		if err := json.Unmarshal([]byte(p.Default().Document), &d); err != nil {
			t.Fatal(err)
		}
		for _, action := range d.Statement[0].Action {
			if !slices.Contains(grantable, action) {
				t.Errorf("%s lists %s, which is not a permission that a user can need", p.Name, action)
			}
		}
		isUnlisted := func(need protocol.Permission) bool { return !slices.Contains(d.Statement[0].Action, need.Action) }
		for _, a := range apitest.AllActions() {
			if len(a.Permissions) == 0 {
				continue
			}
			isAllowed := !slices.ContainsFunc(a.Permissions, isUnlisted)
			switch {
			case a.Permissions[0].Action == protocol.PermissionReplicateKey:
				if isAllowed {
					t.Errorf("%s allows %s, but no system policy may allow replication", p.Name, a.Name)
				}
			case p.Name == "AdministratorAccess" && !isAllowed && !apitest.ForRootAlone(&a):
				t.Errorf("%s does not allow %s; want it to allow every action of users", p.Name, a.Name)
			case strings.Contains(p.Name, "ReadOnly") && isAllowed && a.Kind != protocol.KindRead:
				t.Errorf("%s allows %s; want it to allow only reads", p.Name, a.Name)
			}
		}
		u := h.NewUser(t)
		h.OK(t, "AttachPolicyToUser", u.Named("PolicyName", p.Name, "PolicyType", "System"))
		for _, action := range strings.Fields(allowed["AdministratorAccess"]) {
			if r := u.Call(t, action, encrypt); (r.Code == "") != strings.Contains(allowed[p.Name], action) {
				t.Errorf("%s with %s returned %s; want success exactly for %q", action, p.Name, r.Raw, allowed[p.Name])
			}
		}
	}
}

// Tags and a key policy can grant access, so kms:CreateKey alone does not allow a new key to have either.
func TestTagsAndPolicyOfANewKeyNeedTheirOwnPermissions(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	u := h.NewUser(t)
	create := apitest.Entry("CreateKey")
	blue := params{"Tags": `[{"TagKey":"team","TagValue":"blue"}]`}
	allowsCreator := apitest.Document(apitest.Allow("kms:*", "*", apitest.Whom("user/"+u.User)))
	u.May(t, apitest.Allow("kms:CreateKey", "*"))
	u.OK(t, "CreateKey", params{"Tags": "[]"})
	expectDenied(t, u, create, blue)
	expectDenied(t, u, create, params{"Policy": allowsCreator})
	// The caller must be denied before the key policy is validated. Otherwise the validation error for this policy,
	// which names an unknown user, would reveal which users exist.
	expectDenied(t, u, create, params{"Policy": apitest.Document(apitest.Deny("kms:*", "*", apitest.Whom("user/absent")))})

	// Conditions on tags are evaluated with the new key's tags.
	u.May(t, apitest.Allow("kms:CreateKey", "*"),
		apitest.Allow("kms:TagResource kms:SetKeyPolicy", apitest.KMSARN+"key/*",
			apitest.When("StringEquals", "kms:tag/team", "blue")))
	expectDenied(t, u, create, params{"Tags": `[{"TagKey":"team","TagValue":"red"}]`})
	expectDenied(t, u, create, params{"Policy": allowsCreator})
	key := u.OK(t, "CreateKey", apitest.With(blue, "Policy", allowsCreator)).Text("KeyMetadata.KeyId")
	u.Encrypt(t, key, "x")
}

// A request with an unknown access key must cause the same backend calls as one with a wrong signature: a read that may
// be stale, and then an up-to-date one. Neither error may reveal a user's name.
func TestUnknownAccessKeyTakesTheSameSteps(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	wrong := h.NewUser(t)
	wrong.OK(t, "GetCallerIdentity", nil)
	wrong.Secret = apitest.Secret
	unknown := *wrong
	unknown.AccessKey, _ = access.NewAccessKey()
	for code, u := range map[string]*apitest.Harness{
		protocol.CodeSignatureDoesNotMatch:      wrong,
		protocol.CodeInvalidAccessKeyIdNotFound: &unknown,
	} {
		// Make a write. After any write, a node reads the store again before it trusts its cache of access keys.
		h.NewKey(t)
		var r apitest.Reply
		steps := h.StepsOf(func() { r = u.Fails(t, code, "ListKeys", nil) })
		if want := []string{apitest.StaleRead, apitest.ReadAtOnce}; !slices.Equal(steps, want) {
			t.Errorf("%s comes after the steps %q, want %q", code, steps, want)
		}
		if !strings.Contains(r.Message(), u.AccessKey) || strings.Contains(r.Raw, u.User) {
			t.Errorf("got %s, want the access key's id and not the user's name", r.Raw)
		}
	}
}
