package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/store/storepb"
)

func TestAWSCancelledDeletionLeavesTheKeyDisabled(t *testing.T) {
	h := newHarness(t, Limits{})
	key := fields{"KeyId": h.newKey(t)}
	h.okAWS(t, "EnableKeyRotation", key)
	h.okAWS(t, "ScheduleKeyDeletion", key)
	if r := h.okAWS(t, "GetKeyRotationStatus", key); r.body["KeyRotationEnabled"] != false {
		t.Errorf("while the deletion is pending: %s; want rotation to be off", r.raw)
	}
	h.okAWS(t, "CancelKeyDeletion", key)
	h.okAWS(t, "DescribeKey", key).has(t, params{"KeyMetadata.KeyState": "Disabled"})
	if r := h.okAWS(t, "GetKeyRotationStatus", key); r.body["KeyRotationEnabled"] != true {
		t.Errorf("after the cancellation: %s; want rotation to be on", r.raw)
	}
}

// A version that was stored without the type of its rotation is listed without that field.
func TestAWSListsARotationWithoutAStoredType(t *testing.T) {
	h := newHarness(t, Limits{})
	h.proposing = func(c *storepb.Command) {
		if add := c.GetAddKeyVersion(); add != nil {
			add.RotationType = 0
			add.KeepSchedule = false
		}
	}
	key := fields{"KeyId": h.newKey(t)}
	h.clock.advance(time.Second)
	h.okAWS(t, "RotateKeyOnDemand", key)
	if got := h.okAWS(t, "ListKeyRotations", key).entries("Rotations"); len(got) != 1 || got[0].body["RotationType"] != nil {
		t.Errorf("ListKeyRotations returned %v; want one rotation without a type", got)
	}
}

// AWS's CancelKeyDeletion leaves a key Disabled, or PendingImport if it has no material. If the key is not pending
// deletion, the call fails without effect.
func TestAWSCancelsADeletionWithoutEnablingTheKey(t *testing.T) {
	h := newHarness(t, Limits{})
	for want, id := range map[string]string{"Disabled": h.newKey(t), "PendingImport": h.keyIn(t, "PendingImport")} {
		key := fields{"KeyId": id}
		h.okAWS(t, "ScheduleKeyDeletion", key)
		h.okAWS(t, "CancelKeyDeletion", key).has(t, params{"KeyId": awsARN(h.id, "key/"+id)})
		h.okAWS(t, "DescribeKey", key).has(t, params{"KeyMetadata.KeyState": want})
	}
	enabled := fields{"KeyId": h.newKey(t)}
	h.failsAWS(t, awsInvalidState, "CancelKeyDeletion", enabled)
	h.okAWS(t, "DescribeKey", enabled).has(t, params{"KeyMetadata.KeyState": "Enabled"})
}

func TestAWSRotationAcceptsAnAlias(t *testing.T) {
	h := newHarness(t, Limits{})
	id := h.newKey(t)
	h.okAWS(t, "CreateAlias", fields{"AliasName": "alias/a", "TargetKeyId": id})
	h.clock.advance(time.Second)
	for _, operation := range []string{"RotateKeyOnDemand", "GetKeyRotationStatus"} {
		h.okAWS(t, operation, fields{"KeyId": "alias/a"}).has(t, params{"KeyId": awsARN(h.id, "key/"+id)})
	}
}

// An alias is created and then updated twice, a minute apart. AWS's ListAliases must keep its creation date and advance
// the date of its last update. Alibaba Cloud's ListAliases has no dates.
func TestAWSAliasesHaveDates(t *testing.T) {
	h := newHarness(t, Limits{})
	first := h.newKey(t)
	created := int(h.clock.now().Unix())
	for i, step := range []struct{ operation, key string }{
		{"CreateAlias", first}, {"UpdateAlias", first}, {"UpdateAlias", h.newKey(t)},
	} {
		h.okAWS(t, step.operation, fields{"AliasName": "alias/a", "TargetKeyId": step.key})
		for _, request := range []fields{{}, {"KeyId": step.key}} {
			alias := h.okAWS(t, "ListAliases", request).entries("Aliases")[0]
			if alias.number("CreationDate") != created || alias.number("LastUpdatedDate") != created+60*i {
				t.Errorf("after step %d: %s; want the dates %d and %d", i, alias.raw, created, created+60*i)
			}
		}
		h.clock.advance(time.Minute)
	}
	if r := h.ok(t, "ListAliases", nil); strings.Contains(r.raw, "Date") {
		t.Errorf("Alibaba Cloud's API returns %s; want no dates", r.raw)
	}
}

// AWS responses identify the version of a symmetric key by a key material id. That is the key's id followed by the
// version's id, in hexadecimal. After a rotation, each response must name the version that was used. Keys of other
// types have no such id.
func TestAWSResponsesNameTheKeyMaterial(t *testing.T) {
	h := newHarness(t, Limits{})
	created := h.okAWS(t, "CreateKey", fields{})
	id := created.text("KeyMetadata.KeyId")
	key := fields{"KeyId": id}
	first := created.text("KeyMetadata.CurrentKeyMaterialId")
	blob := fields{"CiphertextBlob": h.encrypt(t, id, "hello")}
	h.clock.advance(time.Second)
	h.okAWS(t, "RotateKeyOnDemand", key)
	second := strings.ReplaceAll(id+h.newestVersion(t, id), "-", "")
	if len(first) != 64 || first == second {
		t.Fatalf("the material ids are %q and %q; want two ids of 64 digits", first, second)
	}
	h.okAWS(t, "DescribeKey", key).has(t, params{"KeyMetadata.CurrentKeyMaterialId": second})
	h.okAWS(t, "Decrypt", blob).has(t, params{"KeyMaterialId": first})
	h.okAWS(t, "ReEncrypt", blob.with("DestinationKeyId", id)).
		has(t, params{"SourceKeyMaterialId": first, "DestinationKeyMaterialId": second})
	for _, suffix := range []string{"", "WithoutPlaintext"} {
		h.okAWS(t, "GenerateDataKey"+suffix, key.with("KeySpec", "AES_256")).has(t, params{"KeyMaterialId": second})
		h.okAWS(t, "GenerateDataKeyPair"+suffix, key.with("KeyPairSpec", "ECC_NIST_P256")).
			has(t, params{"KeyMaterialId": second})
	}
	for _, other := range []string{h.newKeyOf(t, "HMAC_256", ""), h.newKeyOf(t, "EC_P256", ""), h.keyIn(t, "PendingImport")} {
		if r := h.okAWS(t, "DescribeKey", fields{"KeyId": other}); strings.Contains(r.raw, "MaterialId") {
			t.Errorf("DescribeKey returned %s; want no material id", r.raw)
		}
	}
}

// A key is rotated on demand many times, one second apart. That must not change the date of its next automatic
// rotation. ListKeyRotations must list the rotations in order. It includes the key's first version only if the request
// asks for all key material.
func TestAWSRotationsOnDemand(t *testing.T) {
	const rotations = 26 // one more than AWS allows
	h := newHarness(t, Limits{})
	key := fields{"KeyId": h.newKey(t)}
	current := func() string { return h.okAWS(t, "DescribeKey", key).text("KeyMetadata.CurrentKeyMaterialId") }
	h.okAWS(t, "EnableKeyRotation", key)
	status := h.okAWS(t, "GetKeyRotationStatus", key).raw
	start := int(h.clock.now().Unix())
	ids := []string{current()}
	if r := h.okAWS(t, "ListKeyRotations", key); r.raw != `{"Rotations":[],"Truncated":false}` {
		t.Errorf("a new key has the rotations %s; want none", r.raw)
	}
	for range rotations {
		h.clock.advance(time.Second)
		h.okAWS(t, "RotateKeyOnDemand", key)
		ids = append(ids, current())
	}
	if got := h.okAWS(t, "GetKeyRotationStatus", key).raw; got != status {
		t.Errorf("the schedule is %s; want it to stay %s", got, status)
	}

	for filter, want := range map[string][]string{"ROTATIONS_ONLY": ids[1:], "ALL_KEY_MATERIAL": ids} {
		var got []string
		request := key.with("IncludeKeyMaterial", filter).with("Limit", 5)
		for more := true; more; {
			r := h.okAWS(t, "ListKeyRotations", request)
			for _, entry := range r.entries("Rotations") {
				n := slices.Index(ids, entry.text("KeyMaterialId"))
				isRotation := entry.text("RotationType") == "ON_DEMAND" && entry.number("RotationDate") == start+n
				isFirst := entry.body["RotationType"] == nil && entry.body["RotationDate"] == nil
				if isRotation != (n > 0) || isFirst != (n == 0) {
					t.Errorf("version %d is listed as %v; want a rotation type and date for all but version 0", n, entry.body)
				}
				if isCurrent := entry.text("KeyMaterialState") == "CURRENT"; isCurrent != (n == rotations) {
					t.Errorf("version %d is listed as %v; want only version %d to be CURRENT", n, entry.body, rotations)
				}
				got = append(got, entry.text("KeyMaterialId"))
			}
			request["Marker"] = r.text("NextMarker")
			more = r.body["Truncated"] == true
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v; want %v", filter, got, want)
		}
	}
	// In contrast, CreateKeyVersion of Alibaba Cloud's API postpones the next automatic rotation.
	h.ok(t, "CreateKeyVersion", params{"KeyId": key["KeyId"].(string)})
	if got := h.okAWS(t, "GetKeyRotationStatus", key).raw; got == status {
		t.Errorf("the schedule is still %s after CreateKeyVersion", got)
	}
}
