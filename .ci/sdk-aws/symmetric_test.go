package sdkaws

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
)

const symmetric = types.EncryptionAlgorithmSpecSymmetricDefault

var (
	plaintext = []byte("\x00\xffnot text")
	// appContext has characters that JSON escapes.
	appContext = map[string]string{"app": `支付 "<a&b>" \`, "table": "cards"}
)

// opens checks that a ciphertext decrypts to want, with the key that has this ARN.
func (c caller) opens(t *testing.T, blob []byte, context map[string]string, arn *string, want []byte) {
	t.Helper()
	got := must(c.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: blob, EncryptionContext: context}))(t)
	same(t, got, &kms.DecryptOutput{KeyId: arn, Plaintext: want, EncryptionAlgorithm: symmetric})
}

func TestEncryptTakesEveryNameOfAKey(t *testing.T) {
	root := rootOf(t, west)
	k := root.newSymmetricKey(t)
	alias := "alias/" + rand.Text()
	must(root.CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: &alias, TargetKeyId: k.id}))(t)
	_, user := newUser(t, k, "encrypt,decrypt,describe")
	for _, ref := range []*string{k.id, k.arn, &alias, arnOf(west, alias)} {
		got := must(user.Encrypt(t.Context(),
			&kms.EncryptInput{KeyId: ref, Plaintext: plaintext, EncryptionContext: appContext}))(t)
		same(t, got, &kms.EncryptOutput{
			KeyId: k.arn, CiphertextBlob: got.CiphertextBlob, EncryptionAlgorithm: symmetric,
		})
		user.opens(t, got.CiphertextBlob, appContext, k.arn, plaintext)
		named := &kms.DecryptInput{KeyId: ref, CiphertextBlob: got.CiphertextBlob, EncryptionContext: appContext}
		same(t, must(user.Decrypt(t.Context(), named))(t).Plaintext, plaintext)
		same(t, user.describe(t, ref).Arn, k.arn)
	}
	if text := meridian(t, west, "key", "describe", alias); !strings.Contains(text, *k.arn+"\n") {
		t.Errorf("key describe does not show %s:\n%s", *k.arn, text)
	}
}

func TestCiphertextsOpenThroughTheOtherAPI(t *testing.T) {
	root := rootOf(t, west)
	k := root.newSymmetricKey(t)
	context := map[string]string{"app": appContext["app"]}
	flag := "--context=app=" + context["app"]

	encrypted := must(root.Encrypt(t.Context(),
		&kms.EncryptInput{KeyId: k.arn, Plaintext: plaintext, EncryptionContext: context}))(t)
	opened := meridian(t, west, "decrypt", base64.StdEncoding.EncodeToString(encrypted.CiphertextBlob), flag)
	same(t, []byte(opened), plaintext)

	native := meridian(t, west, "encrypt", *k.id, "hello", flag)
	root.opens(t, must(base64.StdEncoding.DecodeString(native))(t), context, k.arn, []byte("hello"))
}

func TestDataKeys(t *testing.T) {
	root := rootOf(t, west)
	k := root.newSymmetricKey(t)
	_, user := newUser(t, k, "datakey,decrypt")
	for size, in := range map[int]kms.GenerateDataKeyInput{
		16:   {KeySpec: types.DataKeySpecAes128},
		32:   {KeySpec: types.DataKeySpecAes256},
		1024: {NumberOfBytes: new(int32(1024))},
	} {
		in.KeyId = k.id
		in.EncryptionContext = appContext
		got := must(user.GenerateDataKey(t.Context(), &in))(t)
		same(t, got, &kms.GenerateDataKeyOutput{
			KeyId: k.arn, CiphertextBlob: got.CiphertextBlob, Plaintext: got.Plaintext,
		})
		same(t, len(got.Plaintext), size)
		user.opens(t, got.CiphertextBlob, appContext, k.arn, got.Plaintext)

		hidden := must(user.GenerateDataKeyWithoutPlaintext(t.Context(), &kms.GenerateDataKeyWithoutPlaintextInput{
			KeyId: k.id, KeySpec: in.KeySpec, NumberOfBytes: in.NumberOfBytes,
		}))(t)
		same(t, hidden, &kms.GenerateDataKeyWithoutPlaintextOutput{KeyId: k.arn, CiphertextBlob: hidden.CiphertextBlob})
		opened := must(user.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: hidden.CiphertextBlob}))(t)
		same(t, len(opened.Plaintext), size)
	}
}

func TestReEncrypt(t *testing.T) {
	root := rootOf(t, west)
	from := root.newSymmetricKey(t)
	to := root.newSymmetricKey(t)
	encrypted := must(root.Encrypt(t.Context(),
		&kms.EncryptInput{KeyId: from.id, Plaintext: plaintext, EncryptionContext: appContext}))(t)
	newContext := map[string]string{"app": "other"}
	got := must(root.ReEncrypt(t.Context(), &kms.ReEncryptInput{
		CiphertextBlob: encrypted.CiphertextBlob,
		SourceKeyId:    from.arn, SourceEncryptionContext: appContext,
		DestinationKeyId: to.id, DestinationEncryptionContext: newContext,
	}))(t)
	same(t, got, &kms.ReEncryptOutput{
		CiphertextBlob: got.CiphertextBlob,
		SourceKeyId:    from.arn, SourceEncryptionAlgorithm: symmetric,
		KeyId: to.arn, DestinationEncryptionAlgorithm: symmetric,
	})
	root.opens(t, got.CiphertextBlob, newContext, to.arn, plaintext)
}

func TestGenerateRandom(t *testing.T) {
	root := rootOf(t, west)
	in := &kms.GenerateRandomInput{NumberOfBytes: new(int32(1024))}
	first := must(root.GenerateRandom(t.Context(), in))(t)
	second := must(root.GenerateRandom(t.Context(), in))(t)
	same(t, first, &kms.GenerateRandomOutput{Plaintext: first.Plaintext})
	if len(first.Plaintext) != 1024 || bytes.Equal(first.Plaintext, second.Plaintext) {
		t.Errorf("got %x and %x", first.Plaintext, second.Plaintext)
	}
}

func TestReplicaServesTheARNOfTheOtherRegion(t *testing.T) {
	primary := rootOf(t, west)
	replica := rootOf(t, east)
	k := primary.newSymmetricKey(t)
	blob := must(primary.Encrypt(t.Context(), &kms.EncryptInput{KeyId: k.arn, Plaintext: plaintext}))(t).CiphertextBlob
	decrypt := &kms.DecryptInput{KeyId: k.arn, CiphertextBlob: blob}
	failsAs[*types.NotFoundException](t, errorOf(replica.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: k.arn})))
	failsAs[*types.InvalidCiphertextException](t,
		errorOf(replica.Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: blob})))

	meridian(t, west, "key", "replica", "add", *k.id, "--to", east)
	replicaARN := arnOf(east, "key/"+*k.id)
	for _, signedFor := range []string{east, west} { // many programs take the region from the ARN
		region := func(o *kms.Options) { o.Region = signedFor }
		same(t, must(replica.Decrypt(t.Context(), decrypt, region))(t),
			&kms.DecryptOutput{KeyId: k.arn, Plaintext: plaintext, EncryptionAlgorithm: symmetric})
		got := must(replica.Encrypt(t.Context(), &kms.EncryptInput{KeyId: k.arn, Plaintext: plaintext}, region))(t)
		same(t, got.KeyId, k.arn)
		primary.opens(t, got.CiphertextBlob, nil, k.arn, plaintext)
	}
	replica.opens(t, blob, nil, replicaARN, plaintext)

	for keyType, c := range map[types.MultiRegionKeyType]caller{"PRIMARY": primary, "REPLICA": replica} {
		got := c.describe(t, k.id)
		same(t, got.MultiRegion, new(true))
		same(t, got.MultiRegionConfiguration, &types.MultiRegionConfiguration{
			MultiRegionKeyType: keyType,
			PrimaryKey:         &types.MultiRegionKey{Arn: k.arn, Region: new(west)},
			ReplicaKeys:        []types.MultiRegionKey{{Arn: replicaARN, Region: new(east)}},
		})
	}
}
