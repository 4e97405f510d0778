package store

import (
	"encoding/hex"
	"testing"

	"meridian/store/storepb"
)

// A history has the same state hash in every build: nodes of a region compare
// theirs, also while they are being upgraded. Should this hash change, records
// have changed, and with them the feature level has to.
func TestStateHashIsFixed(t *testing.T) {
	r := newRegion(t)
	r.mustApply(&storepb.RegisterNode{Id: "n1", Incarnation: []byte("incarnation 0001")})
	c := createKey(1)
	c.Description, c.Policy, c.RotationIntervalMs = "orders", "{}", 7*dayMs
	c.Tags = []*storepb.Tag{{Key: "team", Value: "blue"}}
	r.code(storepb.Code_OK, r.withNonce(c, "x", 15))
	r.mustApply(importKey(2))
	r.mustApply(createKey(3))
	r.timestamp += minuteMs
	r.mustApply(rotateKey(1, 1, 100))
	r.mustApply(switchTo(1, 100))
	r.mustApply(rotateKey(1, 100, 101))
	r.mustApply(&storepb.SetDeletionProtection{KeyId: idOf(1), Enabled: true, Description: "in use"})
	r.mustApply(&storepb.UpdateRotationPolicy{KeyId: idOf(1), IntervalMs: 30 * dayMs})
	r.mustApply(&storepb.SetKeyPolicy{KeyId: idOf(3), Policy: "{}"})
	r.mustApply(tagging([]int{1, 3}, "env=test", "team=red"))
	r.mustApply(untagging([]int{3}, "env"))
	r.imported(4, 1)
	r.reimport(4, 2, func(c *storepb.ImportKeyMaterial) { c.ExpiresMs = r.timestamp + dayMs })
	r.imported(5, 3)
	r.mustApply(createToken(4, 4))
	r.mustApply(&storepb.CreateAlias{Name: "alias/a", KeyId: idOf(1)})
	r.mustApply(&storepb.UpdateAlias{Name: "alias/a", KeyId: idOf(2)})
	r.mustApply(&storepb.DisableKey{KeyId: idOf(1)})
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(2), Days: 30})
	r.mustApply(&storepb.ScheduleKeyDeletion{KeyId: idOf(3), Days: 7})
	r.mustReject(storepb.Code_KEY_NOT_FOUND, &storepb.EnableKey{KeyId: idOf(9)})
	r.timestamp += 7 * dayMs
	r.mustApply(&storepb.DestroyKeys{KeyIds: [][]byte{idOf(3)}})
	r.mustApply(&storepb.ExpireKeyMaterial{KeyIds: [][]byte{idOf(4)}})
	r.mustApply(&storepb.DeleteKeyMaterial{KeyId: idOf(5)})
	const want = "2ed53d7114e2b294feb8dcf93bc256461ca09541a6fe959d37f6bbe83a2ae458"
	if hash := r.hash(); hex.EncodeToString(hash[:]) != want {
		t.Errorf("state hash %x; want %s", hash, want)
	}
	r.check()
}
