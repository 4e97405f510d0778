package actions_test

import (
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/emmansun/gmsm/sm2"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// formFixture has a valid request for each action that takes an encryption context. The ciphertexts in those requests
// decrypt to "hello".
type formFixture struct {
	*apitest.Harness
	calls map[string]params
}

func newFormFixture(t *testing.T, h *apitest.Harness, key, context string) formFixture {
	blob := h.Encrypt(t, key, "hello", "EncryptionContext", context)
	decrypting := params{"CiphertextBlob": blob, "EncryptionContext": context}
	encrypting := params{"KeyId": key, "EncryptionContext": context}
	export := []string{"PublicKeyBlob", apitest.PublicKey(t), "WrappingAlgorithm", "RSAES_OAEP_SHA_256",
		"WrappingKeySpec", "RSA_2048"}
	return formFixture{h, map[string]params{
		"Encrypt":                         apitest.With(encrypting, "Plaintext", apitest.B64("hello")),
		"GenerateDataKey":                 encrypting,
		"GenerateDataKeyWithoutPlaintext": encrypting,
		"GenerateAndExportDataKey":        apitest.With(encrypting, export...),
		"Decrypt":                         decrypting,
		"ExportDataKey":                   apitest.With(decrypting, export...),
		"ReEncrypt":                       {"CiphertextBlob": blob, "DestinationKeyId": key, "SourceEncryptionContext": context, "DestinationEncryptionContext": context},
	}}
}

// wantOnePlaintext makes a call, and checks that all outputs in the response have the same plaintext. To compare them,
// it decrypts any ciphertext or exported key. The plaintext must be "hello", unless the action generates a data key.
func (s formFixture) wantOnePlaintext(t *testing.T, action string, p params, context string) {
	t.Helper()
	r := s.OK(t, action, p)
	var plaintexts []string
	if !strings.Contains(action, "Generate") {
		plaintexts = append(plaintexts, apitest.B64("hello"))
	}
	if text := r.Text("Plaintext"); text != "" {
		plaintexts = append(plaintexts, text)
	}
	if blob := r.Text("CiphertextBlob"); blob != "" {
		plaintexts = append(plaintexts, s.OK(t, "Decrypt",
			params{"CiphertextBlob": blob, "EncryptionContext": context}).Text("Plaintext"))
	}
	if exported := r.Text("ExportedDataKey"); exported != "" {
		plaintexts = append(plaintexts, decryptExported(t, exported))
	}
	if len(slices.Compact(plaintexts)) != 1 {
		t.Errorf("%s: got the plaintexts %q; want them all equal", action, plaintexts)
	}
}

func decryptExported(t *testing.T, exported string) string {
	t.Helper()
	pair, err := apitest.Target()
	if err != nil {
		t.Fatal(err)
	}
	plaintext, err := rsa.DecryptOAEP(sha256.New(), nil, pair, apitest.Unb64(t, exported), nil)
	if err != nil {
		t.Fatal(err)
	}
	return apitest.B64(string(plaintext))
}

// spelledOut returns a copy of the parameters, in which the named one is replaced by dotted parameters. For example,
// the name EncryptionContext and the parts "a=1 b=2" give EncryptionContext.a=1 and EncryptionContext.b=2.
func spelledOut(p params, name, parts string) params {
	p = apitest.With(p, name, "-")
	for part := range strings.FieldsSeq(parts) {
		end, value, _ := strings.Cut(part, "=")
		p[name+"."+end] = value
	}
	return p
}

// Besides JSON, an encryption context can be sent as dotted parameters: by name (EncryptionContext.app=pay), or as
// numbered pairs (EncryptionContext.1.Key=app and EncryptionContext.1.Value=pay). If the pairs are malformed, "1.Key"
// and the like are taken as ordinary names. Each case gives dotted parameters and a JSON object, which every action
// must treat as the same context.
//
// A new action that takes a context fails this test until newFormFixture has a request for it.
func TestEveryActionReadsEachFormOfAContextAlike(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	for name, form := range map[string]struct{ parts, means string }{
		"names":          {"app=pay env=dev", `{"app":"pay","env":"dev"}`},
		"pairs":          {"1.Key=app 1.Value=pay 2.Key=env 2.Value=dev", `{"app":"pay","env":"dev"}`},
		"pairs reversed": {"2.Key=app 2.Value=pay 1.Key=env 1.Value=dev", `{"app":"pay","env":"dev"}`},
		"an empty value": {"1.Key=app 1.Value=", `{"app":""}`},
		"a gap":          {"2.Key=app 2.Value=pay", `{"2.Key":"app","2.Value":"pay"}`},
		"a key twice":    {"1.Key=a 1.Value=b 2.Key=a 2.Value=c", `{"1.Key":"a","1.Value":"b","2.Key":"a","2.Value":"c"}`},
		"a name beside":  {"1.Key=a 1.Value=b c=d", `{"1.Key":"a","1.Value":"b","c":"d"}`},
	} {
		s := newFormFixture(t, h, key, form.means)
		for _, entry := range apitest.KMSActions {
			action := entry.Name
			call := s.calls[strings.TrimPrefix(action, "Batch")]
			for _, spec := range entry.Params {
				if strings.HasSuffix(spec.Name, "EncryptionContext") {
					t.Run(name+"/"+action+"/"+spec.Name, func(t *testing.T) {
						s.wantOnePlaintext(t, action, spelledOut(call, spec.Name, form.parts), form.means)
					})
				}
			}
		}
	}
}

// openingActions maps each action that decrypts a CiphertextBlob to its parameter for the encryption context.
var openingActions = map[string]string{
	"Decrypt":       "EncryptionContext",
	"ExportDataKey": "EncryptionContext",
	"ReEncrypt":     "SourceEncryptionContext",
}

// The first release read the parameters EncryptionContext.1.Key and EncryptionContext.1.Value as two context entries
// named "1.Key" and "1.Value". Its ciphertexts must still decrypt with those parameters, and not with another value.
func TestEveryActionDecryptsLegacyContextPairs(t *testing.T) {
	const bound = `{"1.Key":"app","1.Value":"pay"}`
	h := apitest.NewHarness(t, api.Limits{})
	s := newFormFixture(t, h, h.NewKey(t), bound)
	for action, name := range openingActions {
		s.wantOnePlaintext(t, action, spelledOut(s.calls[action], name, "1.Key=app 1.Value=pay"), bound)
		h.Fails(t, protocol.CodeInvalidParameter, action, spelledOut(s.calls[action], name, "1.Key=app 1.Value=shop"))
	}
}

// Alibaba Cloud's Python samples of envelope encryption read a ciphertext as a line of a file, and send its line end too.
func TestEveryActionAcceptsACiphertextWithItsLineEnd(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, action := range apitest.KMSActions {
		for _, spec := range action.Params {
			if spec.Name != "CiphertextBlob" && spec.Name != "EncryptedKeyMaterial" {
				continue
			}
			t.Run(action.Name, func(t *testing.T) {
				for _, end := range []string{"\n", "\r\n"} {
					p := apitest.Fixtures[action.Name](t, h)
					r := h.Call(t, action.Name, apitest.With(p, spec.Name, end))
					if !strings.HasPrefix(r.Code, "Invalid") {
						t.Errorf("%q alone: got %s, want it rejected as invalid", end, r.Raw)
					}
					h.OK(t, action.Name, apitest.With(p, spec.Name, p[spec.Name]+end))
				}
			})
		}
	}
}

// A line end makes a Plaintext text, so it is encrypted with the rest.
func TestPlaintextKeepsItsLineEnd(t *testing.T) {
	const line = "aGVsbG8=\n"
	h := apitest.NewHarness(t, api.Limits{})
	blob := h.OK(t, "Encrypt", params{"KeyId": h.NewKey(t), "Plaintext": line}).Text("CiphertextBlob")
	if got := h.OK(t, "Decrypt", params{"CiphertextBlob": blob + "\n"}).Text("Plaintext"); got != line {
		t.Errorf("got the plaintext %q, want %q", got, line)
	}
}

// A wrongly encoded ciphertext gets an error that describes the expected Base64, instead of one about corruption.
func TestEveryActionExplainsAWronglyEncodedCiphertext(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	s := newFormFixture(t, h, h.NewKey(t), "{}")
	blob := apitest.Unb64(t, s.calls["Decrypt"]["CiphertextBlob"])
	// Extend the ciphertext until its Base64 has padding and a slash. Otherwise some of the encodings would be equal.
	for len(blob)%3 != 1 || !strings.Contains(apitest.B64(string(blob)), "/") {
		blob = append(blob, 0xff)
	}
	text := apitest.B64(string(blob))
	for name, form := range map[string]string{
		"two lines":  text + "\n" + text + "\n",
		"blanks":     text + "    ",
		"in lines":   text[:64] + "\r\n" + text[64:],
		"PostgreSQL": `\x` + hex.EncodeToString(blob),
		"no padding": base64.RawStdEncoding.EncodeToString(blob),
		"URL":        base64.URLEncoding.EncodeToString(blob),
	} {
		for action := range openingActions {
			r := h.Fails(t, protocol.CodeInvalidParameter, action, apitest.With(s.calls[action], "CiphertextBlob", form))
			if !strings.Contains(r.Message(), apitest.ErrBase64) {
				t.Errorf("%s, %s: the error message is %q; want it to contain %q", name, action, r.Message(),
					apitest.ErrBase64)
			}
		}
	}
}

// The API encodes an SM2 ciphertext as the concatenation C1C3C2, and OpenSSL encodes it in ASN.1. AsymmetricDecrypt and
// ReEncrypt must accept both encodings, also with a line end.
func TestEveryActionDecryptsBothFormsOfSM2(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	s, p := formFixture{Harness: h}, h.Pair(t, "EC_SM2", apitest.UsageEncrypt, "SM2PKE")
	plain := h.OK(t, "AsymmetricEncrypt", apitest.With(p, "Plaintext", apitest.B64("hello"))).Text("CiphertextBlob")
	der, err := sm2.PlainCiphertext2ASN1(apitest.Unb64(t, plain), sm2.C1C3C2)
	if err != nil {
		t.Fatal(err)
	}
	move := params{
		"SourceKeyId":               p["KeyId"],
		"SourceKeyVersionId":        p["KeyVersionId"],
		"SourceEncryptionAlgorithm": "SM2PKE",
		"DestinationKeyId":          h.NewKey(t),
	}
	for _, form := range []string{plain, apitest.B64(string(der)), plain + "\n"} {
		s.wantOnePlaintext(t, "AsymmetricDecrypt", apitest.With(p, "CiphertextBlob", form), "{}")
		s.wantOnePlaintext(t, "ReEncrypt", apitest.With(move, "CiphertextBlob", form), "{}")
	}
}

// Tags with spaces or with non-Latin letters can be set, listed and removed, both as JSON and as numbered parameters.
func TestEveryTagActionAcceptsSpacesAndNonLatinScripts(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, text := range []string{"cost center", "支付 组", "Größe", "отдел", "विभाग", "ฝ่าย"} {
		list := fmt.Sprintf(`[{"TagKey":"%s","TagValue":"%[1]s"}]`, text)
		numbered := params{"ResourceType": "key", "Tag.1.Key": text, "Tag.1.Value": text}
		keys := []string{h.NewKey(t), h.NewKey(t), h.OK(t, "CreateKey", params{"Tags": list}).Text("KeyMetadata.KeyId")}
		h.OK(t, "TagResource", params{"KeyId": keys[0], "Tags": list})
		h.OK(t, "TagResources", apitest.With(numbered, "ResourceId.1", keys[1]))
		for _, key := range keys {
			if got, want := tagTexts(t, h, key), text+"="+text; !slices.Equal(got, []string{want}) {
				t.Errorf("the key has the tags %q; want only %q", got, want)
			}
		}
		h.OK(t, "UntagResource", params{"KeyId": keys[0], "TagKeys": `["` + text + `"]`})
		h.OK(t, "UntagResources", params{"ResourceType": "key", "ResourceId.1": keys[1], "TagKey.1": text})
		got := h.OK(t, "ListTagResources", numbered).List("TagResources", "TagResource", "ResourceId")
		if !slices.Equal(got, keys[2:]) {
			t.Errorf("%s is left on %q, want %q", text, got, keys[2:])
		}
	}
}

// Terraform asks for pages of 101 entries, and treats a shorter page as the last one. So the list actions must return
// up to 101 entries. They reject a page size of 102.
func TestEveryListAcceptsAPageSizeOf101(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	for i := range 102 {
		h.NewKey(t)
		h.OK(t, "CreateAlias", params{"KeyId": key, "AliasName": fmt.Sprint("alias/a", i)})
	}
	for action, tt := range map[string]struct {
		p            params
		outer, inner string
		rows         int
	}{
		"ListKeys":           {nil, "Keys", "Key", 101},
		"ListAliases":        {nil, "Aliases", "Alias", 101},
		"ListAliasesByKeyId": {params{"KeyId": key}, "Aliases", "Alias", 101},
		"ListKeyVersions":    {params{"KeyId": key}, "KeyVersions", "KeyVersion", 1},
	} {
		if got := h.OK(t, action, apitest.With(tt.p, "PageSize", "101")).List(tt.outer, tt.inner,
			"KeyId"); len(got) != tt.rows {
			t.Errorf("%s: %d rows, want %d", action, len(got), tt.rows)
		}
		if r := h.Fails(t, protocol.CodeInvalidParameter, action,
			apitest.With(tt.p, "PageSize", "102")); r.Number("HttpStatus") != 400 {
			t.Errorf("%s: the response is %s; want HttpStatus = 400", action, r.Raw)
		}
	}
}
