package backup

import (
	"testing"
	"time"

	"meridian/cluster/protocol"
	"meridian/store"
	"meridian/store/storepb"
	"meridian/store/storetest/must"
)

// recordContact records the outcome of an exchange with the partner region. Unless contact.Away is set, the partner has
// acknowledged all changes so far.
func (r *region) recordContact(contact *storepb.RecordPairContact) {
	contact.Generation = 1
	if !contact.Away {
		position := must.Get(store.FromView(r.state, func(v *store.View) ([]byte, error) { return v.Position(), nil }))
		contact.Acknowledged = &storepb.PairCursor{Access: position, Keys: position}
	}
	r.apply(&storepb.Command{Body: &storepb.Command_RecordPairContact{RecordPairContact: contact}})
}

// New key material triggers an early backup, by default 30 s after the previous backup. If backups are large, the wait
// may be longer, but only from feature level 9 on, and only while the partner region protects the material. That means
// that the partner has confirmed all of it, or that the confirmation is not yet overdue.
//
// If Schedule.MaxDelay is set, the wait is that delay, less 30 s for writing the backup.
func TestOnlyConfirmedMaterialWaitsLongerForItsBackup(t *testing.T) {
	const spaced = 1000 * time.Second // the longer wait, for a backup of 1 GB
	confirm := func(r *region) { r.recordContact(new(storepb.RecordPairContact)) }
	for name, c := range map[string]struct {
		level    uint32
		maxDelay time.Duration
		after    func(r *region) // runs after the test has created a key that is shared with the partner
		want     time.Duration
	}{
		"confirmed":             {9, 0, confirm, spaced},
		"below the level":       {8, 0, confirm, 30 * time.Second},
		"awaiting confirmation": {9, 0, func(r *region) { r.now = r.now.Add(confirmationTimeout) }, spaced},
		"unconfirmed":           {9, 0, func(r *region) { r.now = r.now.Add(confirmationTimeout + time.Second) }, 30 * time.Second},
		"rejected by the partner": {9, 0, func(r *region) {
			r.recordContact(&storepb.RecordPairContact{PartnerLacksKeys: true})
		}, 30 * time.Second},
		"the partner is away": {9, 0, func(r *region) {
			confirm(r)
			r.recordContact(&storepb.RecordPairContact{Away: true})
		}, 30 * time.Second},
		"after a takeover": {9, 0, func(r *region) {
			confirm(r)
			r.changePair(storepb.Pair_SURVIVOR, 1)
		}, 30 * time.Second},
		"beside a local key": {9, 0, func(r *region) {
			r.localKey(9)
			confirm(r)
		}, 30 * time.Second},
		"with a longer delay":   {8, 10 * time.Minute, confirm, 570 * time.Second},
		"confirmed, long delay": {9, time.Hour, confirm, time.Hour - 30*time.Second},
	} {
		r := newLinkedRegion(t)
		r.raiseLevel(c.level)
		// This key is never sent to the partner. The newest backup below contains it, so it must not affect the result.
		r.localKey(1)
		r.changePair(storepb.Pair_ACTIVE, 1)
		confirm(r)
		s := NewScheduler(Config{State: func() *store.Store { return r.state }, Now: func() time.Time { return r.now }})
		s.SetSchedule(Schedule{Every: time.Hour, To: "backups", MaxDelay: c.maxDelay})
		s.setNewest(protocol.BackupInfo{Bytes: 1e9, Covers: must.Get(store.FromView(r.state, CoverageOf))})
		s.countUnbacked()
		r.key(2, "r1")
		c.after(r)
		s.countUnbacked()
		if got := s.Status(); got.Unbacked == 0 || got.UnbackedInterval != c.want {
			t.Errorf("%s: %d versions may wait for %v; want %v", name, got.Unbacked, got.UnbackedInterval, c.want)
		}
	}
}

// A large backup may be delayed if the partner region already has the new key material. A backup of only 1 MB is cheap,
// so it must get no such delay beyond the minimum interval.
func TestSmallBackupsAreNotSpacedFurther(t *testing.T) {
	if got := earlyInterval(Schedule{}, protocol.BackupInfo{Bytes: 1e6}, true); got != minNewMaterialInterval {
		t.Errorf("got %v; want %v", got, minNewMaterialInterval)
	}
}
