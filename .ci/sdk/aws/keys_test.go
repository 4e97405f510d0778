package sdkaws

//lint:file-ignore SA1019 Programs still read CustomerMasterKeySpec.

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// A key gets new descriptions, is disabled and enabled, and has its deletion scheduled and canceled. After each step,
// DescribeKey must return exactly the expected metadata.
func TestKeyLifecycle(t *testing.T) {
	ctx := t.Context()
	root := rootOf(t, west)
	created := must(root.CreateKey(ctx, &kms.CreateKeyInput{Description: new("first")}))(t).KeyMetadata
	id := created.KeyId
	want := &types.KeyMetadata{
		KeyId: id, Arn: arnOf(west, "key/"+*id), AWSAccountId: new(account), Description: new("first"),
		CreationDate: inDays(t, created.CreationDate, 0), Enabled: true, KeyState: "Enabled",
		KeySpec: "SYMMETRIC_DEFAULT", CustomerMasterKeySpec: "SYMMETRIC_DEFAULT", KeyUsage: "ENCRYPT_DECRYPT",
		EncryptionAlgorithms: []types.EncryptionAlgorithmSpec{symmetric},
		KeyManager:           "CUSTOMER", Origin: "AWS_KMS", MultiRegion: new(false),
		CurrentKeyMaterialId: created.CurrentKeyMaterialId,
	}
	same(t, created, want)
	wantState := func(state types.KeyState) {
		t.Helper()
		want.KeyState = state
		want.Enabled = state == "Enabled"
		same(t, root.describe(t, id), want)
	}
	encrypt := func() error { return errorOf(root.Encrypt(ctx, &kms.EncryptInput{KeyId: id, Plaintext: plaintext})) }

	for _, description := range []string{"第二 <b>", ""} {
		want.Description = &description
		must(root.UpdateKeyDescription(ctx, &kms.UpdateKeyDescriptionInput{KeyId: id, Description: &description}))(t)
		wantState("Enabled")
	}
	must(root.DisableKey(ctx, &kms.DisableKeyInput{KeyId: want.Arn}))(t)
	wantState("Disabled")
	failsAs[*types.DisabledException](t, encrypt())
	must(root.EnableKey(ctx, &kms.EnableKeyInput{KeyId: id}))(t)
	wantState("Enabled")

	// The waiting period is 30 days by default. A canceled deletion leaves the key disabled, as in AWS.
	for days, window := range map[int32]*int32{30: nil, 7: new(int32(7))} {
		input := &kms.ScheduleKeyDeletionInput{KeyId: id, PendingWindowInDays: window}
		got := must(root.ScheduleKeyDeletion(ctx, input))(t)
		want.DeletionDate = inDays(t, got.DeletionDate, int(days))
		same(t, got, &kms.ScheduleKeyDeletionOutput{
			KeyId: want.Arn, KeyState: "PendingDeletion", DeletionDate: want.DeletionDate, PendingWindowInDays: &days,
		})
		wantState("PendingDeletion")
		failsAs[*types.KMSInvalidStateException](t, encrypt())

		same(t, must(root.CancelKeyDeletion(ctx, &kms.CancelKeyDeletionInput{KeyId: id}))(t),
			&kms.CancelKeyDeletionOutput{KeyId: want.Arn})
		want.DeletionDate = nil
		wantState("Disabled")
	}
}

func TestRotation(t *testing.T) {
	ctx := t.Context()
	root := rootOf(t, west)
	k := root.newSymmetricKey(t)
	status := func() *kms.GetKeyRotationStatusOutput {
		t.Helper()
		return must(root.GetKeyRotationStatus(ctx, &kms.GetKeyRotationStatusInput{KeyId: k.id}))(t)
	}
	// Turn automatic rotation on and off, with the default period of 365 days and with an explicit one.
	for days, period := range map[int32]*int32{365: nil, 90: new(int32(90))} {
		must(root.EnableKeyRotation(ctx, &kms.EnableKeyRotationInput{KeyId: k.id, RotationPeriodInDays: period}))(t)
		got := status()
		same(t, got, &kms.GetKeyRotationStatusOutput{
			KeyId: k.arn, KeyRotationEnabled: true, RotationPeriodInDays: &days,
			NextRotationDate: inDays(t, got.NextRotationDate, int(days)),
		})
		must(root.DisableKeyRotation(ctx, &kms.DisableKeyRotationInput{KeyId: k.id}))(t)
		same(t, status(), &kms.GetKeyRotationStatusOutput{KeyId: k.arn})
	}

	// A rotation on demand adds a second version, and older ciphertexts still decrypt.
	old := must(root.Encrypt(ctx, &kms.EncryptInput{KeyId: k.id, Plaintext: plaintext}))(t)
	same(t, must(root.RotateKeyOnDemand(ctx, &kms.RotateKeyOnDemandInput{KeyId: k.id}))(t),
		&kms.RotateKeyOnDemandOutput{KeyId: k.arn})
	same(t, len(strings.Fields(meridian(t, west, "key", "versions", *k.id, "--quiet"))), 2)
	rotations := must(root.ListKeyRotations(ctx, &kms.ListKeyRotationsInput{KeyId: k.id}))(t)
	same(t, rotations, &kms.ListKeyRotationsOutput{Rotations: []types.RotationsListEntry{{
		KeyId: k.id, KeyMaterialId: root.describe(t, k.id).CurrentKeyMaterialId, KeyMaterialState: "CURRENT",
		RotationType: "ON_DEMAND", RotationDate: inDays(t, rotations.Rotations[0].RotationDate, 0),
	}}})
	root.wantDecrypts(t, old.CiphertextBlob, nil, k, plaintext)
}

// paginator has the methods that all of the SDK's paginators share.
type paginator[Page any] interface {
	HasMorePages() bool
	NextPage(context.Context, ...func(*kms.Options)) (Page, error)
}

// pageLimit is so small that every list in these tests has several pages.
const pageLimit = 2

// collect returns the entries of all pages. The function read takes a page, and returns its entries and the value of
// its field Truncated.
func collect[Page, Entry any](t *testing.T, p paginator[Page], read func(Page) ([]Entry, bool)) (all []Entry) {
	t.Helper()
	for p.HasMorePages() {
		entries, truncated := read(must(p.NextPage(t.Context()))(t))
		if len(entries) > pageLimit || truncated != p.HasMorePages() {
			t.Fatalf("a page has %d entries and Truncated is %v, want at most %d and %v",
				len(entries), truncated, pageLimit, p.HasMorePages())
		}
		all = append(all, entries...)
	}
	return all
}

// The SDK's paginator returns the same keys as "meridian key list".
func TestListKeys(t *testing.T) {
	root := rootOf(t, west)
	for range 2 * pageLimit {
		root.newSymmetricKey(t)
	}
	var want []types.KeyListEntry
	for _, id := range slices.Sorted(strings.FieldsSeq(meridian(t, west, "key", "list", "--quiet"))) {
		want = append(want, types.KeyListEntry{KeyId: &id, KeyArn: arnOf(west, "key/"+id)})
	}
	got := collect(t, kms.NewListKeysPaginator(root, &kms.ListKeysInput{Limit: new(int32(pageLimit))}),
		func(page *kms.ListKeysOutput) ([]types.KeyListEntry, bool) { return page.Keys, page.Truncated })
	slices.SortFunc(got, func(a, b types.KeyListEntry) int { return strings.Compare(*a.KeyId, *b.KeyId) })
	same(t, got, want)
}

func TestAliases(t *testing.T) {
	ctx := t.Context()
	root := rootOf(t, west)
	first := root.newSymmetricKey(t)
	second := root.newSymmetricKey(t)
	prefix := "alias/" + rand.Text()
	// The function list returns the aliases of a key or, for nil, all aliases of this test. It checks each alias's dates,
	// and then sets the dates to nil so that the entries can be compared.
	list := func(keyID *string) []types.AliasListEntry {
		t.Helper()
		in := &kms.ListAliasesInput{KeyId: keyID, Limit: new(int32(pageLimit))}
		all := collect(t, kms.NewListAliasesPaginator(root, in),
			func(page *kms.ListAliasesOutput) ([]types.AliasListEntry, bool) { return page.Aliases, page.Truncated })
		for i := range all {
			inDays(t, all[i].CreationDate, 0)
			inDays(t, all[i].LastUpdatedDate, 0)
			all[i].CreationDate = nil
			all[i].LastUpdatedDate = nil
		}
		if keyID != nil {
			return all
		}
		return slices.DeleteFunc(all, func(a types.AliasListEntry) bool {
			return !strings.HasPrefix(*a.AliasName, prefix)
		})
	}
	var want []types.AliasListEntry
	for i := range 2*pageLimit + 1 {
		name := fmt.Sprint(prefix, i)
		must(root.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: &name, TargetKeyId: first.arn}))(t)
		want = append(want, types.AliasListEntry{AliasName: &name, AliasArn: arnOf(west, name), TargetKeyId: first.id})
	}
	same(t, list(first.arn), want)

	// Point one alias at the second key, and delete another.
	must(root.UpdateAlias(ctx, &kms.UpdateAliasInput{AliasName: want[0].AliasName, TargetKeyId: second.id}))(t)
	want[0].TargetKeyId = second.id
	must(root.DeleteAlias(ctx, &kms.DeleteAliasInput{AliasName: want[1].AliasName}))(t)
	want = slices.Delete(want, 1, 2)
	same(t, list(second.id), want[:1])
	same(t, list(nil), want)
}

func newTags(count int) (tags []types.Tag) {
	for i := range count {
		tags = append(tags, types.Tag{TagKey: new(fmt.Sprintf("tag%02d", i)), TagValue: new(strings.Repeat("v", i))})
	}
	return tags
}

// A key takes 50 tags and rejects the 51st. After one is removed, the other 49 are listed.
func TestTags(t *testing.T) {
	ctx := t.Context()
	root := rootOf(t, west)
	tags := newTags(51)
	id := must(root.CreateKey(ctx, &kms.CreateKeyInput{Tags: tags[:2]}))(t).KeyMetadata.KeyId
	must(root.TagResource(ctx, &kms.TagResourceInput{KeyId: id, Tags: tags[2:50]}))(t)
	failsAs[*types.LimitExceededException](t,
		errorOf(root.TagResource(ctx, &kms.TagResourceInput{KeyId: id, Tags: tags[50:]})))
	must(root.UntagResource(ctx, &kms.UntagResourceInput{KeyId: id, TagKeys: []string{*tags[49].TagKey}}))(t)
	in := &kms.ListResourceTagsInput{KeyId: id, Limit: new(int32(pageLimit))}
	got := collect(t, kms.NewListResourceTagsPaginator(root, in),
		func(page *kms.ListResourceTagsOutput) ([]types.Tag, bool) { return page.Tags, page.Truncated })
	same(t, got, tags[:49])
}

// A key policy is returned as it was put, under the name "default". Meridian has no grants, so their list is empty.
func TestKeyPolicyAndGrants(t *testing.T) {
	ctx := t.Context()
	root := rootOf(t, west)
	k := root.newSymmetricKey(t)
	document := `{"Version": "2012-10-17", "Statement": [{"Sid": "All", "Effect": "Allow", "Action": "kms:*",
		"Principal": {"AWS": "arn:aws:iam::` + account + `:root"}, "Resource": "*"}]}`
	must(root.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: k.id, Policy: &document}))(t)
	failsAs[*types.MalformedPolicyDocumentException](t,
		errorOf(root.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{KeyId: k.id, Policy: new("not JSON")})))
	same(t, must(root.GetKeyPolicy(ctx, &kms.GetKeyPolicyInput{KeyId: k.id}))(t),
		&kms.GetKeyPolicyOutput{Policy: &document, PolicyName: new("default")})
	same(t, must(root.ListKeyPolicies(ctx, &kms.ListKeyPoliciesInput{KeyId: k.id}))(t),
		&kms.ListKeyPoliciesOutput{PolicyNames: []string{"default"}})
	same(t, must(root.ListGrants(ctx, &kms.ListGrantsInput{KeyId: k.id}))(t),
		&kms.ListGrantsOutput{Grants: []types.GrantListEntry{}})
}

// STS's GetCallerIdentity names root and a user by their ARNs. A wrong secret and an unsupported STS action fail.
func TestCallerIdentity(t *testing.T) {
	root := rootOf(t, west)
	name, user := newUser(t, root.newSymmetricKey(t), "encrypt")
	for resource, c := range map[string]caller{"root": root, "user/" + name: user} {
		got := must(c.sts.GetCallerIdentity(t.Context(), nil))(t)
		same(t, got, &sts.GetCallerIdentityOutput{
			Account: new(account), Arn: new("arn:aws:iam::" + account + ":" + resource), UserId: got.UserId,
		})
		if got.UserId == nil || *got.UserId == "" {
			t.Errorf("%s has no UserId", resource)
		}
	}
	failsWith(t, "SignatureDoesNotMatch", errorOf(withWrongSecret(t).sts.GetCallerIdentity(t.Context(), nil)))
	failsWith(t, "InvalidAction", errorOf(root.sts.GetSessionToken(t.Context(), nil)))
}

func TestLastUsage(t *testing.T) {
	root := rootOf(t, west)
	k := root.newSymmetricKey(t)
	created := root.describe(t, k.id).CreationDate
	want := &kms.GetKeyLastUsageOutput{
		KeyId: k.id, KeyCreationDate: created, TrackingStartDate: created, KeyLastUsage: &types.KeyLastUsageData{},
	}
	same(t, must(root.GetKeyLastUsage(t.Context(), &kms.GetKeyLastUsageInput{KeyId: k.id}))(t), want)

	must(root.Encrypt(t.Context(), &kms.EncryptInput{KeyId: k.id, Plaintext: plaintext}))(t)
	got := must(root.GetKeyLastUsage(t.Context(), &kms.GetKeyLastUsageInput{KeyId: k.arn}))(t)
	want.KeyLastUsage.Timestamp = inDays(t, got.KeyLastUsage.Timestamp, 0)
	same(t, got, want)
}
