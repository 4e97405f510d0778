package api

import (
	"testing"
	"time"

	"meridian/cluster/node"
	"meridian/cluster/protocol"
	"meridian/store/storepb"
)

// These actions read the key twice: to find it, and to learn which regions to contact. If the key is deleted between
// the two reads, they must return KeyNotFound.
func TestKeyThatIsDeletedDuringAReplicaActionIsNotFound(t *testing.T) {
	for action, codeIfKeyExists := range map[string]string{
		"DescribeKeyReplicas": "",
		"RemoveKeyReplica":    rejectedReplication, // the key has no replicas
	} {
		t.Run(action, func(t *testing.T) {
			h := newHarness(t, Limits{})
			key := h.keyIn(t, "PendingDeletion")
			h.clock.advance(7 * 24 * time.Hour)
			p := params{"KeyId": key, "Region": regionB}
			h.fails(t, codeIfKeyExists, action, p)

			h.afterNextRead(func() { h.destroy(t, key) })
			h.fails(t, protocol.CodeForbiddenKeyNotFound, action, p).messageContains(t, key)
		})
	}
}

// A rotation stores a new version and delivers it to the replica, but the write that makes it primary fails. The error
// must say that the outcome is unknown, because the version can still come into use. A retry makes it primary.
func TestInterruptedRotationOfAMultiRegionKeyHasAnUnknownOutcome(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.replicate(t, a.newKey(t), b)
	p := params{"KeyId": key}
	a.errAfter = node.ErrUnavailable
	a.fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", p).
		messageContains(t, "The outcome of this write is unknown")
	pending := a.key(t, key).NextVersion

	a.proposeErr = nil
	a.ok(t, "CreateKeyVersion", p)
	if got := a.key(t, key).PrimaryVersion; got != pending {
		t.Errorf("after the retry, the primary version is %s, want the pending version %s", got, pending)
	}
}

// A rotation stores a new version, and then makes it primary. Here the key gets its first replica between those two
// writes. The new version then has to wait for the replica's region, so the call must not report success.
func TestRotationIsNotReportedAsDoneIfTheKeyGetsAReplicaMeanwhile(t *testing.T) {
	a, b := linkedPair(t, Limits{})
	key := a.newKey(t)
	primary := a.key(t, key).PrimaryVersion
	a.proposing = func(c *storepb.Command) {
		if c.GetSwitchPrimary() != nil {
			a.proposing = nil
			a.replicate(t, key, b)
		}
	}
	a.fails(t, protocol.CodeInternalFailure, "CreateKeyVersion", params{"KeyId": key}).
		messageContains(t, "The outcome of this write is unknown")
	if got := a.key(t, key).PrimaryVersion; got != primary {
		t.Errorf("the primary version is %s, want it still to be %s", got, primary)
	}
}
