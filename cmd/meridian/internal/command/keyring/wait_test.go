package keyring

import (
	"strings"
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/cli/cliout"
)

// A keyring rotation finds a corrupt secret that it cannot rewrap. Waiting for the rotation fails with the secret's
// name. If the operator has chosen to give up corrupt secrets, the wait continues and only shows the name.
func TestCorruptSecretsEndTheWaitUnlessGivenUp(t *testing.T) {
	k := &protocol.Keyring{Rotation: &protocol.KeyringRotation{
		Step:           protocol.StepRewrap,
		RewrapProgress: protocol.RewrapProgress{Damaged: 1, Names: []string{"key 7"}},
	}}
	if err := rotationProgress(k).err; err == nil || !strings.Contains(err.Error(), "key 7") {
		t.Errorf("the wait ends with %v, want an error that names the secret", err)
	}
	k.Rotation.GiveUpDamaged = true
	if p := rotationProgress(k); p.err != nil || !strings.Contains(p.text, "key 7") {
		t.Errorf("after giving up: %+v, want a wait that names the secret", p)
	}
}

// The command that waits for a keyring rotation times out if it sees no progress, which it detects as a change of the
// field stage. An error must be shown, but must not count as progress. Otherwise a failure whose message keeps changing
// would never time out.
func TestAnErrorIsShownButIsNoProgress(t *testing.T) {
	k := &protocol.Keyring{Rotation: &protocol.KeyringRotation{Step: protocol.StepRewrap}}
	before := rotationProgress(k)
	k.Rotation.Error = "the disk is full"
	if p := rotationProgress(k); p.stage != before.stage || !strings.Contains(p.text, k.Rotation.Error) {
		t.Errorf("after an error, the progress is %+v; want the same stage as in %+v, and the error in its text", p, before)
	}
	k.Rotation.Done++
	if rotationProgress(k).stage == before.stage {
		t.Error("a rewrapped secret does not count as progress")
	}
}

// Before "meridian seal remove" removes a key that can unlock the keyring, it waits for the nodes that still depend on
// that key. A node depends on it until it has stored the unlock key of its own (its node key) that the keyring lists.
//
// The command does not wait for a node that is down, is configured without a node key, or whose external key provider
// fails. When it removes a recovery key, it waits only for nodes that use that key.
func TestARemovalWaitsForNodeKeysThatAreBeingStored(t *testing.T) {
	shared := &protocol.KeyHolder{Kind: protocol.HolderShared, KeyID: "shared"}
	recovery := &protocol.KeyHolder{Kind: protocol.HolderRecovery, KeyID: "recovery"}
	type status = protocol.KeyringStatus
	for _, c := range []struct {
		name    string
		removed *protocol.KeyHolder
		listed  string // the id of the node's key in the keyring
		status  *status
		waits   bool
	}{
		{"stored", shared, "new", &status{Provider: "file", NodeKeyID: "new"}, false},
		{"listed, but not stored", shared, "new", &status{Provider: "file", NodeKeyID: "old"}, true},
		{"the first key is not listed", shared, "", &status{Provider: "file"}, true},
		{"the provider fails", shared, "", &status{Provider: "command", NodeKeyError: "offline"}, false},
		{"no node key is configured", shared, "", &status{}, false},
		{"the node is down", shared, "new", nil, false},
		{"an offline key", recovery, "new", &status{Provider: "file", NodeKeyID: "old"}, false},
		{"a recovery key on the host", recovery, "new", &status{Provider: "file", PathHolder: recovery}, true},
	} {
		k := &protocol.Keyring{Nodes: []protocol.NodeKeyReport{{NodeID: "a", Status: c.status}}}
		if c.listed != "" {
			k.Holders = []protocol.KeyHolder{{Name: "node/a", Kind: protocol.HolderNode, KeyID: c.listed}}
		}
		if p := nodeKeyProgress(k, c.removed); (p.text != "") != c.waits {
			t.Errorf("%s: the progress is %q, want a wait: %v", c.name, p.text, c.waits)
		}
	}
}

// The polls miss step 2, see the rotation start over, and see the same step with different nodes to wait for.
func TestEachStepOfARotationIsPrintedOnceAndInOrder(t *testing.T) {
	var out strings.Builder
	d := newDisplay(&cliout.Printer{Err: &out})
	for _, r := range []*protocol.KeyringRotation{
		{Step: protocol.StepReplaceNodeKeys, WaitingFor: []string{"a", "b"}},
		{Step: protocol.StepReplaceNodeKeys, WaitingFor: []string{"b"}},
		{Step: protocol.StepReplaceNodeKeys, WaitingFor: []string{"b"}},
		{Step: protocol.StepReplaceNodeKeys},
		{Step: protocol.StepReplaceNodeKeysAgain, WaitingFor: []string{"b"}},
		{Step: protocol.StepReplaceNodeKeys},
		nil,
	} {
		d.show(rotationProgress(&protocol.Keyring{Rotation: r, Rotated: time.Unix(1, 0)}))
	}
	const want = `step 1 of 3: replacing the node keys
waiting for a, b
waiting for b
step 2 of 3: rewrapping the secrets
step 3 of 3: replacing the node keys again
waiting for b
`
	if out.String() != want {
		t.Errorf("printed:\n%s\nwant:\n%s", &out, want)
	}
}
