package jobs

import (
	"testing"

	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/tier"
)

// The list of a key's versions tells an auditor why each was created. The replacement of a damaged version keeps the
// reason of that version.
func TestNewVersionRecordsTheTypeOfItsRotation(t *testing.T) {
	tier.Slow(t)
	for want, prepare := range map[storepb.RotationType]func(*region){
		storepb.RotationType_ROTATION_AUTOMATIC: (*region).makeRotationDue,
		storepb.RotationType_ROTATION_ON_DEMAND: func(r *region) {
			version := r.newVersion()
			version.Rotation = storepb.RotationType_ROTATION_ON_DEMAND
			version.Wrapped[len(version.Wrapped)-1] ^= 1
			r.abandonRotation(version)
		},
	} {
		r := dueJob{prepare: prepare}.newRegion(t)
		r.check(r.runDue())
		k, err := r.readKey()
		r.check(err)
		primary, err := store.FromView(r.Store, func(v *store.View) (*store.Version, error) {
			return v.Version(k.ID, k.PrimaryVersion)
		})
		r.check(err)
		if primary.Rotation != want {
			t.Errorf("the new version has the type %v, want %v", primary.Rotation, want)
		}
	}
}

func TestRotationStaysWithinTheLimitOnVersions(t *testing.T) {
	tier.Slow(t)
	t.Run("the limit is reached before the pass", func(t *testing.T) {
		r := dueJob{prepare: (*region).makeRotationDue}.newRegion(t)
		r.KeyVersions = 1
		r.check(r.runDue())
		r.wantSteps(nil)
	})
	t.Run("a new key takes the last version during the pass", func(t *testing.T) {
		r := dueJob{prepare: (*region).makeRotationDue}.newRegion(t)
		r.KeyVersions = 2
		r.afterStep = func() {
			r.afterStep = nil
			r.key[0]++
			r.createKey(0)
		}
		r.check(r.runDue())
		r.wantSteps([]string{"Wrap", "SelfCheck", "propose AddKeyVersion"})
	})
}
