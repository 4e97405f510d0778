package actions_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
)

func parseTestBlob(b []byte) (crypto.Blob, error) { return crypto.ParseBlob(b) }

const blobMessage = "CiphertextBlob does not open: it is corrupt, the encryption context does not match, or it is not a Meridian ciphertext."

func TestDecryptReturnsWhatWasEncrypted(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	for _, size := range []int{1, 15, 16, 17, 32, 190, 1000, 4095, 4096} {
		for _, style := range apitest.RequestStyles {
			plaintext := bytes.Repeat([]byte{byte(size), 0xff}, size)[:size]
			encrypted := h.CallWithStyle(t, style, "Encrypt", params{
				"KeyId":     key,
				"Plaintext": base64.StdEncoding.EncodeToString(plaintext),
			})
			decrypted := h.CallWithStyle(t, style, "Decrypt", params{"CiphertextBlob": encrypted.Text("CiphertextBlob")})
			if !bytes.Equal(apitest.Unb64(t, decrypted.Text("Plaintext")), plaintext) {
				t.Fatalf("%v, %d bytes: Decrypt returned %s; want the plaintext %x", style, size, decrypted.Raw, plaintext)
			}
			encrypted.Has(t, params{"KeyId": key})
			decrypted.Has(t, params{"KeyId": key, "KeyVersionId": encrypted.Text("KeyVersionId")})
			if encrypted.Header.Get("X-Meridian-Index") == "" {
				t.Error("the response to Encrypt lacks the header X-Meridian-Index")
			}
		}
	}
}

// A node with the highest plaintext limit encrypts a plaintext of that size. A second node, whose limit is 16 bytes,
// can still decrypt and re-encrypt the result. Only its Encrypt enforces the lower limit.
func TestPlaintextLimitAppliesOnlyToEncrypt(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{Plaintext: protocol.MaxPlaintextBytes})
	key := h.NewKey(t)
	longest := base64.StdEncoding.EncodeToString(make([]byte, protocol.MaxPlaintextBytes))
	blob := h.OK(t, "Encrypt", params{"KeyId": key, "Plaintext": longest}).Text("CiphertextBlob")
	h.Fails(t, protocol.CodeInvalidParameter, "Encrypt", params{
		"KeyId":     key,
		"Plaintext": base64.StdEncoding.EncodeToString(make([]byte, protocol.MaxPlaintextBytes+1)),
	})

	lowLimit, _ := h.NewServer(t, api.Limits{Plaintext: 16})
	post := apitest.RequestStyle{Method: http.MethodPost}
	if r := h.Serve(t, lowLimit, post, h.Request(post, "Decrypt",
		params{"CiphertextBlob": blob})); r.Text("Plaintext") != longest {
		t.Errorf("Decrypt returned %.200s; want the long plaintext", r.Raw)
	}
	r := h.Serve(t, lowLimit, post, h.Request(post, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": key}))
	if r.Code != "" {
		t.Errorf("ReEncrypt returned %.200s; want success", r.Raw)
	}
	r = h.Serve(t, lowLimit, post, h.Request(post, "Encrypt",
		params{"KeyId": key, "Plaintext": apitest.B64("seventeen bytes..")}))
	if r.Code != protocol.CodeInvalidParameter {
		t.Errorf("Encrypt of 17 bytes returned %.200s; want InvalidParameter", r.Raw)
	}
}

func TestLongestCiphertextDecryptsAndALongerOneIsRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	id, _ := crypto.ParseKeyID(h.NewKey(t))
	plaintext := bytes.Repeat([]byte("p"), crypto.MaxBlobBytes-crypto.BlobBytes(apitest.RegionID, 0))
	// Encrypt rejects a plaintext this long, so the test builds the ciphertext with the key's cipher.
	var blob []byte
	err := h.View(func(v *store.View) error {
		k, err := v.Key(id)
		if err != nil {
			return err
		}
		cipher, err := h.Cipher(v, k, k.PrimaryVersion)
		if err != nil {
			return err
		}
		header := crypto.Header{Algorithm: crypto.AlgorithmXAES256GCM, Region: apitest.RegionID, KeyID: id,
			VersionID: k.PrimaryVersion}
		blob, err = crypto.SealBlob(nil, cipher, header, crypto.Context{}, plaintext)
		return err
	})
	if err != nil || len(blob) != crypto.MaxBlobBytes {
		t.Fatalf("a blob of %d bytes, %v; want crypto.MaxBlobBytes and no error", len(blob), err)
	}
	decrypted := h.OK(t, "Decrypt", params{"CiphertextBlob": base64.StdEncoding.EncodeToString(blob)})
	if !bytes.Equal(apitest.Unb64(t, decrypted.Text("Plaintext")), plaintext) {
		t.Errorf("Decrypt returned %.200s; want the original plaintext", decrypted.Raw)
	}
	for _, action := range []string{"Decrypt", "ReEncrypt"} {
		p := params{"CiphertextBlob": base64.StdEncoding.EncodeToString(append(blob, 0)), "DestinationKeyId": id.String()}
		h.Fails(t, protocol.CodeInvalidParameter, action, p).MessageIs(t, blobMessage)
	}
}

// A ciphertext that is too long is rejected without being decoded. The two texts here have a character that Base64 does
// not allow, and only the error for the shorter one says so.
func TestLengthOfACiphertextIsCheckedBeforeItsEncoding(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	notBase64 := func(bytes int64) params { return params{"CiphertextBlob": "!" + apitest.Zeros(bytes)[1:]} }
	h.RejectsParam(t, "CiphertextBlob", apitest.ErrBase64, "Decrypt", notBase64(crypto.MaxBlobBytes))
	h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", notBase64(crypto.MaxBlobBytes+1)).MessageIs(t, blobMessage)
}

func TestGenerateDataKeyReturnsAFreshKeyOfTheRequestedSize(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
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
		p := apitest.With(tt.more, "KeyId", key, "EncryptionContext", `{"purpose":"orders"}`)
		first, second := h.OK(t, "GenerateDataKey", p), h.OK(t, "GenerateDataKey", p)
		plaintext := apitest.Unb64(t, first.Text("Plaintext"))
		if len(plaintext) != tt.size {
			t.Errorf("%v: the data key has %d bytes, want %d", tt.more, len(plaintext), tt.size)
		}
		if tt.size > 1 && first.Text("Plaintext") == second.Text("Plaintext") {
			t.Errorf("%v: two calls returned the same data key", tt.more)
		}
		decrypted := h.OK(t, "Decrypt", params{"CiphertextBlob": first.Text("CiphertextBlob"),
			"EncryptionContext": `{"purpose":"orders"}`})
		if decrypted.Text("Plaintext") != first.Text("Plaintext") {
			t.Errorf("%v: the ciphertext decrypts to %s, want %s", tt.more, decrypted.Text("Plaintext"),
				first.Text("Plaintext"))
		}
		withoutPlaintext := h.OK(t, "GenerateDataKeyWithoutPlaintext", p)
		if withoutPlaintext.Text("Plaintext") != "" || strings.Contains(withoutPlaintext.Raw, "Plaintext") {
			t.Errorf("%v: GenerateDataKeyWithoutPlaintext returned a plaintext: %s", tt.more, withoutPlaintext.Raw)
		}
		decrypted = h.OK(t, "Decrypt", params{
			"CiphertextBlob":    withoutPlaintext.Text("CiphertextBlob"),
			"EncryptionContext": `{"purpose":"orders"}`,
		})
		if got := apitest.Unb64(t, decrypted.Text("Plaintext")); len(got) != tt.size || tt.size >= 16 &&
			bytes.Equal(got, make([]byte, tt.size)) {
			t.Errorf("%v: the ciphertext decrypts to %x; want %d random bytes", tt.more, got, tt.size)
		}
	}
}

func TestAfterARotationTheNewVersionEncryptsAndTheOldOneStillDecrypts(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	before := h.OK(t, "Encrypt", params{"KeyId": key, "Plaintext": apitest.B64("before")})
	h.Rotate(t, key)
	after := h.OK(t, "Encrypt", params{"KeyId": key, "Plaintext": apitest.B64("after")})
	if before.Text("KeyVersionId") == after.Text("KeyVersionId") {
		t.Fatal("Encrypt still uses the old version after a rotation")
	}
	for text, encrypted := range map[string]apitest.Reply{"before": before, "after": after} {
		h.OK(t, "Decrypt", params{"CiphertextBlob": encrypted.Text("CiphertextBlob")}).
			Has(t, params{"Plaintext": apitest.B64(text), "KeyVersionId": encrypted.Text("KeyVersionId")})
	}
	moved := h.OK(t, "ReEncrypt", params{"CiphertextBlob": before.Text("CiphertextBlob"), "DestinationKeyId": key})
	if moved.Text("KeyVersionId") != after.Text("KeyVersionId") {
		t.Errorf("ReEncrypt used version %s, want the new version %s", moved.Text("KeyVersionId"),
			after.Text("KeyVersionId"))
	}
}

func TestReEncryptChangesKeyAndContextAndChecksTheSource(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	from, to := h.NewKey(t), h.NewKey(t)
	h.OK(t, "CreateAlias", params{"AliasName": "alias/to", "KeyId": to})
	h.OK(t, "CreateAlias", params{"AliasName": "alias/from", "KeyId": from})
	blob := h.Encrypt(t, from, "hello", "EncryptionContext", `{"a":"1"}`)
	for _, p := range []params{
		{"DestinationKeyId": to, "DestinationEncryptionContext": `{"b":"2"}`, "SourceEncryptionContext": `{"a":"1"}`},
		{
			"DestinationKeyId":               "alias/to",
			"DestinationEncryptionContext.b": "2",
			"SourceEncryptionContext.a":      "1",
			"SourceKeyId":                    "alias/from",
		},
	} {
		r := h.OK(t, "ReEncrypt", apitest.With(p, "CiphertextBlob", blob))
		r.Has(t, params{"KeyId": to})
		h.OK(t, "Decrypt", params{"CiphertextBlob": r.Text("CiphertextBlob"), "EncryptionContext": `{"b":"2"}`}).
			Has(t, params{"Plaintext": apitest.B64("hello"), "KeyId": to})
	}

	// The source's context must match the ciphertext, and so must SourceKeyId if it is given.
	good := params{"CiphertextBlob": blob, "DestinationKeyId": to, "SourceEncryptionContext": `{"a":"1"}`}
	h.OK(t, "ReEncrypt", good)
	h.Fails(t, protocol.CodeInvalidParameter, "ReEncrypt", apitest.With(good, "SourceEncryptionContext", `{"a":"2"}`)).
		MessageIs(t, blobMessage)
	h.Fails(t, protocol.CodeInvalidParameter, "ReEncrypt", apitest.With(good, "SourceKeyId", to)).MessageContains(t,
		"SourceKeyId")

	// An RSA source algorithm is rejected for a symmetric key, and needs SourceKeyVersionId.
	asymmetric := apitest.With(good, "SourceKeyId", from, "SourceKeyVersionId", h.NewestVersion(t, from),
		"SourceEncryptionAlgorithm", "RSAES_OAEP_SHA_256",
		"SourceEncryptionContext", "-")
	h.Fails(t, protocol.CodeUnsupportedOperation, "ReEncrypt", asymmetric).MessageContains(t, "Aliyun_AES_256")
	h.Fails(t, protocol.CodeMissingParameter, "ReEncrypt", apitest.With(asymmetric, "SourceKeyVersionId", "-"))
}

// Decrypt rejects a ciphertext that was changed in any way. The error message is always the same, unless the changed
// header names another region, key or version.
func TestCorruptCiphertextIsRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := apitest.Unb64(t, h.Encrypt(t, key, "hello"))
	decrypt := func(t *testing.T, b []byte) apitest.Reply {
		return h.Call(t, "Decrypt", params{"CiphertextBlob": base64.StdEncoding.EncodeToString(b)})
	}
	wantInvalid := func(t *testing.T, name string, r apitest.Reply) {
		t.Helper()
		if r.Code != protocol.CodeInvalidParameter || r.Message() != blobMessage {
			t.Errorf("%s: got %s; want InvalidParameter with the message %q", name, r.Raw, blobMessage)
		}
	}

	t.Run("flipped bit", func(t *testing.T) {
		// The header has four bytes, then the region's name, the key id (16 bytes) and the version id (16 bytes).
		const regionStart, keyIDStart = 4, 4 + len(apitest.RegionID)
		for i := range blob {
			for _, bit := range []byte{0x01, 0x80} {
				corrupt := bytes.Clone(blob)
				corrupt[i] ^= bit
				r := decrypt(t, corrupt)
				switch {
				case i >= keyIDStart && i < keyIDStart+16:
					if r.Code != protocol.CodeForbiddenKeyNotFound {
						t.Errorf("byte %d, in the key id: got %s; want Forbidden.KeyNotFound", i, r.Raw)
					}
				case i >= keyIDStart+16 && i < keyIDStart+32:
					if r.Code != protocol.CodeInvalidParameter || !strings.Contains(r.Message(), "it needs version") {
						t.Errorf(`byte %d, in the version: got %s; want InvalidParameter with "it needs version"`, i, r.Raw)
					}
				case i >= regionStart-1 && i < keyIDStart && r.Code == protocol.CodeInvalidParameterWrongRegion:
				// The bit is in the region's name or its length, so the header names another region.
				default:
					wantInvalid(t, fmt.Sprint("byte ", i), r)
				}
				if strings.Contains(r.Raw, apitest.B64("hello")) {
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
			"other service": apitest.B64("a blob of some other service, long enough to be one of ours perhaps, with eighty bytes and more"),
		} {
			p := params{"CiphertextBlob": text}
			wantInvalid(t, "Decrypt, "+name, h.Call(t, "Decrypt", p))
			wantInvalid(t, "ReEncrypt, "+name, h.Call(t, "ReEncrypt", apitest.With(p, "DestinationKeyId", key)))
		}
	})
	t.Run("invalid Base64", func(t *testing.T) {
		good := base64.StdEncoding.EncodeToString(blob)
		for _, text := range []string{"....", good[:8] + "\n" + good[8:], good[:8] + "\n\n\n\n" + good[8:], "____", good[:len(good)-1]} {
			for action, p := range map[string]params{"Decrypt": {}, "ReEncrypt": {"DestinationKeyId": key}} {
				r := h.Fails(t, protocol.CodeInvalidParameter, action, apitest.With(p, "CiphertextBlob", text))
				if !strings.Contains(r.Message(), "CiphertextBlob") || !strings.Contains(r.Message(), apitest.ErrBase64) {
					t.Errorf("%s of %.20q returned %s; want it to name CiphertextBlob and say %q", action, text, r.Raw,
						apitest.ErrBase64)
				}
			}
		}
	})
}

// The stored key version determines the cipher. A ciphertext's header cannot select another one.
func TestCiphertextThatNamesAnotherAlgorithmIsRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for spec, other := range map[string]crypto.Algorithm{
		"Aliyun_AES_256": crypto.AlgorithmXSM4GCM,
		"Aliyun_SM4":     crypto.AlgorithmXAES256GCM,
	} {
		blob := apitest.Unb64(t, h.Encrypt(t, h.NewKeyOf(t, spec, ""), "hello"))
		blob[1] = byte(other) // the header's second byte names the algorithm
		r := h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", params{"CiphertextBlob": apitest.B64(string(blob))})
		if r.Message() != blobMessage {
			t.Errorf("%s: Decrypt failed with %q; want %s", spec, r.Message(), blobMessage)
		}
		// A dry run does not decrypt, and must notice the wrong algorithm too.
		h.Fails(t, protocol.CodeValidationError, "Decrypt",
			params{"CiphertextBlob": apitest.B64(string(blob)), "DryRun": "true"})
	}
}

func TestErrorForAnotherRegionsCiphertextSaysWhereToDecryptIt(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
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
	h.Fails(t, protocol.CodeInvalidParameterWrongRegion, "Decrypt", p).MessageIs(t, want)
	h.Fails(t, protocol.CodeInvalidParameterWrongRegion, "ReEncrypt",
		apitest.With(p, "DestinationKeyId", h.NewKey(t))).MessageIs(t, want)
}

func TestSymmetricActionsRejectAnRSAKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	id := h.SharedKey(t, "RSA_2048", "")
	export := apitest.With(apitest.Fixtures["GenerateAndExportDataKey"](t, h), "KeyId", id)
	exportBlob := apitest.With(export, "CiphertextBlob", blobNaming(t, id), "EncryptionContext", "-")
	h.Fails(t, protocol.CodeUnsupportedOperation, "ExportDataKey", exportBlob).MessageContains(t, "RSA_2048")
	rotation := params{"KeyId": id, "EnableAutomaticRotation": "true", "RotationInterval": "7d"}
	h.Fails(t, protocol.CodeUnsupportedOperation, "UpdateRotationPolicy", rotation).MessageContains(t, id)
	h.Fails(t, protocol.CodeInvalidParameter, "GenerateAndExportDataKey", export).MessageContains(t, "RSA_2048")
	for action, p := range map[string]params{
		"Encrypt":                         {"KeyId": id, "Plaintext": "AA=="},
		"GenerateDataKey":                 {"KeyId": id},
		"GenerateDataKeyWithoutPlaintext": {"KeyId": id},
		"Decrypt":                         {"CiphertextBlob": blobNaming(t, id)},
		"ReEncrypt":                       {"CiphertextBlob": h.Encrypt(t, h.NewKey(t), "hello"), "DestinationKeyId": id},
	} {
		if r := h.Fails(t, protocol.CodeUnsupportedOperation, action, p); !strings.Contains(r.Message(), "RSA_2048") {
			t.Errorf("%s: message %q does not name the spec", action, r.Message())
		}
	}
}

// The parameter Recipient asks for a result that is encrypted to an enclave. Meridian does not support it, and must
// reject it, because ignoring it would return the plaintext.
func TestRecipientParameterIsRejected(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	h.Fails(t, protocol.CodeUnsupportedOperation, "Decrypt", params{"CiphertextBlob": blob, "Recipient": `{"a":"b"}`})
	h.Fails(t, protocol.CodeUnsupportedOperation, "GenerateDataKey", params{"KeyId": key, "Recipient": `x`})
	h.OK(t, "Decrypt", params{"CiphertextBlob": blob, "Recipient": ""})

	pair := h.SharedKey(t, "RSA_2048", apitest.UsageEncrypt)
	version := params{"KeyId": pair, "KeyVersionId": h.NewestVersion(t, pair), "Algorithm": "RSAES_OAEP_SHA_256"}
	ciphertext := h.OK(t, "AsymmetricEncrypt", apitest.With(version, "Plaintext", "AA==")).Text("CiphertextBlob")
	for action, p := range map[string]params{
		"AsymmetricDecrypt":   apitest.With(version, "CiphertextBlob", ciphertext),
		"DeriveSharedSecret":  apitest.With(version, "PublicKey", "AA=="),
		"Encapsulate":         version,
		"Decapsulate":         apitest.With(version, "CiphertextBlob", "AA=="),
		"GenerateDataKeyPair": {"KeyId": key, "KeyPairSpec": "EC_P256"},
		"GenerateRandom":      {"NumberOfBytes": "8"},
	} {
		r := h.Fails(t, protocol.CodeUnsupportedOperation, action, apitest.With(p, "Recipient", `{"a":"b"}`))
		if !strings.Contains(r.Message(), "Recipient") {
			t.Errorf("%s returned %s, want a mention of Recipient", action, r.Raw)
		}
	}
}

// A node repeats a read if its view of the state turns out to be stale. Setting h.again makes every read run twice. The
// response must contain nothing from the first run, even if only that run succeeded.
func TestRepeatedReadRespondsOnlyWithItsSecondRun(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for i := range apitest.KMSActions {
		a := &apitest.KMSActions[i]
		if a.Kind == protocol.KindWrite {
			continue
		}
		for _, style := range apitest.RequestStyles {
			p := apitest.Fixtures[a.Name](t, h)
			h.Again = func() {}
			r := h.CallWithStyle(t, style, a.Name, p)
			h.Again = nil
			if r.Code != apitest.AlwaysRejected[a.Name] || strings.Count(r.Raw, "RequestId") > 2 ||
				strings.Count(r.Raw, `"RequestId"`) > 1 {
				t.Errorf("%s %v returned %s; want the code %q and a single response body",
					a.Name, style, r.Raw, apitest.AlwaysRejected[a.Name])
			}
			if blob := r.Text("CiphertextBlob"); blob != "" && a.Name == "GenerateDataKey" {
				decrypted := h.OK(t, "Decrypt", params{"CiphertextBlob": blob, "EncryptionContext": `{"a":"b"}`})
				if decrypted.Text("Plaintext") != r.Text("Plaintext") {
					t.Error("the data key and its ciphertext come from different runs")
				}
			}
		}
	}
	// The node runs this Decrypt twice, and the key is disabled between the two runs. The response must be the error of
	// the second run.
	p := apitest.Fixtures["Decrypt"](t, h)
	blob, err := parseTestBlob(apitest.Unb64(t, p["CiphertextBlob"]))
	if err != nil {
		t.Fatal(err)
	}
	h.Again = func() {
		again := h.Again
		h.Again = nil
		h.OK(t, "DisableKey", params{"KeyId": blob.KeyID.String()})
		h.Again = again
	}
	r := h.Call(t, "Decrypt", p)
	h.Again = nil
	if r.Code != protocol.CodeRejectedDisabled || strings.Contains(r.Raw, "Plaintext") {
		t.Errorf("after a disable between the runs: got %s; want Rejected.Disabled and no plaintext", r.Raw)
	}
}

func TestSealedNodeIsUnavailableAndInternalErrorsAreHidden(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	blob := h.Encrypt(t, key, "hello")
	h.Sealed = true
	for action, p := range map[string]params{
		"Encrypt":         {"KeyId": key, "Plaintext": "AA=="},
		"Decrypt":         {"CiphertextBlob": blob},
		"GenerateDataKey": {"KeyId": key},
		"CreateKey":       nil,
	} {
		r := h.Fails(t, protocol.CodeServiceUnavailableTemporary, action, p)
		if retry := r.Header.Get("Retry-After"); r.Status != 503 || retry == "" {
			t.Errorf("%s: got status %d and Retry-After %q; want 503 and a time to wait", action, r.Status, retry)
		}
		r.MessageContains(t, "sealed")
	}
	h.Sealed = false
	h.ReadErr = store.ErrCorrupt
	h.Fails(t, protocol.CodeInternalFailure, "Decrypt", params{"CiphertextBlob": blob}).Omits(t, store.ErrCorrupt.Error())
}
