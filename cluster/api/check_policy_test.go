package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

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
func (h *harness) wantDifferences(t *testing.T, p params, want ...string) (a checkResponse) {
	t.Helper()
	before := h.Applied()
	if err := json.Unmarshal([]byte(h.ok(t, "CheckPolicy", p).raw), &a); err != nil {
		t.Fatal(err)
	}
	if h.Applied() != before {
		t.Fatalf("CheckPolicy has written %d commands, want none", h.Applied()-before)
	}
	var got []string
	for _, d := range a.Differences.Difference {
		var on []string
		for _, r := range d.Resources.Resource {
			on = append(on, strings.TrimPrefix(strings.TrimPrefix(r.Arn, kmsARN), ramARN))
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
	h := newHarness(t, Limits{})
	a := kmsARN + "key/" + h.keyCalled(t, "alias/a")
	tagged := h.keyCalled(t, "alias/b")
	deniesEncrypt := h.keyCalled(t, "alias/c")
	h.userNamed(t, "ann").may(t, allow("kms:Encrypt kms:Decrypt", a))
	h.userNamed(t, "bob").may(t, allow("kms:Decrypt", "*"))
	h.ok(t, "TagResource", params{"KeyId": tagged, "Tags": `[{"TagKey":"team","TagValue":"pay"}]`})
	h.setKeyPolicy(t, deniesEncrypt, deny("kms:Encrypt", "*", whom("*")))
	teamAccessKeys := allow("ram:CreateAccessKey", ramARN+"user/team-*")
	admin := h.userNamed(t, "team-admin")
	admin.may(t, teamAccessKeys, deny("ram:*", "*-admin"), allow("kms:DeleteAlias", "*"), deny("kms:*", "*/b"))

	newPolicyOfAnn := func(statements ...string) params {
		return params{"Change": "PolicyVersion", "PolicyName": "ann", "PolicyDocument": document(statements...)}
	}
	newKeyPolicy := params{
		"Change": "KeyPolicy",
		"KeyId":  "alias/a",
		"Policy": document(deny("kms:Decrypt", "*", whom("root")), allow("kms:Encrypt", "*", whom("user/bob"))),
	}
	for name, test := range map[string]struct {
		change params
		want   []string
	}{
		"the same actions in another order": {change: newPolicyOfAnn(allow("kms:Decrypt kms:Encrypt", a))},
		"fewer actions on more keys": {
			newPolicyOfAnn(allow("kms:Encrypt", "*")),
			[]string{"ann kms:Decrypt alias/a: always > never", "ann kms:Encrypt alias/b,key/*: never > always"},
		},
		"a condition on tags": {
			newPolicyOfAnn(allow("kms:Encrypt kms:Decrypt", "*", when("StringEquals", "kms:tag/team", "pay"))),
			[]string{
				"ann kms:Decrypt,kms:Encrypt alias/a: always > never",
				"ann kms:Decrypt,kms:Encrypt alias/b: never > always",
			},
		},
		"conditions on the request": {
			newPolicyOfAnn(
				allow("kms:Encrypt kms:Decrypt", a, when("StringEquals", "kms:EncryptionContext:app", "x")),
				deny("kms:Decrypt", "*", when("Bool", "acs:SecureTransport", "false"))),
			[]string{
				`ann kms:Decrypt alias/a: always > if kms:EncryptionContext:app StringEquals "x", ` +
					`unless acs:SecureTransport Bool "false"`,
				`ann kms:Encrypt alias/a: always > if kms:EncryptionContext:app StringEquals "x"`,
			},
		},
		"other kinds of resources": {
			newPolicyOfAnn(
				allow("kms:Encrypt kms:Decrypt", a),
				allow("kms:CreateKey meridian:*", "*"),
				allow("kms:CreateAlias", kmsARN+"alias/ann-*"),
				allow("ram:CreateAccessKey", ramARN+"user/bob")),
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
			admin.named("Change", "PolicyVersion",
				"PolicyDocument", document(teamAccessKeys, allow("kms:DeleteAlias", "*"))),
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
			with(newKeyPolicy, "UserName", "ann"),
			[]string{"ann kms:Decrypt alias/a: always > never"},
		},
	} {
		t.Run(name, func(t *testing.T) { h.wantDifferences(t, test.change, test.want...) })
	}

	t.Run("invalid changes", func(t *testing.T) {
		for code, p := range map[string]params{
			protocol.CodeMissingParameter:        {"Change": "Attach", "PolicyName": "ann"},
			protocol.CodeEntityNotExistUser:      with(newKeyPolicy, "UserName", "eve"),
			protocol.CodeEntityNotExistPolicy:    with(newPolicyOfAnn(allow("kms:*", "*")), "PolicyName", "none"),
			protocol.CodeMalformedPolicyDocument: newPolicyOfAnn(),
			protocol.CodeForbiddenAliasNotFound:  with(newKeyPolicy, "KeyId", "alias/none"),
		} {
			h.fails(t, code, "CheckPolicy", p)
		}
	})
}

// addKeysWithOldPolicy quickly adds n keys that have the given key policy. The policy is stored but not enforced, like
// one that was set before the region supported users.
func (h *harness) addKeysWithOldPolicy(t *testing.T, n int, policy string) {
	var commands []*storepb.Command
	for range n {
		id := crypto.NewKeyID()
		key := &storepb.CreateKey{
			KeyId: id[:], Spec: "Aliyun_AES_256", Usage: "ENCRYPT/DECRYPT", Origin: "EXTERNAL",
			ProtectionLevel: "SOFTWARE", Policy: policy,
		}
		commands = append(commands, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: key}})
	}
	h.applyAll(t, commands)
}

// A key policy that was set before the region had users is stored but not enforced. JudgeKeyPolicy puts such a policy
// into force. That call needs the digest from a CheckPolicy preview of the policy's effects. It must reject the digest
// if the effects have changed since the preview.
func TestOldKeyPolicyIsEnforcedOnlyAfterItsEffectsWereShown(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.keyCalled(t, "alias/old")
	plain := h.newKey(t)
	h.proposing = func(c *storepb.Command) { c.GetSetKeyPolicy().Principals = nil } // as in a region without users
	h.setKeyPolicy(t, key, allow("kms:DescribeKey", "*", whom("user/ann")), allow("kms:*", "*", whom("user/gone")))
	h.setKeyPolicy(t, plain, allow("kms:*", "*", whom("root")))
	h.proposing = nil
	// A key that is pending deletion cannot get a new policy, but it must still be possible to put its stored policy
	// into force.
	h.ok(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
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
		return with(theKey, "Digest", listed[0].Digest)
	}
	// The first preview is made before the user ann exists, so it shows no effects.
	outdated := confirmationOf(h.wantDifferences(t, preview))

	ann := h.userNamed(t, "ann")
	ann.fails(t, forbidden, "DescribeKey", theKey)
	h.fails(t, protocol.CodeInvalidParameter, "JudgeKeyPolicy", outdated) // That preview did not show ann's access.

	// The second key's policy names only root, so its preview shows no differences. A new preview for alias/old shows
	// ann's new permission, so JudgeKeyPolicy accepts the digest of that preview.
	h.wantDifferences(t, with(preview, "KeyId", plain))
	current := confirmationOf(
		h.wantDifferences(t, with(preview, "KeyId", "alias/old"), "ann kms:DescribeKey alias/old: never > always"))
	h.ok(t, "JudgeKeyPolicy", current)
	ann.ok(t, "DescribeKey", theKey)
	// The policy names the user "gone", who did not exist when it took effect. A new user of that name gets no access.
	h.userNamed(t, "gone").fails(t, forbidden, "DescribeKey", theKey)
	if left := h.wantDifferences(t, preview).KeysToJudge.Key; len(left) > 0 {
		t.Errorf("the preview still lists the keys %+v, want none", left)
	}
	h.fails(t, protocol.CodeInvalidParameter, "JudgeKeyPolicy", current)
}

// Two keys have policies that are stored but not enforced yet. CheckPolicy previews the effect of enforcing them, and
// lists the keys for which the operator may then confirm it. Together these two would change more permissions than one
// response can show. So the response is truncated, and must list only one key.
func TestTruncatedPreviewOffersOnlyKeysWhoseEffectsItShowsInFull(t *testing.T) {
	h := newHarness(t, Limits{})
	const users = protocol.MaxPolicyDifferences/2 + 1
	var commands []*storepb.Command
	var names []string
	for i := range users {
		u := &storepb.User{Id: fmt.Sprint(i), Name: fmt.Sprint("u", i)}
		set := &storepb.SetUser{Name: u.Name, User: u, Limit: users}
		commands = append(commands, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: set}})
		names = append(names, principal+"user/"+u.Name)
	}
	h.applyAll(t, commands)
	for _, action := range []string{"kms:Encrypt", "kms:Decrypt"} {
		h.addKeysWithOldPolicy(t, 1, document(allow(action, "*", `"Principal":{"RAM":["`+strings.Join(names, `","`)+`"]}`)))
	}
	a := h.wantDifferences(t, params{"Change": "Judge"})
	if got := len(a.Differences.Difference); !a.IsTruncated || got != protocol.MaxPolicyDifferences {
		t.Errorf("got %d differences, truncated: %v; want %d, truncated", got, a.IsTruncated, protocol.MaxPolicyDifferences)
	}
	if got := len(a.KeysToJudge.Key); got != 1 {
		t.Errorf("the preview offers %d keys, want 1", got)
	}

	// With so many users, CheckPolicy needs several batches to read them. It must still count every user that admin
	// would no longer be allowed to read.
	u := h.userNamed(t, "admin")
	u.may(t, allow("ram:GetUser", ramARN+"user/u*"))
	h.wantDifferences(t, u.named("Change", "Detach"), fmt.Sprintf("admin ram:GetUser %d: always > never", users+1))
}

// CheckPolicy previews the key policies that are stored but not yet enforced. With MaxPolicyDifferences such keys, its
// response is complete. With one more key, it is truncated.
func TestCheckPolicyTruncatesOnlyAboveItsLimitOfKeys(t *testing.T) {
	h := newHarness(t, Limits{})
	old := document(allow("kms:Encrypt", "*", whom("user/ann")))
	h.addKeysWithOldPolicy(t, protocol.MaxPolicyDifferences, old)
	h.userNamed(t, "ann")
	for _, truncated := range []bool{false, true} {
		a := h.wantDifferences(t, params{"Change": "Judge"},
			fmt.Sprintf("ann kms:Encrypt %d: never > always", protocol.MaxPolicyDifferences))
		if a.IsTruncated != truncated || len(a.KeysToJudge.Key) != protocol.MaxPolicyDifferences {
			t.Errorf("got %d keys, truncated: %v; want %d, truncated: %v",
				len(a.KeysToJudge.Key), a.IsTruncated, protocol.MaxPolicyDifferences, truncated)
		}
		h.addKeysWithOldPolicy(t, 1, old)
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
	h := newHarness(t, Limits{})
	var statements []string
	for bit := range tagCount {
		statements = append(statements, allow("kms:Encrypt", "*", when("StringEquals", fmt.Sprint("kms:tag/", bit), "set")))
	}
	h.userNamed(t, "ann").may(t, statements...)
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
	h.applyAll(t, commands)
	const untagged = 2
	h.wantDifferences(t, params{"Change": "Detach", "PolicyName": "ann", "UserName": "ann"},
		fmt.Sprintf("ann kms:Encrypt %d: always > never", 2*classes-untagged))
}
