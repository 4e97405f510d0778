package pairs_test

import (
	"testing"
	"time"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// These actions read the key twice: to find it, and to learn which regions to contact. If the key is deleted between
// the two reads, they must return KeyNotFound.
func TestKeyThatIsDeletedDuringAReplicaActionIsNotFound(t *testing.T) {
	for action, codeIfKeyExists := range map[string]string{
		"DescribeKeyReplicas": "",
		"RemoveKeyReplica":    apitest.RejectedReplication, // the key has no replicas
	} {
		t.Run(action, func(t *testing.T) {
			h := apitest.NewHarness(t, api.Limits{})
			key := h.KeyIn(t, "PendingDeletion")
			h.Clock.Advance(7 * 24 * time.Hour)
			p := params{"KeyId": key, "Region": apitest.RegionB}
			h.Fails(t, codeIfKeyExists, action, p)

			h.AfterNextRead(func() { h.Destroy(t, key) })
			h.Fails(t, protocol.CodeForbiddenKeyNotFound, action, p).MessageContains(t, key)
		})
	}
}

// A rotation stores a new version and delivers it to the replica, but the write that makes it primary fails. The error
// must say that the outcome is unknown, because the version can still come into use. A retry makes it primary.
func TestInterruptedRotationOfAMultiRegionKeyHasAnUnknownOutcome(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.Replicate(t, a.NewKey(t), b)
	p := params{"KeyId": key}
	a.ErrAfter = node.ErrUnavailable
	a.Fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", p).
		MessageContains(t, "The outcome of this write is unknown")
	pending := a.Key(t, key).NextVersion

	a.ProposeErr = nil
	a.OK(t, "CreateKeyVersion", p)
	if got := a.Key(t, key).PrimaryVersion; got != pending {
		t.Errorf("after the retry, the primary version is %s, want the pending version %s", got, pending)
	}
}

// A rotation stores a new version, and then makes it primary. Here the key gets its first replica between those two
// writes. The new version then has to wait for the replica's region, so the call must not report success.
func TestRotationIsNotReportedAsDoneIfTheKeyGetsAReplicaMeanwhile(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	key := a.NewKey(t)
	primary := a.Key(t, key).PrimaryVersion
	a.Proposing = func(c *storepb.Command) {
		if c.GetSwitchPrimary() != nil {
			a.Proposing = nil
			a.Replicate(t, key, b)
		}
	}
	a.Fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key}).
		MessageContains(t, "The outcome of this write is unknown")
	if got := a.Key(t, key).PrimaryVersion; got != primary {
		t.Errorf("the primary version is %s, want it still to be %s", got, primary)
	}
}
