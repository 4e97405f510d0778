package api

import (
	"crypto/rsa"
	"crypto/sha256"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
	"meridian/cluster/audit/auditlog"
	"meridian/cluster/audit/auditsearch"
	"meridian/cluster/replicate"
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

// exportParams returns the parameters of ExportDataKey to testTarget.
func exportParams(t *testing.T, blob string) params {
	return params{
		"CiphertextBlob": blob, "PublicKeyBlob": testPublicKey(t),
		"WrappingAlgorithm": "RSAES_OAEP_SHA_256", "WrappingKeySpec": "RSA_2048",
	}
}

// exportRow calls ExportDataKeys for one blob, with the region itself as the destination.
func (p *peer) exportRow(t *testing.T, blob, carries string) (message []byte, result outcome) {
	t.Helper()
	public := unb64(t, p.trustParams(t)["PublicKey"])
	body := append(batch.AppendBytes(nil, public), sealedBody(t, sealed{blob, ""})...)
	rows := p.callRows(t, "ExportDataKeys", body, "Carries", carries)
	message = rows.Message()
	return message, outcomes(t, rows, false)[0]
}

// tagRow calls TagDataKeys for one blob.
func (p *peer) tagRow(t *testing.T, message []byte, blob string) outcome {
	t.Helper()
	body := append(batch.AppendMessage(nil, message), sealedBody(t, sealed{blob, ""})...)
	return outcomes(t, p.callRows(t, "TagDataKeys", body), false)[0]
}

func (p *peer) callRows(t *testing.T, action string, body []byte, more ...string) *batch.Reader {
	t.Helper()
	request := params{"From": p.id, "To": p.id, "TransportKeyVersion": "1", rowsParam: string(body)}
	return batch.NewReader([]byte(p.ok(t, action, with(request, more...)).raw))
}

// wantOpensInEveryAction checks each action that decrypts a blob.
func (p *peer) wantOpensInEveryAction(t *testing.T, blob, plaintext string) {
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

func TestCiphertextsOpenInBothRegions(t *testing.T) {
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
			a.wantOpensInEveryAction(t, blob, plaintext)
			b.wantOpensInEveryAction(t, blob, plaintext)
		}
		if n := len(a.takeMessages()) + len(b.takeMessages()); n != 0 {
			t.Errorf("cryptographic calls sent %d messages to another region", n)
		}
	}
}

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
	// A region can have a key with the same id, for example after a restore from before the key was replicated.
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

func TestPendingAsymmetricVersionOnlyDecryptsAndVerifies(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	c := newPeer(t, regionC, Limits{})
	link(t, a, c)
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

		// The replica misses the switch, so it holds a pending version that the primary region already uses.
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

func TestImportedMaterialIsRegionalOnceReplicated(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	const scheme = "RSAES_OAEP_SHA_256"
	key := a.keyIn(t, "PendingImport")
	p := params{"KeyId": key, "Region": regionB}
	unchanged(t, []*peer{a, b}, func() { a.fails(t, protocol.CodeRejectedPendingImport, "ReplicateKey", p) })
	a.ok(t, "ImportKeyMaterial", a.importParams(t, key, scheme, testMaterial, "KeyMaterialExpireUnix", "4102444800"))
	blob := a.encrypt(t, key, "old")
	a.replicate(t, key, b)
	wantDecrypts(t, blob, "old", b)
	wantTexts(t, b.ok(t, "DescribeKey", p), "KeyMetadata.MaterialExpireTime", "2100-01-01T00:00:00Z")

	b.ok(t, "DeleteKeyMaterial", p)
	a.catchUp(t)
	a.ok(t, "EnableKey", everywhere(key))
	wantKeyState(t, key, "PendingImport", b)
	wantKeyState(t, key, "Enabled", a)
	different := b.importParams(t, key, scheme, strings.Repeat("x", len(testMaterial)))
	if r := b.call(t, "ImportKeyMaterial", different); r.code == "" {
		t.Fatal("the replica accepts different material")
	}

	a.ok(t, "DisableKey", everywhere(key))
	b.ok(t, "ImportKeyMaterial", b.importParams(t, key, scheme, testMaterial))
	wantKeyState(t, key, "Disabled", b)
	a.ok(t, "EnableKey", everywhere(key))
	wantDecrypts(t, blob, "old", b)
	wantDecrypts(t, b.encrypt(t, key, "new"), "new", a)
}

func TestOrdersReachEveryRegion(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	blob := a.encrypt(t, key, "x")
	states := []string{"Disabled", "Enabled", "PendingDeletion", "Enabled"}
	for i, action := range orderActions {
		r := a.ok(t, action, everywhere(key))
		wantTexts(t, r, "Regions.Region[].RegionId", regionA, regionB)
		wantTexts(t, r, "Regions.Region[].Result", "done", "done")
		wantTexts(t, r, "Regions.Region[].KeyState", states[i], states[i])
		for _, region := range []*peer{a, b} {
			for _, state := range states {
				listed := region.ok(t, "ListKeys", params{"Filters": `[{"Key":"KeyState","Values":["` + state + `"]}]`})
				if slices.Contains(listed.list("Keys", "Key", "KeyId"), key) != (state == states[i]) {
					t.Errorf("after %s, the %s keys of %s are %s", action, state, region.id, listed.raw)
				}
			}
			r := region.call(t, "Decrypt", params{"CiphertextBlob": blob})
			if (r.code == "") != (states[i] == "Enabled") {
				t.Errorf("after %s, Decrypt in %s: %s", action, region.id, r.raw)
			}
		}
	}

	b.down.Store(true)
	wantTexts(t, a.ok(t, "DisableKey", everywhere(key)), "Regions.Region[].Result", "done", "unknown")
	b.down.Store(false)
	wantKeyState(t, key, "Enabled", b)
	a.catchUp(t)
	b.failsSaying(t, rejectedReplication, "disabled or deleted everywhere", "EnableKey", params{"KeyId": key})

	b.ok(t, "SetDeletionProtection", params{"KeyId": key, "EnableDeletionProtection": "true"})
	r := a.ok(t, "ScheduleKeyDeletion", everywhere(key))
	wantTexts(t, r, "Regions.Region[].Result", "done", "refused")
	wantTexts(t, r, "Regions.Region[].KeyState", "PendingDeletion", "Disabled")
}

func TestReplicaWithAFullDiskIsNotUnreachable(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	hasSpaceToRevoke := false
	b.checkSpace = func(c *storepb.Command) (bool, error) {
		if hasSpaceToRevoke && len(c.GetSyncReplicas().GetVersions()) == 0 {
			return true, nil
		}
		return true, &cluster.DiskFullError{Leader: "n1", Node: "n1"}
	}
	const reason = regionB + " has not confirmed all changes of the key: "
	a.failsSaying(t, replicationPending, reason, "CreateKeyVersion", params{"KeyId": key})
	r := a.ok(t, "DisableKey", everywhere(key))
	wantTexts(t, r, "Regions.Region[].Result", "done", "unknown")
	if got := r.list("Regions", "Region", "Reason")[1]; !strings.HasPrefix(got, reason) || !strings.Contains(got, "disk") {
		t.Errorf("the reason is %q, want %q and the full disk", got, reason)
	}

	hasSpaceToRevoke = true
	wantTexts(t, a.ok(t, "DisableKey", everywhere(key)), "Regions.Region[].Result", "done", "done")
	wantKeyState(t, key, "Disabled", b)
}

func TestRemovedRegionGetsNoNewVersion(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	old := a.encrypt(t, key, "old")
	mistyped := params{"KeyId": key, "Region": regionB + "x"}
	a.failsSaying(t, rejectedReplication, "neither a region of the key", "RemoveKeyReplica", mistyped)
	for range 2 {
		wantTexts(t, a.ok(t, "RemoveKeyReplica", params{"KeyId": key, "Region": regionB}), "Told", "true")
	}
	a.ok(t, "CreateKeyVersion", params{"KeyId": key})
	a.catchUp(t)
	wantTexts(t, b.ok(t, "ListKeyVersions", params{"KeyId": key}), "TotalCount", "1")
	wantDecrypts(t, old, "old", a, b)
	wantDecrypts(t, b.encrypt(t, key, "x"), "x", a)
}

func TestPromotionNeedsEveryRegionThatIsNotLost(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	promoteB := params{"KeyId": key, "Region": regionB}
	a.down.Store(true)
	unchanged(t, []*peer{a, b}, func() {
		b.failsSaying(t, rejectedReplication, "pass --lost "+regionA, "UpdatePrimaryRegion", promoteB)
		b.fails(t, protocol.CodeDryRunOperationError, "UpdatePrimaryRegion",
			with(promoteB, "Lost", regionA, "DryRun", "true"))
		a.fails(t, protocol.CodeInvalidParameter, "UpdatePrimaryRegion", with(promoteB, "Lost", regionA))
	})
	b.ok(t, "UpdatePrimaryRegion", with(promoteB, "Lost", regionA))
	b.ok(t, "CreateKeyVersion", params{"KeyId": key})
	blob := b.encrypt(t, key, "x")

	a.down.Store(false)
	wantNoReplica(t, b, a, key, "--take-over")
	a.ok(t, "UpdatePrimaryRegion", promoteB)
	b.replicate(t, key, a)
	wantDecrypts(t, blob, "x", a)
}

func TestUserWithThePermissionManagesReplicas(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	blob := a.encrypt(t, key, "x")
	userIn := func(p *peer) *harness {
		permissions := protocol.PermissionReplicateKey + " kms:" + strings.Join(orderActions, " kms:")
		return p.newUser(t, allow(permissions, "acs:kms:"+p.id+":"+testAccount+":key/"+key))
	}
	inA := userIn(a)
	inB := userIn(b)
	giveOrders := func(user *harness) {
		t.Helper()
		for i, state := range []string{"Disabled", "Enabled", "PendingDeletion", "Enabled"} {
			wantTexts(t, user.ok(t, orderActions[i], everywhere(key)), "Regions.Region[].Result", "done", "done")
			wantKeyState(t, key, state, a, b)
		}
	}

	regionOfB := params{"KeyId": key, "Region": regionB}
	inA.ok(t, "ReplicateKey", regionOfB)
	wantDecrypts(t, blob, "x", b)
	giveOrders(inA)

	inA.ok(t, "UpdatePrimaryRegion", regionOfB)
	inB.ok(t, "UpdatePrimaryRegion", regionOfB)
	giveOrders(inB)

	wantTexts(t, inB.ok(t, "RemoveKeyReplica", params{"KeyId": key, "Region": regionA}), "Told", "true")
	described := b.ok(t, "DescribeKey", params{"KeyId": key})
	wantTexts(t, described, "KeyMetadata.MultiRegion.Regions.RegionId[]", regionB)
}

func TestReplicaOfAKeyWithAPolicyStartsDisabled(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	a.setKeyPolicy(t, key, deny("kms:Decrypt", "*", whom("user/"+a.newUser(t).user)))
	wantTexts(t, a.ok(t, "ReplicateKey", params{"KeyId": key, "Region": regionB}), "KeyState", "Disabled")
	wantTexts(t, a.ok(t, "EnableKey", everywhere(key)), "Regions.Region[].KeyState", "Enabled", "Disabled")
	b.ok(t, "EnableKey", params{"KeyId": key})
	wantDecrypts(t, a.encrypt(t, key, "x"), "x", b)
}

func TestTrustingAgainKeepsTheLink(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	unchanged(t, []*peer{a, b}, func() { trustPeer(t, a, b) })
	wantTexts(t, a.ok(t, "ListTrustedRegions", nil), "Regions.Region[].Linked", "true")
	key := a.replicate(t, a.newKey(t), b)

	b.ok(t, "RotateTransportKey", nil)
	unchanged(t, []*peer{a}, func() {
		for _, dryRun := range []string{"true", "false"} {
			a.failsSaying(t, rejectedReplication, "--replicas", "TrustRegion", with(b.trustParams(t), "DryRun", dryRun))
		}
	})
	a.ok(t, "CreateKeyVersion", params{"KeyId": key}) // the link still uses the older transport key

	a.ok(t, "UntrustRegion", params{"Region": regionB})
	trustPeer(t, a, b)
	wantTexts(t, a.ok(t, "ListTrustedRegions", nil), "Regions.Region[].Linked", "false")
	a.failsSaying(t, replicationPending, adviceToLink, "CreateKeyVersion", params{"KeyId": key})
	link(t, a, b)
	a.ok(t, "CreateKeyVersion", params{"KeyId": key})
	wantDecrypts(t, a.encrypt(t, key, "x"), "x", b)
}

func TestListReplicatedKeysPagesAndHidesKeys(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	a.newKey(t)
	var keys []string
	for range replicate.MaxKeysPerRequest + 1 {
		keys = append(keys, a.replicate(t, a.newKey(t), b))
	}
	first := a.ok(t, "ListReplicatedKeys", nil)
	wantTexts(t, first, "Keys.Key[].KeyId", keys[:replicate.MaxKeysPerRequest]...)
	last := a.ok(t, "ListReplicatedKeys", params{"Marker": first.text("Marker"), "Live": "true"})
	wantTexts(t, last, "Keys.Key[].KeyId", keys[replicate.MaxKeysPerRequest])
	wantTexts(t, last, "Keys.Key[].Replicas.Replica[].KeyState", "Enabled")
	wantTexts(t, last, "Marker", "")
	a.fails(t, protocol.CodeInvalidParameter, "ListReplicatedKeys", params{"Marker": "1/x"})

	u := a.newUser(t, allow("kms:ListKeys", "*"), allow("kms:DescribeKey", kmsARN+"key/"+keys[3]))
	wantTexts(t, u.ok(t, "ListReplicatedKeys", nil), "Keys.Key[].KeyId", keys[3])
}

// The fixtures of TestShape have no replicas, so they lack these fields.
func TestShapeOfMultiRegionFields(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	for _, doc := range readDocuments(t).Actions {
		if doc.Name == "DescribeKey" || slices.Contains(orderActions, doc.Name) {
			checkShape(t, doc, a.ok(t, doc.Name, everywhere(key)), false)
		}
	}
}

// changesOf returns the finished changes that a search of the audit log finds for a key.
func (p *peer) changesOf(t *testing.T, key, action string) (records []auditRecord) {
	t.Helper()
	search := params{"KeyId": key, "ActionName": action, "File": string(auditlog.Changes)}
	search["Since"] = p.clock.now().Add(-time.Hour).Format(time.RFC3339)
	for _, request := range p.searches(t, search) {
		record := p.lastAuditRecord(t, reply{header: http.Header{"X-Acs-Request-Id": {request}}})
		if record.Outcome != auditsearch.OutcomeOK {
			t.Errorf("a change has failed: %s; want record.Outcome = auditsearch.OutcomeOK", record.Raw)
		}
		records = append(records, record)
	}
	return records
}

func TestBothRegionsAuditTransfers(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	versions := []string{a.newestVersion(t, key)}
	rotate := func() {
		versions = append(versions, a.ok(t, "CreateKeyVersion", params{"KeyId": key}).text("KeyVersion.KeyVersionId"))
	}
	rotate()
	a.replicate(t, key, b)
	rotate()
	a.ok(t, "DisableKey", everywhere(key))

	sent := a.changesOf(t, key, protocol.EventSendKeyMaterial)
	received := b.changesOf(t, key, "SyncKeys")
	names := func(param, region, version string) func(auditRecord) bool {
		return func(r auditRecord) bool { return r.Params[param] == region && strings.Contains(r.Raw, version) }
	}
	for _, version := range versions {
		if !slices.ContainsFunc(sent, names("To", regionB, version)) {
			t.Errorf("the sender has no record of version %s: %+v", version, sent)
		}
		if !slices.ContainsFunc(received, names("From", regionA, version)) {
			t.Errorf("the receiver has no record of version %s: %+v", version, received)
		}
	}
	if added := a.changesOf(t, key, "ReplicateKey"); len(added) != 1 || added[0].Params["Region"] != regionB {
		t.Errorf(`ReplicateKey is recorded as %+v; want len(added) = 1 and added[0].Params["Region"] = %v`,
			added, regionB)
	}
	if ordered := a.changesOf(t, key, "DisableKey"); len(ordered) != 1 || ordered[0].Params["Scope"] != "all" {
		t.Errorf(`DisableKey is recorded as %+v; want len(ordered) = 1 and ordered[0].Params["Scope"] = "all"`, ordered)
	}
	isOrder := func(r auditRecord) bool {
		return strings.Contains(r.Params["Orders"], key+":DisableKey") && strings.Contains(r.Who, regionA)
	}
	if !slices.ContainsFunc(received, isOrder) {
		t.Errorf("the receiver has no record of the global change: %+v", received)
	}
}

func TestIdleComparisonIsNoChange(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	a.ok(t, "DisableKey", everywhere(key))
	for _, pair := range [][2]*peer{{a, b}, {b, a}} {
		sender, receiver := pair[0], pair[1]
		changes := params{"File": string(auditlog.Changes), "ActionName": "SyncKeys", "Since": "2026-01-01T00:00:00Z"}
		records := len(receiver.searches(t, changes))
		index := receiver.Applied()
		receiver.takeMessages()
		sender.catchUp(t)
		sender.ok(t, "DescribeKeyReplicas", params{"KeyId": key})
		if n := len(receiver.takeMessages()); n < 2 {
			t.Fatalf("%s got %d messages, want two comparisons", receiver.id, n)
		}
		if got := len(receiver.searches(t, changes)); got != records || receiver.Applied() != index {
			t.Errorf("%s has %d new changes in its audit log, and %d new commands",
				receiver.id, got-records, receiver.Applied()-index)
		}
	}
}
