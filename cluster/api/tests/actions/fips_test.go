package actions_test

import (
	"bytes"
	"crypto/fips140"
	"crypto/rand"
	"crypto/sha256"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// approvedSpecs lists the key specs that work in FIPS-only mode. The API reference is generated from it.
var approvedSpecs = map[string]bool{
	"Aliyun_AES_256": true, "RSA_2048": true, "RSA_3072": true, "RSA_4096": true,
	"EC_P256": true, "ECC_NIST_P384": true, "ECC_NIST_P521": true, "ECC_NIST_EDWARDS25519": true,
	"HMAC_224": true, "HMAC_256": true, "HMAC_384": true, "HMAC_512": true,
	"ML_DSA_44": true, "ML_DSA_65": true, "ML_DSA_87": true, "ML_KEM_768": true, "ML_KEM_1024": true,
}

type keySpec struct {
	name      string
	algorithm crypto.Algorithm
	usages    []string
	approved  bool // by FIPS 140
}

func allKeySpecs() (all []keySpec) {
	for _, name := range crypto.KeySpecs() {
		algorithm := crypto.AlgorithmOf(name)
		all = append(all, keySpec{name, algorithm, algorithm.Usages(), approvedSpecs[name]})
	}
	return all
}

// TestFIPS runs the next two tests in child processes, with GODEBUG=fips140=on and fips140=only.
func TestFIPS(t *testing.T) {
	tier.Slow(t)
	if testing.Short() {
		t.Skip("slow and sequential")
	}
	for mode, name := range map[string]string{"on": "TestInFIPSMode", "only": "TestInFIPSOnlyMode"} {
		c := exec.Command(os.Args[0], "-test.run", "^"+name+"$", "-test.v")
		c.Env = append(os.Environ(), "GODEBUG=fips140="+mode)
		out, err := c.CombinedOutput()
		if err != nil || !bytes.Contains(out, []byte("--- PASS: "+name)) {
			t.Errorf("with fips140=%s, %s did not pass: %v\n%s", mode, name, err, out)
		}
	}
}

// With fips140=on, every action and key spec works.
func TestInFIPSMode(t *testing.T) {
	if !fips140.Enabled() || fips140.Enforced() {
		t.Skip("run by TestFIPS")
	}
	h := apitest.NewHarness(t, api.Limits{})
	for i := range apitest.KMSActions {
		a := &apitest.KMSActions[i]
		for _, w := range apitest.RequestStyles {
			if r := h.CallWithStyle(t, w, a.Name, apitest.Fixtures[a.Name](t,
				h)); r.Code != apitest.AlwaysRejected[a.Name] {
				t.Errorf("%s %v: the response is %s; want code %v", a.Name, w, r.Raw, apitest.AlwaysRejected[a.Name])
			}
		}
	}
	for _, s := range allKeySpecs() {
		for _, usage := range s.usages {
			h.NewKeyOf(t, s.name, usage)
		}
	}
}

// With fips140=only, the approved algorithms work. A request for any other algorithm gets an error that names the
// algorithm and says "FIPS-only".
func TestInFIPSOnlyMode(t *testing.T) {
	if !fips140.Enforced() {
		t.Skip("run by TestFIPS")
	}
	h := apitest.NewHarness(t, api.Limits{})
	call := func(action string, p params) apitest.Reply {
		t.Helper()
		r := h.CallWithStyle(t, apitest.RequestStyle{Method: http.MethodPost, V3: true}, action, p)
		if r.Code == protocol.CodeInternalFailure {
			t.Errorf("%s failed with an internal error: %s", action, r.Raw)
		}
		return r
	}
	wantRejected := func(code, name, action string, p params) {
		t.Helper()
		r := call(action, p)
		if r.Code != code || !strings.Contains(r.Message(), name) || !strings.Contains(r.Message(), "FIPS-only") {
			t.Errorf("%s: %s, want %s naming %s", action, r.Raw, code, name)
		}
	}
	versionOf := func(key string) string {
		return call("ListKeyVersions", params{"KeyId": key}).List("KeyVersions", "KeyVersion", "KeyVersionId")[0]
	}

	// A key of an unapproved spec cannot be created, and an existing one cannot be used. Approved specs work for each
	// usage.
	for _, s := range allKeySpecs() {
		if !s.approved {
			wantRejected(protocol.CodeInvalidParameter, s.name, "CreateKey", params{"KeySpec": s.name})
			old := keyFromBefore(t, h, s)
			if s.algorithm.Kind() == crypto.KindCipher {
				wantRejected(protocol.CodeUnsupportedOperation, s.name, "Encrypt", params{"KeyId": old, "Plaintext": "AA=="})
				continue
			}
			wantRejected(protocol.CodeRejectedUnsupportedOperation, s.name, "GetPublicKey",
				params{"KeyId": old, "KeyVersionId": versionOf(old)})
			continue
		}
		for _, usage := range s.usages {
			key := call("CreateKey", params{"KeySpec": s.name, "KeyUsage": usage}).Text("KeyMetadata.KeyId")
			p := params{"KeyId": key, "KeyVersionId": versionOf(key)}
			switch {
			case s.algorithm.Kind() == crypto.KindCipher:
				blob := call("Encrypt", params{"KeyId": key, "Plaintext": "AA=="}).Text("CiphertextBlob")
				if r := call("Decrypt", params{"CiphertextBlob": blob}); r.Text("Plaintext") != "AA==" {
					t.Errorf(`Decrypt returned %s; want Plaintext = "AA=="`, r.Raw)
				}
			case usage == crypto.UsageMAC:
				if r := call("GenerateMac", apitest.With(p, "Message", "AA==")); r.Code != "" {
					t.Errorf("GenerateMac returned %s; want success", r.Raw)
				}
			case usage == crypto.UsageKeyAgreement:
				public := apitest.B64(string(apitest.MustGenerate(t, s.algorithm).Public().DER()))
				if r := call("DeriveSharedSecret", apitest.With(p, "PublicKey", public)); r.Code != "" {
					t.Errorf("DeriveSharedSecret returned %s; want success", r.Raw)
				}
			case usage == crypto.UsageEncapsulate:
				sent := call("Encapsulate", p)
				r := call("Decapsulate", apitest.With(p, "CiphertextBlob", sent.Text("CiphertextBlob")))
				if r.Code != "" || r.Text("SharedSecret") != sent.Text("SharedSecret") {
					t.Errorf("Decapsulate returned %s; want the secret of %s", r.Raw, sent.Raw)
				}
			case usage == apitest.UsageSign:
				for _, algorithm := range s.algorithm.SignatureSchemes() {
					p := apitest.WithSignedInput(p, algorithm)
					value := call("AsymmetricSign", p).Text("Value")
					if algorithm.VerifyingScheme() != algorithm && value != "" { // the scheme only signs
						continue
					}
					if r := call("AsymmetricVerify", apitest.With(p, "Value", value)); r.Body["Value"] != true {
						t.Errorf("%s: AsymmetricVerify returned %s; want Value = true", algorithm, r.Raw)
					}
				}
			default:
				blob := call("AsymmetricEncrypt", apitest.With(p, "Algorithm", "RSAES_OAEP_SHA_256", "Plaintext",
					"AA==")).Text("CiphertextBlob")
				r := call("AsymmetricDecrypt", apitest.With(p, "Algorithm", "RSAES_OAEP_SHA_256", "CiphertextBlob", blob))
				if r.Text("Plaintext") != "AA==" {
					t.Errorf(`AsymmetricDecrypt returned %s; want Plaintext = "AA=="`, r.Raw)
				}
				wantRejected(protocol.CodeInvalidParameter, "RSAES_OAEP_SHA_1", "AsymmetricEncrypt",
					apitest.With(p, "Algorithm", "RSAES_OAEP_SHA_1", "Plaintext", "AA=="))
				wantRejected(protocol.CodeInvalidParameter, "RSAES_OAEP_SHA_1", "AsymmetricDecrypt",
					apitest.With(p, "Algorithm", "RSAES_OAEP_SHA_1", "CiphertextBlob", blob))
				if r := call("ReEncrypt", params{
					"CiphertextBlob":            blob,
					"SourceKeyId":               key,
					"SourceKeyVersionId":        p["KeyVersionId"],
					"SourceEncryptionAlgorithm": "RSAES_OAEP_SHA_256",
					"DestinationKeyId":          call("CreateKey", nil).Text("KeyMetadata.KeyId"),
				}); r.Code != "" {
					t.Errorf("ReEncrypt returned %s; want success", r.Raw)
				}
			}
		}
	}
	wantRejected(protocol.CodeInvalidParameter, "EC_SM2", "GenerateDataKeyPair",
		params{"KeyId": call("CreateKey", nil).Text("KeyMetadata.KeyId"), "KeyPairSpec": "EC_SM2"})
	importInFIPSOnlyMode(t, h, call, wantRejected)
	batchesInFIPSOnlyMode(t, h, call)

	// A data key can be exported with RSA and SHA-256, but not with SHA-1 or SM2.
	blob := call("Encrypt", params{"KeyId": call("CreateKey", nil).Text("KeyMetadata.KeyId"),
		"Plaintext": "AA=="}).Text("CiphertextBlob")
	export := params{
		"CiphertextBlob":    blob,
		"PublicKeyBlob":     apitest.PublicKey(t),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256",
		"WrappingKeySpec":   "RSA_2048",
	}
	if r := call("ExportDataKey", export); r.Code != "" {
		t.Errorf("ExportDataKey returned %s; want success", r.Raw)
	}
	wantRejected(protocol.CodeInvalidParameter, "RSAES_OAEP_SHA_1", "ExportDataKey",
		apitest.With(export, "WrappingAlgorithm", "RSAES_OAEP_SHA_1"))
	wantRejected(protocol.CodeInvalidParameter, "EC_SM2", "ExportDataKey",
		apitest.With(export, "WrappingKeySpec", "EC_SM2", "WrappingAlgorithm", "SM2PKE"))
	for _, s := range allKeySpecs() {
		if (s.algorithm.Available() == nil) != s.approved {
			t.Errorf("the availability check of %s returned %v; want available = %t", s.name, s.algorithm.Available(), s.approved)
		}
	}
}

// batchesInFIPSOnlyMode exports and imports a data key with the bulk actions. It then checks that the import rejects a
// message that is too short. A message starts with the HMAC key for the rows' checksums, and HMAC panics on a short key
// in FIPS-only mode.
func batchesInFIPSOnlyMode(t *testing.T, h *apitest.Harness, call func(string, params) apitest.Reply) {
	t.Helper()
	b := &apitest.Batches{Harness: h}
	b.Serve(t)
	b.RotateTransport(t)
	key := call("CreateKey", nil).Text("KeyMetadata.KeyId")
	row := apitest.Sealed{Blob: call("Encrypt", params{"KeyId": key, "Plaintext": "AA=="}).Text("CiphertextBlob"),
		Context: ``}
	message, exported := b.Export(t, b.ExportBody(t, row))
	response, err := b.Rows(t, "ImportDataKeys", apitest.ImportBody(t, message, apitest.SealedFor{Key: key, Context: ``}))
	if err != nil {
		t.Fatal(err)
	}
	if all := apitest.Outcomes(t, rows.NewReader(response), true); len(all) != 1 || all[0].Tag != exported[0].Tag {
		t.Errorf("imported the rows %+v; want one with the exported tag %x", all, exported[0].Tag)
	}
	public, err := crypto.ParseTransportPublic(b.Public)
	if err != nil {
		t.Fatal(err)
	}
	transfer := crypto.TransferContext{From: apitest.RegionID, To: apitest.RegionID, Version: 1,
		Purpose: crypto.CarriesDataKeys}
	for _, n := range []int{0, crypto.TagKeyBytes - 1} {
		if message, err = public.Seal(transfer, make([]byte, n)); err != nil {
			t.Fatal(err)
		}
		_, err := b.Rows(t, "ImportDataKeys", apitest.ImportBody(t, message, apitest.SealedFor{Key: key, Context: ``}))
		if apitest.ErrorCode(err) != protocol.CodeParseRequestParameterException {
			t.Errorf("a message of %d bytes: %v; want code ParseRequestParameterException", n, err)
		}
	}
}

// importInFIPSOnlyMode checks that key material can be imported with RSAES_OAEP_SHA_256, and that the wrapping
// algorithms with SHA-1 or PKCS #1 v1.5 are rejected.
func importInFIPSOnlyMode(
	t *testing.T, h *apitest.Harness, call func(string, params) apitest.Reply, wantRejected func(code, name,
		action string, p params),
) {
	t.Helper()
	key := call("CreateKey", params{"Origin": "EXTERNAL"}).Text("KeyMetadata.KeyId")
	wrapping := params{"KeyId": key, "WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048"}
	r := call("GetParametersForImport", wrapping)
	public, err := crypto.ParsePublicKey(crypto.AlgorithmRSA2048, apitest.Unb64(t, r.Text("PublicKey")))
	if err != nil {
		t.Fatal(err)
	}
	encrypted, err := public.Encrypt(crypto.RSAESOAEPSHA256, []byte(apitest.Material))
	if err != nil {
		t.Fatal(err)
	}
	imported := call("ImportKeyMaterial", params{
		"KeyId":                key,
		"ImportToken":          r.Text("ImportToken"),
		"EncryptedKeyMaterial": apitest.B64(string(encrypted)),
	})
	if imported.Code != "" {
		t.Errorf("ImportKeyMaterial returned %s; want success", imported.Raw)
	}
	for _, scheme := range []string{"RSAES_OAEP_SHA_1", "RSAES_PKCS1_V1_5"} {
		wantRejected(protocol.CodeInvalidParameter, scheme, "GetParametersForImport",
			apitest.With(wrapping, "WrappingAlgorithm", scheme))
	}
	wantRejected(protocol.CodeInvalidKeyMaterial, "wrapping algorithm", "ImportKeyMaterial", params{
		"KeyId":                key,
		"ImportToken":          importTokenFromBefore(t, h, key, "RSAES_OAEP_SHA_1"),
		"EncryptedKeyMaterial": apitest.B64(string(encrypted)),
	})
}

// keyFromBefore stores a key directly, as if it had been created before FIPS-only mode was enabled.
func keyFromBefore(tb testing.TB, h *apitest.Harness, s keySpec) string {
	tb.Helper()
	id := crypto.NewKeyID()
	version := crypto.NewVersionID()
	material := make([]byte, 32)
	rand.Read(material)
	wrapped, err := h.Keyring.Wrap(crypto.MaterialBinding(apitest.RegionID, id, version, s.algorithm), material)
	if err != nil {
		tb.Fatal(err)
	}
	h.MustPropose(tb, &storepb.Command{Version: store.CommandVersion,
		Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
			KeyId: id[:], VersionId: version[:], Algorithm: uint32(s.algorithm), Wrapped: wrapped, Spec: s.name, Usage: s.usages[0],
			Origin: "Aliyun_KMS", ProtectionLevel: "SOFTWARE", Creator: apitest.Account,
		}}})
	return id.String()
}

// importTokenFromBefore stores an import token directly, as if it had been issued before FIPS-only mode was enabled. It
// returns the token in Base64.
func importTokenFromBefore(tb testing.TB, h *apitest.Harness, key, scheme string) string {
	tb.Helper()
	id, ok := crypto.ParseKeyID(key)
	if !ok {
		tb.Fatalf("%q is not a key id", key)
	}
	token := strings.Repeat("t", 32)
	sum := sha256.Sum256([]byte(token))
	hash := [16]byte(sum[:])
	private, err := apitest.CheapPair(tb, crypto.AlgorithmRSA2048).Marshal()
	if err != nil {
		tb.Fatal(err)
	}
	wrapped, err := h.Keyring.Wrap(store.ImportTokenBinding(apitest.RegionID, id, hash, scheme), private)
	if err != nil {
		tb.Fatal(err)
	}
	h.MustPropose(tb, &storepb.Command{Body: &storepb.Command_CreateImportToken{CreateImportToken: &storepb.CreateImportToken{
		KeyId:     id[:],
		TokenHash: hash[:],
		Wrapped:   wrapped,
		Scheme:    scheme,
		TtlMs:     apitest.ImportTokenTime.Milliseconds(),
		Limit:     protocol.MaxImportTokens,
	}}})
	return apitest.B64(token)
}
