package store

import (
	"testing"

	"meridian/store/storepb"
)

// A paired region is restored from a backup that predates the pairing, and that has a lower feature level (the set of
// features in use). The restore must raise the level to safeRejoinLevel. At a lower level, the region would keep no
// record of deleting a user that its partner still has.
func TestRestoreFromBeforeThePairingRaisesTheLevel(t *testing.T) {
	r := newRegion(t)
	if before, _, err := r.store.Region(); err != nil || before.FeatureLevel >= safeRejoinLevel {
		t.Fatalf("the backup has level %d, want a lower one: %v", before.FeatureLevel, err)
	}
	r.must(r.store.ForceNewCluster(&NewClusterConfig{
		DataEpoch: []byte("data epoch 00002"),
		Index:     r.index + 1<<32,
		Term:      2,
		At:        timeFromMs(r.timestamp),
		Roster:    new(storepb.Roster),
		Pair:      &PairNote{Partner: "west", Generation: 1},
	}))
	if after, _, err := r.store.Region(); err != nil || after.FeatureLevel != safeRejoinLevel {
		t.Errorf("the restored region has level %d, want %d: %v", after.FeatureLevel, safeRejoinLevel, err)
	}
}

// A backup may predate the replication of a key or user to the partner region. After a restore, the region must
// therefore record changes to any object that the partner might have. mayHaveBeenPaired says whether an object is in
// that doubtful state. Every object here was created before the restore.
func TestOnlyObjectsOfUnknownPairingAreTrackedAfterARestore(t *testing.T) {
	for _, tt := range []struct {
		name        string
		level       uint32
		pairing     *storepb.Pairing
		fromPartner bool // the change came from the partner region, which therefore knows of it
		want        bool
	}{
		{name: "unknown pairing", level: safeRejoinLevel, want: true},
		{name: "lower feature level", level: safeRejoinLevel - 1},
		{name: "paired", level: safeRejoinLevel, pairing: &storepb.Pairing{Follows: true}},
		{name: "local", level: safeRejoinLevel, pairing: &storepb.Pairing{Local: true}},
		{name: "change from the partner", level: safeRejoinLevel, fromPartner: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := newRegion(t)
			r.mustApply(&storepb.RaiseFeatureLevel{Level: tt.level})
			tx, err := begin(r.store.db, true)
			r.must(err)
			defer func() { r.must(tx.Rollback()) }()
			a, err := newApplier(tx, r.store.caches)
			r.must(err)
			a.principal = restorePrincipal // The applier now acts as during a restore.
			a.timestamp = baseTimestamp + dayMs
			a.pairing.isQuiet = tt.fromPartner
			wantEqual(t, "mayHaveBeenPaired", a.mayHaveBeenPaired(tt.pairing, baseTimestamp), tt.want)
		})
	}
}
