package aws_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/store/storepb"
)

func TestAWSCancelledDeletionLeavesTheKeyDisabled(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := apitest.Fields{"KeyId": h.NewKey(t)}
	h.OkAWS(t, "EnableKeyRotation", key)
	h.OkAWS(t, "ScheduleKeyDeletion", key)
	if r := h.OkAWS(t, "GetKeyRotationStatus", key); r.Body["KeyRotationEnabled"] != false {
		t.Errorf("while the deletion is pending: %s; want rotation to be off", r.Raw)
	}
	h.OkAWS(t, "CancelKeyDeletion", key)
	h.OkAWS(t, "DescribeKey", key).Has(t, params{"KeyMetadata.KeyState": "Disabled"})
	if r := h.OkAWS(t, "GetKeyRotationStatus", key); r.Body["KeyRotationEnabled"] != true {
		t.Errorf("after the cancellation: %s; want rotation to be on", r.Raw)
	}
}

// A version that was stored without the type of its rotation is listed without that field.
func TestAWSListsARotationWithoutAStoredType(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	h.Proposing = func(c *storepb.Command) {
		if add := c.GetAddKeyVersion(); add != nil {
			add.RotationType = 0
			add.KeepSchedule = false
		}
	}
	key := apitest.Fields{"KeyId": h.NewKey(t)}
	h.Clock.Advance(time.Second)
	h.OkAWS(t, "RotateKeyOnDemand", key)
	if got := h.OkAWS(t, "ListKeyRotations", key).Entries("Rotations"); len(got) != 1 ||
		got[0].Body["RotationType"] != nil {
		t.Errorf("ListKeyRotations returned %v; want one rotation without a type", got)
	}
}

// AWS's CancelKeyDeletion leaves a key Disabled, or PendingImport if it has no material. If the key is not pending
// deletion, the call fails without effect.
func TestAWSCancelsADeletionWithoutEnablingTheKey(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	for want, id := range map[string]string{"Disabled": h.NewKey(t), "PendingImport": h.KeyIn(t, "PendingImport")} {
		key := apitest.Fields{"KeyId": id}
		h.OkAWS(t, "ScheduleKeyDeletion", key)
		h.OkAWS(t, "CancelKeyDeletion", key).Has(t, params{"KeyId": apitest.AWSARN(h.ID, "key/"+id)})
		h.OkAWS(t, "DescribeKey", key).Has(t, params{"KeyMetadata.KeyState": want})
	}
	enabled := apitest.Fields{"KeyId": h.NewKey(t)}
	h.FailsAWS(t, apitest.AWSInvalidState, "CancelKeyDeletion", enabled)
	h.OkAWS(t, "DescribeKey", enabled).Has(t, params{"KeyMetadata.KeyState": "Enabled"})
}

func TestAWSRotationAcceptsAnAlias(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	id := h.NewKey(t)
	h.OkAWS(t, "CreateAlias", apitest.Fields{"AliasName": "alias/a", "TargetKeyId": id})
	h.Clock.Advance(time.Second)
	for _, operation := range []string{"RotateKeyOnDemand", "GetKeyRotationStatus"} {
		h.OkAWS(t, operation, apitest.Fields{"KeyId": "alias/a"}).Has(t, params{"KeyId": apitest.AWSARN(h.ID, "key/"+id)})
	}
}

// An alias is created and then updated twice, a minute apart. AWS's ListAliases must keep its creation date and advance
// the date of its last update. Alibaba Cloud's ListAliases has no dates.
func TestAWSAliasesHaveDates(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	first := h.NewKey(t)
	created := int(h.Clock.Now().Unix())
	for i, step := range []struct{ operation, key string }{
		{"CreateAlias", first}, {"UpdateAlias", first}, {"UpdateAlias", h.NewKey(t)},
	} {
		h.OkAWS(t, step.operation, apitest.Fields{"AliasName": "alias/a", "TargetKeyId": step.key})
		for _, request := range []apitest.Fields{{}, {"KeyId": step.key}} {
			alias := h.OkAWS(t, "ListAliases", request).Entries("Aliases")[0]
			if alias.Number("CreationDate") != created || alias.Number("LastUpdatedDate") != created+60*i {
				t.Errorf("after step %d: %s; want the dates %d and %d", i, alias.Raw, created, created+60*i)
			}
		}
		h.Clock.Advance(time.Minute)
	}
	if r := h.OK(t, "ListAliases", nil); strings.Contains(r.Raw, "Date") {
		t.Errorf("Alibaba Cloud's API returns %s; want no dates", r.Raw)
	}
}

// AWS responses identify the version of a symmetric key by a key material id. That is the key's id followed by the
// version's id, in hexadecimal. After a rotation, each response must name the version that was used. Keys of other
// types have no such id.
func TestAWSResponsesNameTheKeyMaterial(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	created := h.OkAWS(t, "CreateKey", apitest.Fields{})
	id := created.Text("KeyMetadata.KeyId")
	key := apitest.Fields{"KeyId": id}
	first := created.Text("KeyMetadata.CurrentKeyMaterialId")
	blob := apitest.Fields{"CiphertextBlob": h.Encrypt(t, id, "hello")}
	h.Clock.Advance(time.Second)
	h.OkAWS(t, "RotateKeyOnDemand", key)
	second := strings.ReplaceAll(id+h.NewestVersion(t, id), "-", "")
	if len(first) != 64 || first == second {
		t.Fatalf("the material ids are %q and %q; want two ids of 64 digits", first, second)
	}
	h.OkAWS(t, "DescribeKey", key).Has(t, params{"KeyMetadata.CurrentKeyMaterialId": second})
	h.OkAWS(t, "Decrypt", blob).Has(t, params{"KeyMaterialId": first})
	h.OkAWS(t, "ReEncrypt", with(blob, "DestinationKeyId", id)).
		Has(t, params{"SourceKeyMaterialId": first, "DestinationKeyMaterialId": second})
	for _, suffix := range []string{"", "WithoutPlaintext"} {
		h.OkAWS(t, "GenerateDataKey"+suffix, with(key, "KeySpec", "AES_256")).Has(t, params{"KeyMaterialId": second})
		h.OkAWS(t, "GenerateDataKeyPair"+suffix, with(key, "KeyPairSpec", "ECC_NIST_P256")).
			Has(t, params{"KeyMaterialId": second})
	}
	for _, other := range []string{h.NewKeyOf(t, "HMAC_256", ""), h.NewKeyOf(t, "EC_P256", ""),
		h.KeyIn(t, "PendingImport")} {
		if r := h.OkAWS(t, "DescribeKey", apitest.Fields{"KeyId": other}); strings.Contains(r.Raw, "MaterialId") {
			t.Errorf("DescribeKey returned %s; want no material id", r.Raw)
		}
	}
}

// A key is rotated on demand many times, one second apart. That must not change the date of its next automatic
// rotation. ListKeyRotations must list the rotations in order. It includes the key's first version only if the request
// asks for all key material.
func TestAWSRotationsOnDemand(t *testing.T) {
	const rotations = 26 // one more than AWS allows
	h := apitest.NewHarness(t, api.Limits{})
	key := apitest.Fields{"KeyId": h.NewKey(t)}
	current := func() string { return h.OkAWS(t, "DescribeKey", key).Text("KeyMetadata.CurrentKeyMaterialId") }
	h.OkAWS(t, "EnableKeyRotation", key)
	status := h.OkAWS(t, "GetKeyRotationStatus", key).Raw
	start := int(h.Clock.Now().Unix())
	ids := []string{current()}
	if r := h.OkAWS(t, "ListKeyRotations", key); r.Raw != `{"Rotations":[],"Truncated":false}` {
		t.Errorf("a new key has the rotations %s; want none", r.Raw)
	}
	for range rotations {
		h.Clock.Advance(time.Second)
		h.OkAWS(t, "RotateKeyOnDemand", key)
		ids = append(ids, current())
	}
	if got := h.OkAWS(t, "GetKeyRotationStatus", key).Raw; got != status {
		t.Errorf("the schedule is %s; want it to stay %s", got, status)
	}

	for filter, want := range map[string][]string{"ROTATIONS_ONLY": ids[1:], "ALL_KEY_MATERIAL": ids} {
		var got []string
		request := with(with(key, "IncludeKeyMaterial", filter), "Limit", 5)
		for more := true; more; {
			r := h.OkAWS(t, "ListKeyRotations", request)
			for _, entry := range r.Entries("Rotations") {
				n := slices.Index(ids, entry.Text("KeyMaterialId"))
				isRotation := entry.Text("RotationType") == "ON_DEMAND" && entry.Number("RotationDate") == start+n
				isFirst := entry.Body["RotationType"] == nil && entry.Body["RotationDate"] == nil
				if isRotation != (n > 0) || isFirst != (n == 0) {
					t.Errorf("version %d is listed as %v; want a rotation type and date for all but version 0", n,
						entry.Body)
				}
				if isCurrent := entry.Text("KeyMaterialState") == "CURRENT"; isCurrent != (n == rotations) {
					t.Errorf("version %d is listed as %v; want only version %d to be CURRENT", n, entry.Body, rotations)
				}
				got = append(got, entry.Text("KeyMaterialId"))
			}
			request["Marker"] = r.Text("NextMarker")
			more = r.Body["Truncated"] == true
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v; want %v", filter, got, want)
		}
	}
	// In contrast, CreateKeyVersion of Alibaba Cloud's API postpones the next automatic rotation.
	h.OK(t, "CreateKeyVersion", params{"KeyId": key["KeyId"].(string)})
	if got := h.OkAWS(t, "GetKeyRotationStatus", key).Raw; got == status {
		t.Errorf("the schedule is still %s after CreateKeyVersion", got)
	}
}
