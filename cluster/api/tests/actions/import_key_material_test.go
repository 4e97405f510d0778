package actions_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"strings"
	"sync"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// With each wrapping algorithm, imported material works immediately, and can be deleted and imported again. The key
// never accepts different material.
func TestKeyAcceptsOnlyTheMaterialThatItFirstImported(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, scheme := range []string{"RSAES_OAEP_SHA_256", "RSAES_OAEP_SHA_1", "RSAES_PKCS1_V1_5"} {
		t.Run(scheme, func(t *testing.T) {
			key := h.KeyIn(t, "PendingImport")
			byID := params{"KeyId": key}
			h.Fails(t, protocol.CodeRejectedPendingImport, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="})
			h.OK(t, "ImportKeyMaterial", h.ImportParams(t, key, scheme, apitest.Material))
			metadata := h.OK(t, "DescribeKey", byID)
			metadata.Has(t, params{"KeyMetadata.KeyState": "Enabled", "KeyMetadata.MaterialExpireTime": ""})
			version := metadata.Text("KeyMetadata.PrimaryKeyVersion")
			if version == "" {
				t.Errorf("DescribeKey returned %s; want a primary version", metadata.Raw)
			}
			blob := h.Encrypt(t, key, "hello")

			h.OK(t, "DeleteKeyMaterial", byID)
			h.Fails(t, protocol.CodeRejectedPendingImport, "Decrypt", params{"CiphertextBlob": blob})
			h.OK(t, "DescribeKey", byID).
				Has(t, params{"KeyMetadata.KeyState": "PendingImport", "KeyMetadata.PrimaryKeyVersion": ""})
			h.OK(t, "DeleteKeyMaterial", byID) // The deletion is idempotent.

			other := strings.Repeat("x", 32)
			h.Fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", h.ImportParams(t, key, scheme, other)).
				MessageContains(t, "previously imported")
			h.OK(t, "ImportKeyMaterial", h.ImportParams(t, key, scheme, apitest.Material))
			h.OK(t, "Decrypt", params{"CiphertextBlob": blob}).Has(t,
				params{"Plaintext": apitest.B64("hello"), "KeyVersionId": version})

			// While the key has its material, importing the same again changes only the expiry.
			h.Fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", h.ImportParams(t, key, scheme, other))
			h.OK(t, "ImportKeyMaterial", h.ImportParams(t, key, scheme, apitest.Material, "KeyMaterialExpireUnix",
				"4102444800"))
			h.OK(t, "DescribeKey", byID).Has(t, params{"KeyMetadata.MaterialExpireTime": "2100-01-01T00:00:00Z"})
		})
	}
	t.Run("SM4 needs 16 bytes", func(t *testing.T) {
		key := h.OK(t, "CreateKey", params{"KeySpec": "Aliyun_SM4", "Origin": "EXTERNAL"}).Text("KeyMetadata.KeyId")
		h.Fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial",
			h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material))
		h.OK(t, "ImportKeyMaterial", h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material[:16]))
		h.OK(t, "Decrypt", params{"CiphertextBlob": h.Encrypt(t, key, "hello")})
	})
}

// An import token is valid for one import into one key, for 24 hours.
func TestImportTokens(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key, other := h.KeyIn(t, "PendingImport"), h.KeyIn(t, "PendingImport")
	p := h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material)

	// A token is rejected for another key, and so are made-up tokens.
	h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", apitest.With(p, "KeyId", other))
	h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", apitest.With(p, "ImportToken", apitest.Zeros(32)))
	h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", apitest.With(p, "ImportToken", "AA=="))

	// Material that was wrapped for another token does not decrypt. With OAEP, that failure leaves the token valid.
	second := h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material)
	h.Fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial",
		apitest.With(p, "EncryptedKeyMaterial", second["EncryptedKeyMaterial"]))

	// The token works once.
	h.OK(t, "ImportKeyMaterial", p)
	h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", p)

	// The second token is used just before its 24 hours end, and a third one exactly when its own 24 hours end.
	h.Clock.Advance(apitest.ImportTokenTime - time.Second)
	third := h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material)
	h.Clock.Advance(time.Second - time.Millisecond)
	h.OK(t, "ImportKeyMaterial", second) // a millisecond before the token expires
	h.Clock.Advance(apitest.ImportTokenTime - time.Second + time.Millisecond)
	h.FailsBeforeWriting(t, protocol.CodeExpiredImportToken, "The import token expired at 2026-11-26T07:59:59Z.",
		"ImportKeyMaterial", third)
}

// With PKCS #1 v1.5, repeated failures would be a padding oracle, so even a failed import uses up its token.
func TestFailedPKCS1ImportUsesUpItsToken(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "PendingImport")
	p := h.ImportParams(t, key, "RSAES_PKCS1_V1_5", apitest.Material)
	bad := apitest.With(p, "EncryptedKeyMaterial",
		apitest.B64(string(flipped(apitest.Unb64(t, p["EncryptedKeyMaterial"])))))
	h.Fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", bad)
	h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", p)
	short := h.ImportParams(t, key, "RSAES_PKCS1_V1_5", apitest.Material[:31])
	h.Fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", short)
	h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", short)
	if got := h.Key(t, key); got.Versions != 0 {
		t.Errorf("the key has %d versions, want none", got.Versions)
	}
}

func TestImportRejectsInvalidRequests(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "PendingImport")
	generated := h.NewKey(t)
	t.Run("material of the wrong length", func(t *testing.T) {
		for _, scheme := range []string{"RSAES_OAEP_SHA_256", "RSAES_OAEP_SHA_1"} {
			for _, material := range []string{apitest.Material[:31], apitest.Material + "x", "", apitest.Material[:16]} {
				h.Fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", h.ImportParams(t, key, scheme, material)).
					MessageContains(t, "32 bytes")
			}
		}
	})
	wrapping := params{"KeyId": key, "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	t.Run("SM2 wrapping", func(t *testing.T) {
		h.Fails(t, protocol.CodeInvalidParameter, "GetParametersForImport",
			apitest.With(wrapping, "WrappingKeySpec", "EC_SM2"))
		h.Fails(t, protocol.CodeInvalidParameter, "GetParametersForImport",
			apitest.With(wrapping, "WrappingAlgorithm", "SM2PKE")).
			MessageContains(t, "SM2PKE cannot be used with RSA_2048")
	})
	p := h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material)
	t.Run("key with generated material", func(t *testing.T) {
		h.Fails(t, protocol.CodeUnsupportedOrigin, "GetParametersForImport", apitest.With(wrapping, "KeyId", generated))
		h.Fails(t, protocol.CodeUnsupportedOrigin, "DeleteKeyMaterial", params{"KeyId": generated})
		h.Fails(t, protocol.CodeUnsupportedOrigin, "ImportKeyMaterial", apitest.With(p, "KeyId", generated))
	})
	t.Run("expiry that is not in the future or is after the year 9999", func(t *testing.T) {
		now := h.Clock.Now().Unix()
		for _, expiry := range []string{apitest.Decimal(now), "1", "253402300800", "9223372036854775807"} {
			h.Fails(t, protocol.CodeInvalidParameter, "ImportKeyMaterial",
				apitest.With(p, "KeyMaterialExpireUnix", expiry)).
				MessageContains(t, "KeyMaterialExpireUnix")
		}
		h.RejectsParam(t, "KeyMaterialExpireUnix", "it must be in the future",
			"ImportKeyMaterial", apitest.With(p, "KeyMaterialExpireUnix", apitest.Decimal(now)))
		h.OK(t, "ImportKeyMaterial", apitest.With(p, "KeyMaterialExpireUnix", apitest.Decimal(now+1)))
	})
}

// The key becomes PendingImport at the moment of expiry, even before the region has deleted the material.
func TestExpiredMaterialIsUnusableImmediately(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "PendingImport")
	at := apitest.Decimal(h.Clock.Now().Unix() + 60)
	h.OK(t, "ImportKeyMaterial", h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material, "KeyMaterialExpireUnix",
		at))
	blob := h.Encrypt(t, key, "hello")
	h.Clock.Advance(time.Minute - time.Nanosecond)
	h.OK(t, "Decrypt", params{"CiphertextBlob": blob})
	h.Clock.Advance(time.Nanosecond)
	h.Fails(t, protocol.CodeRejectedPendingImport, "Decrypt", params{"CiphertextBlob": blob})
	h.Fails(t, protocol.CodeRejectedPendingImport, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="})
	h.OK(t, "DescribeKey", params{"KeyId": key}).
		Has(t, params{"KeyMetadata.KeyState": "PendingImport", "KeyMetadata.PrimaryKeyVersion": ""})
	for _, action := range []string{"EnableKey", "DisableKey"} {
		r := h.Fails(t, protocol.CodeRejectedStateModifiedFailed, action, params{"KeyId": key})
		r.MessageContains(t, "PendingImport since 2026-11-24T08:01:00Z")
	}
	for state, want := range map[string]int{"PendingImport": 1, "Enabled": 0} {
		r := h.OK(t, "ListKeys", params{"Filters": `[{"Key":"KeyState","Values":["` + state + `"]}]`})
		if r.Number("TotalCount") != want {
			t.Errorf("%s: ListKeys returned %s; want TotalCount = %v", state, r.Raw, want)
		}
	}
	h.OK(t, "ImportKeyMaterial", h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material))
	h.OK(t, "Decrypt", params{"CiphertextBlob": blob})
	h.OK(t, "DisableKey", params{"KeyId": key})
}

// A disabled key stays disabled after an import. A key in the state PendingDeletion rejects an import, and stays in
// that state if its material is deleted.
func TestImportAndDeletionOfMaterialKeepTheKeyState(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.ImportedKey(t)
	h.OK(t, "DisableKey", params{"KeyId": key})
	h.OK(t, "ImportKeyMaterial", h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material))
	h.OK(t, "DescribeKey", params{"KeyId": key}).Has(t, params{"KeyMetadata.KeyState": "Disabled"})
	h.OK(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
	h.Fails(t, protocol.CodeRejectedStateModifiedFailed, "ImportKeyMaterial",
		h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material))
	before := h.OK(t, "DescribeKey", params{"KeyId": key}).Text("KeyMetadata.DeleteDate")
	h.OK(t, "DeleteKeyMaterial", params{"KeyId": key})
	h.OK(t, "DescribeKey", params{"KeyId": key}).
		Has(t, params{"KeyMetadata.KeyState": "PendingDeletion", "KeyMetadata.DeleteDate": before})
	h.OK(t, "CancelKeyDeletion", params{"KeyId": key})
	h.OK(t, "DescribeKey", params{"KeyId": key}).Has(t, params{"KeyMetadata.KeyState": "PendingImport"})
}

// Two keys import the same material. Their fingerprints and version ids must differ, and a ciphertext of the first must
// not decrypt if its header is changed to name the second.
func TestKeysWithTheSameMaterialAreIndependent(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	one, two := h.ImportedKey(t), h.ImportedKey(t)
	a, b := h.Key(t, one), h.Key(t, two)
	if string(a.ImportFingerprint) == string(b.ImportFingerprint) || a.PrimaryVersion == b.PrimaryVersion {
		t.Errorf("the keys have the fingerprints %x and %x, and the versions %s and %s; want both to differ",
			a.ImportFingerprint, b.ImportFingerprint, a.PrimaryVersion, b.PrimaryVersion)
	}
	// Edit the header of the first key's ciphertext so that it names the second key and its version. Decrypt must fail,
	// although the material is the same.
	blob := apitest.Unb64(t, h.Encrypt(t, one, "hello"))
	copy(blob[4+len(apitest.RegionID):], b.ID[:])
	copy(blob[4+len(apitest.RegionID)+16:], b.PrimaryVersion[:])
	h.Fails(t, protocol.CodeInvalidParameter, "Decrypt", params{"CiphertextBlob": apitest.B64(string(blob))})
}

func TestGetParametersForImportReturnsAFreshRSAKeyAndToken(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "PendingImport")
	r := h.OK(t, "GetParametersForImport", params{"KeyId": key, "WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec": "RSA_2048"})
	public, err := x509.ParsePKIXPublicKey(apitest.Unb64(t, r.Text("PublicKey")))
	if err != nil {
		t.Fatal(err)
	}
	if rsaKey := public.(*rsa.PublicKey); rsaKey.N.BitLen() != 2048 || rsaKey.E != 65537 {
		t.Fatalf("the public key has %d bits and the exponent %d; want 2048 and 65537", rsaKey.N.BitLen(), rsaKey.E)
	}
	r.Has(t, params{"TokenExpireTime": "2026-11-25T08:00:00Z", "KeyId": key})
	if got := len(apitest.Unb64(t, r.Text("ImportToken"))); got != apitest.ImportTokenBytes {
		t.Errorf("the token has %d bytes, want %d", got, apitest.ImportTokenBytes)
	}
	again := h.OK(t, "GetParametersForImport", params{
		"KeyId":             key,
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	})
	if again.Text("PublicKey") == r.Text("PublicKey") || again.Text("ImportToken") == r.Text("ImportToken") {
		t.Error("two calls returned the same public key or token")
	}
	// Material that was wrapped with an OAEP label does not decrypt.
	encrypted, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), []byte(apitest.Material),
		[]byte("a label"))
	if err != nil {
		t.Fatal(err)
	}
	h.Fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", params{
		"KeyId":                key,
		"ImportToken":          r.Text("ImportToken"),
		"EncryptedKeyMaterial": apitest.B64(string(encrypted)),
	})
}

// 40 concurrent imports use the same PKCS #1 v1.5 token, half of them with a corrupted ciphertext. Only one may get
// InvalidKeyMaterial, and the others must find the token used up. Otherwise the server would be a padding oracle.
func TestConcurrentPKCS1ImportsDecryptOnlyOnce(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.ImportedKey(t) // The key already has different material, so even a correctly wrapped import fails.
	p := h.ImportParams(t, key, "RSAES_PKCS1_V1_5", strings.Repeat("x", 32))
	codes := make(chan string, 40)
	var wg sync.WaitGroup
	for i := range cap(codes) {
		p := p
		if i%2 == 0 {
			p = apitest.With(p, "EncryptedKeyMaterial",
				apitest.B64(string(flipped(apitest.Unb64(t, p["EncryptedKeyMaterial"])))))
		}
		r := h.Request(apitest.RequestStyle{Method: "POST"}, "ImportKeyMaterial", p)
		wg.Go(func() { codes <- h.Serve(t, h.Server, apitest.RequestStyle{Method: "POST"}, r).Code })
	}
	wg.Wait()
	close(codes)
	decrypted := 0
	for code := range codes {
		switch code {
		case protocol.CodeInvalidKeyMaterial:
			decrypted++
		case protocol.CodeInvalidImportToken:
		default:
			t.Errorf("ImportKeyMaterial returned %q; want InvalidKeyMaterial or InvalidImportToken", code)
		}
	}
	if decrypted != 1 {
		t.Errorf("%d calls got InvalidKeyMaterial; want 1", decrypted)
	}
}

// An import with PKCS #1 v1.5 first uses up its token, in a Raft write, and only then reveals whether its material is
// valid. An attacker who could make that write fail, and still see the result, would have a padding oracle.
func TestPKCS1ImportRevealsNothingBeforeItsTokenIsUsedUp(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "PendingImport")
	good := h.ImportParams(t, key, "RSAES_PKCS1_V1_5", apitest.Material)
	bad := apitest.With(good, "EncryptedKeyMaterial",
		apitest.B64(string(flipped(apitest.Unb64(t, good["EncryptedKeyMaterial"])))))
	// While the region accepts no writes, valid and invalid material get the same error.
	h.ProposeErr = node.ErrThrottled
	for _, p := range []params{good, bad} {
		h.Fails(t, protocol.CodeRejectedThrottling, "ImportKeyMaterial", p)
	}
	h.ProposeErr = nil

	// If the write that uses up the token could be rejected as a replay, an attacker would get another try. So send the
	// invalid import with a signature nonce that another node has already used. The token must be used up anyway, so the
	// valid import must fail afterwards.
	other, _ := h.NewServer(t, api.Limits{})
	style := apitest.RequestStyle{Method: "GET"}
	write := h.Request(style, "UpdateKeyDescription", params{"KeyId": key, "Description": "x"})
	nonce := write.URL.Query().Get("SignatureNonce")
	if r := h.Serve(t, other, style, write); r.Code != "" {
		t.Fatalf("the response is %s; want success", r.Raw)
	}
	r := h.Serve(t, h.Server, style, h.RequestWithNonce(nonce, "ImportKeyMaterial", bad))
	if r.Code != protocol.CodeInvalidKeyMaterial {
		t.Errorf("the response is %s; want code InvalidKeyMaterial", r.Raw)
	}
	h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", good)
}

// An import with PKCS #1 v1.5 makes two writes: the first uses up the token, and the second stores the material. Here
// the second write fails. A retry with the same token cannot succeed, so the error must not be a temporary one.
func TestPKCS1ImportThatFailsAfterUsingItsTokenAsksForANewOne(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "PendingImport")
	for err, code := range map[error]string{
		node.ErrThrottled:      protocol.CodeInvalidImportToken,
		node.ErrUnavailable:    protocol.CodeInvalidImportToken,
		node.ErrOutcomeUnknown: protocol.CodeInternalFailure,
	} {
		p := h.ImportParams(t, key, "RSAES_PKCS1_V1_5", apitest.Material)
		h.ErrAfter = err
		r := h.Fails(t, code, "ImportKeyMaterial", p)
		h.ProposeErr = nil
		if code == protocol.CodeInvalidImportToken &&
			(r.Status != 400 || !strings.Contains(r.Message(), "GetParametersForImport")) {
			t.Errorf("%v: got %d %s; want status 400 and a message that names GetParametersForImport",
				err, r.Status, r.Raw)
		}
		h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", p)
	}
	h.OK(t, "ImportKeyMaterial", h.ImportParams(t, key, "RSAES_PKCS1_V1_5", apitest.Material))
}

// Two imports into a new key overlap: the first runs to completion after the second has read the key. The second must
// succeed only if it has the same material, and the key must end up with one version.
func TestConcurrentFirstImportsCreateOneVersion(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, second := range []string{apitest.Material, strings.Repeat("x", 32)} {
		for _, scheme := range []string{"RSAES_OAEP_SHA_256", "RSAES_PKCS1_V1_5"} {
			key := h.KeyIn(t, "PendingImport")
			a, b := h.ImportParams(t, key, scheme, apitest.Material), h.ImportParams(t, key, scheme, second)
			h.Between = func() { h.Between = nil; h.OK(t, "ImportKeyMaterial", a) }
			r := h.Call(t, "ImportKeyMaterial", b)
			want := protocol.CodeInvalidKeyMaterial
			if second == apitest.Material {
				want = ""
			}
			if r.Code != want {
				t.Errorf("%s: %s, want %q", scheme, r.Raw, want)
			}
			if got := h.Key(t, key); got.Versions != 1 || got.State != store.Enabled {
				t.Errorf("the key is %v with %d versions; want Enabled with 1", got.State, got.Versions)
			}
		}
	}
}

// A key's eleventh token evicts its oldest. If the region has too many tokens, the request is throttled.
func TestImportTokensAreLimitedPerKeyAndPerRegion(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.KeyIn(t, "PendingImport")
	first := h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material)
	for range 10 {
		h.ImportParams(t, key, "RSAES_OAEP_SHA_256", apitest.Material)
	}
	h.Fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", first)

	// Fake the result that the store returns at the region's limit.
	result := &storepb.Result{Code: storepb.Code_LIMIT, What: "import tokens", Limit: 1}
	h.Proposed = func() *storepb.Result { return result }
	h.Fails(t, protocol.CodeRejectedThrottling, "GetParametersForImport", params{
		"KeyId":             key,
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	})
}

// fillTokens creates the region's maximum number of import tokens, ten per key, and returns the keys' ids.
func fillTokens(t *testing.T, h *apitest.Harness) (keys []string) {
	t.Helper()
	var commands []*storepb.Command
	add := func(c *storepb.Command) { commands = append(commands, c) }
	for i := range apitest.MaxImportTokens {
		if i%10 == 0 {
			id := crypto.NewKeyID()
			keys = append(keys, id.String())
			add(&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{KeyId: id[:], Origin: "EXTERNAL"}}})
		}
		id, _ := crypto.ParseKeyID(keys[i/10])
		add(&storepb.Command{Body: &storepb.Command_CreateImportToken{CreateImportToken: &storepb.CreateImportToken{
			KeyId:     id[:],
			TokenHash: apitest.RandomID(),
			Wrapped:   []byte("private key"),
			Scheme:    "RSAES_OAEP_SHA_256",
			TtlMs:     apitest.ImportTokenTime.Milliseconds(),
		}}})
	}
	h.ApplyAll(t, commands)
	return keys
}

// The region has its maximum number of import tokens. A key that has ten tokens still gets a new one, which replaces
// its oldest. A key without tokens is throttled, before an RSA wrapping key is generated for it.
func TestImportTokensOfAFullRegion(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	h := apitest.NewHarness(t, api.Limits{})
	waiting := h.KeyIn(t, "PendingImport")
	full := fillTokens(t, h)
	p := params{"WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	h.OK(t, "GetParametersForImport", apitest.With(p, "KeyId", full[0]))
	if k := h.Key(t, full[0]); k.ImportTokens != 10 {
		t.Errorf("the key has %d tokens; want 10", k.ImportTokens)
	}
	h.MakesNoPair(t)
	h.Fails(t, protocol.CodeRejectedThrottling, "GetParametersForImport", apitest.With(p, "KeyId", waiting)).
		MessageContains(t, "import tokens")
}
