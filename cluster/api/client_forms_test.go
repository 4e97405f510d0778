package api

import (
	"encoding/base64"
	"maps"
	"strings"
	"testing"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// raise gives the region the level from which on nodes seal what clients send in forms of their own.
func (h *harness) raise(t *testing.T) {
	t.Helper()
	h.mustPropose(t, &storepb.Command{Version: store.CommandVersion, Body: cluster.RaiseTo(store.CiphertextLevel)})
}

// TestPlaintextThatIsText encrypts what clients send as it is, by every way, and gets exactly that back.
func TestPlaintextThatIsText(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	texts := []string{"example", "s.Zx8kQ2vBnM4t", "0f1e2d3c4b5a697887", "YWJ=", "YWI", "_-_-", "aGVs\nbG8=", "密码 \"<&>\"\t\r\n", "====", strings.Repeat("x", 4095) + "!"}
	for _, text := range texts {
		h.fails(t, protocol.CodeInvalidParameter, "Encrypt", params{"KeyId": key, "Plaintext": text}) // an older node could not open it
	}
	h.raise(t)
	other := h.newKey(t)
	for _, text := range texts {
		for _, w := range requestStyles {
			sealed := h.callWithStyle(t, w, "Encrypt", params{"KeyId": key, "Plaintext": text})
			again := h.ok(t, "ReEncrypt", params{"CiphertextBlob": sealed.text("CiphertextBlob"), "DestinationKeyId": other})
			for _, blob := range []string{sealed.text("CiphertextBlob"), again.text("CiphertextBlob")} {
				if got := h.callWithStyle(t, w, "Decrypt", params{"CiphertextBlob": blob}).text("Plaintext"); got != text && !(w.xml && strings.Contains(text, "\r")) {
					t.Errorf("%v: %.40q comes back as %.40q", w, text, got)
				}
			}
		}
	}
	for _, text := range []string{"test", "aGVsbG8=", "YWJj"} { // Base64, which stays what it was
		blob := h.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": text}).text("CiphertextBlob")
		raw, err := base64.StdEncoding.DecodeString(blob)
		if got := h.ok(t, "Decrypt", params{"CiphertextBlob": blob}).text("Plaintext"); err != nil || raw[2] != 0 || got != text {
			t.Errorf("%q comes back as %q, with flags %x", text, got, raw[2])
		}
	}
	for _, text := range []string{strings.Repeat("x", 4097), base64.StdEncoding.EncodeToString(make([]byte, 4097)), "a\x00b", "a\x7fb"} {
		if r := h.fails(t, protocol.CodeInvalidParameter, "Encrypt", params{"KeyId": key, "Plaintext": text}); !strings.Contains(r.message(), "Plaintext") {
			t.Errorf(`%.20q: Encrypt failed with %q; want it to contain "Plaintext"`, text, r.message())
		}
	}
	blob := h.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": "no data key!"}).text("CiphertextBlob")
	h.fails(t, protocol.CodeUnsupportedOperation, "ExportDataKey", params{"CiphertextBlob": blob, "PublicKeyBlob": testPublicKey(t), "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"})
}

// TestContextAsListOfPairs binds what a list of pairs says, and goes on opening what the first release bound to its names.
func TestContextAsListOfPairs(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	pairs := func(prefix string, names ...string) params {
		p := params{}
		for i, name := range names {
			n := string(rune('1' + i))
			p[prefix+n+".Key"], p[prefix+n+".Value"] = name, name+" value"
		}
		return p
	}
	seal := func(context params) string {
		return h.ok(t, "Encrypt", with(context, "KeyId", key, "Plaintext", "aGk=")).text("CiphertextBlob")
	}
	opens := func(blob string, context params) bool {
		return h.call(t, "Decrypt", with(context, "CiphertextBlob", blob)).code == ""
	}
	one, turned := pairs("EncryptionContext.", "app", "env"), pairs("EncryptionContext.", "env", "app")
	object := params{"EncryptionContext": `{"env":"env value","app":"app value"}`}

	before := seal(one)
	if !opens(before, one) || opens(before, turned) || opens(before, object) {
		t.Error("before its level is raised a region seals what older nodes do not open")
	}
	h.raise(t)
	blob := seal(one)
	if !opens(blob, one) || !opens(blob, turned) || !opens(blob, object) || !opens(seal(object), turned) {
		t.Error("a list of pairs is not the context that it says")
	}
	if !opens(before, one) || opens(before, turned) {
		t.Error("what was sealed before does not open as it did")
	}
	again := maps.Clone(pairs("SourceEncryptionContext.", "app", "env"))
	maps.Copy(again, pairs("DestinationEncryptionContext.", "team"))
	for _, old := range []string{before, blob} {
		moved := h.ok(t, "ReEncrypt", with(again, "CiphertextBlob", old, "DestinationKeyId", key)).text("CiphertextBlob")
		if !opens(moved, params{"EncryptionContext.team": "team value"}) {
			t.Error("ReEncrypt binds another context than its pairs say")
		}
	}

	const prefix = "EncryptionContext."
	for name, names := range map[string]params{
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
		for _, k := range []string{"0.Key", "0.Value", "01.Key", "01.Value", "1.Key", "1.Name", "1.Value", "2.Key", "2.Value", "3.Key", "3.Value", "app"} {
			if v, ok := names[prefix+k]; ok {
				asObject = append(asObject, `"`+k+`":"`+v+`"`)
			}
		}
		if blob := seal(names); !opens(blob, params{"EncryptionContext": "{" + strings.Join(asObject, ",") + "}"}) {
			t.Errorf("%s: they are not names", name)
		}
	}
}
