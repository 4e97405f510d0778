package api

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"meridian/cluster/access"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

const (
	farRegion, farAccount = "cn-shanghai-self", "6543210987654321"
	farARN                = "acs:kms:" + farRegion + ":" + farAccount + ":"
)

// userTransfer is two regions of different accounts, of which the first has pinned the second.
type userTransfer struct {
	here, there *harness
	key         params // that ExportUser takes
}

func newUserTransfer(t testing.TB) *userTransfer {
	j := &userTransfer{here: newHarness(t, Limits{}), there: newHarnessOf(t, Limits{}, farRegion, farAccount)}
	j.key = j.here.pin(t, j.there)
	return j
}

func (h *harness) pin(t testing.TB, other *harness) params {
	h.allowUsers(t)
	other.allowUsers(t)
	other.ok(t, "RotateTransportKey", nil)
	k := other.ok(t, "GetTransportKey", nil)
	h.ok(t, "TrustRegion", params{"Region": other.id, "Fingerprint": k.text("Fingerprint"), "Endpoints": "https://far:9410"})
	return params{"To": other.id, "TransportKey": k.text("PublicKey"), "TransportKeyVersion": fmt.Sprint(k.number("TransportKeyVersion"))}
}

// export returns the parameters of ImportUser.
func (j *userTransfer) export(t testing.TB, u *harness, more ...string) params {
	t.Helper()
	j.here.clock.advance(time.Millisecond)
	return j.bundle(unb64(t, j.here.ok(t, "ExportUser", with(with(j.key, "UserName", u.user), more...)).text("Parcel")))
}

func (j *userTransfer) bundle(message []byte) params {
	return params{"From": j.here.id, "TransportKeyVersion": j.key["TransportKeyVersion"], "Apply": "true", rowsParam: string(batch.AppendMessage(nil, message))}
}

// carry exports and imports a user, and wants these words in the answer.
func (j *userTransfer) carry(t *testing.T, u *harness, words ...string) {
	t.Helper()
	says(t, j.there.ok(t, "ImportUser", j.export(t, u)), words...)
}

func says(t *testing.T, r reply, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(r.raw, w) {
			t.Errorf("no %q in %s", w, r.raw)
		}
	}
}

// abroad is the other region as the user signs.
func (j *userTransfer) abroad(u *harness) *harness {
	far := j.there.root()
	far.user, far.accessKey, far.secret = u.user, u.accessKey, u.secret
	return far
}

func (h *harness) keyCalled(t testing.TB, aliases ...string) string {
	id := h.newKey(t)
	for _, alias := range aliases {
		h.ok(t, "CreateAlias", params{"AliasName": alias, "KeyId": id})
	}
	return id
}

func sealing(key string, more ...string) params {
	return with(params{"KeyId": key, "Plaintext": b64("x")}, more...)
}

const noChanges = `"Changes":{"Change":[]}`

func TestUserTravelsWithTheAliasesOfItsKeys(t *testing.T) {
	j := newUserTransfer(t)
	pay, farPay, farOther := j.here.keyCalled(t, "alias/pay", "alias/old"), j.there.keyCalled(t, "alias/pay"), j.there.newKey(t)
	u := j.here.newUser(t, allow("kms:Encrypt", kmsARN+"key/"+pay, when("StringEquals", "kms:EncryptionContext:app", "<pay>")))
	parcel, far := j.export(t, u), j.abroad(u)
	if strings.Contains(parcel[rowsParam], u.secret) || strings.Contains(parcel[rowsParam], u.user) {
		t.Error("the parcel is not sealed")
	}
	says(t, j.here.ok(t, "UpdateAccessKey", u.named("Status", "Active")), `"ExportedTo":{"RegionId":["`+farRegion+`"]}`)

	before := j.there.Applied()
	says(t, j.there.ok(t, "ImportUser", with(parcel, "Apply", "-")), "the user is created", "names alias/pay: "+farARN+"key/"+farPay, u.accessKey+" is added")
	if j.there.Applied() != before {
		t.Error("something changed without Apply")
	}
	far.fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "GetCallerIdentity", nil)

	j.there.ok(t, "ImportUser", parcel)
	far.ok(t, "Encrypt", sealing("alias/pay", "EncryptionContext", `{"app":"<pay>"}`))
	far.fails(t, forbidden, "Encrypt", sealing("alias/pay"))
	far.fails(t, forbidden, "Encrypt", sealing(farOther, "EncryptionContext", `{"app":"<pay>"}`))
	says(t, j.there.ok(t, "ListAccessKeys", u.named()), `"ImportedFrom":"`+testRegionID+`"`)
	says(t, j.there.ok(t, "ImportUser", parcel), noChanges)

	// What changes at home follows, and what was given abroad stays.
	j.there.ok(t, "AttachPolicyToUser", u.named("PolicyName", "AliyunKMSReadOnlyAccess", "PolicyType", "System"))
	u.may(t, allow("kms:GenerateDataKey", kmsARN+"key/"+pay))
	j.carry(t, u, "gets a new version")
	far.ok(t, "GenerateDataKey", params{"KeyId": farPay})
	j.here.ok(t, "DetachPolicyFromUser", u.named())
	j.carry(t, u, "is detached")
	far.fails(t, forbidden, "GenerateDataKey", params{"KeyId": farPay})
	far.ok(t, "ListKeys", nil)
}

func TestWhatCannotBeMappedIsListed(t *testing.T) {
	j := newUserTransfer(t)
	bare, lone, split := j.here.newKey(t), j.here.keyCalled(t, "alias/lone"), j.here.keyCalled(t, "alias/a", "alias/b")
	farA := j.there.keyCalled(t, "alias/a")
	j.there.keyCalled(t, "alias/b")
	both, farBoth := j.here.keyCalled(t, "alias/c", "alias/d"), j.there.keyCalled(t, "alias/c", "alias/d")
	for _, test := range []struct{ resource, becomes, why string }{
		{resource: "*"},
		{resource: "acs:kms:*:*:key/*"},
		{resource: "acs:kms:cn-*:*:alias/team-*"},
		{resource: "acs:kms:eu-1:" + testAccount + ":key/" + both},
		{resource: "acs:kms:*:*:key/" + farA},
		{resource: "acs:kms:*:*:alias/" + both},
		{resource: kmsARN + "key", becomes: farARN + "key"},
		{resource: kmsARN + "*", becomes: farARN + "*"},
		{resource: principal + "user/x", becomes: "acs:ram::" + farAccount + ":user/x"},
		{resource: "acs:kms:*:*:key/" + both, becomes: "acs:kms:*:*:key/" + farBoth},
		{resource: "*/" + both, becomes: "*/" + farBoth},
		{resource: "acs:kms:*:key/" + both, becomes: "acs:kms:*:key/" + farBoth},
		{resource: "acs:*:key/" + both, becomes: "acs:*:key/" + farBoth},
		{resource: "acs:kms:*:*:*" + both + "*", becomes: "acs:kms:*:*:*" + farBoth + "*"},
		{resource: "*:" + testRegionID + ":*", becomes: "*:" + farRegion + ":*"},
		{resource: "*" + testRegionID + "*", why: "it matches " + testRegionID},
		{resource: "*" + both[:8] + "*", why: "a partial id"},
		{resource: kmsARN + "key/" + bare, why: "that key has no alias"},
		{resource: kmsARN + "key/" + absentKey, why: "that key has no alias"},
		{resource: kmsARN + "key/" + lone, why: "this region has no alias/lone"},
		{resource: kmsARN + "key/" + split, why: "alias/a and alias/b are different keys"},
		{resource: kmsARN + "key/" + both[:8] + "*", why: "a partial id"},
		{resource: "acs:kms:cn-h*:*:key/*", why: "it matches " + testRegionID},
	} {
		u := j.here.newUser(t, allow("kms:Encrypt", test.resource), deny("kms:Decrypt", test.resource))
		if test.why != "" {
			j.carry(t, u, "allow nothing here", "FORBID NOTHING here", test.why)
		} else {
			j.carry(t, u, `"LeftOut":{"Item":[]}`)
		}
		if test.becomes == "" {
			test.becomes = test.resource
		}
		if got := j.there.ok(t, "GetPolicy", u.named()).text("DefaultPolicyVersion.PolicyDocument"); strings.Count(got, `["`+test.becomes+`"]`) != 2 {
			t.Errorf("%s should be %s: %s", test.resource, test.becomes, got)
		}
	}
	u := j.here.newUser(t, strings.Replace(allow("kms:*", kmsARN+"key/"+lone), "Resource", "NotResource", 1))
	j.here.setKeyPolicy(t, both, allow("kms:Encrypt", "*", whom("user/"+u.user)))
	j.here.setKeyPolicy(t, split, allow("kms:Encrypt", "*", whom("user/"+j.here.newUser(t).user)))
	j.carry(t, u, "FORBID NOTHING here", "where 1 of them allow or deny actions for the user: "+both)
	j.here.setKeyPolicy(t, lone, deny("kms:Decrypt", "*", whom("*")))
	u.may(t, deny("kms:*", "*", when("StringEquals", "kms:tag/env", "prod")))
	j.carry(t, u, "where 2 of them allow or deny", "depends on tags", " says {")
}

func TestImportRevivesNothing(t *testing.T) {
	for name, withdraw := range map[string][]string{
		"disabled": {"UpdateAccessKey"}, "deleted": {"DeleteAccessKey"}, "user disabled": {"RestrictUser"}, "user deleted": {"DeleteAccessKey", "DeleteUser"},
	} {
		t.Run(name, func(t *testing.T) {
			j := newUserTransfer(t)
			u := j.here.newUser(t)
			first := j.export(t, u)
			j.there.ok(t, "ImportUser", first)
			j.abroad(u).ok(t, "GetCallerIdentity", nil)
			for _, action := range withdraw {
				j.there.ok(t, action, u.named("Status", "Inactive"))
			}
			for _, parcel := range []params{first, j.export(t, u)} {
				says(t, j.there.ok(t, "ImportUser", parcel), "stays")
				if r := j.abroad(u).call(t, "GetCallerIdentity", nil); r.code != protocol.CodeForbiddenAccessKey && r.code != protocol.CodeInvalidAccessKeyIdNotFound {
					t.Errorf("the response is %s; want code ForbiddenAccessKey or code InvalidAccessKeyIdNotFound",
						r.raw)
				}
			}
		})
	}
}

func TestWithdrawalsTravel(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t)
	early := j.export(t, u)
	j.here.clock.advance(time.Second)
	second, brief := u.newAccessKey(t), u.newAccessKey(t, "DurationSeconds", "60")
	j.carry(t, u)
	j.there.fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", early)
	says(t, j.there.ok(t, "ImportUser", j.export(t, u, "WithAccessKeys", "false")), noChanges)
	j.here.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
	j.here.ok(t, "DeleteAccessKey", second.named())
	j.carry(t, u, u.accessKey+" is disabled", second.accessKey+" is disabled")
	j.abroad(u).fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	j.abroad(second).fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	j.abroad(brief).ok(t, "GetCallerIdentity", nil)
	j.there.clock.advance(2 * time.Minute)
	j.abroad(brief).fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)

	third := u.newAccessKey(t)
	j.carry(t, u, third.accessKey+": the user already has the maximum number")
	j.here.ok(t, "RestrictUser", u.named("Status", "Inactive"))
	j.carry(t, u, "the user is disabled")

	// The way back revives nothing either.
	back := &userTransfer{here: j.there, there: j.here, key: j.there.pin(t, j.here)}
	j.there.clock.at.Store(j.here.clock.at.Load())
	j.here.ok(t, "DeleteAccessKey", third.named())
	j.there.ok(t, "DeleteAccessKey", u.named())
	back.carry(t, j.abroad(u).newAccessKey(t), second.accessKey+" was deleted here", "TO A USER THAT WAS MADE HERE")
}

func TestAccessKeyOfAThirdRegionIsNamed(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t)
	j.carry(t, u)
	third := newHarnessOf(t, Limits{}, "eu-1", testAccount)
	onward := &userTransfer{here: j.there, there: third, key: j.there.pin(t, third)}
	onward.carry(t, u)
	j.here.ok(t, "DeleteAccessKey", u.named())
	direct := &userTransfer{here: j.here, there: third, key: j.here.pin(t, third)}
	direct.carry(t, u, "does not have it, but it came from "+farRegion)
}

func TestUserTravelsWithoutAccessKeys(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t, allow("kms:ListKeys", "*"))
	j.there.ok(t, "ImportUser", j.export(t, u, "WithAccessKeys", "false"))
	j.abroad(u).fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "ListKeys", nil)
	j.abroad(u).newAccessKey(t).ok(t, "ListKeys", nil)
	says(t, j.here.ok(t, "ListAccessKeys", u.named()), `"ExportedTo":{"RegionId":[]}`)
}

func TestImportTakesOverNothing(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t, allow("kms:ListKeys", "*"))
	j.there.userNamed(t, u.user).may(t, allow("kms:*", "*"))
	j.there.fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", j.export(t, u))
	j.there.ok(t, "UpdateUser", u.named("NewUserName", "native"))
	j.there.fails(t, protocol.CodeEntityAlreadyExistsPolicy, "ImportUser", j.export(t, u))
	j.there.fails(t, protocol.CodeEntityNotExistUser, "GetUser", u.named())

	u = j.here.newUser(t, allow("kms:ListKeys", "*"))
	j.carry(t, u)
	u.may(t, allow("kms:*", "*"))
	j.carry(t, u)
	j.there.ok(t, "SetDefaultPolicyVersion", u.named("VersionId", "v1"))
	j.carry(t, u, noChanges, "is unchanged: it was edited in this region")
	j.abroad(u).may(t, allow("kms:ListAliases", "*"))
	j.carry(t, u, noChanges, "is unchanged: it was edited in this region")
	j.here.ok(t, "UpdateUser", u.named("NewUserName", "renamed"))
	says(t, j.there.fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", j.export(t, u, "UserName", "renamed")), "the same name in both")
}

func TestUsersLeaveForTheRegionsOwnPinOnly(t *testing.T) {
	j := newUserTransfer(t) // whose export.allow is any
	u := j.here.newUser(t)
	p := with(j.key, "UserName", u.user)
	j.here.fails(t, protocol.CodeForbiddenExportNotAllowed, "ExportUser", with(p, "To", "eu-1"))
	j.here.fails(t, protocol.CodeInvalidParameter, "ExportUser", with(p, "TransportKey", b64("short")))
	j.here.fails(t, protocol.CodeEntityNotExistUser, "ExportUser", with(p, "UserName", "nobody"))
	j.here.ok(t, "UntrustRegion", params{"Region": farRegion})
	j.here.fails(t, protocol.CodeForbiddenExportNotAllowed, "ExportUser", p)
	says(t, j.here.ok(t, "ListAccessKeys", u.named()), `"ExportedTo":{"RegionId":[]}`)
	j.here.server.SetPeers(actions.Peers{Regions: []string{farRegion}, Pinned: [][32]byte{j.public(t).Fingerprint()}})
	j.carry(t, u)
}

func (j *userTransfer) public(t testing.TB) *crypto.TransportPublic {
	b, _ := base64.StdEncoding.DecodeString(j.key["TransportKey"])
	public, err := crypto.ParseTransportPublic(b)
	if err != nil {
		t.Fatal(err)
	}
	return public
}

// forge seals anything, as whoever knows the public key can.
func (j *userTransfer) forge(t testing.TB, purpose crypto.TransferPurpose, plaintext []byte) params {
	message, err := j.public(t).Seal(crypto.TransferContext{From: testRegionID, To: farRegion, Version: 1, Purpose: purpose}, plaintext)
	if err != nil {
		t.Fatal(err)
	}
	return j.bundle(message)
}

func validBundle(t testing.TB, change func(*storepb.Parcel)) []byte {
	id, secret := access.NewAccessKey()
	p := &storepb.Parcel{
		Account: testAccount, WithAccessKeys: true, Secrets: map[string][]byte{id: secret},
		User:     &storepb.User{Id: "1", Name: "app", AccessKeys: []*storepb.AccessKey{{Id: id}}, Policies: []*storepb.Attachment{{Name: "p"}}},
		Policies: []*storepb.NamedPolicy{{Name: "p", DefaultVersion: 1, Versions: []*storepb.PolicyVersion{{Number: 1, Document: document(allow("kms:*", kmsARN+"key/*"))}}}},
	}
	change(p)
	b, err := proto.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestParcelsAreBoundAndChecked(t *testing.T) {
	j := newUserTransfer(t)
	const unreadable = protocol.CodeParseRequestParameterException
	whole := validBundle(t, func(*storepb.Parcel) {})
	good := j.forge(t, crypto.CarriesUser, whole)
	j.there.fails(t, unreadable, "ImportUser", j.forge(t, crypto.CarriesDataKeys, whole))
	j.there.fails(t, unreadable, "ImportDataKeys", good) // which would give the secrets to whoever may decrypt
	j.there.fails(t, unreadable, "ImportUser", with(good, "From", "eu-1"))
	j.there.fails(t, unreadable, "ImportUser", with(good, rowsParam, good[rowsParam][:100]))
	j.there.fails(t, protocol.CodeInvalidParameter, "ImportUser", with(good, "TransportKeyVersion", "2"))
	padded := func(bytes int) func(*storepb.Parcel) { // so many once it is rewritten
		return func(p *storepb.Parcel) {
			text := document(`{"Action":"kms:*","Effect":"Allow","Resource":["` + kmsARN + `alias/%s"]}`)
			p.Policies[0].Versions[0].Document = fmt.Sprintf(text, strings.Repeat("x", bytes-len(text)+len("%s")-len(farARN)+len(kmsARN)))
		}
	}
	for _, test := range []struct {
		code   string
		change func(*storepb.Parcel)
	}{
		{unreadable, func(p *storepb.Parcel) { p.User = nil }},
		{unreadable, func(p *storepb.Parcel) { p.User.Name = "a/b" }},
		{unreadable, func(p *storepb.Parcel) { p.User.Comments = "\x1b" }},
		{unreadable, func(p *storepb.Parcel) { p.Secrets = nil }},
		{unreadable, func(p *storepb.Parcel) { p.Policies = nil }},
		{unreadable, func(p *storepb.Parcel) { p.User.AccessKeys = slices.Repeat(p.User.AccessKeys, 2) }},
		{unreadable, func(p *storepb.Parcel) {
			p.User.AccessKeys[0].Id, p.Secrets[testAccessKey] = testAccessKey, []byte(testSecret)
		}},
		{protocol.CodeEntityNotExistPolicy, func(p *storepb.Parcel) { p.User.Policies[0].System = true }},
		{protocol.CodeMalformedPolicyDocument, func(p *storepb.Parcel) { p.Policies[0].Versions[0].Document = "{}" }},
		{protocol.CodeMalformedPolicyDocument, padded(protocol.MaxPolicyBytes + 1)},
		{protocol.CodeUnsupportedOperation, func(p *storepb.Parcel) { p.User.AccessKeys[0].ProtoReflect().SetUnknown([]byte{0xf8, 0x07, 1}) }},
	} {
		j.there.fails(t, test.code, "ImportUser", j.forge(t, crypto.CarriesUser, validBundle(t, test.change)))
		j.there.fails(t, protocol.CodeEntityNotExistPolicy, "GetPolicy", params{"PolicyName": "p", "PolicyType": "Custom"})
	}
	j.there.ok(t, "ImportUser", j.forge(t, crypto.CarriesUser, validBundle(t, padded(protocol.MaxPolicyBytes))))
}

func TestFullestUserTravels(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t)
	for i := range protocol.MaxUserPolicies {
		text := document(allow("kms:*", "*%s"))
		p := u.named("PolicyName", fmt.Sprint("p", i), "PolicyDocument", fmt.Sprintf(text, strings.Repeat("x", protocol.MaxPolicyBytes-len(text)+len("%s"))))
		j.here.ok(t, "CreatePolicy", p)
		j.here.ok(t, "AttachPolicyToUser", p)
	}
	j.carry(t, u, "policy p9 is attached")
	j.there.ok(t, "DetachPolicyFromUser", u.named("PolicyName", "p0"))
	j.abroad(u).may(t, allow("kms:ListKeys", "*"))
	j.here.ok(t, "DetachPolicyFromUser", u.named("PolicyName", "p0"))
	another := u.named("PolicyName", "another", "PolicyDocument", document(allow("kms:ListKeys", "*")))
	j.here.ok(t, "CreatePolicy", another)
	j.here.ok(t, "AttachPolicyToUser", another)
	j.there.fails(t, protocol.CodeLimitExceededUserPolicy, "ImportUser", j.export(t, u))
}

// The access key is disabled between the plan of an import and its command.
func TestOvertakenImportIsPlannedAnew(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t)
	j.carry(t, u)
	second := u.newAccessKey(t)
	parcel := j.export(t, u)
	j.there.between = func() {
		j.there.between = nil
		j.there.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
	}
	says(t, j.there.ok(t, "ImportUser", parcel), u.accessKey+" stays disabled")
	j.abroad(u).fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	j.abroad(second).ok(t, "GetCallerIdentity", nil)
}

func FuzzParcel(f *testing.F) {
	f.Add(validBundle(f, func(*storepb.Parcel) {}))
	f.Add(validBundle(f, func(p *storepb.Parcel) {
		p.Policies[0].Versions[0].Document = document(deny("kms:*", kmsARN+"key/"+absentKey))
		p.Aliases, p.KeyPolicies = map[string]*storepb.Aliases{absentKey: {Names: []string{"alias/a"}}}, []string{absentKey}
	}))
	j := newUserTransfer(f)
	f.Fuzz(func(t *testing.T, plaintext []byte) {
		if r := j.there.call(t, "ImportUser", with(j.forge(t, crypto.CarriesUser, plaintext), "Apply", "-")); r.status >= 500 {
			t.Errorf("the response is %s; want status < 500", r.raw)
		}
	})
}
