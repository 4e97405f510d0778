package api

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/batch"
	"meridian/cluster/api/policycatalog"
	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store/storetest/tier"
)

// These tests are driven by the action table: a new action fails here until it has a permission and a fixture.

// freeActions need no permission of their own.
var freeActions = []string{"DescribeRegions", "GetCallerIdentity", "CheckPermissions"}

// eachAction runs f for the actions that need a permission.
func eachAction(t *testing.T, f func(t *testing.T, a *actions.Action)) {
	for _, a := range allActions() {
		if free := slices.Contains(freeActions, a.Name); free != (len(a.Permissions) == 0) {
			t.Errorf("%s needs the permissions %v; want none exactly for %v", a.Name, a.Permissions, freeActions)
		} else if !free {
			t.Run(a.Name, func(t *testing.T) { f(t, &a) })
		}
	}
}

// try is like call, but treats the error of a batch's first row as the response.
func (h *harness) try(tb testing.TB, action string, p params) reply {
	tb.Helper()
	r := h.call(tb, action, p)
	if r.header.Get("Content-Type") == batch.ContentType {
		rows := batch.NewReader([]byte(r.raw))
		if action == "ExportDataKeys" {
			rows.Message()
		}
		if _, why := rows.Outcome(); why != nil {
			message, explained := strings.CutSuffix(why.Message, " A caller with permission to read policies can see why: meridian explain "+r.header.Get("X-Acs-Request-Id"))
			if explained != (why.Code == forbidden) {
				tb.Errorf("a row is refused with %s: %s", why.Code, why.Message)
			}
			r.code, r.raw, r.body = why.Code, message, map[string]any{"Message": message}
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
	return forbidden
}

// expectDenied requires that a request is denied and causes only reads of the region, which it returns.
func (h *harness) expectDenied(t *testing.T, a *actions.Action, p params) (r reply, steps []string) {
	t.Helper()
	h.ok(t, "GetCallerIdentity", nil) // has the node find the identity
	steps = h.stepsOf(func() { r = h.try(t, a.Name, p) })
	if r.code != deniedCode(a) || slices.Contains(steps, "propose") || slices.Contains(steps, "wrap") {
		t.Errorf("answered %.300q after %q; "+
			`want code deniedCode(a) and steps not to contain "propose" and not to contain "wrap"`, r.raw, steps)
	}
	return r, steps
}

// naming pairs a request for an existing key with the same request for a missing one, and lists the resources that their
// denials may name.
type naming struct {
	there, absent         params
	resource, absentNamed string
}

// namings returns every form in which an action can name its fixture's key.
func namings(t *testing.T, h *harness, a *actions.Action, p params) (all []naming) {
	p = with(p, "ProtectedResourceArn", "-", "SourceKeyId", "-")
	for _, spec := range a.Params {
		name := strings.Replace(spec.Name, "ResourceId", "ResourceId.1", 1)
		key := p[name]
		switch name {
		case "ProtectedResourceArn":
			key = p["KeyId"]
		case "SourceKeyId": // that of the blob would be refused for the blob
			key = h.newKey(t)
		}
		if key == "" || spec.Type != actions.TypeKeyID && name != "ResourceId.1" {
			continue
		}
		add := func(prefix, there, absent, kind string) {
			rest := with(p, "KeyId", "-")
			all = append(all, naming{with(rest, name, prefix+there), with(rest, name, prefix+absent), kmsARN + kind + there, kmsARN + kind + absent})
		}
		if add(kmsARN+"key/", key, absentKey, "key/"); name != "ProtectedResourceArn" {
			add("", key, absentKey, "key/")
		}
		if spec.Alias {
			alias := freshAlias()
			h.ok(t, "CreateAlias", params{"AliasName": alias, "KeyId": key})
			add("", alias, "alias/absent", "")
			add(kmsARN, alias, "alias/absent", "")
		}
	}
	if a.Name == "DeleteAlias" {
		all = append(all, naming{p, with(p, "AliasName", "alias/absent"), kmsARN + p["AliasName"], kmsARN + "alias/absent"})
	}
	if key := keyOfBlob(t, p); key != "" {
		blob := b64(otherKeyIn(string(unb64(t, p["CiphertextBlob"])), key))
		all = append(all, naming{p, with(p, "CiphertextBlob", blob), kmsARN + "key/" + key, kmsARN + "key/" + absentKey})
	}
	if key := p["KeyId"]; a.TakesRows && key != "" {
		all = append(all, naming{p, with(p, rowsParam, otherKeyIn(p[rowsParam], key)), kmsARN + "key/" + key, kmsARN + "key/" + absentKey})
	}
	return all
}

func keyOfBlob(t *testing.T, p params) string {
	if blob, err := crypto.ParseBlob(unb64(t, p["CiphertextBlob"])); err == nil {
		return blob.KeyID.String()
	}
	return ""
}

// otherKeyIn replaces a key's ID in the given bytes with that of the missing key.
func otherKeyIn(raw, key string) string {
	id, _ := crypto.ParseKeyID(key)
	absent, _ := crypto.ParseKeyID(absentKey)
	return strings.Replace(raw, string(id[:]), string(absent[:]), 1)
}

// Who may not use a key can't tell it from one that is not there: neither by the words, nor by the steps that the node takes.
func TestEveryActionIsRefusedWithoutPermission(t *testing.T) {
	h := newHarness(t, Limits{})
	nobody, almost := h.newUser(t), h.newUser(t)
	eachAction(t, func(t *testing.T, a *actions.Action) {
		p := fixtureOf(t, h, a)
		if r, _ := nobody.expectDenied(t, a, p); !strings.HasPrefix(r.message(), principal+"user/"+nobody.user+" is not authorized to perform ") {
			t.Errorf("the response is %s; want the message to start with %q",
				r.raw, principal+"user/"+nobody.user+" is not authorized to perform ")
		}
		if forRootAlone(a) {
			return
		}
		all := namings(t, h, a, p)
		if onKey := a.Permissions[0].Resource == protocol.ResourceKey; onKey && len(all) == 0 {
			t.Error("the scene names no key")
		}
		for _, n := range all {
			// All else is allowed, so that it is this name which is refused.
			denied := n.resource + " " + n.absentNamed
			if strings.Contains(n.resource, ":alias/") && a.Name != "DeleteAlias" { // which needs the permission on the name itself
				denied = kmsARN + "key/" + h.ok(t, "DescribeKey", params{"KeyId": n.resource}).text("KeyMetadata.KeyId") + " " + n.absentNamed
			}
			almost.may(t, allow("*", "*"), deny("*", denied))
			for _, u := range []*harness{nobody, almost} {
				there, stepsThere := u.expectDenied(t, a, n.there)
				absent, stepsAbsent := u.expectDenied(t, a, n.absent)
				shown, shownAbsent := n.resource, n.absentNamed
				if strings.Contains(shown, ":alias/") && strings.Contains(there.message(), " behind ") {
					shown = "the key behind " + strings.TrimPrefix(shown, kmsARN)
					shownAbsent = "the key behind " + strings.TrimPrefix(shownAbsent, kmsARN)
				}
				if strings.Replace(absent.message(), shownAbsent, shown, 1) != there.message() || absent.status != there.status {
					t.Errorf("a key that is there: %s\none that is not: %s", there.raw, absent.raw)
				}
				if u == almost && !strings.HasSuffix(there.message(), " on "+shown+".") {
					t.Errorf("%q does not name %s", there.message(), n.resource)
				}
				if !slices.Equal(stepsThere, stepsAbsent) {
					t.Errorf("steps for %s: %q, for %s: %q", n.resource, stepsThere, n.absentNamed, stepsAbsent)
				}
			}
		}
	})
}

// grant is a permission on a resource that a request names.
type grant struct{ action, resource string }

// grantsFor returns the permissions that the table requires for a request.
func grantsFor(t *testing.T, h *harness, a *actions.Action, p params) (all []grant) {
	words := strings.NewReplacer("REGION", testRegionID, "ACCOUNT", testAccount, "alias/NAME", p["AliasName"], "USERNAME", p["UserName"], "POLICYNAME", p["PolicyName"])
	for _, need := range a.Permissions {
		keys := []string{p["KeyId"], p["ResourceId.1"], keyOfBlob(t, p)}
		switch {
		case need.Resource != protocol.ResourceKey:
			all, keys = append(all, grant{need.Action, words.Replace(string(need.Resource))}), nil
		case need.Action == "kms:ReEncryptTo":
			keys = []string{p["DestinationKeyId"]}
		case p["AliasName"] != "":
			keys = append(keys, h.call(t, "DescribeKey", params{"KeyId": p["AliasName"]}).text("KeyMetadata.KeyId"))
		}
		for _, key := range without(keys, "") {
			all = append(all, grant{need.Action, kmsARN + "key/" + key})
		}
	}
	return all
}

func without(texts []string, text string) []string {
	return slices.DeleteFunc(texts, func(other string) bool { return other == text })
}

// needNodes are done in TestUsersOnThreeNodes.
var needNodes = []string{"DescribeCluster", "DescribeKeyring", "SaveBackup"}

func TestEveryActionNeedsExactlyItsPermissions(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	u := h.newUser(t)
	eachAction(t, func(t *testing.T, a *actions.Action) {
		p := fixtureOf(t, h, a)
		if forRootAlone(a) {
			u.may(t, allow("* meridian:* "+a.Permissions[0].Action, "*"))
			if r, _ := u.expectDenied(t, a, p); !strings.Contains(r.message(), "reserved for root") {
				t.Errorf(`the response is %s; want the message to contain "reserved for root"`, r.raw)
			}
			return
		}
		if a.Name == "CreateKey" { // see TestTermsOfANewKeyNeedPermissions
			p = with(p, "Tags", "-", "Policy", "-")
		}
		var exactly []string
		for _, g := range grantsFor(t, h, a, p) {
			exactly = append(exactly, allow(g.action, g.resource))
			u.may(t, strings.Replace(allow(g.action, "*"), `"Action"`, `"NotAction"`, 1), strings.Replace(allow(g.action, g.resource), `"Resource"`, `"NotResource"`, 1))
			if r, _ := u.expectDenied(t, a, p); !strings.Contains(r.message(), " "+g.action+" ") {
				t.Errorf("without %v: the response is %s; want the message to contain %q", g, r.raw, " "+g.action+" ")
			}
		}
		if u.may(t, exactly...); !slices.Contains(needNodes, a.Name) {
			if r := u.try(t, a.Name, p); r.code != alwaysRejected[a.Name] {
				t.Errorf("with %s: the response is %s; want code %v", exactly, r.raw, alwaysRejected[a.Name])
			}
		}
	})
}

func TestSystemPolicies(t *testing.T) {
	var grantable []string
	for _, a := range allActions() {
		for _, need := range a.Permissions {
			if !forRootAlone(&a) {
				grantable = append(grantable, need.Action)
			}
		}
	}
	h := newHarness(t, Limits{})
	encrypt := params{"KeyId": h.newKey(t), "Plaintext": "AA=="}
	allowed := map[string]string{
		"AdministratorAccess": "Encrypt ListKeys CreateKey ListUsers", "AliyunKMSFullAccess": "Encrypt ListKeys CreateKey",
		"AliyunKMSCryptoAdminAccess": "Encrypt ListKeys CreateKey",
		"MeridianViewerAccess":       "ListKeys ListUsers",
		"AliyunRAMFullAccess":        "ListUsers",
		"AliyunKMSCryptoUserAccess":  "Encrypt", "AliyunKMSReadOnlyAccess": "ListKeys", "AliyunRAMReadOnlyAccess": "ListUsers",
	}
	for _, p := range policycatalog.SystemPolicies {
		var d struct{ Statement []struct{ Action []string } }
		if err := json.Unmarshal([]byte(p.Default().Document), &d); err != nil {
			t.Fatal(err)
		}
		for _, action := range d.Statement[0].Action {
			if !slices.Contains(grantable, action) {
				t.Errorf("%s names %s, which no action asks of a user", p.Name, action)
			}
		}
		for _, a := range allActions() {
			named := len(a.Permissions) > 0 && !slices.ContainsFunc(a.Permissions, func(need protocol.Permission) bool { return !slices.Contains(d.Statement[0].Action, need.Action) })
			if len(a.Permissions) > 0 && a.Permissions[0].Action == protocol.PermissionReplicateKey {
				if named {
					t.Errorf("%s allows %s, which no system policy may", p.Name, a.Name)
				}
				continue
			}
			if p.Name == "AdministratorAccess" && !named && len(a.Permissions) > 0 && !forRootAlone(&a) || strings.Contains(p.Name, "ReadOnly") && named && a.Kind != protocol.KindRead {
				t.Errorf("%s allows %s: %v; want AdministratorAccess to allow every action of users, and a read-only "+
					"policy to allow only reads", p.Name, a.Name, named)
			}
		}
		u := h.newUser(t)
		h.ok(t, "AttachPolicyToUser", u.named("PolicyName", p.Name, "PolicyType", "System"))
		for _, action := range strings.Fields(allowed["AdministratorAccess"]) {
			if r := u.call(t, action, encrypt); (r.code == "") != strings.Contains(allowed[p.Name], action) {
				t.Errorf("%s with %s returned %s; want success exactly for %q", action, p.Name, r.raw, allowed[p.Name])
			}
		}
	}
}

// Tags and a policy give rights: who may only make keys sets neither.
func TestTermsOfANewKeyNeedPermissions(t *testing.T) {
	h := newHarness(t, Limits{})
	u, create := h.newUser(t), entry("CreateKey")
	blue := params{"Tags": `[{"TagKey":"team","TagValue":"blue"}]`}
	own := document(allow("kms:*", "*", whom("user/"+u.user)))
	u.may(t, allow("kms:CreateKey", "*"))
	u.ok(t, "CreateKey", params{"Tags": "[]"})
	u.expectDenied(t, create, blue)
	u.expectDenied(t, create, params{"Policy": own})
	u.expectDenied(t, create, params{"Policy": document(deny("kms:*", "*", whom("user/absent")))}) // which would tell who is a user

	u.may(t, allow("kms:CreateKey", "*"), allow("kms:TagResource kms:SetKeyPolicy", kmsARN+"key/*", when("StringEquals", "kms:tag/team", "blue")))
	u.expectDenied(t, create, params{"Tags": `[{"TagKey":"team","TagValue":"red"}]`})
	u.expectDenied(t, create, params{"Policy": own})
	u.encrypt(t, u.ok(t, "CreateKey", with(blue, "Policy", own)).text("KeyMetadata.KeyId"), "x")
}

// An access key that nobody has takes the steps of a wrong signature.
func TestUnknownAccessKeyTakesTheSameSteps(t *testing.T) {
	h := newHarness(t, Limits{})
	wrong := h.newUser(t)
	wrong.ok(t, "GetCallerIdentity", nil)
	wrong.secret = testSecret
	unknown := *wrong
	unknown.accessKey, _ = access.NewAccessKey()
	for code, u := range map[string]*harness{protocol.CodeSignatureDoesNotMatch: wrong, protocol.CodeInvalidAccessKeyIdNotFound: &unknown} {
		h.newKey(t) // after a write the node has to look for both
		var r reply
		if steps := h.stepsOf(func() { r = u.fails(t, code, "ListKeys", nil) }); !slices.Equal(steps, []string{staleRead, readAtOnce}) {
			t.Errorf("%s after %q; want {staleRead, readAtOnce}", code, steps)
		}
		if !strings.Contains(r.message(), u.accessKey) || strings.Contains(r.raw, u.user) {
			t.Errorf("%s does not name what the caller wrote, and that alone", r.raw)
		}
	}
}
