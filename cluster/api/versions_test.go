package api

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// A new version seals from then on; what earlier ones sealed still opens; versions are listed newest first.
func TestCreateKeyVersion(t *testing.T) {
	h := newHarness(t, Limits{})
	for _, spec := range []string{"Aliyun_AES_256", "Aliyun_SM4"} {
		key := h.newKeyOf(t, spec, "")
		h.ok(t, "CreateAlias", params{"AliasName": freshAlias(), "KeyId": key})
		versions, blobs := []string{h.newestVersion(t, key)}, []string{h.encrypt(t, key, "v1")}
		for range 3 {
			h.clock.advance(time.Second)
			r := h.ok(t, "CreateKeyVersion", params{"KeyId": key})
			version := r.text("KeyVersion.KeyVersionId")
			metadata := h.ok(t, "DescribeKey", params{"KeyId": key})
			if metadata.text("KeyMetadata.PrimaryKeyVersion") != version || metadata.text("KeyMetadata.LastRotationDate") != r.text("KeyVersion.CreationDate") {
				t.Errorf("%s is not primary: %s", version, metadata.raw)
			}
			if described := h.ok(t, "DescribeKeyVersion", params{"KeyId": key, "KeyVersionId": version}); described.text("KeyVersion.CreationDate") != r.text("KeyVersion.CreationDate") {
				t.Errorf("DescribeKeyVersion returned %s; want KeyVersion.CreationDate = %v",
					described.raw, r.text("KeyVersion.CreationDate"))
			}
			versions, blobs = append(versions, version), append(blobs, h.encrypt(t, key, "later"))
		}
		for i, blob := range blobs {
			if r := h.ok(t, "Decrypt", params{"CiphertextBlob": blob}); r.text("KeyVersionId") != versions[i] {
				t.Errorf("blob %d: Decrypt returned %s; want KeyVersionId = %v", i, r.raw, versions[i])
			}
		}
		slices.Reverse(versions)
		var listed []string
		for page := range 3 {
			r := h.ok(t, "ListKeyVersions", params{"KeyId": key, "PageNumber": decimal(int64(page + 1)), "PageSize": "3"})
			if r.number("TotalCount") != 4 {
				t.Errorf("ListKeyVersions returned %s; want TotalCount = 4", r.raw)
			}
			listed = append(listed, r.list("KeyVersions", "KeyVersion", "KeyVersionId")...)
		}
		if !slices.Equal(listed, versions) {
			t.Errorf("listed %v, want %v", listed, versions)
		}
	}
}

// Versions are bounded for a key and for the region, and have a least time between them.
func TestLimitsOfVersions(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	for range maxVersions - 1 {
		h.ok(t, "CreateKeyVersion", params{"KeyId": key})
	}
	if r := h.fails(t, protocol.CodeRejectedLimitExceeded, "CreateKeyVersion", params{"KeyId": key}); !strings.Contains(r.message(), "50 versions") {
		t.Errorf(`CreateKeyVersion failed with %q; want it to contain "50 versions"`, r.message())
	}

	h = newHarness(t, Limits{KeyVersions: 2})
	key = h.newKey(t)
	h.ok(t, "CreateKeyVersion", params{"KeyId": key})
	h.fails(t, protocol.CodeRejectedLimitExceeded, "CreateKeyVersion", params{"KeyId": key})
	if r := h.fails(t, protocol.CodeRejectedLimitExceeded, "CreateKey", nil); !strings.Contains(r.message(), "2 versions of the region") { // first ones count
		t.Errorf(`CreateKey failed with %q; want it to contain "2 versions of the region"`, r.message())
	}
	h.importedKey(t) // a key's one version, and perhaps what much was sealed under

	h = newHarness(t, Limits{VersionInterval: protocol.DefaultVersionInterval})
	key = h.newKey(t)
	h.clock.advance(protocol.DefaultVersionInterval - time.Millisecond)
	if r := h.fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", params{"KeyId": key}); !strings.Contains(r.message(), "168h") {
		t.Errorf(`CreateKeyVersion failed with %q; want it to contain "168h"`, r.message())
	}
	h.clock.advance(time.Millisecond)
	h.ok(t, "CreateKeyVersion", params{"KeyId": key})
	h.fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", params{"KeyId": key})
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

// Imported material has one version for ever.
func TestImportedKeysAreNotRotated(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.importedKey(t)
	if r := h.fails(t, protocol.CodeUnsupportedOrigin, "CreateKeyVersion", params{"KeyId": key}); !strings.Contains(r.message(), "EXTERNAL") {
		t.Errorf(`CreateKeyVersion failed with %q; want it to contain "EXTERNAL"`, r.message())
	}
	if r := h.fails(t, protocol.CodeUnsupportedOrigin, "UpdateRotationPolicy", params{"KeyId": key, "EnableAutomaticRotation": "true", "RotationInterval": "7d"}); !strings.Contains(r.message(), "EXTERNAL") {
		t.Errorf(`UpdateRotationPolicy failed with %q; want it to contain "EXTERNAL"`, r.message())
	}
}

// A version that does not work never becomes the primary one, not even when it was added already.
func TestVersionThatDoesNotWork(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	primary := h.key(t, key).PrimaryVersion
	h.checkErr = errors.New("it does not open what it seals")
	h.fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key})
	h.fails(t, protocol.CodeInternalFailure, "CreateKey", nil)
	if got := h.key(t, key); got.Versions != 1 || got.PrimaryVersion != primary {
		t.Errorf("key() returned %+v; want Versions = 1 and PrimaryVersion = %v", got, primary)
	}
	h.checkErr = nil
	// A node that ended between the two steps left a version behind: the leader finishes what it cannot see the state of.
	left := h.addVersion(t, key)
	if r := h.fails(t, protocol.CodeRejectedThrottling, "CreateKeyVersion", params{"KeyId": key}); !strings.Contains(r.message(), key) {
		t.Errorf("CreateKeyVersion failed with %q; want it to contain %q", r.message(), key)
	}
	if got := h.key(t, key); got.PrimaryVersion != primary || got.Versions != 2 {
		t.Errorf("key() returned %+v; want PrimaryVersion = %v and Versions = 2", got, primary)
	}
	id, _ := crypto.ParseKeyID(key)
	h.mustPropose(t, &storepb.Command{Version: store.CommandVersion, Body: &storepb.Command_SwitchPrimary{SwitchPrimary: &storepb.SwitchPrimary{
		KeyId: id[:], VersionId: left[:],
	}}})
	h.ok(t, "CreateKeyVersion", params{"KeyId": key})
	if got := h.key(t, key); got.Versions != 3 || !got.NextVersion.IsZero() {
		t.Errorf("key() returned %+v; want Versions = 3 and a zero NextVersion", got)
	}
}

// A version whose check fails once it is stored stays out of use.
func TestStoredVersionIsChecked(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	primary := h.key(t, key).PrimaryVersion
	h.checkStored = errors.New("it does not open what it seals")
	h.fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key})
	if got := h.key(t, key); got.PrimaryVersion != primary || got.NextVersion.IsZero() {
		t.Errorf("key() returned %+v; want PrimaryVersion = %v and a non-zero NextVersion", got, primary)
	}
}

// Once the version is there nobody is told that nothing was done.
func TestHalfAVersionIsNoRefusal(t *testing.T) {
	for _, err := range []error{cluster.ErrUnavailable, cluster.ErrThrottled, cluster.ErrStopped} {
		h := newHarness(t, Limits{})
		key := h.newKey(t)
		h.errAfter = err
		r := h.fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key})
		h.proposeErr = nil
		if got := h.key(t, key); !strings.Contains(r.message(), "unknown") || got.Versions != 2 {
			t.Errorf(`%v: CreateKeyVersion returned %s, %+v; want the message to contain "unknown" and Versions = 2`,
				err, r.raw, got)
		}
	}
}

// What is refused costs no RSA pair.
func TestRefusedVersionTakesNoPair(t *testing.T) {
	h := newHarness(t, Limits{VersionInterval: protocol.DefaultVersionInterval})
	key := h.newKeyOf(t, "RSA_2048", "ENCRYPT/DECRYPT")
	h.makesNoPair(t)
	h.fails(t, protocol.CodeRejectedUnsupportedOperation, "CreateKeyVersion", params{"KeyId": key})
	for what, limits := range map[string]Limits{"keys": {Keys: 1}, "versions of the region": {KeyVersions: 1}} {
		h := newHarness(t, limits)
		key := h.newKeyOf(t, "RSA_2048", "ENCRYPT/DECRYPT")
		h.makesNoPair(t)
		r := h.fails(t, protocol.CodeRejectedLimitExceeded, "CreateKey", params{"KeySpec": "RSA_2048"})
		if !strings.Contains(r.message(), what) {
			t.Fatalf("CreateKey failed with %q; want it to contain %q", r.message(), what)
		}
		if what != "keys" {
			h.fails(t, protocol.CodeRejectedLimitExceeded, "CreateKeyVersion", params{"KeyId": key})
		}
	}
}

// addVersion does the first half of a rotation.
func (h *harness) addVersion(tb testing.TB, key string) crypto.VersionID {
	tb.Helper()
	k, version := h.key(tb, key), crypto.NewVersionID()
	wrapped, err := h.Wrap(h.binding(k.ID, version), crypto.NewMaterial(crypto.AlgorithmXAES256GCM))
	if err != nil {
		tb.Fatal(err)
	}
	h.mustPropose(tb, &storepb.Command{Version: store.CommandVersion, Body: &storepb.Command_AddKeyVersion{AddKeyVersion: &storepb.AddKeyVersion{
		KeyId: k.ID[:], VersionId: version[:], Wrapped: wrapped, Algorithm: uint32(crypto.AlgorithmXAES256GCM), ExpectedPrimary: k.PrimaryVersion[:],
	}}})
	return version
}

// Between the two steps of a rotation the new version opens and does not seal.
func TestHalfARotation(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	primary, next := h.key(t, key).PrimaryVersion, h.addVersion(t, key)
	if r := h.ok(t, "Encrypt", params{"KeyId": key, "Plaintext": "AA=="}); r.text("KeyVersionId") != primary.String() {
		t.Errorf("Encrypt returned %s; want KeyVersionId = %v", r.raw, primary.String())
	}
	if r := h.ok(t, "ListKeyVersions", params{"KeyId": key}); r.number("TotalCount") != 2 {
		t.Errorf("ListKeyVersions returned %s; want TotalCount = 2", r.raw)
	}
	if r := h.ok(t, "DescribeKey", params{"KeyId": key}); r.text("KeyMetadata.PrimaryKeyVersion") != primary.String() {
		t.Errorf("DescribeKey returned %s; want KeyMetadata.PrimaryKeyVersion = %v", r.raw, primary.String())
	}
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
	if r.text("KeyMetadata.AutomaticRotation") != "Enabled" || r.text("KeyMetadata.RotationInterval") != "31536000s" || r.text("KeyMetadata.NextRotationDate") != "2027-11-24T08:00:00Z" {
		t.Errorf(`set() returned %s; want KeyMetadata.AutomaticRotation = "Enabled", KeyMetadata.RotationInterval = `+
			`"31536000s" and KeyMetadata.NextRotationDate = "2027-11-24T08:00:00Z"`, r.raw)
	}
	if r = set("EnableAutomaticRotation", "false", "RotationInterval", "7d"); r.text("KeyMetadata.AutomaticRotation") != "Disabled" || strings.Contains(r.raw, "NextRotationDate") {
		t.Errorf(`set() returned %s; want KeyMetadata.AutomaticRotation = "Disabled" and the response not to contain `+
			`"NextRotationDate"`, r.raw)
	}
	r = set("EnableAutomaticRotation", "true", "RotationInterval", "7d")
	h.ok(t, "DisableKey", params{"KeyId": key})
	if r = h.ok(t, "DescribeKey", params{"KeyId": key}); r.text("KeyMetadata.AutomaticRotation") != "Suspended" {
		t.Errorf(`DescribeKey returned %s; want KeyMetadata.AutomaticRotation = "Suspended"`, r.raw)
	}
}

func TestDeletionProtection(t *testing.T) {
	h := newHarness(t, Limits{})
	key, other := h.newKey(t), h.newKey(t)
	arn := func(id string) string { return "acs:kms:" + testRegionID + ":" + testAccount + ":key/" + id }
	h.ok(t, "SetDeletionProtection", params{"ProtectedResourceArn": arn(key), "EnableDeletionProtection": "true", "DeletionProtectionDescription": "keep"})
	r := h.ok(t, "DescribeKey", params{"KeyId": key})
	if r.text("KeyMetadata.DeletionProtection") != "Enabled" || r.text("KeyMetadata.DeletionProtectionDescription") != "keep" {
		t.Errorf("DescribeKey returned %s; "+
			`want KeyMetadata.DeletionProtection = "Enabled" and KeyMetadata.DeletionProtectionDescription = "keep"`,
			r.raw)
	}
	h.fails(t, protocol.CodeRejectedDeletionProtection, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
	h.ok(t, "SetDeletionProtection", params{"KeyId": key, "ProtectedResourceArn": arn(key), "EnableDeletionProtection": "false", "DeletionProtectionDescription": "keep"})
	if r = h.ok(t, "DescribeKey", params{"KeyId": key}); strings.Contains(r.raw, "keep") {
		t.Errorf(`DescribeKey returned %s; want it not to contain "keep"`, r.raw)
	}
	h.ok(t, "ScheduleKeyDeletion", params{"KeyId": key, "PendingWindowInDays": "7"})
	for _, c := range []struct {
		p    params
		code string
		name string
	}{
		{params{"KeyId": other, "ProtectedResourceArn": arn(h.newKey(t))}, protocol.CodeInvalidParameter, "KeyId"},
		{params{"ProtectedResourceArn": other}, protocol.CodeInvalidParameter, "ProtectedResourceArn"},
		{params{}, protocol.CodeMissingParameter, "ProtectedResourceArn or KeyId"},
		{params{"ProtectedResourceArn": "acs:kms:cn-shanghai:" + testAccount + ":key/" + other}, protocol.CodeInvalidParameterWrongRegion, "ProtectedResourceArn"},
		{params{"ProtectedResourceArn": "acs:kms:" + testRegionID + ":" + testAccount + ":alias/x"}, protocol.CodeUnsupportedAlias, ""},
	} {
		if r := h.fails(t, c.code, "SetDeletionProtection", with(c.p, "EnableDeletionProtection", "true")); !strings.Contains(r.message(), c.name) {
			t.Errorf("SetDeletionProtection failed with %q; want it to contain %q", r.message(), c.name)
		}
	}
}
