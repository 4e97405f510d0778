package api

// These tests check that a replicated key's ciphertexts and signatures work in each of its regions.

import (
	"crypto/rsa"
	"crypto/sha256"
	"strings"
	"testing"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
	"meridian/store/storepb"
)

func wantEncryptsWith(t *testing.T, key, version string, regions ...*peer) {
	t.Helper()
	for _, p := range regions {
		wantTexts(t, p.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": b64("x")}), "KeyVersionId", version)
	}
}

func wantDecrypts(t *testing.T, blob, plaintext string, regions ...*peer) {
	t.Helper()
	for _, p := range regions {
		wantTexts(t, p.ok(t, "Decrypt", params{"CiphertextBlob": blob}), "Plaintext", b64(plaintext))
	}
}

// exportParams returns the parameters of an ExportDataKey call that wraps the data key under the test's RSA public key.
func exportParams(t *testing.T, blob string) params {
	return params{
		"CiphertextBlob": blob, "PublicKeyBlob": testPublicKey(t),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048",
	}
}

// exportRow calls ExportDataKeys for one ciphertext. The region is both the source and the destination of the export.
func (p *peer) exportRow(t *testing.T, blob, carries string) (message []byte, result outcome) {
	t.Helper()
	public := unb64(t, p.trustParams(t)["PublicKey"])
	body := append(rows.AppendBytes(nil, public), sealedBody(t, sealed{blob, ""})...)
	rows := p.callRows(t, "ExportDataKeys", body, "Carries", carries)
	message = rows.Message()
	return message, outcomes(t, rows, false)[0]
}

// tagRow calls TagDataKeys for one ciphertext. That action returns a MAC of the data key, not a resource tag.
func (p *peer) tagRow(t *testing.T, message []byte, blob string) outcome {
	t.Helper()
	body := append(rows.AppendMessage(nil, message), sealedBody(t, sealed{blob, ""})...)
	return outcomes(t, p.callRows(t, "TagDataKeys", body), false)[0]
}

func (p *peer) callRows(t *testing.T, action string, body []byte, more ...string) *rows.Reader {
	t.Helper()
	request := params{"From": p.id, "To": p.id, "TransportKeyVersion": "1", rowsParam: string(body)}
	return rows.NewReader([]byte(p.ok(t, action, with(request, more...)).raw))
}

// wantDecryptsInEveryAction requires that each action that takes a ciphertext recovers the plaintext.
func (p *peer) wantDecryptsInEveryAction(t *testing.T, blob, plaintext string) {
	t.Helper()
	wantDecrypts(t, blob, plaintext, p)
	local := p.sharedKey(t, "Aliyun_AES_256", "")
	moved := p.ok(t, "ReEncrypt", params{"CiphertextBlob": blob, "DestinationKeyId": local}).text("CiphertextBlob")
	wantDecrypts(t, moved, plaintext, p)

	target, err := testTarget()
	if err != nil {
		t.Fatal(err)
	}
	exported := unb64(t, p.ok(t, "ExportDataKey", exportParams(t, blob)).text("ExportedDataKey"))
	if got, err := rsa.DecryptOAEP(sha256.New(), nil, target, exported, nil); err != nil || string(got) != plaintext {
		t.Errorf("ExportDataKey in %s: %q, %v; want %q", p.id, got, err, plaintext)
	}

	message, row := p.exportRow(t, blob, "data-keys")
	if row.code != "" {
		t.Fatalf("ExportDataKeys in %s rejects the row with %s; want success", p.id, row.code)
	}
	imported := outcomes(t, p.callRows(t, "ImportDataKeys", importBody(t, message, sealedFor{local, ""})), true)
	wantDecrypts(t, imported[0].blob, plaintext, p)
	message, want := p.exportRow(t, moved, "tags")
	if got := p.tagRow(t, message, blob); got != want || got.code != "" {
		t.Errorf("TagDataKeys in %s: %q, want %q", p.id, got, want)
	}
}

// A key is rotated, replicated to a second region, and rotated again. Each region must decrypt all of the key's
// ciphertexts, whichever version and region produced them. That must work in every action that takes a ciphertext, and
// without contacting the other region.
func TestCiphertextsDecryptInBothRegions(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	for _, spec := range []string{"Aliyun_AES_256", "Aliyun_SM4"} {
		key := a.newKeyOf(t, spec, "")
		blobs := map[string]string{"old": a.encrypt(t, key, "old")}
		a.ok(t, "CreateKeyVersion", params{"KeyId": key})
		wantTexts(t, a.ok(t, "ReplicateKey", params{"KeyId": key, "Region": regionB}), "Versions", "2")
		blobs["from the replica"] = b.encrypt(t, key, "from the replica")
		rotated := a.ok(t, "CreateKeyVersion", params{"KeyId": key}).text("KeyVersion.KeyVersionId")
		wantEncryptsWith(t, key, rotated, a, b)
		blobs["new"] = a.encrypt(t, key, "new")
		blobs["new, from the replica"] = b.encrypt(t, key, "new, from the replica")

		a.takeMessages()
		b.takeMessages()
		for plaintext, blob := range blobs {
			a.wantDecryptsInEveryAction(t, blob, plaintext)
			b.wantDecryptsInEveryAction(t, blob, plaintext)
		}
		if n := len(a.takeMessages()) + len(b.takeMessages()); n != 0 {
			t.Errorf("cryptographic calls sent %d messages to another region, want none", n)
		}
	}
}

// Region b gets a ciphertext of a key that region a has not replicated to it. Every action must reject the ciphertext,
// with an error saying that it belongs to region a.
func TestForeignCiphertextOfAnUnreplicatedKeyIsRejected(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	a.replicate(t, a.newKey(t), b)
	foreign := a.newKey(t)
	blob := a.encrypt(t, foreign, "x")
	local := b.newKey(t)
	const code = protocol.CodeInvalidParameterWrongRegion
	for _, caller := range []*harness{b.harness, b.newUser(t, allow("kms:*", "*"))} {
		for _, action := range []string{"Decrypt", "ReEncrypt", "ExportDataKey"} {
			caller.failsSaying(t, code, regionA, action, with(exportParams(t, blob), "DestinationKeyId", local))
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
	sameID := strings.Replace(string(unb64(t, blob)), string(foreignID[:]), string(localID[:]), 1)
	b.failsSaying(t, code, regionA, "Decrypt", params{"CiphertextBlob": b64(sameID)})

	message, exported := b.exportRow(t, blob, "tags")
	if tagged := b.tagRow(t, message, blob); exported.code != code || tagged.code != code {
		t.Errorf("the rows are rejected with %q and %q, want %s", exported.code, tagged.code, code)
	}
}

// A key has replicas in regions b and c, and region c is down. A rotation therefore cannot finish, and all regions keep
// encrypting with the old version. Once region c is back, a retry finishes that same rotation instead of adding a third
// version.
func TestRotationWaitsForEveryRegion(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	c := newPeer(t, regionC, Limits{})
	link(t, a, c)
	key := a.replicate(t, a.newKey(t), b, c)
	p := params{"KeyId": key}
	old := a.newestVersion(t, key)
	c.down.Store(true)
	for range 2 {
		a.failsSaying(t, replicationPending, "cannot reach "+regionC, "CreateKeyVersion", p)
	}
	pending := a.ok(t, "DescribeKey", p).text("KeyMetadata.MultiRegion.PendingKeyVersion")
	wantEncryptsWith(t, key, old, a, b, c)
	wantTexts(t, a.ok(t, "DescribeKeyReplicas", p), "Replicas.Replica[].Problem", "", "unreachable")

	c.down.Store(false)
	wantTexts(t, a.ok(t, "CreateKeyVersion", p), "KeyVersion.KeyVersionId", pending)
	wantEncryptsWith(t, key, pending, a, b, c)
	for _, region := range []*peer{a, b, c} {
		wantTexts(t, region.ok(t, "ListKeyVersions", p), "TotalCount", "2")
	}
}

func TestAsymmetricKeysWorkInBothRegions(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	for spec, algorithm := range map[string]string{
		"RSA_2048": "RSA_PSS_SHA_256", "EC_P256": "ECDSA_SHA_256", "EC_P256K": "ECDSA_SHA_256", "EC_SM2": "SM2DSA",
	} {
		key := a.replicate(t, a.newKeyOf(t, spec, usageSign), b)
		p := params{"KeyId": key, "KeyVersionId": b.newestVersion(t, key), "Algorithm": algorithm, "Digest": testDigest}
		wantTexts(t, b.ok(t, "GetPublicKey", p), "PublicKey", a.ok(t, "GetPublicKey", p).text("PublicKey"))
		signature := b.ok(t, "AsymmetricSign", p).text("Value")
		wantTexts(t, a.ok(t, "AsymmetricVerify", with(p, "Value", signature)), "Value", "true")
	}
}

// A new key version is pending until every region has confirmed that it has the version. A pending version must not
// sign or encrypt, because some region might be unable to verify or decrypt the result.
func TestPendingAsymmetricVersionOnlyDecryptsAndVerifies(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	c := newPeer(t, regionC, Limits{})
	link(t, a, c)
	// Each case has two actions: one that signs or encrypts (produce), and one that verifies or decrypts (consume). The
	// remaining columns are the name of the first action's output field, the name of the second action's output field,
	// and the value expected in the latter.
	for _, tc := range []struct{ usage, algorithm, produce, consume, field, resultField, result string }{
		{usageSign, "SM2DSA", "AsymmetricSign", "AsymmetricVerify", "Value", "Value", "true"},
		{usageEncrypt, "SM2PKE", "AsymmetricEncrypt", "AsymmetricDecrypt", "CiphertextBlob", "Plaintext", b64("x")},
	} {
		key := a.replicate(t, a.newKeyOf(t, "EC_SM2", tc.usage), b, c)
		old := a.newestVersion(t, key)
		c.down.Store(true)
		a.fails(t, replicationPending, "CreateKeyVersion", params{"KeyId": key})
		pending := a.ok(t, "DescribeKey", params{"KeyId": key}).text("KeyMetadata.MultiRegion.PendingKeyVersion")
		p := params{"KeyId": key, "KeyVersionId": pending, "Algorithm": tc.algorithm}
		p = with(p, "Digest", testDigest, "Plaintext", b64("x"))
		for _, region := range []*peer{a, b} {
			for _, action := range []string{tc.produce, "GetPublicKey"} {
				region.failsSaying(t, protocol.CodeRejectedUnsupportedOperation,
					"only decrypts and verifies", action, p)
			}
			versions := region.ok(t, "ListKeyVersions", params{"KeyId": key})
			wantTexts(t, versions, "KeyVersions.KeyVersion[].KeyVersionId", old)
			wantTexts(t, versions, "TotalCount", "1")
		}

		// The rotation finishes in region a. Region b goes down just before it would learn that, so the new version
		// stays pending there. Region b can still verify or decrypt data that region a has signed or encrypted with
		// that version. It cannot sign or encrypt with the version itself until it has caught up.
		c.down.Store(false)
		a.proposing = func(command *storepb.Command) { b.down.Store(command.GetSwitchPrimary() != nil) }
		wantTexts(t, a.ok(t, "CreateKeyVersion", params{"KeyId": key}), "KeyVersion.KeyVersionId", pending)
		a.proposing = nil
		produced := a.ok(t, tc.produce, p).text(tc.field)
		wantTexts(t, b.ok(t, tc.consume, with(p, tc.field, produced)), tc.resultField, tc.result)
		b.fails(t, protocol.CodeRejectedUnsupportedOperation, tc.produce, p)

		b.down.Store(false)
		a.catchUp(t)
		b.ok(t, tc.produce, p)
	}
}

// When a key with imported material is replicated, the material is copied once. From then on, deleting or importing the
// material affects only the region in which it is done. Each region accepts only the original material.
func TestImportedMaterialIsRegionalOnceReplicated(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	const scheme = "RSAES_OAEP_SHA_256"
	key := a.keyIn(t, "PendingImport")
	p := params{"KeyId": key, "Region": regionB}

	// The key cannot be replicated before it has material. Afterwards the replica gets the material and its expiry.
	unchanged(t, []*peer{a, b}, func() { a.fails(t, protocol.CodeRejectedPendingImport, "ReplicateKey", p) })
	a.ok(t, "ImportKeyMaterial", a.importParams(t, key, scheme, testMaterial, "KeyMaterialExpireUnix", "4102444800"))
	blob := a.encrypt(t, key, "old")
	a.replicate(t, key, b)
	wantDecrypts(t, blob, "old", b)
	wantTexts(t, b.ok(t, "DescribeKey", p), "KeyMetadata.MaterialExpireTime", "2100-01-01T00:00:00Z")

	// Region b deletes its material. That does not affect region a, and replication does not bring the material back.
	b.ok(t, "DeleteKeyMaterial", p)
	a.catchUp(t)
	a.ok(t, "EnableKey", everywhere(key))
	wantKeyState(t, key, "PendingImport", b)
	wantKeyState(t, key, "Enabled", a)
	different := b.importParams(t, key, scheme, strings.Repeat("x", len(testMaterial)))
	if r := b.call(t, "ImportKeyMaterial", different); r.code == "" {
		t.Fatal("the replica accepts different material")
	}

	// The key is disabled while region b has no material. When region b imports the same material again, the key must
	// stay disabled.
	a.ok(t, "DisableKey", everywhere(key))
	b.ok(t, "ImportKeyMaterial", b.importParams(t, key, scheme, testMaterial))
	wantKeyState(t, key, "Disabled", b)
	a.ok(t, "EnableKey", everywhere(key))
	wantDecrypts(t, blob, "old", b)
	wantDecrypts(t, b.encrypt(t, key, "new"), "new", a)
}
