package api

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api/actions"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

const (
	farRegion, farAccount = "cn-shanghai-self", "6543210987654321"
	farARN                = "acs:kms:" + farRegion + ":" + farAccount + ":"
)

// userTransfer is two regions with different accounts. Users are exported from the region in the field "here", and
// imported into the one in the field "there".
type userTransfer struct {
	here, there *harness
	key         params // the parameters of ExportUser that name the destination region and its public key
}

func newUserTransfer(t testing.TB) *userTransfer {
	j := &userTransfer{here: newHarness(t, Limits{}), there: newHarnessOf(t, Limits{}, farRegion, farAccount)}
	j.key = j.here.pin(t, j.there)
	return j
}

// pin makes this region trust the given region's transport key, the public key under which exports to that region are
// encrypted. It returns the parameters of ExportUser for that destination.
func (h *harness) pin(t testing.TB, other *harness) params {
	other.ok(t, "RotateTransportKey", nil)
	k := other.ok(t, "GetTransportKey", nil)
	h.ok(t, "TrustRegion", params{"Region": other.id, "Fingerprint": k.text("Fingerprint"), "Endpoints": "https://far:9410"})
	return params{
		"To":                  other.id,
		"TransportKey":        k.text("PublicKey"),
		"TransportKeyVersion": fmt.Sprint(k.number("TransportKeyVersion")),
	}
}

// export exports the user u, and returns the parameters with which the destination region can call ImportUser.
func (j *userTransfer) export(t testing.TB, u *harness, more ...string) params {
	t.Helper()
	j.here.clock.advance(time.Millisecond)
	exported := j.here.ok(t, "ExportUser", with(with(j.key, "UserName", u.user), more...))
	return j.bundle(unb64(t, exported.text("Parcel")))
}

// bundle returns the parameters of ImportUser for an encrypted export.
func (j *userTransfer) bundle(message []byte) params {
	return params{
		"From":                j.here.id,
		"TransportKeyVersion": j.key["TransportKeyVersion"],
		"Apply":               "true",
		rowsParam:             string(rows.AppendMessage(nil, message)),
	}
}

// carry exports and imports a user, and requires that the import's response contains the given strings.
func (j *userTransfer) carry(t *testing.T, u *harness, words ...string) {
	t.Helper()
	says(t, j.there.ok(t, "ImportUser", j.export(t, u)), words...)
}

// says requires that a response contains each of the given strings.
func says(t *testing.T, r reply, words ...string) {
	t.Helper()
	for _, w := range words {
		if !strings.Contains(r.raw, w) {
			t.Errorf("got %s, want it to contain %q", r.raw, w)
		}
	}
}

// abroad returns a harness that calls the destination region with the user's access key.
func (j *userTransfer) abroad(u *harness) *harness {
	far := j.there.root()
	far.user = u.user
	far.accessKey = u.accessKey
	far.secret = u.secret
	return far
}

// keyCalled creates a key with the given aliases, and returns its id.
func (h *harness) keyCalled(t testing.TB, aliases ...string) string {
	id := h.newKey(t)
	for _, alias := range aliases {
		h.ok(t, "CreateAlias", params{"AliasName": alias, "KeyId": id})
	}
	return id
}

// sealing returns the parameters of an Encrypt call with the key.
func sealing(key string, more ...string) params {
	return with(params{"KeyId": key, "Plaintext": b64("x")}, more...)
}

const noChanges = `"Changes":{"Change":[]}`

// A user's policy names a key by its id. After the import, it must name the destination's key that has the same alias,
// and keep its condition on the encryption context.
func TestImportMapsTheKeysInAUsersPoliciesByAlias(t *testing.T) {
	j := newUserTransfer(t)
	pay := j.here.keyCalled(t, "alias/pay", "alias/old")
	farPay := j.there.keyCalled(t, "alias/pay")
	farOther := j.there.newKey(t)
	inContext := when("StringEquals", "kms:EncryptionContext:app", "<pay>")
	u := j.here.newUser(t, allow("kms:Encrypt", kmsARN+"key/"+pay, inContext))
	far := j.abroad(u)
	exported := j.export(t, u)
	if strings.Contains(exported[rowsParam], u.secret) || strings.Contains(exported[rowsParam], u.user) {
		t.Error("the export has the user's secret or name in plaintext")
	}
	says(t, j.here.ok(t, "UpdateAccessKey", u.named("Status", "Active")), `"ExportedTo":{"RegionId":["`+farRegion+`"]}`)

	// Without the parameter Apply, the import is a dry run that only lists its changes.
	before := j.there.Applied()
	says(t, j.there.ok(t, "ImportUser", with(exported, "Apply", "-")),
		"the user is created", "names alias/pay: "+farARN+"key/"+farPay, u.accessKey+" is added")
	if j.there.Applied() != before {
		t.Errorf("the plan has written %d commands, want none", j.there.Applied()-before)
	}
	far.fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "GetCallerIdentity", nil)

	// After the real import, the user's access key works there, but only for the mapped key and the right context.
	j.there.ok(t, "ImportUser", exported)
	far.ok(t, "Encrypt", sealing("alias/pay", "EncryptionContext", `{"app":"<pay>"}`))
	far.fails(t, forbidden, "Encrypt", sealing("alias/pay"))
	far.fails(t, forbidden, "Encrypt", sealing(farOther, "EncryptionContext", `{"app":"<pay>"}`))
	says(t, j.there.ok(t, "ListAccessKeys", u.named()), `"ImportedFrom":"`+testRegionID+`"`)
	says(t, j.there.ok(t, "ImportUser", exported), noChanges)

	// Later imports apply the source's changes, and keep a policy that was attached in the destination.
	j.there.ok(t, "AttachPolicyToUser", u.named("PolicyName", "AliyunKMSReadOnlyAccess", "PolicyType", "System"))
	u.may(t, allow("kms:GenerateDataKey", kmsARN+"key/"+pay))
	j.carry(t, u, "gets a new version")
	far.ok(t, "GenerateDataKey", params{"KeyId": farPay})
	j.here.ok(t, "DetachPolicyFromUser", u.named())
	j.carry(t, u, "is detached")
	far.fails(t, forbidden, "GenerateDataKey", params{"KeyId": farPay})
	far.ok(t, "ListKeys", nil)
}

// An import rewrites the region, account and key ids in a policy's resources to those of the destination region. To map
// a key id, it looks for the destination's key with the same aliases. A resource that cannot be mapped stays as it is,
// with a warning that gives the reason.
func TestImportRewritesResourcesOrReportsWhyItCannot(t *testing.T) {
	j := newUserTransfer(t)
	bare := j.here.newKey(t)
	lone := j.here.keyCalled(t, "alias/lone")          // The destination lacks this alias.
	split := j.here.keyCalled(t, "alias/a", "alias/b") // In the destination, these aliases name different keys.
	farA := j.there.keyCalled(t, "alias/a")
	j.there.keyCalled(t, "alias/b")
	both := j.here.keyCalled(t, "alias/c", "alias/d")
	farBoth := j.there.keyCalled(t, "alias/c", "alias/d")
	// In each case, the field "becomes" is the expected resource after the import, or empty if it must not change. If
	// the field "why" is set, the import must warn that it cannot map the resource, and give that reason.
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
		got := j.there.ok(t, "GetPolicy", u.named()).text("DefaultPolicyVersion.PolicyDocument")
		if strings.Count(got, `["`+test.becomes+`"]`) != 2 {
			t.Errorf("%s is imported as %s, want %s in both statements", test.resource, got, test.becomes)
		}
	}

	// The import also warns about NotResource, about key policies that affect the user, and about conditions on tags.
	u := j.here.newUser(t, strings.Replace(allow("kms:*", kmsARN+"key/"+lone), "Resource", "NotResource", 1))
	j.here.setKeyPolicy(t, both, allow("kms:Encrypt", "*", whom("user/"+u.user)))
	j.here.setKeyPolicy(t, split, allow("kms:Encrypt", "*", whom("user/"+j.here.newUser(t).user)))
	j.carry(t, u, "FORBID NOTHING here", "where 1 of them allow or deny actions for the user: "+both)
	j.here.setKeyPolicy(t, lone, deny("kms:Decrypt", "*", whom("*")))
	u.may(t, deny("kms:*", "*", when("StringEquals", "kms:tag/env", "prod")))
	j.carry(t, u, "where 2 of them allow or deny", "depends on tags", " says {")
}

// A user or an access key that is revoked in the destination stays revoked. Importing an export from before or after
// the revocation must not change that.
func TestImportRevivesNothing(t *testing.T) {
	for name, revocation := range map[string][]string{
		"disabled":      {"UpdateAccessKey"},
		"deleted":       {"DeleteAccessKey"},
		"user disabled": {"RestrictUser"},
		"user deleted":  {"DeleteAccessKey", "DeleteUser"},
	} {
		t.Run(name, func(t *testing.T) {
			j := newUserTransfer(t)
			u := j.here.newUser(t)
			first := j.export(t, u)
			j.there.ok(t, "ImportUser", first)
			j.abroad(u).ok(t, "GetCallerIdentity", nil)
			for _, action := range revocation {
				j.there.ok(t, action, u.named("Status", "Inactive"))
			}
			for _, exported := range []params{first, j.export(t, u)} {
				says(t, j.there.ok(t, "ImportUser", exported), "stays")
				r := j.abroad(u).call(t, "GetCallerIdentity", nil)
				if r.code != protocol.CodeForbiddenAccessKey && r.code != protocol.CodeInvalidAccessKeyIdNotFound {
					t.Errorf("got %s, want the access key to be disabled or unknown", r.raw)
				}
			}
		})
	}
}

// If a user or an access key is disabled in the source, the next import disables it in the destination. It also
// disables an access key that the source has deleted. A temporary access key expires in the destination too.
func TestImportAppliesTheRevocationsOfTheSource(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t)

	// The user gets two more access keys, which are imported. A later export that omits the access keys must not remove
	// or disable them in the destination.
	early := j.export(t, u)
	j.here.clock.advance(time.Second)
	second := u.newAccessKey(t)
	brief := u.newAccessKey(t, "DurationSeconds", "60")
	j.carry(t, u)
	j.there.fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", early) // An older export is rejected.
	says(t, j.there.ok(t, "ImportUser", j.export(t, u, "WithAccessKeys", "false")), noChanges)

	// The source region disables one access key and deletes another. The third is temporary, and must work until it
	// expires.
	j.here.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
	j.here.ok(t, "DeleteAccessKey", second.named())
	j.carry(t, u, u.accessKey+" is disabled", second.accessKey+" is disabled")
	j.abroad(u).fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	j.abroad(second).fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	j.abroad(brief).ok(t, "GetCallerIdentity", nil)
	j.there.clock.advance(2 * time.Minute)
	j.abroad(brief).fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)

	// In the destination, the user already has the maximum number of access keys, so the import must skip a new one and
	// say so. Then the source disables the user, and the next import must disable it in the destination too.
	third := u.newAccessKey(t)
	j.carry(t, u, third.accessKey+": the user already has the maximum number")
	j.here.ok(t, "RestrictUser", u.named("Status", "Inactive"))
	j.carry(t, u, "the user is disabled")

	// Now import from the destination back into the source. The access key that the source deleted must stay deleted.
	back := &userTransfer{here: j.there, there: j.here, key: j.there.pin(t, j.here)}
	j.there.clock.at.Store(j.here.clock.at.Load())
	j.here.ok(t, "DeleteAccessKey", third.named())
	j.there.ok(t, "DeleteAccessKey", u.named())
	back.carry(t, j.abroad(u).newAccessKey(t), second.accessKey+" was deleted here", "TO A USER THAT WAS MADE HERE")
}

// A user is copied from a first region to a second, and from there to a third. The first region then deletes the user's
// access key, and exports the user directly to the third. That import must report that the third region has an access
// key which the first lacks, and that this access key came from the second.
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

func TestUserCanBeExportedWithoutAccessKeys(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t, allow("kms:ListKeys", "*"))
	j.there.ok(t, "ImportUser", j.export(t, u, "WithAccessKeys", "false"))
	j.abroad(u).fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "ListKeys", nil)
	j.abroad(u).newAccessKey(t).ok(t, "ListKeys", nil)
	says(t, j.here.ok(t, "ListAccessKeys", u.named()), `"ExportedTo":{"RegionId":[]}`)
}

func TestImportOverwritesNoUserOrPolicyOfTheDestination(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t, allow("kms:ListKeys", "*"))

	// The destination already has a user and a policy with the names of the exported ones. Either conflict alone makes
	// the import fail.
	j.there.userNamed(t, u.user).may(t, allow("kms:*", "*"))
	j.there.fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", j.export(t, u))
	j.there.ok(t, "UpdateUser", u.named("NewUserName", "native"))
	j.there.fails(t, protocol.CodeEntityAlreadyExistsPolicy, "ImportUser", j.export(t, u))
	j.there.fails(t, protocol.CodeEntityNotExistUser, "GetUser", u.named())

	// A policy that was edited in the destination stays as it is.
	u = j.here.newUser(t, allow("kms:ListKeys", "*"))
	j.carry(t, u)
	u.may(t, allow("kms:*", "*"))
	j.carry(t, u)
	j.there.ok(t, "SetDefaultPolicyVersion", u.named("VersionId", "v1"))
	j.carry(t, u, noChanges, "is unchanged: it was edited in this region")
	j.abroad(u).may(t, allow("kms:ListAliases", "*"))
	j.carry(t, u, noChanges, "is unchanged: it was edited in this region")

	// If the user is renamed in the source but not in the destination, the import is rejected.
	j.here.ok(t, "UpdateUser", u.named("NewUserName", "renamed"))
	renamed := j.export(t, u, "UserName", "renamed")
	says(t, j.there.fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", renamed), "the same name in both")
}

func TestUsersAreExportedOnlyToAPinnedTransportKey(t *testing.T) {
	// The setting export.allow is "any" here. That permits exporting data keys to any public key, but must not apply to
	// users.
	j := newUserTransfer(t)
	u := j.here.newUser(t)
	p := with(j.key, "UserName", u.user)
	j.here.fails(t, protocol.CodeForbiddenExportNotAllowed, "ExportUser", with(p, "To", "eu-1"))
	j.here.fails(t, protocol.CodeInvalidParameter, "ExportUser", with(p, "TransportKey", b64("short")))
	j.here.fails(t, protocol.CodeEntityNotExistUser, "ExportUser", with(p, "UserName", "nobody"))
	j.here.ok(t, "UntrustRegion", params{"Region": farRegion})
	j.here.fails(t, protocol.CodeForbiddenExportNotAllowed, "ExportUser", p)
	says(t, j.here.ok(t, "ListAccessKeys", u.named()), `"ExportedTo":{"RegionId":[]}`)

	// The export also works if the destination's public key (its transport key) is pinned in the configuration, instead
	// of by a call of TrustRegion.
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

func TestUserWithTheMostAndLargestPoliciesIsImported(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t)
	for i := range protocol.MaxUserPolicies {
		text := document(allow("kms:*", "*%s"))
		padding := strings.Repeat("x", protocol.MaxPolicyBytes-len(text)+len("%s"))
		p := u.named("PolicyName", fmt.Sprint("p", i), "PolicyDocument", fmt.Sprintf(text, padding))
		j.here.ok(t, "CreatePolicy", p)
		j.here.ok(t, "AttachPolicyToUser", p)
	}
	j.carry(t, u, "policy p9 is attached")

	// The user has as many policies as are allowed. Each region now replaces the policy p0 with a different one. After
	// the next import, the user would have both replacements, which is one policy too many.
	j.there.ok(t, "DetachPolicyFromUser", u.named("PolicyName", "p0"))
	j.abroad(u).may(t, allow("kms:ListKeys", "*"))
	j.here.ok(t, "DetachPolicyFromUser", u.named("PolicyName", "p0"))
	another := u.named("PolicyName", "another", "PolicyDocument", document(allow("kms:ListKeys", "*")))
	j.here.ok(t, "CreatePolicy", another)
	j.here.ok(t, "AttachPolicyToUser", another)
	j.there.fails(t, protocol.CodeLimitExceededUserPolicy, "ImportUser", j.export(t, u))
}

// An import first reads the destination's state and computes its changes, and then writes them. Here an access key is
// disabled between those two steps. The import must compute its changes again, and keep that access key disabled.
func TestImportPlansAgainAfterAConcurrentChange(t *testing.T) {
	j := newUserTransfer(t)
	u := j.here.newUser(t)
	j.carry(t, u)
	second := u.newAccessKey(t)
	exported := j.export(t, u)
	j.there.between = func() {
		j.there.between = nil
		j.there.ok(t, "UpdateAccessKey", u.named("Status", "Inactive"))
	}
	says(t, j.there.ok(t, "ImportUser", exported), u.accessKey+" stays disabled")
	j.abroad(u).fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	j.abroad(second).ok(t, "GetCallerIdentity", nil)
}
