package actions_test

import (
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/keys/custody"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/protocol"
	"meridian/store/seal"
)

func describeKeyring(t *testing.T, h *apitest.Harness) (k protocol.Keyring) {
	t.Helper()
	if err := json.Unmarshal([]byte(h.OK(t, "DescribeKeyring", nil).Text("Keyring")), &k); err != nil {
		t.Fatal(err)
	}
	return k
}

func holderParams(t *testing.T, r custody.Request, err error) params {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	return params{"KeyId": r.KeyID, "Request": base64.StdEncoding.EncodeToString(r.Sealed)}
}

// A holder is a key that can unwrap the region's keyring. Dry runs and invalid requests to add or remove a holder leave
// the keyring unchanged. Valid requests add a holder and start a rotation of the keyring.
func TestKeyringActions(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		h, region, servers := apitest.RealRegion(t, 1)
		h.Server = servers[0]
		root, err := seal.Path(region.RootKeyFile()).Holder()
		if err != nil {
			t.Fatal(err)
		}
		key, err := seal.GenerateKey()
		if err != nil {
			t.Fatal(err)
		}
		defer key.Close()
		recovery, err := key.Holder()
		if err != nil {
			t.Fatal(err)
		}
		request, err := custody.NewAddRequest(apitest.RegionID, "offline", protocol.HolderRecovery, recovery, root)
		add := holderParams(t, request, err)
		request, err = custody.NewAddRequest("another", "offline", protocol.HolderRecovery, recovery, root)
		addElsewhere := holderParams(t, request, err)
		request, err = custody.NewRemoveRequest(apitest.RegionID, root.KeyID, root)
		removeLast := holderParams(t, request, err)

		h.Fails(t, protocol.CodeDryRunOperationError, "AddKeyHolder", apitest.With(add, "DryRun", "true"))
		h.Fails(t, protocol.CodeDryRunOperationError, "RotateKeyring", params{"DryRun": "true"})
		h.Fails(t, protocol.CodeInvalidParameter, "AddKeyHolder", apitest.With(add, "KeyId", "not the id of a key"))
		// A request that was prepared for another region is rejected. So is a request to remove the only key that
		// unwraps the keyring.
		h.Fails(t, protocol.CodeUnsupportedOperation, "AddKeyHolder", addElsewhere)
		h.Fails(t, protocol.CodeUnsupportedOperation, "RemoveKeyHolder", removeLast)
		if k := describeKeyring(t, h); k.Generation != 0 || len(k.Holders) != 1 {
			t.Fatalf("after dry runs and rejected calls, the keyring is %+v; want generation 0 with one holder", k)
		}

		h.OK(t, "AddKeyHolder", add)
		isAdded := func(holder protocol.KeyHolder) bool { return holder.KeyID == recovery.KeyID }
		if k := describeKeyring(t, h); !slices.ContainsFunc(k.Holders, isAdded) {
			t.Errorf("the key %s was not added: %+v", recovery.KeyID, k)
		}

		if r := h.OK(t, "RotateKeyring", nil); r.Body["Started"] != true {
			t.Errorf("RotateKeyring has not started a rotation: %s", r.Raw)
		}

		// DescribeKeyring reveals whether a KMS key exists only to a caller who may also call DescribeKey on it.
		keyID := params{"KeyId": h.OK(t, "CreateKey", nil).Text("KeyMetadata.KeyId")}
		h.NewUser(t, apitest.Allow("meridian:DescribeKeyring", "*")).Fails(t, apitest.Forbidden, "DescribeKeyring", keyID)
		u := h.NewUser(t, apitest.Allow("meridian:DescribeKeyring kms:DescribeKey", "*"))
		if got := u.OK(t, "DescribeKeyring", keyID).Text("Key"); !strings.Contains(got, `"stage":"exists"`) {
			t.Errorf("an existing key is described as %s; want the stage exists", got)
		}
		h.Fails(t, protocol.CodeInvalidParameter, "DescribeKeyring", params{"KeyId": "alias/default"})
	})
}
