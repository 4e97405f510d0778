package api

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/access/oidc/oidctest"
	"meridian/cluster/api/internal/aws"
	"meridian/store/storetest/tier"
)

// generatingName matches the names of the actions that may generate a secret or an id.
var generatingName = regexp.MustCompile(`Generate|Random|Create|Rotate|Encrypt|ParametersFor|Assume`)

// In generatedFields, these stand for values that a response holds in encrypted form.
const (
	decryptedBlob       = "decrypted CiphertextBlob"
	decryptedPrivateKey = "decrypted PrivateKeyCiphertextBlob"
)

// generatedFields lists the response fields that must differ between two calls of an action. The names of the AWS API
// have the prefix "aws ". An empty list says that the action has no such field, or that the test cannot repeat it.
var generatedFields = map[string][]string{
	"Encrypt":                             {"CiphertextBlob"},
	"ReEncrypt":                           {"CiphertextBlob"},
	"AsymmetricEncrypt":                   {"CiphertextBlob"},
	"GenerateDataKey":                     {"Plaintext", decryptedBlob},
	"GenerateDataKeyWithoutPlaintext":     {decryptedBlob},
	"GenerateAndExportDataKey":            {decryptedBlob},
	"GenerateDataKeyPair":                 {"PublicKey", "Plaintext"},
	"GenerateDataKeyPairWithoutPlaintext": {"PublicKey", decryptedBlob},
	"GenerateRandom":                      {"Plaintext"},
	"GetRandomPassword":                   {"RandomPassword"},
	"GetParametersForImport":              {"ImportToken"},
	"BatchEncrypt":                        {"CiphertextBlob"},
	"BatchReEncrypt":                      {"CiphertextBlob"},
	"BatchGenerateDataKey":                {"Plaintext", decryptedBlob},
	"CreateKey":                           {"KeyMetadata.KeyId"},
	"CreateKeyVersion":                    {"KeyVersion.KeyVersionId"},
	"CreateUser":                          {"User.UserId"},
	"CreateAccessKey":                     {"AccessKey.AccessKeyId", "AccessKey.AccessKeySecret"},
	"CreateIssuer":                        {"Issuer.IssuerId"},
	"RotateTransportKey":                  {"PublicKey"},

	"aws Encrypt":                             {"CiphertextBlob"},
	"aws ReEncrypt":                           {"CiphertextBlob"},
	"aws GenerateDataKey":                     {"Plaintext", decryptedBlob},
	"aws GenerateDataKeyWithoutPlaintext":     {decryptedBlob},
	"aws GenerateDataKeyPair":                 {"PublicKey", "PrivateKeyPlaintext", decryptedPrivateKey},
	"aws GenerateDataKeyPairWithoutPlaintext": {"PublicKey", decryptedPrivateKey},
	"aws GenerateRandom":                      {"Plaintext"},
	"aws GetParametersForImport":              {"ImportToken"},
	"aws CreateKey":                           {"KeyMetadata.KeyId"},

	// These return nothing random.
	"GenerateMac":            nil,
	ownGenerateMac:           nil,
	"CreateAlias":            nil,
	"CreatePolicy":           nil,
	"CreatePolicyVersion":    nil,
	"ListCreatedCredentials": nil,
	"RotateKeyring":          nil,
	"aws GenerateMac":        nil,
	"aws CreateAlias":        nil,
	"aws RotateKeyOnDemand":  nil,

	"CreateJoinToken": nil, // needs a real cluster
}

// generatedFieldsOf returns an action's entry in generatedFields, and fails if an entry is missing.
func generatedFieldsOf(t *testing.T, name string) []string {
	t.Helper()
	paths, isListed := generatedFields[name]
	if !isListed && generatingName.MatchString(name) {
		t.Errorf("%s may generate a secret or an id: add it to generatedFields", name)
	}
	return paths
}

// generatedValue returns a field of generatedFields from a response. context is the request's encryption context.
func (h *harness) generatedValue(t *testing.T, r reply, path, context string) string {
	t.Helper()
	if blob, isEncrypted := strings.CutPrefix(path, "decrypted "); isEncrypted {
		return h.ok(t, "Decrypt", params{"CiphertextBlob": r.text(blob), "EncryptionContext": context}).text("Plaintext")
	}
	return r.text(path)
}

// wantFresh requires that each of the fields differs between all responses. A raw secret must also be random over its
// whole length. Eight zero bytes in a row are too unlikely to be chance.
func (h *harness) wantFresh(t *testing.T, paths []string, context string, replies ...reply) {
	t.Helper()
	for _, path := range paths {
		seen := map[string]bool{}
		for _, r := range replies {
			value := h.generatedValue(t, r, path, context)
			if value == "" {
				t.Fatalf("%s is missing from the response %s", path, r.raw)
			}
			if seen[value] {
				t.Errorf("%s is %s in two responses, want a new random value each time", path, value)
			}
			seen[value] = true
			isRaw := path == "Plaintext" || path == "ImportToken" || path == decryptedBlob
			if isRaw && bytes.Contains(unb64(t, value), make([]byte, 8)) {
				t.Errorf("%s is %s, which has eight zero bytes in a row; want random bytes", path, value)
			}
		}
	}
}

// A data key of zeros, or one that is reused, passes every test of a round trip.
func TestEveryActionGeneratesFreshValues(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	for _, a := range allActions() {
		paths := generatedFieldsOf(t, a.Name)
		if len(paths) == 0 {
			continue
		}
		t.Run(a.Name, func(t *testing.T) {
			p := fixtureOf(t, h, &a)
			next := func() reply {
				switch a.Name { // these need a new name, or a user with room for another access key
				case "CreateUser", "CreateAccessKey":
					p = fixtureOf(t, h, &a)
				case "CreateIssuer":
					p = issuerParams(freshName(), "Keys", oidctest.KeySet(t, oidctest.NewKey(t, "first")))
				}
				r := h.ok(t, a.Name, p)
				if a.Name == "RotateTransportKey" {
					return h.ok(t, "GetTransportKey", nil)
				}
				return r
			}
			replies := []reply{next(), next()}
			if a.Single != nil {
				items := h.ok(t, a.Name, params{"Items": jsonArray(t, p, p)}).items()
				replies = append(replies, items[0], items[1])
			}
			h.wantFresh(t, paths, p["EncryptionContext"], replies...)
		})
	}
}

func TestEveryAWSOperationGeneratesFreshValues(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	for _, operation := range aws.Operations() {
		paths := generatedFieldsOf(t, "aws "+operation)
		if len(paths) == 0 {
			continue
		}
		t.Run(operation, func(t *testing.T) {
			i := slices.IndexFunc(parityCases, func(c parityCase) bool { return c.operation == operation })
			if i < 0 {
				t.Fatal("the operation has no sample request: add one to parityCases")
			}
			c := parityCases[i]
			body := strings.NewReplacer(h.newParityKey(t, c.key)...).Replace("{" + c.body + "}")
			next := func() reply { return h.sendAWS(t, h.signedAWSRequest(operation, body)) }
			h.wantFresh(t, paths, `{"app":"pay"}`, next(), next())
		})
	}
}

func TestEverySessionHasFreshCredentials(t *testing.T) {
	tier.Slow(t)
	h := newHarness(t, Limits{})
	w := h.newWorkload(t, podSubject)
	token := w.token(t)
	paths := []string{"Credentials.AccessKeyId", "Credentials.AccessKeySecret", "Credentials.SecurityToken"}
	h.wantFresh(t, paths, "", w.exchange(t, "", token), w.exchange(t, "", token))
}
