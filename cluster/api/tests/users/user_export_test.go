package users_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/actions"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// abroad returns a harness that calls the destination region with the user's access key.
func abroad(j *apitest.UserTransfer, u *apitest.Harness) *apitest.Harness {
	far := j.There.Root()
	far.User = u.User
	far.AccessKey = u.AccessKey
	far.Secret = u.Secret
	return far
}

// A user's policy names a key by its id. After the import, it must name the destination's key that has the same alias,
// and keep its condition on the encryption context.
func TestImportMapsTheKeysInAUsersPoliciesByAlias(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	pay := j.Here.KeyCalled(t, "alias/pay", "alias/old")
	farPay := j.There.KeyCalled(t, "alias/pay")
	farOther := j.There.NewKey(t)
	inContext := apitest.When("StringEquals", "kms:EncryptionContext:app", "<pay>")
	u := j.Here.NewUser(t, apitest.Allow("kms:Encrypt", apitest.KMSARN+"key/"+pay, inContext))
	far := abroad(j, u)
	exported := j.Export(t, u)
	if strings.Contains(exported[apitest.RowsParam], u.Secret) || strings.Contains(exported[apitest.RowsParam], u.User) {
		t.Error("the export has the user's secret or name in plaintext")
	}
	apitest.Says(t, j.Here.OK(t, "UpdateAccessKey", u.Named("Status", "Active")),
		`"ExportedTo":{"RegionId":["`+apitest.FarRegion+`"]}`)

	// Without the parameter Apply, the import is a dry run that only lists its changes.
	before := j.There.Applied()
	apitest.Says(t, j.There.OK(t, "ImportUser", apitest.With(exported, "Apply", "-")),
		"the user is created", "names alias/pay: "+apitest.FarARN+"key/"+farPay, u.AccessKey+" is added")
	if j.There.Applied() != before {
		t.Errorf("the plan has written %d commands, want none", j.There.Applied()-before)
	}
	far.Fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "GetCallerIdentity", nil)

	// After the real import, the user's access key works there, but only for the mapped key and the right context.
	j.There.OK(t, "ImportUser", exported)
	far.OK(t, "Encrypt", apitest.Sealing("alias/pay", "EncryptionContext", `{"app":"<pay>"}`))
	far.Fails(t, apitest.Forbidden, "Encrypt", apitest.Sealing("alias/pay"))
	far.Fails(t, apitest.Forbidden, "Encrypt", apitest.Sealing(farOther, "EncryptionContext", `{"app":"<pay>"}`))
	apitest.Says(t, j.There.OK(t, "ListAccessKeys", u.Named()), `"ImportedFrom":"`+apitest.RegionID+`"`)
	apitest.Says(t, j.There.OK(t, "ImportUser", exported), apitest.NoChanges)

	// Later imports apply the source's changes, and keep a policy that was attached in the destination.
	j.There.OK(t, "AttachPolicyToUser", u.Named("PolicyName", "AliyunKMSReadOnlyAccess", "PolicyType", "System"))
	u.May(t, apitest.Allow("kms:GenerateDataKey", apitest.KMSARN+"key/"+pay))
	j.Carry(t, u, "gets a new version")
	far.OK(t, "GenerateDataKey", params{"KeyId": farPay})
	j.Here.OK(t, "DetachPolicyFromUser", u.Named())
	j.Carry(t, u, "is detached")
	far.Fails(t, apitest.Forbidden, "GenerateDataKey", params{"KeyId": farPay})
	far.OK(t, "ListKeys", nil)
}

// An import rewrites the region, account and key ids in a policy's resources to those of the destination region. To map
// a key id, it looks for the destination's key with the same aliases. A resource that cannot be mapped stays as it is,
// with a warning that gives the reason.
func TestImportRewritesResourcesOrReportsWhyItCannot(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	bare := j.Here.NewKey(t)
	lone := j.Here.KeyCalled(t, "alias/lone")          // The destination lacks this alias.
	split := j.Here.KeyCalled(t, "alias/a", "alias/b") // In the destination, these aliases name different keys.
	farA := j.There.KeyCalled(t, "alias/a")
	j.There.KeyCalled(t, "alias/b")
	both := j.Here.KeyCalled(t, "alias/c", "alias/d")
	farBoth := j.There.KeyCalled(t, "alias/c", "alias/d")
	// In each case, the field "becomes" is the expected resource after the import, or empty if it must not change. If
	// the field "why" is set, the import must warn that it cannot map the resource, and give that reason.
	for _, test := range []struct{ resource, becomes, why string }{
		{resource: "*"},
		{resource: "acs:kms:*:*:key/*"},
		{resource: "acs:kms:cn-*:*:alias/team-*"},
		{resource: "acs:kms:eu-1:" + apitest.Account + ":key/" + both},
		{resource: "acs:kms:*:*:key/" + farA},
		{resource: "acs:kms:*:*:alias/" + both},
		{resource: apitest.KMSARN + "key", becomes: apitest.FarARN + "key"},
		{resource: apitest.KMSARN + "*", becomes: apitest.FarARN + "*"},
		{resource: apitest.Principal + "user/x", becomes: "acs:ram::" + apitest.FarAccount + ":user/x"},
		{resource: "acs:kms:*:*:key/" + both, becomes: "acs:kms:*:*:key/" + farBoth},
		{resource: "*/" + both, becomes: "*/" + farBoth},
		{resource: "acs:kms:*:key/" + both, becomes: "acs:kms:*:key/" + farBoth},
		{resource: "acs:*:key/" + both, becomes: "acs:*:key/" + farBoth},
		{resource: "acs:kms:*:*:*" + both + "*", becomes: "acs:kms:*:*:*" + farBoth + "*"},
		{resource: "*:" + apitest.RegionID + ":*", becomes: "*:" + apitest.FarRegion + ":*"},
		{resource: "*" + apitest.RegionID + "*", why: "it matches " + apitest.RegionID},
		{resource: "*" + both[:8] + "*", why: "a partial id"},
		{resource: apitest.KMSARN + "key/" + bare, why: "that key has no alias"},
		{resource: apitest.KMSARN + "key/" + apitest.AbsentKey, why: "that key has no alias"},
		{resource: apitest.KMSARN + "key/" + lone, why: "this region has no alias/lone"},
		{resource: apitest.KMSARN + "key/" + split, why: "alias/a and alias/b are different keys"},
		{resource: apitest.KMSARN + "key/" + both[:8] + "*", why: "a partial id"},
		{resource: "acs:kms:cn-h*:*:key/*", why: "it matches " + apitest.RegionID},
	} {
		u := j.Here.NewUser(t, apitest.Allow("kms:Encrypt", test.resource), apitest.Deny("kms:Decrypt", test.resource))
		if test.why != "" {
			j.Carry(t, u, "allow nothing here", "FORBID NOTHING here", test.why)
		} else {
			j.Carry(t, u, `"LeftOut":{"Item":[]}`)
		}
		if test.becomes == "" {
			test.becomes = test.resource
		}
		got := j.There.OK(t, "GetPolicy", u.Named()).Text("DefaultPolicyVersion.PolicyDocument")
		if strings.Count(got, `["`+test.becomes+`"]`) != 2 {
			t.Errorf("%s is imported as %s, want %s in both statements", test.resource, got, test.becomes)
		}
	}

	// The import also warns about NotResource, about key policies that affect the user, and about conditions on tags.
	u := j.Here.NewUser(t, strings.Replace(apitest.Allow("kms:*", apitest.KMSARN+"key/"+lone), "Resource",
		"NotResource", 1))
	j.Here.SetKeyPolicy(t, both, apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/"+u.User)))
	j.Here.SetKeyPolicy(t, split, apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/"+j.Here.NewUser(t).User)))
	j.Carry(t, u, "FORBID NOTHING here", "where 1 of them allow or deny actions for the user: "+both)
	j.Here.SetKeyPolicy(t, lone, apitest.Deny("kms:Decrypt", "*", apitest.Whom("*")))
	u.May(t, apitest.Deny("kms:*", "*", apitest.When("StringEquals", "kms:tag/env", "prod")))
	j.Carry(t, u, "where 2 of them allow or deny", "depends on tags", " says {")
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
			j := apitest.NewUserTransfer(t)
			u := j.Here.NewUser(t)
			first := j.Export(t, u)
			j.There.OK(t, "ImportUser", first)
			abroad(j, u).OK(t, "GetCallerIdentity", nil)
			for _, action := range revocation {
				j.There.OK(t, action, u.Named("Status", "Inactive"))
			}
			for _, exported := range []params{first, j.Export(t, u)} {
				apitest.Says(t, j.There.OK(t, "ImportUser", exported), "stays")
				r := abroad(j, u).Call(t, "GetCallerIdentity", nil)
				if r.Code != protocol.CodeForbiddenAccessKey && r.Code != protocol.CodeInvalidAccessKeyIdNotFound {
					t.Errorf("got %s, want the access key to be disabled or unknown", r.Raw)
				}
			}
		})
	}
}

// If a user or an access key is disabled in the source, the next import disables it in the destination. It also
// disables an access key that the source has deleted. A temporary access key expires in the destination too.
func TestImportAppliesTheRevocationsOfTheSource(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	u := j.Here.NewUser(t)

	// The user gets two more access keys, which are imported. A later export that omits the access keys must not remove
	// or disable them in the destination.
	early := j.Export(t, u)
	j.Here.Clock.Advance(time.Second)
	second := u.NewAccessKey(t)
	brief := u.NewAccessKey(t, "DurationSeconds", "60")
	j.Carry(t, u)
	j.There.Fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", early) // An older export is rejected.
	apitest.Says(t, j.There.OK(t, "ImportUser", j.Export(t, u, "WithAccessKeys", "false")), apitest.NoChanges)

	// The source region disables one access key and deletes another. The third is temporary, and must work until it
	// expires.
	j.Here.OK(t, "UpdateAccessKey", u.Named("Status", "Inactive"))
	j.Here.OK(t, "DeleteAccessKey", second.Named())
	j.Carry(t, u, u.AccessKey+" is disabled", second.AccessKey+" is disabled")
	abroad(j, u).Fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	abroad(j, second).Fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	abroad(j, brief).OK(t, "GetCallerIdentity", nil)
	j.There.Clock.Advance(2 * time.Minute)
	abroad(j, brief).Fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)

	// In the destination, the user already has the maximum number of access keys, so the import must skip a new one and
	// say so. Then the source disables the user, and the next import must disable it in the destination too.
	third := u.NewAccessKey(t)
	j.Carry(t, u, third.AccessKey+": the user already has the maximum number")
	j.Here.OK(t, "RestrictUser", u.Named("Status", "Inactive"))
	j.Carry(t, u, "the user is disabled")

	// Now import from the destination back into the source. The access key that the source deleted must stay deleted.
	back := &apitest.UserTransfer{Here: j.There, There: j.Here, Key: j.There.Pin(t, j.Here)}
	j.There.Clock.At.Store(j.Here.Clock.At.Load())
	j.Here.OK(t, "DeleteAccessKey", third.Named())
	j.There.OK(t, "DeleteAccessKey", u.Named())
	back.Carry(t, abroad(j, u).NewAccessKey(t), second.AccessKey+" was deleted here", "TO A USER THAT WAS MADE HERE")
}

// A user is copied from a first region to a second, and from there to a third. The first region then deletes the user's
// access key, and exports the user directly to the third. That import must report that the third region has an access
// key which the first lacks, and that this access key came from the second.
func TestAccessKeyOfAThirdRegionIsNamed(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	u := j.Here.NewUser(t)
	j.Carry(t, u)
	third := apitest.NewHarnessOf(t, api.Limits{}, "eu-1", apitest.Account)
	onward := &apitest.UserTransfer{Here: j.There, There: third, Key: j.There.Pin(t, third)}
	onward.Carry(t, u)
	j.Here.OK(t, "DeleteAccessKey", u.Named())
	direct := &apitest.UserTransfer{Here: j.Here, There: third, Key: j.Here.Pin(t, third)}
	direct.Carry(t, u, "does not have it, but it came from "+apitest.FarRegion)
}

func TestUserCanBeExportedWithoutAccessKeys(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	u := j.Here.NewUser(t, apitest.Allow("kms:ListKeys", "*"))
	j.There.OK(t, "ImportUser", j.Export(t, u, "WithAccessKeys", "false"))
	abroad(j, u).Fails(t, protocol.CodeInvalidAccessKeyIdNotFound, "ListKeys", nil)
	abroad(j, u).NewAccessKey(t).OK(t, "ListKeys", nil)
	apitest.Says(t, j.Here.OK(t, "ListAccessKeys", u.Named()), `"ExportedTo":{"RegionId":[]}`)
}

func TestImportOverwritesNoUserOrPolicyOfTheDestination(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	u := j.Here.NewUser(t, apitest.Allow("kms:ListKeys", "*"))

	// The destination already has a user and a policy with the names of the exported ones. Either conflict alone makes
	// the import fail.
	j.There.UserNamed(t, u.User).May(t, apitest.Allow("kms:*", "*"))
	j.There.Fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", j.Export(t, u))
	j.There.OK(t, "UpdateUser", u.Named("NewUserName", "native"))
	j.There.Fails(t, protocol.CodeEntityAlreadyExistsPolicy, "ImportUser", j.Export(t, u))
	j.There.Fails(t, protocol.CodeEntityNotExistUser, "GetUser", u.Named())

	// A policy that was edited in the destination stays as it is.
	u = j.Here.NewUser(t, apitest.Allow("kms:ListKeys", "*"))
	j.Carry(t, u)
	u.May(t, apitest.Allow("kms:*", "*"))
	j.Carry(t, u)
	j.There.OK(t, "SetDefaultPolicyVersion", u.Named("VersionId", "v1"))
	j.Carry(t, u, apitest.NoChanges, "is unchanged: it was edited in this region")
	abroad(j, u).May(t, apitest.Allow("kms:ListAliases", "*"))
	j.Carry(t, u, apitest.NoChanges, "is unchanged: it was edited in this region")

	// If the user is renamed in the source but not in the destination, the import is rejected.
	j.Here.OK(t, "UpdateUser", u.Named("NewUserName", "renamed"))
	renamed := j.Export(t, u, "UserName", "renamed")
	apitest.Says(t, j.There.Fails(t, protocol.CodeEntityAlreadyExistsUser, "ImportUser", renamed), "the same name in both")
}

func TestUsersAreExportedOnlyToAPinnedTransportKey(t *testing.T) {
	// The setting export.allow is "any" here. That permits exporting data keys to any public key, but must not apply to
	// users.
	j := apitest.NewUserTransfer(t)
	u := j.Here.NewUser(t)
	p := apitest.With(j.Key, "UserName", u.User)
	j.Here.Fails(t, protocol.CodeForbiddenExportNotAllowed, "ExportUser", apitest.With(p, "To", "eu-1"))
	j.Here.Fails(t, protocol.CodeInvalidParameter, "ExportUser", apitest.With(p, "TransportKey", apitest.B64("short")))
	j.Here.Fails(t, protocol.CodeEntityNotExistUser, "ExportUser", apitest.With(p, "UserName", "nobody"))
	j.Here.OK(t, "UntrustRegion", params{"Region": apitest.FarRegion})
	j.Here.Fails(t, protocol.CodeForbiddenExportNotAllowed, "ExportUser", p)
	apitest.Says(t, j.Here.OK(t, "ListAccessKeys", u.Named()), `"ExportedTo":{"RegionId":[]}`)

	// The export also works if the destination's public key (its transport key) is pinned in the configuration, instead
	// of by a call of TrustRegion.
	j.Here.Server.SetPeers(actions.Peers{Regions: []string{apitest.FarRegion},
		Pinned: [][32]byte{public(t, j).Fingerprint()}})
	j.Carry(t, u)
}

func public(t testing.TB, j *apitest.UserTransfer) *crypto.TransportPublic {
	b, _ := base64.StdEncoding.DecodeString(j.Key["TransportKey"])
	public, err := crypto.ParseTransportPublic(b)
	if err != nil {
		t.Fatal(err)
	}
	return public
}

func TestUserWithTheMostAndLargestPoliciesIsImported(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	u := j.Here.NewUser(t)
	for i := range protocol.MaxUserPolicies {
		text := apitest.Document(apitest.Allow("kms:*", "*%s"))
		padding := strings.Repeat("x", protocol.MaxPolicyBytes-len(text)+len("%s"))
		p := u.Named("PolicyName", fmt.Sprint("p", i), "PolicyDocument", fmt.Sprintf(text, padding))
		j.Here.OK(t, "CreatePolicy", p)
		j.Here.OK(t, "AttachPolicyToUser", p)
	}
	j.Carry(t, u, "policy p9 is attached")

	// The user has as many policies as are allowed. Each region now replaces the policy p0 with a different one. After
	// the next import, the user would have both replacements, which is one policy too many.
	j.There.OK(t, "DetachPolicyFromUser", u.Named("PolicyName", "p0"))
	abroad(j, u).May(t, apitest.Allow("kms:ListKeys", "*"))
	j.Here.OK(t, "DetachPolicyFromUser", u.Named("PolicyName", "p0"))
	another := u.Named("PolicyName", "another", "PolicyDocument", apitest.Document(apitest.Allow("kms:ListKeys", "*")))
	j.Here.OK(t, "CreatePolicy", another)
	j.Here.OK(t, "AttachPolicyToUser", another)
	j.There.Fails(t, protocol.CodeLimitExceededUserPolicy, "ImportUser", j.Export(t, u))
}

// An import first reads the destination's state and computes its changes, and then writes them. Here an access key is
// disabled between those two steps. The import must compute its changes again, and keep that access key disabled.
func TestImportPlansAgainAfterAConcurrentChange(t *testing.T) {
	j := apitest.NewUserTransfer(t)
	u := j.Here.NewUser(t)
	j.Carry(t, u)
	second := u.NewAccessKey(t)
	exported := j.Export(t, u)
	j.There.Between = func() {
		j.There.Between = nil
		j.There.OK(t, "UpdateAccessKey", u.Named("Status", "Inactive"))
	}
	apitest.Says(t, j.There.OK(t, "ImportUser", exported), u.AccessKey+" stays disabled")
	abroad(j, u).Fails(t, protocol.CodeForbiddenAccessKey, "GetCallerIdentity", nil)
	abroad(j, second).OK(t, "GetCallerIdentity", nil)
}
