package api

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

	"meridian/cluster/api/protocol"
)

// formFixture has a ciphertext of "hello" in a context, and for each action that reads a context a call that succeeds.
type formFixture struct {
	*harness
	calls map[string]params
}

func newFormFixture(t *testing.T, h *harness, key, context string) formFixture {
	blob := h.encrypt(t, key, "hello", "EncryptionContext", context)
	opening, sealing := params{"CiphertextBlob": blob, "EncryptionContext": context}, params{"KeyId": key, "EncryptionContext": context}
	export := []string{"PublicKeyBlob", testPublicKey(t), "WrappingAlgorithm", "RSAES_OAEP_SHA_256", "WrappingKeySpec", "RSA_2048"}
	return formFixture{h, map[string]params{
		"Encrypt":                         with(sealing, "Plaintext", b64("hello")),
		"GenerateDataKey":                 sealing,
		"GenerateDataKeyWithoutPlaintext": sealing,
		"GenerateAndExportDataKey":        with(sealing, export...),
		"Decrypt":                         opening,
		"ExportDataKey":                   with(opening, export...),
		"ReEncrypt":                       {"CiphertextBlob": blob, "DestinationKeyId": key, "SourceEncryptionContext": context, "DestinationEncryptionContext": context},
	}}
}

// responses makes a call, and wants one plaintext in all that the answer holds: in clear, exported, and sealed in the context.
func (s formFixture) responses(t *testing.T, action string, p params, context string) {
	t.Helper()
	r := s.ok(t, action, p)
	var held []string
	if !strings.Contains(action, "Generate") {
		held = append(held, b64("hello"))
	}
	if text := r.text("Plaintext"); text != "" {
		held = append(held, text)
	}
	if blob := r.text("CiphertextBlob"); blob != "" {
		held = append(held, s.ok(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": context}).text("Plaintext"))
	}
	if exported := r.text("ExportedDataKey"); exported != "" {
		held = append(held, openExported(t, exported))
	}
	if len(slices.Compact(held)) != 1 {
		t.Errorf("%s: plaintexts %q; want len(slices.Compact(held)) = 1", action, held)
	}
}

func openExported(t *testing.T, exported string) string {
	t.Helper()
	pair, err := testTarget()
	if err != nil {
		t.Fatal(err)
	}
	plaintext, err := rsa.DecryptOAEP(sha256.New(), nil, pair, unb64(t, exported), nil)
	if err != nil {
		t.Fatal(err)
	}
	return b64(string(plaintext))
}

// spelledOut replaces a parameter by those of a text like "1.Key=a 1.Value=b".
func spelledOut(p params, name, parts string) params {
	p = with(p, name, "-")
	for part := range strings.FieldsSeq(parts) {
		end, value, _ := strings.Cut(part, "=")
		p[name+"."+end] = value
	}
	return p
}

// Each form means one context in every parameter of the action table that takes one: a new action fails here until it has a call.
func TestFormsOfContextsByAction(t *testing.T) {
	h := newHarness(t, Limits{})
	h.raise(t)
	key := h.newKey(t)
	for name, form := range map[string]struct{ parts, means string }{
		"names":          {"app=pay env=dev", `{"app":"pay","env":"dev"}`},
		"pairs":          {"1.Key=app 1.Value=pay 2.Key=env 2.Value=dev", `{"app":"pay","env":"dev"}`},
		"pairs turned":   {"2.Key=app 2.Value=pay 1.Key=env 1.Value=dev", `{"app":"pay","env":"dev"}`},
		"an empty value": {"1.Key=app 1.Value=", `{"app":""}`},
		"a gap":          {"2.Key=app 2.Value=pay", `{"2.Key":"app","2.Value":"pay"}`},
		"a key twice":    {"1.Key=a 1.Value=b 2.Key=a 2.Value=c", `{"1.Key":"a","1.Value":"b","2.Key":"a","2.Value":"c"}`},
		"a name beside":  {"1.Key=a 1.Value=b c=d", `{"1.Key":"a","1.Value":"b","c":"d"}`},
	} {
		s := newFormFixture(t, h, key, form.means)
		for _, entry := range kmsActions {
			action := entry.Name
			call := s.calls[strings.TrimPrefix(action, "Batch")]
			for _, spec := range entry.Params {
				if strings.HasSuffix(spec.Name, "EncryptionContext") {
					t.Run(name+"/"+action+"/"+spec.Name, func(t *testing.T) {
						s.responses(t, action, spelledOut(call, spec.Name, form.parts), form.means)
					})
				}
			}
		}
	}
}

// openingActions take a CiphertextBlob, and its context in this parameter.
var openingActions = map[string]string{"Decrypt": "EncryptionContext", "ExportDataKey": "EncryptionContext", "ReEncrypt": "SourceEncryptionContext"}

// What the first release bound to the names of pairs opens by these pairs in every action, and by no others.
func TestOlderPairsByAction(t *testing.T) {
	const bound = `{"1.Key":"app","1.Value":"pay"}`
	h := newHarness(t, Limits{})
	s := newFormFixture(t, h, h.newKey(t), bound)
	h.raise(t)
	for action, name := range openingActions {
		s.responses(t, action, spelledOut(s.calls[action], name, "1.Key=app 1.Value=pay"), bound)
		h.fails(t, protocol.CodeInvalidParameter, action, spelledOut(s.calls[action], name, "1.Key=app 1.Value=shop"))
	}
}

// Of a ciphertext in another form every action says what it wants, and none that it is damaged.
func TestFormsOfCiphertextsByAction(t *testing.T) {
	h := newHarness(t, Limits{})
	s := newFormFixture(t, h, h.newKey(t), "{}")
	blob := unb64(t, s.calls["Decrypt"]["CiphertextBlob"])
	for len(blob)%3 != 1 || !strings.Contains(b64(string(blob)), "/") { // else padding and alphabet would not show
		blob = append(blob, 0xff)
	}
	text := b64(string(blob))
	for name, form := range map[string]string{
		"a line end": text + "\n", "blanks": text + "    ", "in lines": text[:64] + "\r\n" + text[64:], "PostgreSQL": `\x` + hex.EncodeToString(blob),
		"no padding": base64.RawStdEncoding.EncodeToString(blob), "URL": base64.URLEncoding.EncodeToString(blob),
	} {
		for action := range openingActions {
			if r := h.fails(t, protocol.CodeInvalidParameter, action, with(s.calls[action], "CiphertextBlob", form)); !strings.Contains(r.message(), errBase64) {
				t.Errorf("%s, %s: the error message is %q; want it to contain %q", name, action, r.message(), errBase64)
			}
		}
	}
}

// openssl writes ciphertexts of SM2 in ASN.1, the API as C1C3C2: both open wherever one does.
func TestFormsOfSM2ByAction(t *testing.T) {
	h := newHarness(t, Limits{})
	s, p := formFixture{harness: h}, h.pair(t, "EC_SM2", usageEncrypt, "SM2PKE")
	plain := h.ok(t, "AsymmetricEncrypt", with(p, "Plaintext", b64("hello"))).text("CiphertextBlob")
	der, err := sm2.PlainCiphertext2ASN1(unb64(t, plain), sm2.C1C3C2)
	if err != nil {
		t.Fatal(err)
	}
	move := params{"SourceKeyId": p["KeyId"], "SourceKeyVersionId": p["KeyVersionId"], "SourceEncryptionAlgorithm": "SM2PKE", "DestinationKeyId": h.newKey(t)}
	for _, form := range []string{plain, b64(string(der))} {
		s.responses(t, "AsymmetricDecrypt", with(p, "CiphertextBlob", form), "{}")
		s.responses(t, "ReEncrypt", with(move, "CiphertextBlob", form), "{}")
	}
}

// Tags as a team's other resources have them are set, found and taken off by both spellings of each action.
func TestFormsOfTagsByAction(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, text := range []string{"cost center", "支付 组", "Größe", "отдел", "विभाग", "ฝ่าย"} {
		list := fmt.Sprintf(`[{"TagKey":"%s","TagValue":"%[1]s"}]`, text)
		numbered := params{"ResourceType": "key", "Tag.1.Key": text, "Tag.1.Value": text}
		keys := []string{h.newKey(t), h.newKey(t), h.ok(t, "CreateKey", params{"Tags": list}).text("KeyMetadata.KeyId")}
		h.ok(t, "TagResource", params{"KeyId": keys[0], "Tags": list})
		h.ok(t, "TagResources", with(numbered, "ResourceId.1", keys[1]))
		for _, key := range keys {
			if got := h.tagTexts(t, key); !slices.Equal(got, []string{text + "=" + text}) {
				t.Errorf(`%s comes back as %q; want {text + "=" + text}`, text, got)
			}
		}
		h.ok(t, "UntagResource", params{"KeyId": keys[0], "TagKeys": `["` + text + `"]`})
		h.ok(t, "UntagResources", params{"ResourceType": "key", "ResourceId.1": keys[1], "TagKey.1": text})
		if got := h.ok(t, "ListTagResources", numbered).list("TagResources", "TagResource", "ResourceId"); !slices.Equal(got, keys[2:]) {
			t.Errorf("%s is left on %q, want %q", text, got, keys[2:])
		}
	}
}

// Terraform asks for pages of 101, and takes a shorter one for the last.
func TestLongestPageByAction(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	for i := range 102 {
		h.newKey(t)
		h.ok(t, "CreateAlias", params{"KeyId": key, "AliasName": fmt.Sprint("alias/a", i)})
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
		if got := h.ok(t, action, with(tt.p, "PageSize", "101")).list(tt.outer, tt.inner, "KeyId"); len(got) != tt.rows {
			t.Errorf("%s: %d rows, want %d", action, len(got), tt.rows)
		}
		if r := h.fails(t, protocol.CodeInvalidParameter, action, with(tt.p, "PageSize", "102")); r.number("HttpStatus") != 400 {
			t.Errorf("%s: the response is %s; want HttpStatus = 400", action, r.raw)
		}
	}
}
