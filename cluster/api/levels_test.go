package api

import (
	"net/http"
	"strings"
	"testing"

	"meridian/cluster"
	"meridian/cluster/api/protocol"
)

// TestRaiseFeatureLevel raises the level of a region whose nodes know more, know no more, or do not answer.
func TestRaiseFeatureLevel(t *testing.T) {
	b := &batches{harness: newHarness(t, Limits{})}
	b.serve(t)
	var answer struct {
		FeatureLevel, KnownLevel int
		SilentNodes              struct{ NodeId []string }
	}
	call := func(action string) error {
		_, err := b.client.CallMeridian(t.Context(), action, nil, &answer)
		return err
	}

	b.levelsErr = cluster.ErrUnavailable
	for _, action := range []string{"DescribeFeatureLevel", "RaiseFeatureLevel"} {
		if err := call(action); errorCode(err) != protocol.CodeServiceUnavailableTemporary {
			t.Errorf("%s without a majority: %v; want code ServiceUnavailableTemporary", action, err)
		}
	}
	b.levelsErr = nil

	b.levels = cluster.Levels{Region: 1, Common: 1, Highest: 2}
	if err := call("RaiseFeatureLevel"); errorCode(err) != protocol.CodeUnsupportedOperation || !strings.Contains(err.Error(), "older builds run on") {
		t.Errorf("with an older node: %v; "+
			`want code UnsupportedOperation and an error that contains "older builds run on"`, err)
	}
	b.levels = cluster.Levels{Region: 1, Common: 2, Highest: 2, Silent: []string{"n3"}}
	if err := call("DescribeFeatureLevel"); err != nil || answer.FeatureLevel != 1 || answer.KnownLevel != 2 || b.level(t) != 1 {
		t.Errorf("described as %+v, %v; the region has level %d", answer, err, b.level(t))
	}
	if err := call("RaiseFeatureLevel"); err != nil || answer.FeatureLevel != 2 || strings.Join(answer.SilentNodes.NodeId, " ") != "n3" || b.level(t) != 2 {
		t.Errorf("raised to %+v, %v; the region has level %d", answer, err, b.level(t))
	}
	b.levels = cluster.Levels{Region: 2, Common: 2, Highest: 2}
	before := b.Applied()
	if err := call("RaiseFeatureLevel"); err != nil || answer.FeatureLevel != 2 || b.Applied() != before {
		t.Errorf("raised once more: %+v, %v", answer, err)
	}

	b = b.as(t, b.newUser(t))
	for _, action := range []string{"DescribeFeatureLevel", "RaiseFeatureLevel"} {
		if err := call(action); errorCode(err) != protocol.CodeForbiddenNoPermission {
			t.Errorf("%s without the right: %v; want code ForbiddenNoPermission", action, err)
		}
	}
}

// TestCommandOfAHigherLevel is refused by a node, and the caller is told which nodes have to be upgraded.
func TestCommandOfAHigherLevel(t *testing.T) {
	h := newHarness(t, Limits{})
	key := h.newKey(t)
	h.proposeErr = &cluster.LevelError{Needed: 3, Levels: cluster.Levels{Region: 2, Silent: []string{"hz-3"}}}
	r := h.fails(t, protocol.CodeUnsupportedOperation, "UpdateRotationPolicy", params{"KeyId": key, "EnableAutomaticRotation": "false"})
	if r.status != http.StatusBadRequest || !strings.Contains(r.message(), "needs feature level 3, the region has 2; no response from: hz-3") {
		t.Errorf(`answered %d %s; want status http.StatusBadRequest and the message to contain "needs feature level `+
			`3, the region has 2; no response from: hz-3"`, r.status, r.raw)
	}
}
