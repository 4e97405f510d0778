package kms

import (
	"testing"

	"meridian/cluster/protocol"
)

// These actions exist in two API versions. The client must use the version that nodes of earlier releases also serve.
func TestActionOfTwoVersionsIsCalledInTheVersionThatAllNodesServe(t *testing.T) {
	for action, want := range map[string]string{
		protocol.ActionGenerateMac:      protocol.MeridianVersion,
		protocol.ActionVerifyMac:        protocol.MeridianVersion,
		protocol.ActionListTagResources: protocol.KMSVersion,
	} {
		if got := declaredAction(action).Version; got != want {
			t.Errorf("%s is called in version %s, want %s", action, got, want)
		}
	}
}
