package actions_test

import (
	"encoding/base64"
	"maps"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
)

// Some clients send a Plaintext that is not Base64. Decrypt returns such text unchanged.
func TestPlaintextThatIsNotBase64RoundTrips(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	texts := []string{
		"example", "s.Zx8kQ2vBnM4t", "0f1e2d3c4b5a697887", "YWJ=", "YWI", "_-_-", "aGVs\nbG8=", "密码 \"<&>\"\t\r\n",
		"====", strings.Repeat("x", 4095) + "!",
	}

	// The text comes back unchanged, also after ReEncrypt. The exception is a carriage return in an XML response, which
	// XML does not preserve.
	other := h.NewKey(t)
	for _, text := range texts {
		for _, style := range apitest.RequestStyles {
			encrypted := h.CallWithStyle(t, style, "Encrypt", params{"KeyId": key, "Plaintext": text})
			moved := h.OK(t, "ReEncrypt", params{"CiphertextBlob": encrypted.Text("CiphertextBlob"),
				"DestinationKeyId": other})
			for _, blob := range []string{encrypted.Text("CiphertextBlob"), moved.Text("CiphertextBlob")} {
				got := h.CallWithStyle(t, style, "Decrypt", params{"CiphertextBlob": blob}).Text("Plaintext")
				if got != text && !(style.XML && strings.Contains(text, "\r")) {
					t.Errorf("%v: %.40q comes back as %.40q", style, text, got)
				}
			}
		}
	}

	// Text that is valid Base64 is decoded as usual. The ciphertext's third byte, which has the flag for a plaintext that
	// was not Base64, must then be zero.
	for _, text := range []string{"test", "aGVsbG8=", "YWJj"} {
		blob := h.OK(t, "Encrypt", params{"KeyId": key, "Plaintext": text}).Text("CiphertextBlob")
		raw, err := base64.StdEncoding.DecodeString(blob)
		if got := h.OK(t, "Decrypt", params{"CiphertextBlob": blob}).Text("Plaintext"); err != nil || raw[2] != 0 ||
			got != text {
			t.Errorf("%q decrypts to %q, with the header flags %x; want the same text and no flags", text, got, raw[2])
		}
	}

	// A plaintext of more than 4096 bytes is rejected, and so is text with control characters.
	for _, text := range []string{strings.Repeat("x", 4097), base64.StdEncoding.EncodeToString(make([]byte, 4097)), "a\x00b", "a\x7fb"} {
		r := h.Fails(t, protocol.CodeInvalidParameter, "Encrypt", params{"KeyId": key, "Plaintext": text})
		if !strings.Contains(r.Message(), "Plaintext") {
			t.Errorf(`%.20q: Encrypt failed with %q; want it to contain "Plaintext"`, text, r.Message())
		}
	}

	// A plaintext that is not Base64 cannot be exported as a data key.
	blob := h.OK(t, "Encrypt", params{"KeyId": key, "Plaintext": "no data key!"}).Text("CiphertextBlob")
	h.Fails(t, protocol.CodeUnsupportedOperation, "ExportDataKey", params{
		"CiphertextBlob":    blob,
		"PublicKeyBlob":     apitest.PublicKey(t),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	})
}

// The region allows plaintexts of 7 bytes. The error for a longer one mentions Base64 only if the plaintext does not
// look like Base64.
func TestErrorForALongPlaintextFitsItsForm(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{Plaintext: 7})
	key := params{"KeyId": h.NewKey(t)}
	h.OK(t, "Encrypt", apitest.With(key, "Plaintext", apitest.B64("7 bytes")))
	h.OK(t, "Encrypt", apitest.With(key, "Plaintext", "7 bytes"))

	const tooLong = "it is longer than 7 bytes"
	h.RejectsParam(t, "Plaintext", tooLong, "Encrypt", apitest.With(key, "Plaintext", apitest.B64("8 bytes!")))
	// These 8 characters look like Base64, but count as text because their padding bits are not zero.
	h.RejectsParam(t, "Plaintext", tooLong, "Encrypt", apitest.With(key, "Plaintext", "YWJjYWJ="))
	h.RejectsParam(t, "Plaintext", "it is not Base64 on one line (standard, with padding), and as text "+tooLong,
		"Encrypt", apitest.With(key, "Plaintext", "8 bytes!"))
}

// Some clients send an encryption context as numbered pairs, such as EncryptionContext.1.Key and
// EncryptionContext.1.Value. The first release misread these as two entries named "1.Key" and "1.Value". Its
// ciphertexts must still decrypt.
func TestContextAsListOfPairs(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	pairs := func(prefix string, literal ...string) params {
		p := params{}
		for i, name := range literal {
			n := string(rune('1' + i))
			p[prefix+n+".Key"] = name
			p[prefix+n+".Value"] = name + " value"
		}
		return p
	}
	encrypt := func(context params) string {
		return h.OK(t, "Encrypt", apitest.With(context, "KeyId", key, "Plaintext", "aGk=")).Text("CiphertextBlob")
	}
	decrypts := func(blob string, context params) bool {
		return h.Call(t, "Decrypt", apitest.With(context, "CiphertextBlob", blob)).Code == ""
	}
	inOrder := pairs("EncryptionContext.", "app", "env")
	reversed := pairs("EncryptionContext.", "env", "app")
	object := params{"EncryptionContext": `{"env":"env value","app":"app value"}`}
	want := func(name, blob string, context params, isDecrypted bool) {
		t.Helper()
		if got := decrypts(blob, context); got != isDecrypted {
			t.Errorf("%s decrypts with the context %v: %t, want %t", name, context, got, isDecrypted)
		}
	}

	// This is the context to which the first release bound the pairs.
	legacy := encrypt(params{
		"EncryptionContext": `{"1.Key":"app","1.Value":"app value","2.Key":"env","2.Value":"env value"}`,
	})
	want("a legacy ciphertext", legacy, inOrder, true)
	want("a legacy ciphertext", legacy, reversed, false)
	want("a legacy ciphertext", legacy, object, false)

	// A context of numbered pairs, in any order, means the same as a JSON object.
	blob := encrypt(inOrder)
	want("a ciphertext with pairs", blob, inOrder, true)
	want("a ciphertext with pairs", blob, reversed, true)
	want("a ciphertext with pairs", blob, object, true)
	want("a ciphertext with an object", encrypt(object), reversed, true)
	reEncrypt := maps.Clone(pairs("SourceEncryptionContext.", "app", "env"))
	maps.Copy(reEncrypt, pairs("DestinationEncryptionContext.", "team"))
	for _, old := range []string{legacy, blob} {
		moved := h.OK(t, "ReEncrypt", apitest.With(reEncrypt, "CiphertextBlob", old, "DestinationKeyId",
			key)).Text("CiphertextBlob")
		want("the result of ReEncrypt", moved, params{"EncryptionContext.team": "team value"}, true)
	}

	// If the parameters are not a well-formed list of pairs, each becomes a separate entry of the encryption context,
	// with a name such as "1.Key".
	const prefix = "EncryptionContext."
	for name, literal := range map[string]params{
		"a gap":               {prefix + "1.Key": "a", prefix + "1.Value": "b", prefix + "3.Key": "c", prefix + "3.Value": "d"},
		"from 0 on":           {prefix + "0.Key": "a", prefix + "0.Value": "b"},
		"a leading zero":      {prefix + "01.Key": "a", prefix + "01.Value": "b"},
		"no value":            {prefix + "1.Key": "a"},
		"another name beside": {prefix + "1.Key": "a", prefix + "1.Value": "b", prefix + "app": "c"},
		"another part":        {prefix + "1.Key": "a", prefix + "1.Name": "b"},
		"a key twice":         {prefix + "1.Key": "a", prefix + "1.Value": "b", prefix + "2.Key": "a", prefix + "2.Value": "c"},
		"an empty key":        {prefix + "1.Key": "", prefix + "1.Value": "b"},
	} {
		asObject := []string{}
		for _, k := range []string{
			"0.Key", "0.Value", "01.Key", "01.Value", "1.Key", "1.Name", "1.Value", "2.Key", "2.Value", "3.Key",
			"3.Value", "app",
		} {
			if v, ok := literal[prefix+k]; ok {
				asObject = append(asObject, `"`+k+`":"`+v+`"`)
			}
		}
		if blob := encrypt(literal); !decrypts(blob, params{"EncryptionContext": "{" + strings.Join(asObject, ",") + "}"}) {
			t.Errorf("%s: the ciphertext does not decrypt with the parameters as literal names", name)
		}
	}
}
