package api

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

func parseTestBlob(b []byte) (crypto.Blob, error) { return crypto.ParseBlob(b) }

const blobMessage = "CiphertextBlob does not open: it is corrupt, the encryption context does not match, or it is not a Meridian ciphertext."

func TestDecryptReturnsWhatWasEncrypted(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	for _, size := range []int{1, 15, 16, 17, 32, 190, 1000, 4095, 4096} {
		for _, style := range requestStyles {
			plaintext := bytes.Repeat([]byte{byte(size), 0xff}, size)[:size]
			encrypted := h.callWithStyle(t, style, "Encrypt", params{
				"KeyId":     key,
				"Plaintext": base64.StdEncoding.EncodeToString(plaintext),
			})
			decrypted := h.callWithStyle(t, style, "Decrypt", params{"CiphertextBlob": encrypted.text("CiphertextBlob")})
			if !bytes.Equal(unb64(t, decrypted.text("Plaintext")), plaintext) {
				t.Fatalf("%v, %d bytes: Decrypt returned %s; want the plaintext %x", style, size, decrypted.raw, plaintext)
			}
			encrypted.has(t, params{"KeyId": key})
			decrypted.has(t, params{"KeyId": key, "KeyVersionId": encrypted.text("KeyVersionId")})
			if encrypted.header.Get("X-Meridian-Index") == "" {
				t.Error("the response to Encrypt lacks the header X-Meridian-Index")
			}
		}
	}
}

// A node with the highest plaintext limit encrypts a plaintext of that size. A second node, whose limit is 16 bytes,
// can still decrypt and re-encrypt the result. Only its Encrypt enforces the lower limit.
func TestPlaintextLimitAppliesOnlyToEncrypt(t *testing.T) {
	h := newHarness(t, Limits{Plaintext: protocol.MaxPlaintextBytes})
	key := h.newKey(t)
	longest := base64.StdEncoding.EncodeToString(make([]byte, protocol.MaxPlaintextBytes))
	blob := h.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": longest}).text("CiphertextBlob")
	h.fails(t, protocol.CodeInvalidParameter, "Encrypt", params{
		"KeyId":     key,
		"Plaintext": base64.StdEncoding.EncodeToString(make([]byte, protocol.MaxPlaintextBytes+1)),
	})

	lowLimit, _ := h.newServer(t, Limits{Plaintext: 16})
	post := requestStyle{method: http.MethodPost}
	if r := h.send(t, lowLimit, post, h.request(post, "Decrypt", params{"CiphertextBlob": blob})); r.text("Plaintext") != longest {
		t.Errorf("Decrypt returned %.200s; want the long plaintext", r.raw)
	}
	r := h.send(t, lowLimit, post, h.request(post, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": key}))
	if r.code != "" {
		t.Errorf("ReEncrypt returned %.200s; want success", r.raw)
	}
	r = h.send(t, lowLimit, post, h.request(post, "Encrypt", params{"KeyId": key, "Plaintext": b64("seventeen bytes..")}))
	if r.code != protocol.CodeInvalidParameter {
		t.Errorf("Encrypt of 17 bytes returned %.200s; want InvalidParameter", r.raw)
	}
}

func TestLongestCiphertextDecryptsAndALongerOneIsRejected(t *testing.T) {
	h := newHarness(t, Limits{})
	id, _ := crypto.ParseKeyID(h.newKey(t))
	plaintext := bytes.Repeat([]byte("p"), crypto.MaxBlobBytes-crypto.BlobBytes(testRegionID, 0))
	// Encrypt rejects a plaintext this long, so the test builds the ciphertext with the key's cipher.
	var blob []byte
	err := h.view(func(v *store.View) error {
		k, err := v.Key(id)
		if err != nil {
			return err
		}
		cipher, err := h.Cipher(v, k, k.PrimaryVersion)
		if err != nil {
			return err
		}
		header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: testRegionID, KeyID: id, VersionID: k.PrimaryVersion}
		blob, err = crypto.SealBlob(nil, cipher, header, crypto.Context{}, plaintext)
		return err
	})
	if err != nil || len(blob) != crypto.MaxBlobBytes {
		t.Fatalf("a blob of %d bytes, %v; want crypto.MaxBlobBytes and no error", len(blob), err)
	}
	decrypted := h.ok(t, "Decrypt", params{"CiphertextBlob": base64.StdEncoding.EncodeToString(blob)})
	if !bytes.Equal(unb64(t, decrypted.text("Plaintext")), plaintext) {
		t.Errorf("Decrypt returned %.200s; want the original plaintext", decrypted.raw)
	}
	for _, action := range []string{"Decrypt", "ReEncrypt"} {
		p := params{"CiphertextBlob": base64.StdEncoding.EncodeToString(append(blob, 0)), "DestinationKeyId": id.String()}
		h.fails(t, protocol.CodeInvalidParameter, action, p).messageIs(t, blobMessage)
	}
}

// A ciphertext that is too long is rejected without being decoded. The two texts here have a character that Base64 does
// not allow, and only the error for the shorter one says so.
func TestLengthOfACiphertextIsCheckedBeforeItsEncoding(t *testing.T) {
	h := newHarness(t, Limits{})
	notBase64 := func(bytes int64) params { return params{"CiphertextBlob": "!" + zeros(bytes)[1:]} }
	h.rejectsParam(t, "CiphertextBlob", errBase64, "Decrypt", notBase64(crypto.MaxBlobBytes))
	h.fails(t, protocol.CodeInvalidParameter, "Decrypt", notBase64(crypto.MaxBlobBytes+1)).messageIs(t, blobMessage)
}

func TestGenerateDataKeyReturnsAFreshKeyOfTheRequestedSize(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	for _, tt := range []struct {
		more params
		size int
	}{
		{nil, 32},
		{params{"KeySpec": "AES_256"}, 32},
		{params{"KeySpec": "AES_128"}, 16},
		{params{"NumberOfBytes": "1"}, 1},
		{params{"NumberOfBytes": "1024"}, 1024},
		{params{"KeySpec": "AES_128", "NumberOfBytes": "64"}, 64},
		{params{"KeySpec": "ignored", "NumberOfBytes": "64"}, 64},
		{params{"KeySpec": "AES_128", "NumberOfBytes": ""}, 16},
	} {
		p := with(tt.more, "KeyId", key, "EncryptionContext", `{"purpose":"orders"}`)
		first, second := h.ok(t, "GenerateDataKey", p), h.ok(t, "GenerateDataKey", p)
		plaintext := unb64(t, first.text("Plaintext"))
		if len(plaintext) != tt.size {
			t.Errorf("%v: the data key has %d bytes, want %d", tt.more, len(plaintext), tt.size)
		}
		if tt.size > 1 && first.text("Plaintext") == second.text("Plaintext") {
			t.Errorf("%v: two calls returned the same data key", tt.more)
		}
		decrypted := h.ok(t, "Decrypt", params{"CiphertextBlob": first.text("CiphertextBlob"), "EncryptionContext": `{"purpose":"orders"}`})
		if decrypted.text("Plaintext") != first.text("Plaintext") {
			t.Errorf("%v: the ciphertext decrypts to %s, want %s", tt.more, decrypted.text("Plaintext"), first.text("Plaintext"))
		}
		withoutPlaintext := h.ok(t, "GenerateDataKeyWithoutPlaintext", p)
		if withoutPlaintext.text("Plaintext") != "" || strings.Contains(withoutPlaintext.raw, "Plaintext") {
			t.Errorf("%v: GenerateDataKeyWithoutPlaintext returned a plaintext: %s", tt.more, withoutPlaintext.raw)
		}
		decrypted = h.ok(t, "Decrypt", params{
			"CiphertextBlob":    withoutPlaintext.text("CiphertextBlob"),
			"EncryptionContext": `{"purpose":"orders"}`,
		})
		if got := unb64(t, decrypted.text("Plaintext")); len(got) != tt.size || tt.size >= 16 && bytes.Equal(got, make([]byte, tt.size)) {
			t.Errorf("%v: the ciphertext decrypts to %x; want %d random bytes", tt.more, got, tt.size)
		}
	}
}

func TestAfterARotationTheNewVersionEncryptsAndTheOldOneStillDecrypts(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	before := h.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": b64("before")})
	h.rotate(t, key)
	after := h.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": b64("after")})
	if before.text("KeyVersionId") == after.text("KeyVersionId") {
		t.Fatal("Encrypt still uses the old version after a rotation")
	}
	for text, encrypted := range map[string]reply{"before": before, "after": after} {
		h.ok(t, "Decrypt", params{"CiphertextBlob": encrypted.text("CiphertextBlob")}).
			has(t, params{"Plaintext": b64(text), "KeyVersionId": encrypted.text("KeyVersionId")})
	}
	moved := h.ok(t, "ReEncrypt", params{"CiphertextBlob": before.text("CiphertextBlob"), "DestinationKeyId": key})
	if moved.text("KeyVersionId") != after.text("KeyVersionId") {
		t.Errorf("ReEncrypt used version %s, want the new version %s", moved.text("KeyVersionId"), after.text("KeyVersionId"))
	}
}

func TestReEncryptChangesKeyAndContextAndChecksTheSource(t *testing.T) {
	h := newHarness(t, Limits{})
	from, to := h.newKey(t), h.newKey(t)
	h.ok(t, "CreateAlias", params{"AliasName": "alias/to", "KeyId": to})
	h.ok(t, "CreateAlias", params{"AliasName": "alias/from", "KeyId": from})
	blob := h.encrypt(t, from, "hello", "EncryptionContext", `{"a":"1"}`)
	for _, p := range []params{
		{"DestinationKeyId": to, "DestinationEncryptionContext": `{"b":"2"}`, "SourceEncryptionContext": `{"a":"1"}`},
		{
			"DestinationKeyId":               "alias/to",
			"DestinationEncryptionContext.b": "2",
			"SourceEncryptionContext.a":      "1",
			"SourceKeyId":                    "alias/from",
		},
	} {
		r := h.ok(t, "ReEncrypt", with(p, "CiphertextBlob", blob))
		r.has(t, params{"KeyId": to})
		h.ok(t, "Decrypt", params{"CiphertextBlob": r.text("CiphertextBlob"), "EncryptionContext": `{"b":"2"}`}).
			has(t, params{"Plaintext": b64("hello"), "KeyId": to})
	}

	// The source's context must match the ciphertext, and so must SourceKeyId if it is given.
	good := params{"CiphertextBlob": blob, "DestinationKeyId": to, "SourceEncryptionContext": `{"a":"1"}`}
	h.ok(t, "ReEncrypt", good)
	h.fails(t, protocol.CodeInvalidParameter, "ReEncrypt", with(good, "SourceEncryptionContext", `{"a":"2"}`)).
		messageIs(t, blobMessage)
	h.fails(t, protocol.CodeInvalidParameter, "ReEncrypt", with(good, "SourceKeyId", to)).messageContains(t, "SourceKeyId")

	// An RSA source algorithm is rejected for a symmetric key, and needs SourceKeyVersionId.
	asymmetric := with(good, "SourceKeyId", from, "SourceKeyVersionId", h.newestVersion(t, from),
		"SourceEncryptionAlgorithm", "RSAES_OAEP_SHA_256",
		"SourceEncryptionContext", "-")
	h.fails(t, protocol.CodeUnsupportedOperation, "ReEncrypt", asymmetric).messageContains(t, "Aliyun_AES_256")
	h.fails(t, protocol.CodeMissingParameter, "ReEncrypt", with(asymmetric, "SourceKeyVersionId", "-"))
}

// Decrypt rejects a ciphertext that was changed in any way. The error message is always the same, unless the changed
// header names another region, key or version.
func TestCorruptCiphertextIsRejected(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := unb64(t, h.encrypt(t, key, "hello"))
	decrypt := func(t *testing.T, b []byte) reply {
		return h.call(t, "Decrypt", params{"CiphertextBlob": base64.StdEncoding.EncodeToString(b)})
	}
	wantInvalid := func(t *testing.T, name string, r reply) {
		t.Helper()
		if r.code != protocol.CodeInvalidParameter || r.message() != blobMessage {
			t.Errorf("%s: got %s; want InvalidParameter with the message %q", name, r.raw, blobMessage)
		}
	}

	t.Run("flipped bit", func(t *testing.T) {
		// The header has four bytes, then the region's name, the key id (16 bytes) and the version id (16 bytes).
		const regionStart, keyIDStart = 4, 4 + len(testRegionID)
		for i := range blob {
			for _, bit := range []byte{0x01, 0x80} {
				corrupt := bytes.Clone(blob)
				corrupt[i] ^= bit
				r := decrypt(t, corrupt)
				switch {
				case i >= keyIDStart && i < keyIDStart+16:
					if r.code != protocol.CodeForbiddenKeyNotFound {
						t.Errorf("byte %d, in the key id: got %s; want Forbidden.KeyNotFound", i, r.raw)
					}
				case i >= keyIDStart+16 && i < keyIDStart+32:
					if r.code != protocol.CodeInvalidParameter || !strings.Contains(r.message(), "it needs version") {
						t.Errorf(`byte %d, in the version: got %s; want InvalidParameter with "it needs version"`, i, r.raw)
					}
				case i >= regionStart-1 && i < keyIDStart && r.code == protocol.CodeInvalidParameterWrongRegion:
				// The bit is in the region's name or its length, so the header names another region.
				default:
					wantInvalid(t, fmt.Sprint("byte ", i), r)
				}
				if strings.Contains(r.raw, b64("hello")) {
					t.Fatalf("byte %d: the response contains the plaintext", i)
				}
			}
		}
	})
	t.Run("truncated", func(t *testing.T) {
		for length := 1; length < len(blob); length++ {
			wantInvalid(t, fmt.Sprint("length ", length), decrypt(t, blob[:length]))
		}
	})
	t.Run("wrong length or origin", func(t *testing.T) {
		for name, text := range map[string]string{
			"one byte more": base64.StdEncoding.EncodeToString(append(bytes.Clone(blob), 0)),
			"too large":     base64.StdEncoding.EncodeToString(make([]byte, 8193)),
			"no padding":    strings.TrimRight(base64.StdEncoding.EncodeToString(blob), "=") + "A",
			"other service": b64("a blob of some other service, long enough to be one of ours perhaps, with eighty bytes and more"),
		} {
			p := params{"CiphertextBlob": text}
			wantInvalid(t, "Decrypt, "+name, h.call(t, "Decrypt", p))
			wantInvalid(t, "ReEncrypt, "+name, h.call(t, "ReEncrypt", with(p, "DestinationKeyId", key)))
		}
	})
	t.Run("invalid Base64", func(t *testing.T) {
		good := base64.StdEncoding.EncodeToString(blob)
		for _, text := range []string{"....", good[:8] + "\n" + good[8:], good[:8] + "\n\n\n\n" + good[8:], "____", good[:len(good)-1]} {
			for action, p := range map[string]params{"Decrypt": {}, "ReEncrypt": {"DestinationKeyId": key}} {
				r := h.fails(t, protocol.CodeInvalidParameter, action, with(p, "CiphertextBlob", text))
				if !strings.Contains(r.message(), "CiphertextBlob") || !strings.Contains(r.message(), errBase64) {
					t.Errorf("%s of %.20q returned %s; want it to name CiphertextBlob and say %q", action, text, r.raw, errBase64)
				}
			}
		}
	})
}

// The stored key version determines the cipher. A ciphertext's header cannot select another one.
func TestCiphertextThatNamesAnotherAlgorithmIsRejected(t *testing.T) {
	h := newHarness(t, Limits{})
	for spec, other := range map[string]crypto.Algorithm{
		"Aliyun_AES_256": crypto.AlgorithmXSM4GCM,
		"Aliyun_SM4":     crypto.AlgorithmXAES256GCM,
	} {
		blob := unb64(t, h.encrypt(t, h.newKeyOf(t, spec, ""), "hello"))
		blob[1] = byte(other) // the header's second byte names the algorithm
		r := h.fails(t, protocol.CodeInvalidParameter, "Decrypt", params{"CiphertextBlob": b64(string(blob))})
		if r.message() != blobMessage {
			t.Errorf("%s: Decrypt failed with %q; want %s", spec, r.message(), blobMessage)
		}
		// A dry run does not decrypt, and must notice the wrong algorithm too.
		h.fails(t, protocol.CodeValidationError, "Decrypt", params{"CiphertextBlob": b64(string(blob)), "DryRun": "true"})
	}
}

func TestErrorForAnotherRegionsCiphertextSaysWhereToDecryptIt(t *testing.T) {
	h := newHarness(t, Limits{})
	cipher, err := crypto.NewXAES(make([]byte, 32))
	if err != nil {
		t.Fatal(err)
	}
	header := crypto.Header{
		Algorithm: crypto.AlgorithmXAES256GCM,
		Region:    "cn-shanghai-self",
		KeyID:     crypto.NewKeyID(),
		VersionID: crypto.NewVersionID(),
	}
	blob, err := crypto.SealBlob(nil, cipher, header, crypto.Context{}, []byte("hello"))
	if err != nil {
		t.Fatal(err)
	}
	p := params{"CiphertextBlob": base64.StdEncoding.EncodeToString(blob)}
	want := "This blob was sealed in cn-shanghai-self by key " + header.KeyID.String() + " version " + header.VersionID.String() +
		". This region, cn-hangzhou, can't open it. Ask that region, or move the ciphertext: meridian reencrypt KEY --to-region cn-hangzhou"
	h.fails(t, protocol.CodeInvalidParameterWrongRegion, "Decrypt", p).messageIs(t, want)
	h.fails(t, protocol.CodeInvalidParameterWrongRegion, "ReEncrypt", with(p, "DestinationKeyId", h.newKey(t))).messageIs(t, want)
}

func TestSymmetricActionsRejectAnRSAKey(t *testing.T) {
	h := newHarness(t, Limits{})
	id := h.sharedKey(t, "RSA_2048", "")
	export := with(fixtures["GenerateAndExportDataKey"](t, h), "KeyId", id)
	exportBlob := with(export, "CiphertextBlob", blobNaming(t, id), "EncryptionContext", "-")
	h.fails(t, protocol.CodeUnsupportedOperation, "ExportDataKey", exportBlob).messageContains(t, "RSA_2048")
	rotation := params{"KeyId": id, "EnableAutomaticRotation": "true", "RotationInterval": "7d"}
	h.fails(t, protocol.CodeUnsupportedOperation, "UpdateRotationPolicy", rotation).messageContains(t, id)
	h.fails(t, protocol.CodeInvalidParameter, "GenerateAndExportDataKey", export).messageContains(t, "RSA_2048")
	for action, p := range map[string]params{
		"Encrypt":                         {"KeyId": id, "Plaintext": "AA=="},
		"GenerateDataKey":                 {"KeyId": id},
		"GenerateDataKeyWithoutPlaintext": {"KeyId": id},
		"Decrypt":                         {"CiphertextBlob": blobNaming(t, id)},
		"ReEncrypt":                       {"CiphertextBlob": h.encrypt(t, h.newKey(t), "hello"), "DestinationKeyId": id},
	} {
		if r := h.fails(t, protocol.CodeUnsupportedOperation, action, p); !strings.Contains(r.message(), "RSA_2048") {
			t.Errorf("%s: message %q does not name the spec", action, r.message())
		}
	}
}

// The parameter Recipient asks for a result that is encrypted to an enclave. Meridian does not support it, and must
// reject it, because ignoring it would return the plaintext.
func TestRecipientParameterIsRejected(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	h.fails(t, protocol.CodeUnsupportedOperation, "Decrypt", params{"CiphertextBlob": blob, "Recipient": `{"a":"b"}`})
	h.fails(t, protocol.CodeUnsupportedOperation, "GenerateDataKey", params{"KeyId": key, "Recipient": `x`})
	h.ok(t, "Decrypt", params{"CiphertextBlob": blob, "Recipient": ""})

	pair := h.sharedKey(t, "RSA_2048", usageEncrypt)
	version := params{"KeyId": pair, "KeyVersionId": h.newestVersion(t, pair), "Algorithm": "RSAES_OAEP_SHA_256"}
	ciphertext := h.ok(t, "AsymmetricEncrypt", with(version, "Plaintext", "AA==")).text("CiphertextBlob")
	for action, p := range map[string]params{
		"AsymmetricDecrypt":   with(version, "CiphertextBlob", ciphertext),
		"DeriveSharedSecret":  with(version, "PublicKey", "AA=="),
		"GenerateDataKeyPair": {"KeyId": key, "KeyPairSpec": "EC_P256"},
		"GenerateRandom":      {"NumberOfBytes": "8"},
	} {
		r := h.fails(t, protocol.CodeUnsupportedOperation, action, with(p, "Recipient", `{"a":"b"}`))
		if !strings.Contains(r.message(), "Recipient") {
			t.Errorf("%s returned %s, want a mention of Recipient", action, r.raw)
		}
	}
}

// A node repeats a read if its view of the state turns out to be stale. Setting h.again makes every read run twice. The
// response must contain nothing from the first run, even if only that run succeeded.
func TestRepeatedReadRespondsOnlyWithItsSecondRun(t *testing.T) {
	h := newHarness(t, Limits{})
	for i := range kmsActions {
		a := &kmsActions[i]
		if a.Kind == protocol.KindWrite {
			continue
		}
		for _, style := range requestStyles {
			p := fixtures[a.Name](t, h)
			h.again = func() {}
			r := h.callWithStyle(t, style, a.Name, p)
			h.again = nil
			if r.code != alwaysRejected[a.Name] || strings.Count(r.raw, "RequestId") > 2 || strings.Count(r.raw, `"RequestId"`) > 1 {
				t.Errorf("%s %v returned %s; want the code %q and a single response body",
					a.Name, style, r.raw, alwaysRejected[a.Name])
			}
			if blob := r.text("CiphertextBlob"); blob != "" && a.Name == "GenerateDataKey" {
				decrypted := h.ok(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"b"}`})
				if decrypted.text("Plaintext") != r.text("Plaintext") {
					t.Error("the data key and its ciphertext come from different runs")
				}
			}
		}
	}
	// The node runs this Decrypt twice, and the key is disabled between the two runs. The response must be the error of
	// the second run.
	p := fixtures["Decrypt"](t, h)
	blob, err := parseTestBlob(unb64(t, p["CiphertextBlob"]))
	if err != nil {
		t.Fatal(err)
	}
	h.again = func() {
		again := h.again
		h.again = nil
		h.ok(t, "DisableKey", params{"KeyId": blob.KeyID.String()})
		h.again = again
	}
	r := h.call(t, "Decrypt", p)
	h.again = nil
	if r.code != protocol.CodeRejectedDisabled || strings.Contains(r.raw, "Plaintext") {
		t.Errorf("after a disable between the runs: got %s; want Rejected.Disabled and no plaintext", r.raw)
	}
}

func TestSealedNodeIsUnavailableAndInternalErrorsAreHidden(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	blob := h.encrypt(t, key, "hello")
	h.sealed = true
	for action, p := range map[string]params{
		"Encrypt":         {"KeyId": key, "Plaintext": "AA=="},
		"Decrypt":         {"CiphertextBlob": blob},
		"GenerateDataKey": {"KeyId": key},
		"CreateKey":       nil,
	} {
		r := h.fails(t, protocol.CodeServiceUnavailableTemporary, action, p)
		if retry := r.header.Get("Retry-After"); r.status != 503 || retry == "" {
			t.Errorf("%s: got status %d and Retry-After %q; want 503 and a time to wait", action, r.status, retry)
		}
		r.messageContains(t, "sealed")
	}
	h.sealed = false
	h.readErr = store.ErrCorrupt
	h.fails(t, protocol.CodeInternalFailure, "Decrypt", params{"CiphertextBlob": blob}).omits(t, store.ErrCorrupt.Error())
}
