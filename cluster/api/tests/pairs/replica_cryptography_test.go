package pairs_test

import (
	"crypto/rsa"
	"crypto/sha256"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store/storepb"
)

func wantEncryptsWith(t *testing.T, key, version string, regions ...*apitest.Peer) {
	t.Helper()
	for _, p := range regions {
		apitest.WantTexts(t, p.OK(t, "Encrypt", params{"KeyId": key, "Plaintext": apitest.B64("x")}), "KeyVersionId",
			version)
	}
}

func wantDecrypts(t *testing.T, blob, plaintext string, regions ...*apitest.Peer) {
	t.Helper()
	for _, p := range regions {
		apitest.WantTexts(t, p.OK(t, "Decrypt", params{"CiphertextBlob": blob}), "Plaintext", apitest.B64(plaintext))
	}
}

// exportParams returns the parameters of an ExportDataKey call that wraps the data key under the test's RSA public key.
func exportParams(t *testing.T, blob string) params {
	return params{
		"CiphertextBlob": blob, "PublicKeyBlob": apitest.PublicKey(t),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048",
	}
}

// exportRow calls ExportDataKeys for one ciphertext. The region is both the source and the destination of the export.
func exportRow(t *testing.T, p *apitest.Peer, blob, carries string) (message []byte, result apitest.Outcome) {
	t.Helper()
	public := apitest.Unb64(t, p.TrustParams(t)["PublicKey"])
	body := append(rows.AppendBytes(nil, public), apitest.SealedBody(t, apitest.Sealed{Blob: blob, Context: ""})...)
	rows := callRows(t, p, "ExportDataKeys", body, "Carries", carries)
	message = rows.Message()
	return message, apitest.Outcomes(t, rows, false)[0]
}

// tagRow calls TagDataKeys for one ciphertext. That action returns a MAC of the data key, not a resource tag.
func tagRow(t *testing.T, p *apitest.Peer, message []byte, blob string) apitest.Outcome {
	t.Helper()
	body := append(rows.AppendMessage(nil, message), apitest.SealedBody(t, apitest.Sealed{Blob: blob, Context: ""})...)
	return apitest.Outcomes(t, callRows(t, p, "TagDataKeys", body), false)[0]
}

func callRows(t *testing.T, p *apitest.Peer, action string, body []byte, more ...string) *rows.Reader {
	t.Helper()
	request := params{"From": p.ID, "To": p.ID, "TransportKeyVersion": "1", apitest.RowsParam: string(body)}
	return rows.NewReader([]byte(p.OK(t, action, apitest.With(request, more...)).Raw))
}

// wantDecryptsInEveryAction requires that each action that takes a ciphertext recovers the plaintext.
func wantDecryptsInEveryAction(t *testing.T, p *apitest.Peer, blob, plaintext string) {
	t.Helper()
	wantDecrypts(t, blob, plaintext, p)
	local := p.SharedKey(t, "Aliyun_AES_256", "")
	moved := p.OK(t, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": local}).Text("CiphertextBlob")
	wantDecrypts(t, moved, plaintext, p)

	target, err := apitest.Target()
	if err != nil {
		t.Fatal(err)
	}
	exported := apitest.Unb64(t, p.OK(t, "ExportDataKey", exportParams(t, blob)).Text("ExportedDataKey"))
	if got, err := rsa.DecryptOAEP(sha256.New(), nil, target, exported, nil); err != nil || string(got) != plaintext {
		t.Errorf("ExportDataKey in %s: %q, %v; want %q", p.ID, got, err, plaintext)
	}

	message, row := exportRow(t, p, blob, "data-keys")
	if row.Code != "" {
		t.Fatalf("ExportDataKeys in %s rejects the row with %s; want success", p.ID, row.Code)
	}
	imported := apitest.Outcomes(t, callRows(t, p, "ImportDataKeys",
		apitest.ImportBody(t, message, apitest.SealedFor{Key: local, Context: ""})), true)
	wantDecrypts(t, imported[0].Blob, plaintext, p)
	message, want := exportRow(t, p, moved, "tags")
	if got := tagRow(t, p, message, blob); got != want || got.Code != "" {
		t.Errorf("TagDataKeys in %s: %q, want %q", p.ID, got, want)
	}
}

// A key is rotated, replicated to a second region, and rotated again. Each region must decrypt all of the key's
// ciphertexts, whichever version and region produced them. That must work in every action that takes a ciphertext, and
// without contacting the other region.
func TestCiphertextsDecryptInBothRegions(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	for _, spec := range []string{"Aliyun_AES_256", "Aliyun_SM4"} {
		key := a.NewKeyOf(t, spec, "")
		blobs := map[string]string{"old": a.Encrypt(t, key, "old")}
		a.OK(t, "CreateKeyVersion", params{"KeyId": key})
		apitest.WantTexts(t, a.OK(t, "ReplicateKey", params{"KeyId": key, "Region": apitest.RegionB}), "Versions", "2")
		blobs["from the replica"] = b.Encrypt(t, key, "from the replica")
		rotated := a.OK(t, "CreateKeyVersion", params{"KeyId": key}).Text("KeyVersion.KeyVersionId")
		wantEncryptsWith(t, key, rotated, a, b)
		blobs["new"] = a.Encrypt(t, key, "new")
		blobs["new, from the replica"] = b.Encrypt(t, key, "new, from the replica")

		a.TakeMessages()
		b.TakeMessages()
		for plaintext, blob := range blobs {
			wantDecryptsInEveryAction(t, a, blob, plaintext)
			wantDecryptsInEveryAction(t, b, blob, plaintext)
		}
		if n := len(a.TakeMessages()) + len(b.TakeMessages()); n != 0 {
			t.Errorf("cryptographic calls sent %d messages to another region, want none", n)
		}
	}
}

// Region b gets a ciphertext of a key that region a has not replicated to it. Every action must reject the ciphertext,
// with an error saying that it belongs to region a.
func TestForeignCiphertextOfAnUnreplicatedKeyIsRejected(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	a.Replicate(t, a.NewKey(t), b)
	foreign := a.NewKey(t)
	blob := a.Encrypt(t, foreign, "x")
	local := b.NewKey(t)
	const code = protocol.CodeInvalidParameterWrongRegion
	for _, caller := range []*apitest.Harness{b.Harness, b.NewUser(t, apitest.Allow("kms:*", "*"))} {
		for _, action := range []string{"Decrypt", "ReEncrypt", "ExportDataKey"} {
			caller.FailsSaying(t, code, apitest.RegionA, action,
				apitest.With(exportParams(t, blob), "DestinationKeyId", local))
		}
	}

	// The error must be the same if region b has an unrelated key (not a replica) with the id in the ciphertext. That
	// can happen after a restore from a backup that predates the replication. To simulate it, the test puts the id of
	// one of region b's own keys into the ciphertext's header.
	foreignID, isForeignID := crypto.ParseKeyID(foreign)
	localID, isLocalID := crypto.ParseKeyID(local)
	if !isForeignID || !isLocalID {
		t.Fatalf("%q or %q is not a key id", foreign, local)
	}
	sameID := strings.Replace(string(apitest.Unb64(t, blob)), string(foreignID[:]), string(localID[:]), 1)
	b.FailsSaying(t, code, apitest.RegionA, "Decrypt", params{"CiphertextBlob": apitest.B64(sameID)})

	message, exported := exportRow(t, b, blob, "tags")
	if tagged := tagRow(t, b, message, blob); exported.Code != code || tagged.Code != code {
		t.Errorf("the rows are rejected with %q and %q, want %s", exported.Code, tagged.Code, code)
	}
}

// A key has replicas in regions b and c, and region c is down. A rotation therefore cannot finish, and all regions keep
// encrypting with the old version. Once region c is back, a retry finishes that same rotation instead of adding a third
// version.
func TestRotationWaitsForEveryRegion(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	c := apitest.NewPeer(t, apitest.RegionC, api.Limits{})
	apitest.Link(t, a, c)
	key := a.Replicate(t, a.NewKey(t), b, c)
	p := params{"KeyId": key}
	old := a.NewestVersion(t, key)
	c.Down.Store(true)
	for range 2 {
		a.FailsSaying(t, apitest.ReplicationPending, "cannot reach "+apitest.RegionC, "CreateKeyVersion", p)
	}
	pending := a.OK(t, "DescribeKey", p).Text("KeyMetadata.MultiRegion.PendingKeyVersion")
	wantEncryptsWith(t, key, old, a, b, c)
	apitest.WantTexts(t, a.OK(t, "DescribeKeyReplicas", p), "Replicas.Replica[].Problem", "", "unreachable")

	c.Down.Store(false)
	apitest.WantTexts(t, a.OK(t, "CreateKeyVersion", p), "KeyVersion.KeyVersionId", pending)
	wantEncryptsWith(t, key, pending, a, b, c)
	for _, region := range []*apitest.Peer{a, b, c} {
		apitest.WantTexts(t, region.OK(t, "ListKeyVersions", p), "TotalCount", "2")
	}
}

func TestAsymmetricKeysWorkInBothRegions(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	for spec, algorithm := range map[string]string{
		"RSA_2048": "RSA_PSS_SHA_256", "EC_P256": "ECDSA_SHA_256", "EC_P256K": "ECDSA_SHA_256", "EC_SM2": "SM2DSA",
	} {
		key := a.Replicate(t, a.NewKeyOf(t, spec, apitest.UsageSign), b)
		p := params{"KeyId": key, "KeyVersionId": b.NewestVersion(t, key), "Algorithm": algorithm, "Digest": apitest.Digest}
		apitest.WantTexts(t, b.OK(t, "GetPublicKey", p), "PublicKey", a.OK(t, "GetPublicKey", p).Text("PublicKey"))
		signature := b.OK(t, "AsymmetricSign", p).Text("Value")
		apitest.WantTexts(t, a.OK(t, "AsymmetricVerify", apitest.With(p, "Value", signature)), "Value", "true")
	}
}

// A new key version is pending until every region has confirmed that it has the version. A pending version must not
// sign or encrypt, because some region might be unable to verify or decrypt the result.
func TestPendingAsymmetricVersionOnlyDecryptsAndVerifies(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	c := apitest.NewPeer(t, apitest.RegionC, api.Limits{})
	apitest.Link(t, a, c)
	// Each case has two actions: one that signs or encrypts (produce), and one that verifies or decrypts (consume). The
	// remaining columns are the name of the first action's output field, the name of the second action's output field,
	// and the value expected in the latter.
	for _, tc := range []struct{ usage, algorithm, produce, consume, field, resultField, result string }{
		{apitest.UsageSign, "SM2DSA", "AsymmetricSign", "AsymmetricVerify", "Value", "Value", "true"},
		{apitest.UsageEncrypt, "SM2PKE", "AsymmetricEncrypt", "AsymmetricDecrypt", "CiphertextBlob", "Plaintext",
			apitest.B64("x")},
	} {
		key := a.Replicate(t, a.NewKeyOf(t, "EC_SM2", tc.usage), b, c)
		old := a.NewestVersion(t, key)
		c.Down.Store(true)
		a.Fails(t, apitest.ReplicationPending, "CreateKeyVersion", params{"KeyId": key})
		pending := a.OK(t, "DescribeKey", params{"KeyId": key}).Text("KeyMetadata.MultiRegion.PendingKeyVersion")
		p := params{"KeyId": key, "KeyVersionId": pending, "Algorithm": tc.algorithm}
		p = apitest.With(p, "Digest", apitest.Digest, "Plaintext", apitest.B64("x"))
		for _, region := range []*apitest.Peer{a, b} {
			for _, action := range []string{tc.produce, "GetPublicKey"} {
				region.FailsSaying(t, protocol.CodeRejectedUnsupportedOperation,
					"only decrypts and verifies", action, p)
			}
			versions := region.OK(t, "ListKeyVersions", params{"KeyId": key})
			apitest.WantTexts(t, versions, "KeyVersions.KeyVersion[].KeyVersionId", old)
			apitest.WantTexts(t, versions, "TotalCount", "1")
		}

		// The rotation finishes in region a. Region b goes down just before it would learn that, so the new version
		// stays pending there. Region b can still verify or decrypt data that region a has signed or encrypted with
		// that version. It cannot sign or encrypt with the version itself until it has caught up.
		c.Down.Store(false)
		a.Proposing = func(command *storepb.Command) { b.Down.Store(command.GetSwitchPrimary() != nil) }
		apitest.WantTexts(t, a.OK(t, "CreateKeyVersion", params{"KeyId": key}), "KeyVersion.KeyVersionId", pending)
		a.Proposing = nil
		produced := a.OK(t, tc.produce, p).Text(tc.field)
		apitest.WantTexts(t, b.OK(t, tc.consume, apitest.With(p, tc.field, produced)), tc.resultField, tc.result)
		b.Fails(t, protocol.CodeRejectedUnsupportedOperation, tc.produce, p)

		b.Down.Store(false)
		a.CatchUp(t)
		b.OK(t, tc.produce, p)
	}
}

// When a key with imported material is replicated, the material is copied once. From then on, deleting or importing the
// material affects only the region in which it is done. Each region accepts only the original material.
func TestImportedMaterialIsRegionalOnceReplicated(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	const scheme = "RSAES_OAEP_SHA_256"
	key := a.KeyIn(t, "PendingImport")
	p := params{"KeyId": key, "Region": apitest.RegionB}

	// The key cannot be replicated before it has material. Afterwards the replica gets the material and its expiry.
	apitest.Unchanged(t, []*apitest.Peer{a, b}, func() {
		a.Fails(t, protocol.CodeRejectedPendingImport, "ReplicateKey", p)
	})
	a.OK(t, "ImportKeyMaterial", a.ImportParams(t, key, scheme, apitest.Material, "KeyMaterialExpireUnix", "4102444800"))
	blob := a.Encrypt(t, key, "old")
	a.Replicate(t, key, b)
	wantDecrypts(t, blob, "old", b)
	apitest.WantTexts(t, b.OK(t, "DescribeKey", p), "KeyMetadata.MaterialExpireTime", "2100-01-01T00:00:00Z")

	// Region b deletes its material. That does not affect region a, and replication does not bring the material back.
	b.OK(t, "DeleteKeyMaterial", p)
	a.CatchUp(t)
	a.OK(t, "EnableKey", apitest.Everywhere(key))
	apitest.WantKeyState(t, key, "PendingImport", b)
	apitest.WantKeyState(t, key, "Enabled", a)
	different := b.ImportParams(t, key, scheme, strings.Repeat("x", len(apitest.Material)))
	if r := b.Call(t, "ImportKeyMaterial", different); r.Code == "" {
		t.Fatal("the replica accepts different material")
	}

	// The key is disabled while region b has no material. When region b imports the same material again, the key must
	// stay disabled.
	a.OK(t, "DisableKey", apitest.Everywhere(key))
	b.OK(t, "ImportKeyMaterial", b.ImportParams(t, key, scheme, apitest.Material))
	apitest.WantKeyState(t, key, "Disabled", b)
	a.OK(t, "EnableKey", apitest.Everywhere(key))
	wantDecrypts(t, blob, "old", b)
	wantDecrypts(t, b.Encrypt(t, key, "new"), "new", a)
}
