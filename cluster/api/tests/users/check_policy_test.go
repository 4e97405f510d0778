package users_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

type checkResponse struct {
	Differences struct {
		Difference []struct {
			UserName, Before, After string
			ResourceCount           int
			Actions                 struct{ Action []string }
			Resources               struct {
				Resource []struct{ Arn, AliasName string }
			}
		}
	}
	KeysToJudge struct {
		Key []struct {
			KeyId, Digest string
			UnknownUsers  struct{ UserName []string }
		}
	}
	IsTruncated bool
}

// wantDifferences calls CheckPolicy, which previews a change of policies and must write nothing. Unless the response is
// truncated, it must list these differences, each in the form "USER ACTIONS RESOURCES: BEFORE > AFTER". If there are
// too many resources to list, their number takes their place.
func wantDifferences(t *testing.T, h *apitest.Harness, p params, want ...string) (a checkResponse) {
	t.Helper()
	before := h.Applied()
	if err := json.Unmarshal([]byte(h.OK(t, "CheckPolicy", p).Raw), &a); err != nil {
		t.Fatal(err)
	}
	if h.Applied() != before {
		t.Fatalf("CheckPolicy has written %d commands, want none", h.Applied()-before)
	}
	var got []string
	for _, d := range a.Differences.Difference {
		var on []string
		for _, r := range d.Resources.Resource {
			on = append(on, strings.TrimPrefix(strings.TrimPrefix(r.Arn, apitest.KMSARN), apitest.RAMARN))
			if r.AliasName != "" {
				on[len(on)-1] = r.AliasName
			}
		}
		slices.Sort(on)
		if d.ResourceCount > len(on) {
			on = []string{fmt.Sprint(d.ResourceCount)}
		}
		got = append(got, fmt.Sprintf("%s %s %s: %s > %s",
			d.UserName, strings.Join(d.Actions.Action, ","), strings.Join(on, ","), d.Before, d.After))
	}
	if !a.IsTruncated && !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return a
}

// CheckPolicy previews a change of policies. Each case gives a change and the differences that must be listed, in the
// format "USER ACTIONS RESOURCES: BEFORE > AFTER". Each user has one policy, which has the user's name.
func TestCheckPolicyListsThePermissionsThatUsersGainAndLose(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	a := apitest.KMSARN + "key/" + h.KeyCalled(t, "alias/a")
	tagged := h.KeyCalled(t, "alias/b")
	deniesEncrypt := h.KeyCalled(t, "alias/c")
	h.UserNamed(t, "ann").May(t, apitest.Allow("kms:Encrypt kms:Decrypt", a))
	h.UserNamed(t, "bob").May(t, apitest.Allow("kms:Decrypt", "*"))
	h.OK(t, "TagResource", params{"KeyId": tagged, "Tags": `[{"TagKey":"team","TagValue":"pay"}]`})
	h.SetKeyPolicy(t, deniesEncrypt, apitest.Deny("kms:Encrypt", "*", apitest.Whom("*")))
	teamAccessKeys := apitest.Allow("ram:CreateAccessKey", apitest.RAMARN+"user/team-*")
	admin := h.UserNamed(t, "team-admin")
	admin.May(t, teamAccessKeys, apitest.Deny("ram:*", "*-admin"), apitest.Allow("kms:DeleteAlias", "*"),
		apitest.Deny("kms:*", "*/b"))

	newPolicyOfAnn := func(statements ...string) params {
		return params{"Change": "PolicyVersion", "PolicyName": "ann", "PolicyDocument": apitest.Document(statements...)}
	}
	newKeyPolicy := params{
		"Change": "KeyPolicy",
		"KeyId":  "alias/a",
		"Policy": apitest.Document(apitest.Deny("kms:Decrypt", "*", apitest.Whom("root")),
			apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/bob"))),
	}
	for name, test := range map[string]struct {
		change params
		want   []string
	}{
		"the same actions in another order": {change: newPolicyOfAnn(apitest.Allow("kms:Decrypt kms:Encrypt", a))},
		"fewer actions on more keys": {
			newPolicyOfAnn(apitest.Allow("kms:Encrypt", "*")),
			[]string{"ann kms:Decrypt alias/a: always > never", "ann kms:Encrypt alias/b,key/*: never > always"},
		},
		"a condition on tags": {
			newPolicyOfAnn(apitest.Allow("kms:Encrypt kms:Decrypt", "*",
				apitest.When("StringEquals", "kms:tag/team", "pay"))),
			[]string{
				"ann kms:Decrypt,kms:Encrypt alias/a: always > never",
				"ann kms:Decrypt,kms:Encrypt alias/b: never > always",
			},
		},
		"conditions on the request": {
			newPolicyOfAnn(
				apitest.Allow("kms:Encrypt kms:Decrypt", a, apitest.When("StringEquals", "kms:EncryptionContext:app", "x")),
				apitest.Deny("kms:Decrypt", "*", apitest.When("Bool", "acs:SecureTransport", "false"))),
			[]string{
				`ann kms:Decrypt alias/a: always > if kms:EncryptionContext:app StringEquals "x", ` +
					`unless acs:SecureTransport Bool "false"`,
				`ann kms:Encrypt alias/a: always > if kms:EncryptionContext:app StringEquals "x"`,
			},
		},
		"other kinds of resources": {
			newPolicyOfAnn(
				apitest.Allow("kms:Encrypt kms:Decrypt", a),
				apitest.Allow("kms:CreateKey meridian:*", "*"),
				apitest.Allow("kms:CreateAlias", apitest.KMSARN+"alias/ann-*"),
				apitest.Allow("ram:CreateAccessKey", apitest.RAMARN+"user/bob")),
			[]string{
				"ann kms:CreateAlias alias/ann-*: never > always",
				"ann kms:CreateKey key: never > always",
				"ann meridian:DescribeCluster,meridian:DescribeKeyring,meridian:DescribeStatus," +
					"meridian:GetAuditCheckpoints,meridian:SaveBackup,meridian:SearchAuditTrail *: never > always",
				"ann meridian:ReplicateKey alias/a,alias/b,alias/c,key/*: never > always",
				"ann ram:CreateAccessKey user/bob: never > always",
			},
		},
		"Deny statements with wildcards are removed": {
			admin.Named("Change", "PolicyVersion",
				"PolicyDocument", apitest.Document(teamAccessKeys, apitest.Allow("kms:DeleteAlias", "*"))),
			[]string{
				"team-admin kms:DeleteAlias alias/b: never > always",
				"team-admin ram:CreateAccessKey user/team-admin: never > always",
			},
		},
		"a policy is attached": {
			params{"Change": "Attach", "PolicyName": "ann", "UserName": "bob"},
			[]string{"bob kms:Encrypt alias/a: never > always"},
		},
		"a policy is detached that the user lacks": {
			change: params{"Change": "Detach", "PolicyName": "ann", "UserName": "bob"},
		},
		"a policy is detached": {
			params{"Change": "Detach", "PolicyName": "ann", "UserName": "ann"},
			[]string{"ann kms:Decrypt,kms:Encrypt alias/a: always > never"},
		},
		"a key policy": {
			newKeyPolicy,
			[]string{
				"ann kms:Decrypt alias/a: always > never",
				"bob kms:Decrypt alias/a: always > never",
				"bob kms:Encrypt alias/a: never > always",
			},
		},
		"a key policy, for one user": {
			apitest.With(newKeyPolicy, "UserName", "ann"),
			[]string{"ann kms:Decrypt alias/a: always > never"},
		},
	} {
		t.Run(name, func(t *testing.T) { wantDifferences(t, h, test.change, test.want...) })
	}

	t.Run("invalid changes", func(t *testing.T) {
		for code, p := range map[string]params{
			protocol.CodeMissingParameter:   {"Change": "Attach", "PolicyName": "ann"},
			protocol.CodeEntityNotExistUser: apitest.With(newKeyPolicy, "UserName", "eve"),
			protocol.CodeEntityNotExistPolicy: apitest.With(newPolicyOfAnn(apitest.Allow("kms:*", "*")),
				"PolicyName", "none"),
			protocol.CodeMalformedPolicyDocument: newPolicyOfAnn(),
			protocol.CodeForbiddenAliasNotFound:  apitest.With(newKeyPolicy, "KeyId", "alias/none"),
		} {
			h.Fails(t, code, "CheckPolicy", p)
		}
	})
}

// addKeysWithOldPolicy quickly adds n keys that have the given key policy. The policy is stored but not enforced, like
// one that was set before the region supported users.
func addKeysWithOldPolicy(t *testing.T, h *apitest.Harness, n int, policy string) {
	var commands []*storepb.Command
	for range n {
		id := crypto.NewKeyID()
		key := &storepb.CreateKey{
			KeyId: id[:], Spec: "Aliyun_AES_256", Usage: "ENCRYPT/DECRYPT", Origin: "EXTERNAL",
			ProtectionLevel: "SOFTWARE", Policy: policy,
		}
		commands = append(commands, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: key}})
	}
	h.ApplyAll(t, commands)
}

// A key policy that was set before the region had users is stored but not enforced. JudgeKeyPolicy puts such a policy
// into force. That call needs the digest from a CheckPolicy preview of the policy's effects. It must reject the digest
// if the effects have changed since the preview.
func TestOldKeyPolicyIsEnforcedOnlyAfterItsEffectsWereShown(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyCalled(t, "alias/old")
	plain := h.NewKey(t)
	h.Proposing = func(c *storepb.Command) { c.GetSetKeyPolicy().Principals = nil } // as in a region without users
	h.SetKeyPolicy(t, key, apitest.Allow("kms:DescribeKey", "*", apitest.Whom("user/ann")),
		apitest.Allow("kms:*", "*", apitest.Whom("user/gone")))
	h.SetKeyPolicy(t, plain, apitest.Allow("kms:*", "*", apitest.Whom("root")))
	h.Proposing = nil
	// A key that is pending deletion cannot get a new policy, but it must still be possible to put its stored policy
	// into force.
	h.OK(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
	preview := params{"Change": "Judge"}
	theKey := params{"KeyId": key}
	confirmationOf := func(a checkResponse) params {
		t.Helper()
		listed := a.KeysToJudge.Key
		if len(listed) != 1 || listed[0].KeyId != key {
			t.Fatalf("the preview lists the keys %+v, want only %s", listed, key)
		}
		if unknown := listed[0].UnknownUsers.UserName; !slices.Contains(unknown, "gone") {
			t.Fatalf("the preview lists the unknown users %q, want gone among them", unknown)
		}
		return apitest.With(theKey, "Digest", listed[0].Digest)
	}
	// The first preview is made before the user ann exists, so it shows no effects.
	outdated := confirmationOf(wantDifferences(t, h, preview))

	ann := h.UserNamed(t, "ann")
	ann.Fails(t, apitest.Forbidden, "DescribeKey", theKey)
	h.Fails(t, protocol.CodeInvalidParameter, "JudgeKeyPolicy", outdated) // That preview did not show ann's access.

	// The second key's policy names only root, so its preview shows no differences. A new preview for alias/old shows
	// ann's new permission, so JudgeKeyPolicy accepts the digest of that preview.
	wantDifferences(t, h, apitest.With(preview, "KeyId", plain))
	current := confirmationOf(
		wantDifferences(t, h, apitest.With(preview, "KeyId", "alias/old"), "ann kms:DescribeKey alias/old: never > always"))
	h.OK(t, "JudgeKeyPolicy", current)
	ann.OK(t, "DescribeKey", theKey)
	// The policy names the user "gone", who did not exist when it took effect. A new user of that name gets no access.
	h.UserNamed(t, "gone").Fails(t, apitest.Forbidden, "DescribeKey", theKey)
	if left := wantDifferences(t, h, preview).KeysToJudge.Key; len(left) > 0 {
		t.Errorf("the preview still lists the keys %+v, want none", left)
	}
	h.Fails(t, protocol.CodeInvalidParameter, "JudgeKeyPolicy", current)
}

// Two keys have policies that are stored but not enforced yet. CheckPolicy previews the effect of enforcing them, and
// lists the keys for which the operator may then confirm it. Together these two would change more permissions than one
// response can show. So the response is truncated, and must list only one key.
func TestTruncatedPreviewOffersOnlyKeysWhoseEffectsItShowsInFull(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	const users = protocol.MaxPolicyDifferences/2 + 1
	var commands []*storepb.Command
	var names []string
	for i := range users {
		u := &storepb.User{Id: fmt.Sprint(i), Name: fmt.Sprint("u", i)}
		set := &storepb.SetUser{Name: u.Name, User: u, Limit: users}
		commands = append(commands, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}})
		names = append(names, apitest.Principal+"user/"+u.Name)
	}
	h.ApplyAll(t, commands)
	for _, action := range []string{"kms:Encrypt", "kms:Decrypt"} {
		addKeysWithOldPolicy(t, h, 1, apitest.Document(apitest.Allow(action, "*",
			`"Principal":{"RAM":["`+strings.Join(names, `","`)+`"]}`)))
	}
	a := wantDifferences(t, h, params{"Change": "Judge"})
	if got := len(a.Differences.Difference); !a.IsTruncated || got != protocol.MaxPolicyDifferences {
		t.Errorf("got %d differences, truncated: %v; want %d, truncated", got, a.IsTruncated, protocol.MaxPolicyDifferences)
	}
	if got := len(a.KeysToJudge.Key); got != 1 {
		t.Errorf("the preview offers %d keys, want 1", got)
	}

	// With so many users, CheckPolicy needs several batches to read them. It must still count every user that admin
	// would no longer be allowed to read.
	u := h.UserNamed(t, "admin")
	u.May(t, apitest.Allow("ram:GetUser", apitest.RAMARN+"user/u*"))
	wantDifferences(t, h, u.Named("Change", "Detach"), fmt.Sprintf("admin ram:GetUser %d: always > never", users+1))
}

// CheckPolicy previews the key policies that are stored but not yet enforced. With MaxPolicyDifferences such keys, its
// response is complete. With one more key, it is truncated.
func TestCheckPolicyTruncatesOnlyAboveItsLimitOfKeys(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	old := apitest.Document(apitest.Allow("kms:Encrypt", "*", apitest.Whom("user/ann")))
	addKeysWithOldPolicy(t, h, protocol.MaxPolicyDifferences, old)
	h.UserNamed(t, "ann")
	for _, truncated := range []bool{false, true} {
		a := wantDifferences(t, h, params{"Change": "Judge"},
			fmt.Sprintf("ann kms:Encrypt %d: never > always", protocol.MaxPolicyDifferences))
		if a.IsTruncated != truncated || len(a.KeysToJudge.Key) != protocol.MaxPolicyDifferences {
			t.Errorf("got %d keys, truncated: %v; want %d, truncated: %v",
				len(a.KeysToJudge.Key), a.IsTruncated, protocol.MaxPolicyDifferences, truncated)
		}
		addKeysWithOldPolicy(t, h, 1, old)
	}
}

// CheckPolicy groups keys into classes that all policies treat alike. Here 4200 different combinations of 13 tags make
// more classes than it keeps in memory at once, and each class has two keys. Ann may encrypt with any key that has a
// tag. The preview of detaching her policy must count each of those keys exactly once.
func TestCheckCountsEachKeyOnce(t *testing.T) {
	tier.Slow(t)
	const (
		tagCount = 13
		classes  = 4200
	)
	h := apitest.NewHarness(t, api.Limits{})
	var statements []string
	for bit := range tagCount {
		statements = append(statements, apitest.Allow("kms:Encrypt", "*",
			apitest.When("StringEquals", fmt.Sprint("kms:tag/", bit), "set")))
	}
	h.UserNamed(t, "ann").May(t, statements...)
	var commands []*storepb.Command
	for i := range 2 * classes {
		id := crypto.NewKeyID()
		key := &storepb.CreateKey{
			KeyId: id[:], Spec: "Aliyun_AES_256", Usage: "ENCRYPT/DECRYPT", Origin: "EXTERNAL", ProtectionLevel: "SOFTWARE",
		}
		// Class n gets one tag for each bit that is set in n, so the keys of class 0 have no tags.
		for bit := range tagCount {
			if i%classes>>bit&1 == 1 {
				key.Tags = append(key.Tags, &storepb.Tag{Key: fmt.Sprint(bit), Value: "set"})
			}
		}
		commands = append(commands, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: key}})
	}
	h.ApplyAll(t, commands)
	const untagged = 2
	wantDifferences(t, h, params{"Change": "Detach", "PolicyName": "ann", "UserName": "ann"},
		fmt.Sprintf("ann kms:Encrypt %d: always > never", 2*classes-untagged))
}
