package keyring

import (
	"strings"
	"testing"

	"meridian/cluster/api/protocol"
)

func TestDamagedSecretsEndTheWaitUnlessGivenUp(t *testing.T) {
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

// Otherwise a failure whose message keeps changing would never reach the timeout.
func TestAnErrorIsShownButIsNoProgress(t *testing.T) {
	k := &protocol.Keyring{Rotation: &protocol.KeyringRotation{Step: protocol.StepRewrap}}
	before := rotationProgress(k)
	k.Rotation.Error = "the disk is full"
	if p := rotationProgress(k); p.stage != before.stage || !strings.Contains(p.text, k.Rotation.Error) {
		t.Errorf("after an error: %+v, before: %+v; want stage = %v and text to contain %q",
			p, before, before.stage, k.Rotation.Error)
	}
	k.Rotation.Done++
	if rotationProgress(k).stage == before.stage {
		t.Error("a rewrapped secret does not count as progress")
	}
}
