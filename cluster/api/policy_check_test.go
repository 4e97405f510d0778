package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/protocol"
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

// check wants these differences, each as: user actions resources: before > after.
func (h *harness) check(t *testing.T, p params, want ...string) (a checkResponse) {
	t.Helper()
	before := h.Applied()
	if err := json.Unmarshal([]byte(h.ok(t, "CheckPolicy", p).raw), &a); err != nil || h.Applied() != before {
		t.Fatalf("%v, or something changed", err)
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
		if slices.Sort(on); d.ResourceCount > len(on) {
			on = []string{fmt.Sprint(d.ResourceCount)}
		}
		got = append(got, fmt.Sprintf("%s %s %s: %s > %s", d.UserName, strings.Join(d.Actions.Action, ","), strings.Join(on, ","), d.Before, d.After))
	}
	if !a.IsTruncated && !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	return a
}

func TestCheckSaysWhoGainsAndLoses(t *testing.T) {
	h := newHarness(t, Limits{})
	a, b, c := kmsARN+"key/"+h.keyCalled(t, "alias/a"), h.keyCalled(t, "alias/b"), h.keyCalled(t, "alias/c")
	ann, bob := h.userNamed(t, "ann"), h.userNamed(t, "bob")
	ann.may(t, allow("kms:Encrypt kms:Decrypt", a))
	bob.may(t, allow("kms:Decrypt", "*"))
	h.ok(t, "TagResource", params{"KeyId": b, "Tags": `[{"TagKey":"team","TagValue":"pay"}]`})
	h.setKeyPolicy(t, c, deny("kms:Encrypt", "*", whom("*")))
	version := func(statements ...string) params {
		return params{"Change": "PolicyVersion", "PolicyName": "ann", "PolicyDocument": document(statements...)}
	}
	h.check(t, version(allow("kms:Decrypt kms:Encrypt", a)))
	h.check(t, version(allow("kms:Encrypt", "*")), "ann kms:Decrypt alias/a: always > never", "ann kms:Encrypt alias/b,key/*: never > always")
	h.check(t, version(allow("kms:Encrypt kms:Decrypt", "*", when("StringEquals", "kms:tag/team", "pay"))),
		"ann kms:Decrypt,kms:Encrypt alias/a: always > never", "ann kms:Decrypt,kms:Encrypt alias/b: never > always")
	h.check(t, version(allow("kms:Encrypt kms:Decrypt", a, when("StringEquals", "kms:EncryptionContext:app", "x")), deny("kms:Decrypt", "*", when("Bool", "acs:SecureTransport", "false"))),
		`ann kms:Decrypt alias/a: always > if kms:EncryptionContext:app StringEquals "x", unless acs:SecureTransport Bool "false"`,
		`ann kms:Encrypt alias/a: always > if kms:EncryptionContext:app StringEquals "x"`)
	h.check(t, version(allow("kms:Encrypt kms:Decrypt", a), allow("kms:CreateKey meridian:*", "*"), allow("kms:CreateAlias", kmsARN+"alias/ann-*"), allow("ram:CreateAccessKey", ramARN+"user/bob")),
		"ann kms:CreateAlias alias/ann-*: never > always", "ann kms:CreateKey key: never > always",
		"ann meridian:DescribeCluster,meridian:DescribeKeyring,meridian:DescribeStatus,meridian:GetAuditCheckpoints,meridian:SaveBackup,meridian:SearchAuditTrail *: never > always",
		"ann meridian:ReplicateKey alias/a,alias/b,alias/c,key/*: never > always", "ann ram:CreateAccessKey user/bob: never > always")

	admins := h.userNamed(t, "team-admin")
	admins.may(t, allow("ram:CreateAccessKey", ramARN+"user/team-*"), deny("ram:*", "*-admin"), allow("kms:DeleteAlias", "*"), deny("kms:*", "*/b"))
	h.check(t, admins.named("Change", "PolicyVersion", "PolicyDocument", document(allow("ram:CreateAccessKey", ramARN+"user/team-*"), allow("kms:DeleteAlias", "*"))),
		"team-admin kms:DeleteAlias alias/b: never > always", "team-admin ram:CreateAccessKey user/team-admin: never > always")

	h.check(t, params{"Change": "Attach", "PolicyName": "ann", "UserName": "bob"}, "bob kms:Encrypt alias/a: never > always")
	h.check(t, params{"Change": "Detach", "PolicyName": "ann", "UserName": "bob"})
	h.check(t, params{"Change": "Detach", "PolicyName": "ann", "UserName": "ann"}, "ann kms:Decrypt,kms:Encrypt alias/a: always > never")
	key := params{"Change": "KeyPolicy", "KeyId": "alias/a", "Policy": document(deny("kms:Decrypt", "*", whom("root")), allow("kms:Encrypt", "*", whom("user/bob")))}
	h.check(t, key, "ann kms:Decrypt alias/a: always > never", "bob kms:Decrypt alias/a: always > never", "bob kms:Encrypt alias/a: never > always")
	h.check(t, with(key, "UserName", "ann"), "ann kms:Decrypt alias/a: always > never")

	for code, p := range map[string]params{
		protocol.CodeMissingParameter:        {"Change": "Attach", "PolicyName": "ann"},
		protocol.CodeEntityNotExistUser:      with(key, "UserName", "eve"),
		protocol.CodeEntityNotExistPolicy:    with(version(allow("kms:*", "*")), "PolicyName", "none"),
		protocol.CodeMalformedPolicyDocument: version(),
		protocol.CodeForbiddenAliasNotFound:  with(key, "KeyId", "alias/none"),
	} {
		h.fails(t, code, "CheckPolicy", p)
	}
}

// manyKeys are made quickly, each with a policy as the first release stored it.
func (h *harness) manyKeys(t *testing.T, n int, policy string) {
	var commands []*storepb.Command
	for range n {
		id := crypto.NewKeyID()
		commands = append(commands, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
			KeyId: id[:], Spec: "Aliyun_AES_256", Usage: "ENCRYPT/DECRYPT", Origin: "EXTERNAL", ProtectionLevel: "SOFTWARE", Policy: policy,
		}}})
	}
	h.applyAll(t, commands)
}

func TestStoredKeyPoliciesAreJudgedOnceTheyWereShown(t *testing.T) {
	h := newHarness(t, Limits{})
	key, plain := h.keyCalled(t, "alias/old"), h.newKey(t)
	h.setKeyPolicy(t, key, allow("kms:DescribeKey", "*", whom("user/ann")), allow("kms:*", "*", whom("user/gone")))
	h.setKeyPolicy(t, plain, allow("kms:*", "*", whom("root")))
	h.ok(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"}) // which SetKeyPolicy would refuse
	all, describe := params{"Change": "Judge"}, params{"KeyId": key}
	judge := func(a checkResponse) params {
		if k := a.KeysToJudge.Key; len(k) != 1 || k[0].KeyId != key || !slices.Contains(k[0].UnknownUsers.UserName, "gone") {
			t.Fatalf(`k = %+v; want len(k) = 1, k[0].KeyId = %v and k[0].UnknownUsers.UserName to contain "gone"`,
				k, key)
		}
		return with(describe, "Digest", a.KeysToJudge.Key[0].Digest)
	}
	early := judge(h.check(t, all))

	ann := h.userNamed(t, "ann")
	ann.fails(t, forbidden, "DescribeKey", describe)
	h.fails(t, protocol.CodeInvalidParameter, "JudgeKeyPolicy", early) // nobody was shown that ann gains
	h.check(t, with(all, "KeyId", plain))
	shown := judge(h.check(t, with(all, "KeyId", "alias/old"), "ann kms:DescribeKey alias/old: never > always"))
	h.ok(t, "JudgeKeyPolicy", shown)
	ann.ok(t, "DescribeKey", describe)
	h.userNamed(t, "gone").fails(t, forbidden, "DescribeKey", describe)
	if left := h.check(t, all).KeysToJudge.Key; len(left) > 0 {
		t.Errorf("left = %+v; want none", left)
	}
	h.fails(t, protocol.CodeInvalidParameter, "JudgeKeyPolicy", shown)
}

func TestKeyWhoseGainsAreCutOffIsNotToBeJudged(t *testing.T) {
	h := newHarness(t, Limits{})
	h.allowUsers(t)
	const users = protocol.MaxPolicyDifferences/2 + 1
	var commands []*storepb.Command
	var names []string
	for i := range users {
		u := &storepb.User{Id: fmt.Sprint(i), Name: fmt.Sprint("u", i)}
		commands = append(commands, &storepb.Command{Body: &storepb.Command_SetUser{SetUser: &storepb.SetUser{Name: u.Name, User: u, Limit: users}}})
		names = append(names, principal+"user/"+u.Name)
	}
	h.applyAll(t, commands)
	for _, action := range []string{"kms:Encrypt", "kms:Decrypt"} {
		h.manyKeys(t, 1, document(allow(action, "*", `"Principal":{"RAM":["`+strings.Join(names, `","`)+`"]}`)))
	}
	if a := h.check(t, params{"Change": "Judge"}); !a.IsTruncated || len(a.Differences.Difference) != protocol.MaxPolicyDifferences || len(a.KeysToJudge.Key) != 1 {
		t.Errorf("%d differences, %d keys, truncated: %v", len(a.Differences.Difference), len(a.KeysToJudge.Key), a.IsTruncated)
	}

	// Lists of names go on from turn to turn.
	u := h.userNamed(t, "admin")
	u.may(t, allow("ram:GetUser", ramARN+"user/u*"))
	h.check(t, u.named("Change", "Detach"), fmt.Sprintf("admin ram:GetUser %d: always > never", users+1))
}

func TestCheckAtItsLimits(t *testing.T) {
	h := newHarness(t, Limits{})
	old := document(allow("kms:Encrypt", "*", whom("user/ann")))
	h.manyKeys(t, protocol.MaxPolicyDifferences, old)
	h.userNamed(t, "ann")
	for _, truncated := range []bool{false, true} {
		a := h.check(t, params{"Change": "Judge"}, fmt.Sprintf("ann kms:Encrypt %d: never > always", protocol.MaxPolicyDifferences))
		if a.IsTruncated != truncated || len(a.KeysToJudge.Key) != protocol.MaxPolicyDifferences {
			t.Errorf("%d keys, truncated: %v; want IsTruncated = %v and len(a.KeysToJudge.Key) = MaxPolicyDifferences",
				len(a.KeysToJudge.Key), a.IsTruncated, truncated)
		}
		h.manyKeys(t, 1, old)
	}
}

// The keys fall into more classes than the check holds at once, and most classes have two keys.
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
		for bit := range tagCount {
			if i%classes>>bit&1 == 1 {
				key.Tags = append(key.Tags, &storepb.Tag{Key: fmt.Sprint(bit), Value: "set"})
			}
		}
		commands = append(commands, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: key}})
	}
	h.applyAll(t, commands)
	const untagged = 2
	h.check(t, params{"Change": "Detach", "PolicyName": "ann", "UserName": "ann"},
		fmt.Sprintf("ann kms:Encrypt %d: always > never", 2*classes-untagged))
}
