package actions_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/store/storepb"
)

// A new version becomes the primary one, older ciphertexts still decrypt, and versions are listed newest first.
func TestCreateKeyVersion(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for _, spec := range []string{"Aliyun_AES_256", "Aliyun_SM4"} {
		key := h.NewKeyOf(t, spec, "")
		h.OK(t, "CreateAlias", params{"AliasName": apitest.FreshAlias(), "KeyId": key})
		versions := []string{h.NewestVersion(t, key)}
		blobs := []string{h.Encrypt(t, key, "v1")}
		for range 3 {
			h.Clock.Advance(time.Second)
			r := h.OK(t, "CreateKeyVersion", params{"KeyId": key})
			version := r.Text("KeyVersion.KeyVersionId")
			created := r.Text("KeyVersion.CreationDate")
			metadata := h.OK(t, "DescribeKey", params{"KeyId": key})
			apitest.WantTexts(t, metadata, "KeyMetadata.PrimaryKeyVersion", version)
			apitest.WantTexts(t, metadata, "KeyMetadata.LastRotationDate", created)
			described := h.OK(t, "DescribeKeyVersion", params{"KeyId": key, "KeyVersionId": version})
			apitest.WantTexts(t, described, "KeyVersion.CreationDate", created)
			versions = append(versions, version)
			blobs = append(blobs, h.Encrypt(t, key, "later"))
		}
		for i, blob := range blobs {
			apitest.WantTexts(t, h.OK(t, "Decrypt", params{"CiphertextBlob": blob}), "KeyVersionId", versions[i])
		}
		slices.Reverse(versions)
		var listed []string
		for page := range 3 {
			r := h.OK(t, "ListKeyVersions", params{"KeyId": key, "PageNumber": apitest.Decimal(int64(page + 1)),
				"PageSize": "3"})
			apitest.WantTexts(t, r, "TotalCount", "4")
			listed = append(listed, r.List("KeyVersions", "KeyVersion", "KeyVersionId")...)
		}
		if !slices.Equal(listed, versions) {
			t.Errorf("listed %v, want %v", listed, versions)
		}
	}
}

func TestLimitsOfVersions(t *testing.T) {
	const exceeded = protocol.CodeRejectedLimitExceeded

	t.Run("per key", func(t *testing.T) {
		h := apitest.NewHarness(t, api.Limits{})
		key := params{"KeyId": h.NewKey(t)}
		for range apitest.MaxVersions - 1 {
			h.OK(t, "CreateKeyVersion", key)
		}
		h.FailsBeforeWriting(t, exceeded, "The limit of 50 versions has been reached.", "CreateKeyVersion", key)
	})

	t.Run("per region", func(t *testing.T) {
		h := apitest.NewHarness(t, api.Limits{KeyVersions: 2})
		key := params{"KeyId": h.NewKey(t)}
		h.OK(t, "CreateKeyVersion", key)
		h.Fails(t, exceeded, "CreateKeyVersion", key)
		// A key's first version counts too, so CreateKey fails. A key with imported material is exempt from the limit,
		// because existing ciphertexts may need that material.
		h.FailsSaying(t, exceeded, "2 versions of the region", "CreateKey", nil)
		h.ImportedKey(t)
	})

	t.Run("minimum interval", func(t *testing.T) {
		h := apitest.NewHarness(t, api.Limits{VersionInterval: protocol.DefaultVersionInterval})
		key := params{"KeyId": h.NewKey(t)}
		h.Clock.Advance(protocol.DefaultVersionInterval - time.Millisecond)
		h.FailsSaying(t, protocol.CodeRejectedUnsupportedOperation, "168h", "CreateKeyVersion", key)
		h.Clock.Advance(time.Millisecond)
		h.OK(t, "CreateKeyVersion", key)
		h.Fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", key)
	})
}

func TestOnlyRootForcesRotationWithinTheInterval(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{VersionInterval: protocol.DefaultVersionInterval})
	forced := params{"KeyId": h.NewKey(t), "Force": "true"}
	h.NewUser(t, apitest.Allow("*", "*")).Fails(t, apitest.Forbidden, "CreateKeyVersion", forced)
	h.Fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", apitest.With(forced, "Force", "false"))
	for range 2 {
		version := h.OK(t, "CreateKeyVersion", forced).Text("KeyVersion.KeyVersionId")
		apitest.WantTexts(t, h.OK(t, "Encrypt", apitest.Sealing(forced["KeyId"])), "KeyVersionId", version)
	}
}

func TestImportedKeysAreNotRotated(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.ImportedKey(t)
	h.FailsSaying(t, protocol.CodeUnsupportedOrigin, "EXTERNAL", "CreateKeyVersion", params{"KeyId": key})
	h.FailsSaying(t, protocol.CodeUnsupportedOrigin, "EXTERNAL", "UpdateRotationPolicy",
		params{"KeyId": key, "EnableAutomaticRotation": "true", "RotationInterval": "7d"})
}

// Before a node stores a new key version, it checks that the version can decrypt its own ciphertext. If that check
// fails, CreateKeyVersion and CreateKey fail, and the existing key is unchanged.
func TestVersionThatFailsItsSelfCheckIsNotStored(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	primary := h.Key(t, key).PrimaryVersion
	h.CheckErr = errors.New("the version does not decrypt its own ciphertext")
	h.Fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key})
	h.Fails(t, protocol.CodeInternalFailure, "CreateKey", nil)
	if got := h.Key(t, key); got.Versions != 1 || got.PrimaryVersion != primary {
		t.Errorf("the key is %+v, want only its first version %v", got, primary)
	}
}

// A rotation adds a version, and then makes it primary. If a node crashes between the two steps, the leader finishes
// the rotation. Until then, another rotation of that key is throttled.
func TestRotationWaitsForAnUnfinishedOne(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	primary := h.Key(t, key).PrimaryVersion
	unfinished := addVersion(t, h, key)
	h.FailsSaying(t, protocol.CodeRejectedThrottling, key, "CreateKeyVersion", params{"KeyId": key})
	if got := h.Key(t, key); got.PrimaryVersion != primary || got.Versions != 2 {
		t.Errorf("the key is %+v, want two versions and the primary version %v", got, primary)
	}

	id, _ := crypto.ParseKeyID(key)
	finish := &storepb.SwitchPrimary{KeyId: id[:], VersionId: unfinished[:]}
	h.MustPropose(t, &storepb.Command{Body: &storepb.Command_SwitchPrimary{SwitchPrimary: finish}})
	h.OK(t, "CreateKeyVersion", params{"KeyId": key})
	if got := h.Key(t, key); got.Versions != 3 || !got.NextVersion.IsZero() {
		t.Errorf("the key is %+v, want three versions and no pending one", got)
	}
}

// A node tests a new key version twice by encrypting and decrypting with it: before storing it, and afterwards. If the
// second test fails, the version stays pending and does not become the primary one.
func TestStoredVersionIsChecked(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	primary := h.Key(t, key).PrimaryVersion
	h.CheckStored = errors.New("the version does not decrypt its own ciphertext")
	h.Fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key})
	if got := h.Key(t, key); got.PrimaryVersion != primary || got.NextVersion.IsZero() {
		t.Errorf("the key is %+v, want a pending version and the primary version %v", got, primary)
	}
}

// A rotation makes two writes: it stores a version, and then makes it primary. If the second write fails, the error
// must say that the outcome is unknown, and not that nothing was done.
func TestInterruptedRotationReportsAnUnknownOutcome(t *testing.T) {
	for _, err := range []error{node.ErrUnavailable, node.ErrThrottled, node.ErrStopped} {
		h := apitest.NewHarness(t, api.Limits{})
		key := h.NewKey(t)
		h.ErrAfter = err
		h.FailsSaying(t, protocol.CodeInternalFailure, "unknown", "CreateKeyVersion", params{"KeyId": key})
		h.ProposeErr = nil
		if got := h.Key(t, key).Versions; got != 2 {
			t.Errorf("after %v, the key has %d versions, want 2", err, got)
		}
	}
}

// Generating an RSA key pair is expensive, so a request that exceeds a limit must be rejected before the pair is
// generated. The limits are the minimum time between versions, the number of keys, and the number of versions.
func TestRejectedRequestGeneratesNoKeyPair(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{VersionInterval: protocol.DefaultVersionInterval})
	key := h.NewKeyOf(t, "RSA_2048", "ENCRYPT/DECRYPT")
	h.MakesNoPair(t)
	h.Fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", params{"KeyId": key})
	for limit, limits := range map[string]api.Limits{"keys": {Keys: 1}, "versions of the region": {KeyVersions: 1}} {
		h := apitest.NewHarness(t, limits)
		key := h.NewKeyOf(t, "RSA_2048", "ENCRYPT/DECRYPT")
		h.MakesNoPair(t)
		h.FailsSaying(t, protocol.CodeRejectedLimitExceeded, limit, "CreateKey", params{"KeySpec": "RSA_2048"})
		if limit != "keys" {
			h.Fails(t, protocol.CodeRejectedLimitExceeded, "CreateKeyVersion", params{"KeyId": key})
		}
	}
}

// addVersion does the first step of a rotation: it adds a version, but does not make it primary.
func addVersion(tb testing.TB, h *apitest.Harness, key string) crypto.VersionID {
	tb.Helper()
	k := h.Key(tb, key)
	version := crypto.NewVersionID()
	wrapped, err := h.Wrap(h.Binding(k.ID, version), crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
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
	h.MustPropose(tb, &storepb.Command{Body: &storepb.Command_AddKeyVersion{AddKeyVersion: add}})
	return version
}

func TestVersionOfAnUnfinishedRotationIsListedButDoesNotEncrypt(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	primary := h.Key(t, key).PrimaryVersion.String()
	next := addVersion(t, h, key)
	apitest.WantTexts(t, h.OK(t, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="}), "KeyVersionId", primary)
	apitest.WantTexts(t, h.OK(t, "ListKeyVersions", params{"KeyId": key}), "TotalCount", "2")
	apitest.WantTexts(t, h.OK(t, "DescribeKey", params{"KeyId": key}), "KeyMetadata.PrimaryKeyVersion", primary)
	h.OK(t, "DescribeKeyVersion", params{"KeyId": key, "KeyVersionId": next.String()})
}

func TestRotationPolicy(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	set := func(p ...string) apitest.Reply {
		h.OK(t, "UpdateRotationPolicy", apitest.With(params{"KeyId": key}, p...))
		return h.OK(t, "DescribeKey", params{"KeyId": key})
	}
	r := set("EnableAutomaticRotation", "true", "RotationInterval", "365d")
	apitest.WantTexts(t, r, "KeyMetadata.AutomaticRotation", "Enabled")
	apitest.WantTexts(t, r, "KeyMetadata.RotationInterval", "31536000s")
	apitest.WantTexts(t, r, "KeyMetadata.NextRotationDate", "2027-11-24T08:00:00Z")

	r = set("EnableAutomaticRotation", "false", "RotationInterval", "7d")
	apitest.WantTexts(t, r, "KeyMetadata.AutomaticRotation", "Disabled")
	if strings.Contains(r.Raw, "NextRotationDate") {
		t.Errorf("without automatic rotation, got %s; want no NextRotationDate", r.Raw)
	}

	set("EnableAutomaticRotation", "true", "RotationInterval", "7d")
	h.OK(t, "DisableKey", params{"KeyId": key})
	apitest.WantTexts(t, h.OK(t, "DescribeKey", params{"KeyId": key}), "KeyMetadata.AutomaticRotation", "Suspended")
}

func TestDeletionProtection(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	arn := func(id string) string { return apitest.KMSARN + "key/" + id }

	t.Run("prevents a deletion until it is turned off", func(t *testing.T) {
		key := h.NewKey(t)
		deletion := params{"KeyId": key, "PendingWindowInDays": "7"}
		protection := params{"ProtectedResourceArn": arn(key), "DeletionProtectionDescription": "keep"}
		h.OK(t, "SetDeletionProtection", apitest.With(protection, "EnableDeletionProtection", "true"))
		r := h.OK(t, "DescribeKey", params{"KeyId": key})
		apitest.WantTexts(t, r, "KeyMetadata.DeletionProtection", "Enabled")
		apitest.WantTexts(t, r, "KeyMetadata.DeletionProtectionDescription", "keep")
		h.Fails(t, protocol.CodeRejectedDeletionProtection, "ScheduleKeyDeletion", deletion)

		h.OK(t, "SetDeletionProtection", apitest.With(protection, "KeyId", key, "EnableDeletionProtection", "false"))
		r = h.OK(t, "DescribeKey", params{"KeyId": key})
		if strings.Contains(r.Raw, "keep") {
			t.Errorf("without protection, got %s; want no description of it", r.Raw)
		}
		h.OK(t, "ScheduleKeyDeletion", deletion)
	})

	t.Run("needs exactly one key of this region", func(t *testing.T) {
		key := h.NewKey(t)
		const arnParam = "ProtectedResourceArn"
		inOtherRegion := "acs:kms:cn-shanghai:" + apitest.Account + ":key/" + key
		for _, c := range []struct {
			p        params
			code     string
			mentions string
		}{
			{params{"KeyId": key, arnParam: arn(h.NewKey(t))}, protocol.CodeInvalidParameter, "KeyId"},
			{params{"KeyId": inOtherRegion, arnParam: arn(key)}, protocol.CodeInvalidParameter, "names a different key"},
			{params{arnParam: key}, protocol.CodeInvalidParameter, arnParam},
			{params{}, protocol.CodeMissingParameter, "ProtectedResourceArn or KeyId"},
			{params{arnParam: inOtherRegion}, protocol.CodeInvalidParameterWrongRegion, arnParam},
			{params{arnParam: apitest.KMSARN + "alias/x"}, protocol.CodeUnsupportedAlias, ""},
		} {
			h.FailsSaying(t, c.code, c.mentions, "SetDeletionProtection",
				apitest.With(c.p, "EnableDeletionProtection", "true"))
		}
	})
}
