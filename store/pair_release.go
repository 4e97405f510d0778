package store

import (
	"meridian/store/internal/record"
	"meridian/store/storepb"
)

// releaseFromEndedPair converts a command's key if the batches after an unpair have not reached it yet. Otherwise the
// key would keep the pair's revocations despite an enable, and a global change would reach the former partner. The
// key's batch would also undo a deletion or a change of its primary region.
func (a *applier) releaseFromEndedPair(c *storepb.Command) {
	if a.pair().GetState() != storepb.Pair_ENDED || a.featureLevel() < earlyReleaseLevel {
		return
	}
	id := a.keyToRelease(c)
	if id != nil && a.findKeyRecord(record.Keys, id).GetPairing().IsPaired() {
		a.pairing.isQuiet = true // as in convertPair
		a.convertKey(id)
		a.pairing.isQuiet = false
	}
}

// keyToRelease returns the key of a command that needs it released, and nil for any other command.
func (a *applier) keyToRelease(c *storepb.Command) []byte {
	switch b := c.Body.(type) {
	case *storepb.Command_EnableKey:
		return b.EnableKey.KeyId
	case *storepb.Command_ScheduleKeyDeletion:
		return b.ScheduleKeyDeletion.KeyId
	case *storepb.Command_CancelKeyDeletion:
		return b.CancelKeyDeletion.KeyId
	case *storepb.Command_GiveOrder:
		return b.GiveOrder.KeyId
	case *storepb.Command_SetPrimaryRegion:
		if b.SetPrimaryRegion.Region != a.regionID() { // the batch keeps a promotion
			return b.SetPrimaryRegion.KeyId
		}
	}
	return nil
}
