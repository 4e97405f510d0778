package api

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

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
	h := newHarness(t, Limits{})
	for _, scheme := range []string{"RSAES_OAEP_SHA_256", "RSAES_OAEP_SHA_1", "RSAES_PKCS1_V1_5"} {
		t.Run(scheme, func(t *testing.T) {
			key := h.keyIn(t, "PendingImport")
			byID := params{"KeyId": key}
			h.fails(t, protocol.CodeRejectedPendingImport, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="})
			h.ok(t, "ImportKeyMaterial", h.importParams(t, key, scheme, testMaterial))
			metadata := h.ok(t, "DescribeKey", byID)
			metadata.has(t, params{"KeyMetadata.KeyState": "Enabled", "KeyMetadata.MaterialExpireTime": ""})
			version := metadata.text("KeyMetadata.PrimaryKeyVersion")
			if version == "" {
				t.Errorf("DescribeKey returned %s; want a primary version", metadata.raw)
			}
			blob := h.encrypt(t, key, "hello")

			h.ok(t, "DeleteKeyMaterial", byID)
			h.fails(t, protocol.CodeRejectedPendingImport, "Decrypt", params{"CiphertextBlob": blob})
			h.ok(t, "DescribeKey", byID).
				has(t, params{"KeyMetadata.KeyState": "PendingImport", "KeyMetadata.PrimaryKeyVersion": ""})
			h.ok(t, "DeleteKeyMaterial", byID) // The deletion is idempotent.

			other := strings.Repeat("x", 32)
			h.fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", h.importParams(t, key, scheme, other)).
				messageContains(t, "previously imported")
			h.ok(t, "ImportKeyMaterial", h.importParams(t, key, scheme, testMaterial))
			h.ok(t, "Decrypt", params{"CiphertextBlob": blob}).has(t, params{"Plaintext": b64("hello"), "KeyVersionId": version})

			// While the key has its material, importing the same again changes only the expiry.
			h.fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", h.importParams(t, key, scheme, other))
			h.ok(t, "ImportKeyMaterial", h.importParams(t, key, scheme, testMaterial, "KeyMaterialExpireUnix", "4102444800"))
			h.ok(t, "DescribeKey", byID).has(t, params{"KeyMetadata.MaterialExpireTime": "2100-01-01T00:00:00Z"})
		})
	}
	t.Run("SM4 needs 16 bytes", func(t *testing.T) {
		key := h.ok(t, "CreateKey", params{"KeySpec": "Aliyun_SM4", "Origin": "EXTERNAL"}).text("KeyMetadata.KeyId")
		h.fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial))
		h.ok(t, "ImportKeyMaterial", h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial[:16]))
		h.ok(t, "Decrypt", params{"CiphertextBlob": h.encrypt(t, key, "hello")})
	})
}

// An import token is valid for one import into one key, for 24 hours.
func TestImportTokens(t *testing.T) {
	h := newHarness(t, Limits{})
	key, other := h.keyIn(t, "PendingImport"), h.keyIn(t, "PendingImport")
	p := h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial)

	// A token is rejected for another key, and so are made-up tokens.
	h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", with(p, "KeyId", other))
	h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", with(p, "ImportToken", zeros(32)))
	h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", with(p, "ImportToken", "AA=="))

	// Material that was wrapped for another token does not decrypt. With OAEP, that failure leaves the token valid.
	second := h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial)
	h.fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", with(p, "EncryptedKeyMaterial", second["EncryptedKeyMaterial"]))

	// The token works once.
	h.ok(t, "ImportKeyMaterial", p)
	h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", p)

	// The second token is used just before its 24 hours end, and a third one exactly when its own 24 hours end.
	h.clock.advance(importTokenTime - time.Second)
	third := h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial)
	h.clock.advance(time.Second - time.Millisecond)
	h.ok(t, "ImportKeyMaterial", second) // a millisecond before the token expires
	h.clock.advance(importTokenTime - time.Second + time.Millisecond)
	h.failsBeforeWriting(t, protocol.CodeExpiredImportToken, "The import token expired at 2026-11-26T07:59:59Z.",
		"ImportKeyMaterial", third)
}

// With PKCS #1 v1.5, repeated failures would be a padding oracle, so even a failed import uses up its token.
func TestFailedPKCS1ImportUsesUpItsToken(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.keyIn(t, "PendingImport")
	p := h.importParams(t, key, "RSAES_PKCS1_V1_5", testMaterial)
	bad := with(p, "EncryptedKeyMaterial", b64(string(flipped(unb64(t, p["EncryptedKeyMaterial"])))))
	h.fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", bad)
	h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", p)
	short := h.importParams(t, key, "RSAES_PKCS1_V1_5", testMaterial[:31])
	h.fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", short)
	h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", short)
	if got := h.key(t, key); got.Versions != 0 {
		t.Errorf("the key has %d versions, want none", got.Versions)
	}
}

func TestImportRejectsInvalidRequests(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.keyIn(t, "PendingImport")
	generated := h.newKey(t)
	t.Run("material of the wrong length", func(t *testing.T) {
		for _, scheme := range []string{"RSAES_OAEP_SHA_256", "RSAES_OAEP_SHA_1"} {
			for _, material := range []string{testMaterial[:31], testMaterial + "x", "", testMaterial[:16]} {
				h.fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", h.importParams(t, key, scheme, material)).
					messageContains(t, "32 bytes")
			}
		}
	})
	wrapping := params{"KeyId": key, "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	t.Run("SM2 wrapping", func(t *testing.T) {
		h.fails(t, protocol.CodeInvalidParameter, "GetParametersForImport", with(wrapping, "WrappingKeySpec", "EC_SM2"))
		h.fails(t, protocol.CodeInvalidParameter, "GetParametersForImport", with(wrapping, "WrappingAlgorithm", "SM2PKE")).
			messageContains(t, "SM2PKE cannot be used with RSA_2048")
	})
	p := h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial)
	t.Run("key with generated material", func(t *testing.T) {
		h.fails(t, protocol.CodeUnsupportedOrigin, "GetParametersForImport", with(wrapping, "KeyId", generated))
		h.fails(t, protocol.CodeUnsupportedOrigin, "DeleteKeyMaterial", params{"KeyId": generated})
		h.fails(t, protocol.CodeUnsupportedOrigin, "ImportKeyMaterial", with(p, "KeyId", generated))
	})
	t.Run("expiry that is not in the future or is after the year 9999", func(t *testing.T) {
		now := h.clock.now().Unix()
		for _, expiry := range []string{decimal(now), "1", "253402300800", "9223372036854775807"} {
			h.fails(t, protocol.CodeInvalidParameter, "ImportKeyMaterial", with(p, "KeyMaterialExpireUnix", expiry)).
				messageContains(t, "KeyMaterialExpireUnix")
		}
		h.rejectsParam(t, "KeyMaterialExpireUnix", "it must be in the future",
			"ImportKeyMaterial", with(p, "KeyMaterialExpireUnix", decimal(now)))
		h.ok(t, "ImportKeyMaterial", with(p, "KeyMaterialExpireUnix", decimal(now+1)))
	})
}

// The key becomes PendingImport at the moment of expiry, even before the region has deleted the material.
func TestExpiredMaterialIsUnusableImmediately(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.keyIn(t, "PendingImport")
	at := decimal(h.clock.now().Unix() + 60)
	h.ok(t, "ImportKeyMaterial", h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial, "KeyMaterialExpireUnix", at))
	blob := h.encrypt(t, key, "hello")
	h.clock.advance(time.Minute - time.Nanosecond)
	h.ok(t, "Decrypt", params{"CiphertextBlob": blob})
	h.clock.advance(time.Nanosecond)
	h.fails(t, protocol.CodeRejectedPendingImport, "Decrypt", params{"CiphertextBlob": blob})
	h.fails(t, protocol.CodeRejectedPendingImport, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="})
	h.ok(t, "DescribeKey", params{"KeyId": key}).
		has(t, params{"KeyMetadata.KeyState": "PendingImport", "KeyMetadata.PrimaryKeyVersion": ""})
	for _, action := range []string{"EnableKey", "DisableKey"} {
		r := h.fails(t, protocol.CodeRejectedStateModifiedFailed, action, params{"KeyId": key})
		r.messageContains(t, "PendingImport since 2026-11-24T08:01:00Z")
	}
	for state, want := range map[string]int{"PendingImport": 1, "Enabled": 0} {
		r := h.ok(t, "ListKeys", params{"Filters": `[{"Key":"KeyState","Values":["` + state + `"]}]`})
		if r.number("TotalCount") != want {
			t.Errorf("%s: ListKeys returned %s; want TotalCount = %v", state, r.raw, want)
		}
	}
	h.ok(t, "ImportKeyMaterial", h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial))
	h.ok(t, "Decrypt", params{"CiphertextBlob": blob})
	h.ok(t, "DisableKey", params{"KeyId": key})
}

// A disabled key stays disabled after an import. A key in the state PendingDeletion rejects an import, and stays in
// that state if its material is deleted.
func TestImportAndDeletionOfMaterialKeepTheKeyState(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.importedKey(t)
	h.ok(t, "DisableKey", params{"KeyId": key})
	h.ok(t, "ImportKeyMaterial", h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial))
	h.ok(t, "DescribeKey", params{"KeyId": key}).has(t, params{"KeyMetadata.KeyState": "Disabled"})
	h.ok(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
	h.fails(t, protocol.CodeRejectedStateModifiedFailed, "ImportKeyMaterial", h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial))
	before := h.ok(t, "DescribeKey", params{"KeyId": key}).text("KeyMetadata.DeleteDate")
	h.ok(t, "DeleteKeyMaterial", params{"KeyId": key})
	h.ok(t, "DescribeKey", params{"KeyId": key}).
		has(t, params{"KeyMetadata.KeyState": "PendingDeletion", "KeyMetadata.DeleteDate": before})
	h.ok(t, "CancelKeyDeletion", params{"KeyId": key})
	h.ok(t, "DescribeKey", params{"KeyId": key}).has(t, params{"KeyMetadata.KeyState": "PendingImport"})
}

// Two keys import the same material. Their fingerprints and version ids must differ, and a ciphertext of the first must
// not decrypt if its header is changed to name the second.
func TestKeysWithTheSameMaterialAreIndependent(t *testing.T) {
	h := newHarness(t, Limits{})
	one, two := h.importedKey(t), h.importedKey(t)
	a, b := h.key(t, one), h.key(t, two)
	if string(a.ImportFingerprint) == string(b.ImportFingerprint) || a.PrimaryVersion == b.PrimaryVersion {
		t.Errorf("the keys have the fingerprints %x and %x, and the versions %s and %s; want both to differ",
			a.ImportFingerprint, b.ImportFingerprint, a.PrimaryVersion, b.PrimaryVersion)
	}
	// Edit the header of the first key's ciphertext so that it names the second key and its version. Decrypt must fail,
	// although the material is the same.
	blob := unb64(t, h.encrypt(t, one, "hello"))
	copy(blob[4+len(testRegionID):], b.ID[:])
	copy(blob[4+len(testRegionID)+16:], b.PrimaryVersion[:])
	h.fails(t, protocol.CodeInvalidParameter, "Decrypt", params{"CiphertextBlob": b64(string(blob))})
}

func TestGetParametersForImportReturnsAFreshRSAKeyAndToken(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.keyIn(t, "PendingImport")
	r := h.ok(t, "GetParametersForImport", params{"KeyId": key, "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"})
	public, err := x509.ParsePKIXPublicKey(unb64(t, r.text("PublicKey")))
	if err != nil {
		t.Fatal(err)
	}
	if rsaKey := public.(*rsa.PublicKey); rsaKey.N.BitLen() != 2048 || rsaKey.E != 65537 {
		t.Fatalf("the public key has %d bits and the exponent %d; want 2048 and 65537", rsaKey.N.BitLen(), rsaKey.E)
	}
	r.has(t, params{"TokenExpireTime": "2026-11-25T08:00:00Z", "KeyId": key})
	if got := len(unb64(t, r.text("ImportToken"))); got != importTokenBytes {
		t.Errorf("the token has %d bytes, want %d", got, importTokenBytes)
	}
	again := h.ok(t, "GetParametersForImport", params{
		"KeyId":             key,
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	})
	if again.text("PublicKey") == r.text("PublicKey") || again.text("ImportToken") == r.text("ImportToken") {
		t.Error("two calls returned the same public key or token")
	}
	// Material that was wrapped with an OAEP label does not decrypt.
	encrypted, err := rsa.EncryptOAEP(sha256.New(), rand.Reader, public.(*rsa.PublicKey), []byte(testMaterial), []byte("a label"))
	if err != nil {
		t.Fatal(err)
	}
	h.fails(t, protocol.CodeInvalidKeyMaterial, "ImportKeyMaterial", params{
		"KeyId":                key,
		"ImportToken":          r.text("ImportToken"),
		"EncryptedKeyMaterial": b64(string(encrypted)),
	})
}

// 40 concurrent imports use the same PKCS #1 v1.5 token, half of them with a corrupted ciphertext. Only one may get
// InvalidKeyMaterial, and the others must find the token used up. Otherwise the server would be a padding oracle.
func TestConcurrentPKCS1ImportsDecryptOnlyOnce(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.importedKey(t) // The key already has different material, so even a correctly wrapped import fails.
	p := h.importParams(t, key, "RSAES_PKCS1_V1_5", strings.Repeat("x", 32))
	codes := make(chan string, 40)
	var wg sync.WaitGroup
	for i := range cap(codes) {
		p := p
		if i%2 == 0 {
			p = with(p, "EncryptedKeyMaterial", b64(string(flipped(unb64(t, p["EncryptedKeyMaterial"])))))
		}
		r := h.request(requestStyle{method: "POST"}, "ImportKeyMaterial", p)
		wg.Go(func() { codes <- h.send(t, h.server, requestStyle{method: "POST"}, r).code })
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
	h := newHarness(t, Limits{})
	key := h.keyIn(t, "PendingImport")
	good := h.importParams(t, key, "RSAES_PKCS1_V1_5", testMaterial)
	bad := with(good, "EncryptedKeyMaterial", b64(string(flipped(unb64(t, good["EncryptedKeyMaterial"])))))
	// While the region accepts no writes, valid and invalid material get the same error.
	h.proposeErr = node.ErrThrottled
	for _, p := range []params{good, bad} {
		h.fails(t, protocol.CodeRejectedThrottling, "ImportKeyMaterial", p)
	}
	h.proposeErr = nil

	// If the write that uses up the token could be rejected as a replay, an attacker would get another try. So send the
	// invalid import with a signature nonce that another node has already used. The token must be used up anyway, so the
	// valid import must fail afterwards.
	other, _ := h.newServer(t, Limits{})
	style := requestStyle{method: "GET"}
	write := h.request(style, "UpdateKeyDescription", params{"KeyId": key, "Description": "x"})
	nonce := write.URL.Query().Get("SignatureNonce")
	if r := h.send(t, other, style, write); r.code != "" {
		t.Fatalf("the response is %s; want success", r.raw)
	}
	r := h.send(t, h.server, style, h.requestWithNonce(nonce, "ImportKeyMaterial", bad))
	if r.code != protocol.CodeInvalidKeyMaterial {
		t.Errorf("the response is %s; want code InvalidKeyMaterial", r.raw)
	}
	h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", good)
}

// An import with PKCS #1 v1.5 makes two writes: the first uses up the token, and the second stores the material. Here
// the second write fails. A retry with the same token cannot succeed, so the error must not be a temporary one.
func TestPKCS1ImportThatFailsAfterUsingItsTokenAsksForANewOne(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.keyIn(t, "PendingImport")
	for err, code := range map[error]string{
		node.ErrThrottled:      protocol.CodeInvalidImportToken,
		node.ErrUnavailable:    protocol.CodeInvalidImportToken,
		node.ErrOutcomeUnknown: protocol.CodeInternalFailure,
	} {
		p := h.importParams(t, key, "RSAES_PKCS1_V1_5", testMaterial)
		h.errAfter = err
		r := h.fails(t, code, "ImportKeyMaterial", p)
		h.proposeErr = nil
		if code == protocol.CodeInvalidImportToken && (r.status != 400 || !strings.Contains(r.message(), "GetParametersForImport")) {
			t.Errorf("%v: got %d %s; want status 400 and a message that names GetParametersForImport",
				err, r.status, r.raw)
		}
		h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", p)
	}
	h.ok(t, "ImportKeyMaterial", h.importParams(t, key, "RSAES_PKCS1_V1_5", testMaterial))
}

// Two imports into a new key overlap: the first runs to completion after the second has read the key. The second must
// succeed only if it has the same material, and the key must end up with one version.
func TestConcurrentFirstImportsCreateOneVersion(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, second := range []string{testMaterial, strings.Repeat("x", 32)} {
		for _, scheme := range []string{"RSAES_OAEP_SHA_256", "RSAES_PKCS1_V1_5"} {
			key := h.keyIn(t, "PendingImport")
			a, b := h.importParams(t, key, scheme, testMaterial), h.importParams(t, key, scheme, second)
			h.between = func() { h.between = nil; h.ok(t, "ImportKeyMaterial", a) }
			r := h.call(t, "ImportKeyMaterial", b)
			want := protocol.CodeInvalidKeyMaterial
			if second == testMaterial {
				want = ""
			}
			if r.code != want {
				t.Errorf("%s: %s, want %q", scheme, r.raw, want)
			}
			if got := h.key(t, key); got.Versions != 1 || got.State != store.Enabled {
				t.Errorf("the key is %v with %d versions; want Enabled with 1", got.State, got.Versions)
			}
		}
	}
}

// A key's eleventh token evicts its oldest. If the region has too many tokens, the request is throttled.
func TestImportTokensAreLimitedPerKeyAndPerRegion(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.keyIn(t, "PendingImport")
	first := h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial)
	for range 10 {
		h.importParams(t, key, "RSAES_OAEP_SHA_256", testMaterial)
	}
	h.fails(t, protocol.CodeInvalidImportToken, "ImportKeyMaterial", first)

	// Fake the result that the store returns at the region's limit.
	result := &storepb.Result{Code: storepb.Code_LIMIT, What: "import tokens", Limit: 1}
	h.proposed = func() *storepb.Result { return result }
	h.fails(t, protocol.CodeRejectedThrottling, "GetParametersForImport", params{
		"KeyId":             key,
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	})
}

// fillTokens creates the region's maximum number of import tokens, ten per key, and returns the keys' ids.
func (h *harness) fillTokens(t *testing.T) (keys []string) {
	t.Helper()
	var commands []*storepb.Command
	add := func(c *storepb.Command) { commands = append(commands, c) }
	for i := range maxImportTokens {
		if i%10 == 0 {
			id := crypto.NewKeyID()
			keys = append(keys, id.String())
			add(&storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{KeyId: id[:], Origin: "EXTERNAL"}}})
		}
		id, _ := crypto.ParseKeyID(keys[i/10])
		add(&storepb.Command{Body: &storepb.Command_CreateImportToken{CreateImportToken: &storepb.CreateImportToken{
			KeyId:     id[:],
			TokenHash: randomID(),
			Wrapped:   []byte("private key"),
			Scheme:    "RSAES_OAEP_SHA_256",
			TtlMs:     importTokenTime.Milliseconds(),
		}}})
	}
	h.applyAll(t, commands)
	return keys
}

// applyAll applies commands directly to the store, which is faster than proposing each. It uses transactions of 250,
// because bbolt splits pages only when it commits, which makes a huge transaction slow.
func (h *harness) applyAll(t testing.TB, commands []*storepb.Command) {
	t.Helper()
	for some := range slices.Chunk(commands, 250) {
		var entries []store.Entry
		for _, c := range some {
			c.Version = store.CommandVersion
			c.Id = randomID()
			c.StampUnixMs = h.clock.now().UnixMilli()
			data, err := proto.Marshal(c)
			if err != nil {
				t.Fatal(err)
			}
			h.index++
			entries = append(entries, store.Entry{Index: h.index, Term: 1, Kind: store.Command, Data: data})
		}
		results, err := h.store.Apply(entries)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range results {
			if r.Code != storepb.Code_OK {
				t.Fatalf("a command returned %+v; want the code OK", r)
			}
		}
	}
}

// The region has its maximum number of import tokens. A key that has ten tokens still gets a new one, which replaces
// its oldest. A key without tokens is throttled, before an RSA wrapping key is generated for it.
func TestImportTokensOfAFullRegion(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	h := newHarness(t, Limits{})
	waiting := h.keyIn(t, "PendingImport")
	full := h.fillTokens(t)
	p := params{"WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	h.ok(t, "GetParametersForImport", with(p, "KeyId", full[0]))
	if k := h.key(t, full[0]); k.ImportTokens != 10 {
		t.Errorf("the key has %d tokens; want 10", k.ImportTokens)
	}
	h.makesNoPair(t)
	h.fails(t, protocol.CodeRejectedThrottling, "GetParametersForImport", with(p, "KeyId", waiting)).
		messageContains(t, "import tokens")
}
