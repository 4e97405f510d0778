package actions_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

// RaiseFeatureLevel raises the region to the highest feature level that all responding nodes support. The test sets
// three fields of b.levels: Region is the region's current level, Common is the highest level that all responding nodes
// support, and Highest is the highest that any of them supports.
func TestRaiseFeatureLevel(t *testing.T) {
	b := &apitest.Batches{Harness: apitest.NewHarnessAt(t, 1, api.Limits{}, apitest.RegionID, apitest.Account)}
	b.Serve(t)
	var response struct {
		FeatureLevel, KnownLevel int
		SilentNodes              struct{ NodeId []string }
	}
	call := func(t *testing.T, action string) error {
		_, err := b.Client.CallMeridian(t.Context(), action, nil, &response)
		return err
	}

	t.Run("without a quorum", func(t *testing.T) {
		b.LevelsErr = node.ErrUnavailable
		defer func() { b.LevelsErr = nil }()
		for _, action := range []string{"DescribeFeatureLevel", "RaiseFeatureLevel"} {
			if err := call(t, action); apitest.ErrorCode(err) != protocol.CodeServiceUnavailableTemporary {
				t.Errorf("%s returned %v; want ServiceUnavailableTemporary", action, err)
			}
		}
	})
	t.Run("with an older node", func(t *testing.T) {
		b.NodeLevels = node.Levels{Region: 1, Common: 1, Highest: 2}
		err := call(t, "RaiseFeatureLevel")
		if apitest.ErrorCode(err) != protocol.CodeUnsupportedOperation ||
			!strings.Contains(err.Error(), "older builds run on") {
			t.Errorf(`got %v; want UnsupportedOperation with "older builds run on"`, err)
		}
	})
	t.Run("with upgraded nodes, one of which is unreachable", func(t *testing.T) {
		b.NodeLevels = node.Levels{Region: 1, Common: 2, Highest: 2, Silent: []string{"n3"}}
		if err := call(t, "DescribeFeatureLevel"); err != nil || response.FeatureLevel != 1 || response.KnownLevel != 2 {
			t.Errorf("DescribeFeatureLevel returned %+v, %v; want level 1, and 2 as the known level", response, err)
		}
		if got := b.Level(t); got != 1 {
			t.Errorf("after DescribeFeatureLevel the region has level %d, want 1", got)
		}
		err := call(t, "RaiseFeatureLevel")
		if err != nil || response.FeatureLevel != 2 || !slices.Equal(response.SilentNodes.NodeId, []string{"n3"}) {
			t.Errorf("RaiseFeatureLevel returned %+v, %v; want level 2, and n3 as unreachable", response, err)
		}
		if got := b.Level(t); got != 2 {
			t.Errorf("after RaiseFeatureLevel the region has level %d, want 2", got)
		}

		// A second call succeeds without a write.
		b.NodeLevels = node.Levels{Region: 2, Common: 2, Highest: 2}
		before := b.Applied()
		if err := call(t, "RaiseFeatureLevel"); err != nil || response.FeatureLevel != 2 {
			t.Errorf("the second RaiseFeatureLevel returned %+v, %v; want level 2", response, err)
		}
		if commands := b.Applied() - before; commands != 0 {
			t.Errorf("the second RaiseFeatureLevel applied %d commands, want none", commands)
		}
	})
	t.Run("without permission", func(t *testing.T) {
		b := apitest.NewBatches(t)
		b = b.As(t, b.NewUser(t))
		for _, action := range []string{"DescribeFeatureLevel", "RaiseFeatureLevel"} {
			_, err := b.Client.CallMeridian(t.Context(), action, nil, &response)
			if apitest.ErrorCode(err) != protocol.CodeForbiddenNoPermission {
				t.Errorf("%s returned %v; want Forbidden.NoPermission", action, err)
			}
		}
	})
}

func TestErrorForAHigherFeatureLevelNamesTheUnreachableNodes(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	h.ProposeErr = &node.LevelError{Needed: 11, Levels: node.Levels{Region: 10, Silent: []string{"hz-3"}}}
	r := h.Fails(t, protocol.CodeUnsupportedOperation, "UpdateRotationPolicy",
		params{"KeyId": key, "EnableAutomaticRotation": "false"})
	r.StatusIs(t, http.StatusBadRequest)
	r.MessageContains(t, "needs feature level 11, the region has 10; no response from: hz-3")
}

// Reads are not gated, so a region serves its keys until it has raised itself. The ciphertexts of that time must mean
// the same afterwards.
func TestRegionBelowTheFloorEncryptsAsItWillAfterTheRaise(t *testing.T) {
	h := apitest.NewHarnessAt(t, 1, api.Limits{}, apitest.RegionID, apitest.Account)
	const text = "not Base64!"
	blob := h.OK(t, "Encrypt", params{
		"KeyId": h.NewKey(t), "Plaintext": text, "EncryptionContext.1.Key": "app", "EncryptionContext.1.Value": "pay",
	}).Text("CiphertextBlob")
	request := params{"CiphertextBlob": blob, "EncryptionContext": `{"app":"pay"}`}
	h.OK(t, "Decrypt", request).Has(t, params{"Plaintext": text})
	h.MustPropose(t, &storepb.Command{Version: store.CommandVersion, Body: node.RaiseTo(store.FloorLevel)})
	h.OK(t, "Decrypt", request).Has(t, params{"Plaintext": text})
}

func TestRegionBelowTheFloorIsNeitherLinkedNorPaired(t *testing.T) {
	h := apitest.NewHarnessAt(t, store.FloorLevel-1, api.Limits{}, apitest.RegionA, apitest.Account)
	pairing := params{"Region": apitest.RegionB, "Account": apitest.Account, "Generation": "1"}
	for action, p := range map[string]params{
		"LinkRegion":   apitest.NewPeer(t, apitest.RegionB, api.Limits{}).TrustParams(t),
		"PairRegion":   pairing,
		"RejoinRegion": apitest.With(pairing, "Role", protocol.RoleReturning),
	} {
		h.FailsSaying(t, protocol.CodeRejectedReplication, protocol.UpgradeStep, action, p)
	}
}
