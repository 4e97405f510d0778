package api

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// A new version becomes the primary one, older ciphertexts still decrypt, and versions are listed newest first.
func TestCreateKeyVersion(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, spec := range []string{"Aliyun_AES_256", "Aliyun_SM4"} {
		key := h.newKeyOf(t, spec, "")
		h.ok(t, "CreateAlias", params{"AliasName": freshAlias(), "KeyId": key})
		versions := []string{h.newestVersion(t, key)}
		blobs := []string{h.encrypt(t, key, "v1")}
		for range 3 {
			h.clock.advance(time.Second)
			r := h.ok(t, "CreateKeyVersion", params{"KeyId": key})
			version := r.text("KeyVersion.KeyVersionId")
			created := r.text("KeyVersion.CreationDate")
			metadata := h.ok(t, "DescribeKey", params{"KeyId": key})
			wantTexts(t, metadata, "KeyMetadata.PrimaryKeyVersion", version)
			wantTexts(t, metadata, "KeyMetadata.LastRotationDate", created)
			described := h.ok(t, "DescribeKeyVersion", params{"KeyId": key, "KeyVersionId": version})
			wantTexts(t, described, "KeyVersion.CreationDate", created)
			versions = append(versions, version)
			blobs = append(blobs, h.encrypt(t, key, "later"))
		}
		for i, blob := range blobs {
			wantTexts(t, h.ok(t, "Decrypt", params{"CiphertextBlob": blob}), "KeyVersionId", versions[i])
		}
		slices.Reverse(versions)
		var listed []string
		for page := range 3 {
			r := h.ok(t, "ListKeyVersions", params{"KeyId": key, "PageNumber": decimal(int64(page + 1)), "PageSize": "3"})
			wantTexts(t, r, "TotalCount", "4")
			listed = append(listed, r.list("KeyVersions", "KeyVersion", "KeyVersionId")...)
		}
		if !slices.Equal(listed, versions) {
			t.Errorf("listed %v, want %v", listed, versions)
		}
	}
}

func TestLimitsOfVersions(t *testing.T) {
	const exceeded = protocol.CodeRejectedLimitExceeded

	t.Run("per key", func(t *testing.T) {
		h := newHarness(t, Limits{})
		key := params{"KeyId": h.newKey(t)}
		for range maxVersions - 1 {
			h.ok(t, "CreateKeyVersion", key)
		}
		h.failsBeforeWriting(t, exceeded, "The limit of 50 versions has been reached.", "CreateKeyVersion", key)
	})

	t.Run("per region", func(t *testing.T) {
		h := newHarness(t, Limits{KeyVersions: 2})
		key := params{"KeyId": h.newKey(t)}
		h.ok(t, "CreateKeyVersion", key)
		h.fails(t, exceeded, "CreateKeyVersion", key)
		// A key's first version counts too, so CreateKey fails. A key with imported material is exempt from the limit,
		// because existing ciphertexts may need that material.
		h.failsSaying(t, exceeded, "2 versions of the region", "CreateKey", nil)
		h.importedKey(t)
	})

	t.Run("minimum interval", func(t *testing.T) {
		h := newHarness(t, Limits{VersionInterval: protocol.DefaultVersionInterval})
		key := params{"KeyId": h.newKey(t)}
		h.clock.advance(protocol.DefaultVersionInterval - time.Millisecond)
		h.failsSaying(t, protocol.CodeRejectedUnsupportedOperation, "168h", "CreateKeyVersion", key)
		h.clock.advance(time.Millisecond)
		h.ok(t, "CreateKeyVersion", key)
		h.fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", key)
	})
}

func TestOnlyRootForcesRotationWithinTheInterval(t *testing.T) {
	h := newHarness(t, Limits{VersionInterval: protocol.DefaultVersionInterval})
	forced := params{"KeyId": h.newKey(t), "Force": "true"}
	h.newUser(t, allow("*", "*")).fails(t, forbidden, "CreateKeyVersion", forced)
	h.fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", with(forced, "Force", "false"))
	for range 2 {
		version := h.ok(t, "CreateKeyVersion", forced).text("KeyVersion.KeyVersionId")
		wantTexts(t, h.ok(t, "Encrypt", sealing(forced["KeyId"])), "KeyVersionId", version)
	}
}

func TestImportedKeysAreNotRotated(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.importedKey(t)
	h.failsSaying(t, protocol.CodeUnsupportedOrigin, "EXTERNAL", "CreateKeyVersion", params{"KeyId": key})
	h.failsSaying(t, protocol.CodeUnsupportedOrigin, "EXTERNAL", "UpdateRotationPolicy",
		params{"KeyId": key, "EnableAutomaticRotation": "true", "RotationInterval": "7d"})
}

// Before a node stores a new key version, it checks that the version can decrypt its own ciphertext. If that check
// fails, CreateKeyVersion and CreateKey fail, and the existing key is unchanged.
func TestVersionThatFailsItsSelfCheckIsNotStored(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	primary := h.key(t, key).PrimaryVersion
	h.checkErr = errors.New("the version does not decrypt its own ciphertext")
	h.fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key})
	h.fails(t, protocol.CodeInternalFailure, "CreateKey", nil)
	if got := h.key(t, key); got.Versions != 1 || got.PrimaryVersion != primary {
		t.Errorf("the key is %+v, want only its first version %v", got, primary)
	}
}

// A rotation adds a version, and then makes it primary. If a node crashes between the two steps, the leader finishes
// the rotation. Until then, another rotation of that key is throttled.
func TestRotationWaitsForAnUnfinishedOne(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	primary := h.key(t, key).PrimaryVersion
	unfinished := h.addVersion(t, key)
	h.failsSaying(t, protocol.CodeRejectedThrottling, key, "CreateKeyVersion", params{"KeyId": key})
	if got := h.key(t, key); got.PrimaryVersion != primary || got.Versions != 2 {
		t.Errorf("the key is %+v, want two versions and the primary version %v", got, primary)
	}

	id, _ := crypto.ParseKeyID(key)
	finish := &storepb.SwitchPrimary{KeyId: id[:], VersionId: unfinished[:]}
	h.mustPropose(t, &storepb.Command{Body: &storepb.Command_SwitchPrimary{SwitchPrimary: finish}})
	h.ok(t, "CreateKeyVersion", params{"KeyId": key})
	if got := h.key(t, key); got.Versions != 3 || !got.NextVersion.IsZero() {
		t.Errorf("the key is %+v, want three versions and no pending one", got)
	}
}

// A node tests a new key version twice by encrypting and decrypting with it: before storing it, and afterwards. If the
// second test fails, the version stays pending and does not become the primary one.
func TestStoredVersionIsChecked(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	primary := h.key(t, key).PrimaryVersion
	h.checkStored = errors.New("the version does not decrypt its own ciphertext")
	h.fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key})
	if got := h.key(t, key); got.PrimaryVersion != primary || got.NextVersion.IsZero() {
		t.Errorf("the key is %+v, want a pending version and the primary version %v", got, primary)
	}
}

// A rotation makes two writes: it stores a version, and then makes it primary. If the second write fails, the error
// must say that the outcome is unknown, and not that nothing was done.
func TestInterruptedRotationReportsAnUnknownOutcome(t *testing.T) {
	for _, err := range []error{node.ErrUnavailable, node.ErrThrottled, node.ErrStopped} {
		h := newHarness(t, Limits{})
		key := h.newKey(t)
		h.errAfter = err
		h.failsSaying(t, protocol.CodeInternalFailure, "unknown", "CreateKeyVersion", params{"KeyId": key})
		h.proposeErr = nil
		if got := h.key(t, key).Versions; got != 2 {
			t.Errorf("after %v, the key has %d versions, want 2", err, got)
		}
	}
}

// Generating an RSA key pair is expensive, so a request that exceeds a limit must be rejected before the pair is
// generated. The limits are the minimum time between versions, the number of keys, and the number of versions.
func TestRejectedRequestGeneratesNoKeyPair(t *testing.T) {
	h := newHarness(t, Limits{VersionInterval: protocol.DefaultVersionInterval})
	key := h.newKeyOf(t, "RSA_2048", "ENCRYPT/DECRYPT")
	h.makesNoPair(t)
	h.fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", params{"KeyId": key})
	for limit, limits := range map[string]Limits{"keys": {Keys: 1}, "versions of the region": {KeyVersions: 1}} {
		h := newHarness(t, limits)
		key := h.newKeyOf(t, "RSA_2048", "ENCRYPT/DECRYPT")
		h.makesNoPair(t)
		h.failsSaying(t, protocol.CodeRejectedLimitExceeded, limit, "CreateKey", params{"KeySpec": "RSA_2048"})
		if limit != "keys" {
			h.fails(t, protocol.CodeRejectedLimitExceeded, "CreateKeyVersion", params{"KeyId": key})
		}
	}
}

// addVersion does the first step of a rotation: it adds a version, but does not make it primary.
func (h *harness) addVersion(tb testing.TB, key string) crypto.VersionID {
	tb.Helper()
	k := h.key(tb, key)
	version := crypto.NewVersionID()
	wrapped, err := h.Wrap(h.binding(k.ID, version), crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
	if err != nil {
		tb.Fatal(err)
	}
	add := &storepb.AddKeyVersion{
		KeyId:           k.ID[:],
		VersionId:       version[:],
		Wrapped:         wrapped,
		Algorithm:       uint32(crypto.AlgorithmXAES256GCM),
		ExpectedPrimary: k.PrimaryVersion[:],
	}
	h.mustPropose(tb, &storepb.Command{Body: &storepb.Command_AddKeyVersion{AddKeyVersion: add}})
	return version
}

func TestVersionOfAnUnfinishedRotationIsListedButDoesNotEncrypt(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	primary := h.key(t, key).PrimaryVersion.String()
	next := h.addVersion(t, key)
	wantTexts(t, h.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="}), "KeyVersionId", primary)
	wantTexts(t, h.ok(t, "ListKeyVersions", params{"KeyId": key}), "TotalCount", "2")
	wantTexts(t, h.ok(t, "DescribeKey", params{"KeyId": key}), "KeyMetadata.PrimaryKeyVersion", primary)
	h.ok(t, "DescribeKeyVersion", params{"KeyId": key, "KeyVersionId": next.String()})
}

func TestRotationPolicy(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	set := func(p ...string) reply {
		h.ok(t, "UpdateRotationPolicy", with(params{"KeyId": key}, p...))
		return h.ok(t, "DescribeKey", params{"KeyId": key})
	}
	r := set("EnableAutomaticRotation", "true", "RotationInterval", "365d")
	wantTexts(t, r, "KeyMetadata.AutomaticRotation", "Enabled")
	wantTexts(t, r, "KeyMetadata.RotationInterval", "31536000s")
	wantTexts(t, r, "KeyMetadata.NextRotationDate", "2027-11-24T08:00:00Z")

	r = set("EnableAutomaticRotation", "false", "RotationInterval", "7d")
	wantTexts(t, r, "KeyMetadata.AutomaticRotation", "Disabled")
	if strings.Contains(r.raw, "NextRotationDate") {
		t.Errorf("without automatic rotation, got %s; want no NextRotationDate", r.raw)
	}

	set("EnableAutomaticRotation", "true", "RotationInterval", "7d")
	h.ok(t, "DisableKey", params{"KeyId": key})
	wantTexts(t, h.ok(t, "DescribeKey", params{"KeyId": key}), "KeyMetadata.AutomaticRotation", "Suspended")
}

func TestDeletionProtection(t *testing.T) {
	h := newHarness(t, Limits{})
	arn := func(id string) string { return kmsARN + "key/" + id }

	t.Run("prevents a deletion until it is turned off", func(t *testing.T) {
		key := h.newKey(t)
		deletion := params{"KeyId": key, "PendingWindowInDays": "7"}
		protection := params{"ProtectedResourceArn": arn(key), "DeletionProtectionDescription": "keep"}
		h.ok(t, "SetDeletionProtection", with(protection, "EnableDeletionProtection", "true"))
		r := h.ok(t, "DescribeKey", params{"KeyId": key})
		wantTexts(t, r, "KeyMetadata.DeletionProtection", "Enabled")
		wantTexts(t, r, "KeyMetadata.DeletionProtectionDescription", "keep")
		h.fails(t, protocol.CodeRejectedDeletionProtection, "ScheduleKeyDeletion", deletion)

		h.ok(t, "SetDeletionProtection", with(protection, "KeyId", key, "EnableDeletionProtection", "false"))
		r = h.ok(t, "DescribeKey", params{"KeyId": key})
		if strings.Contains(r.raw, "keep") {
			t.Errorf("without protection, got %s; want no description of it", r.raw)
		}
		h.ok(t, "ScheduleKeyDeletion", deletion)
	})

	t.Run("needs exactly one key of this region", func(t *testing.T) {
		key := h.newKey(t)
		const arnParam = "ProtectedResourceArn"
		inOtherRegion := "acs:kms:cn-shanghai:" + testAccount + ":key/" + key
		for _, c := range []struct {
			p        params
			code     string
			mentions string
		}{
			{params{"KeyId": key, arnParam: arn(h.newKey(t))}, protocol.CodeInvalidParameter, "KeyId"},
			{params{"KeyId": inOtherRegion, arnParam: arn(key)}, protocol.CodeInvalidParameter, "names a different key"},
			{params{arnParam: key}, protocol.CodeInvalidParameter, arnParam},
			{params{}, protocol.CodeMissingParameter, "ProtectedResourceArn or KeyId"},
			{params{arnParam: inOtherRegion}, protocol.CodeInvalidParameterWrongRegion, arnParam},
			{params{arnParam: kmsARN + "alias/x"}, protocol.CodeUnsupportedAlias, ""},
		} {
			h.failsSaying(t, c.code, c.mentions, "SetDeletionProtection", with(c.p, "EnableDeletionProtection", "true"))
		}
	})
}
