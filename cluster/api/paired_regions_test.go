package api

import (
	"testing"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
	"meridian/store"
	"meridian/store/storepb"
)

func TestPairsNeedTheirFeatureLevel(t *testing.T) {
	h := newHarness(t, Limits{})
	h.mustPropose(t, &storepb.Command{Version: store.CommandVersion, Body: cluster.RaiseTo(store.PairLevel - 1)})
	for action, p := range map[string]params{
		"CreateKey":    {"Local": "true"},
		"CreateUser":   {"Local": "true", "UserName": "app"},
		"CreatePolicy": {"Local": "true", "PolicyName": "app", "PolicyDocument": document(allow("kms:Encrypt", "*"))},
		"PairRegion":   {"Region": regionB, "Account": testAccount, "Generation": "1"},
		"RejoinRegion": {"Region": regionB, "Account": testAccount, "Generation": "1", "Role": protocol.RoleReturning},
	} {
		h.failsSaying(t, protocol.CodeUnsupportedOperation, "needs feature level 8", action, p)
	}
}
