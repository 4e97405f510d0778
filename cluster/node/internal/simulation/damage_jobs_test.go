package simulation

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"meridian/cluster/keys"
	"meridian/cluster/node/clustertest"
	"meridian/cluster/node/internal/datadir"
	"meridian/cluster/node/jobs"
	"meridian/crypto"
	"meridian/store"
	"meridian/store/storepb"
)

// The ids of test keys begin with these bytes, so that the damaged keys sort first in each bbolt bucket, and the intact
// ones last.
const (
	damagedKeyPrefix = "\x00\x00\x00\x00damaged"
	intactKeyPrefix  = "\xff\xff\xff\xffintact"
)

// createNumberedKeys creates keys that rotate weekly, and calls prepare, if any, for each.
func (r *agedRegion) createNumberedKeys(prefix string, count int, prepare func(*agedRegion, crypto.KeyID)) {
	n := r.nodes[0]
	for i := range count {
		key := crypto.KeyID{14: byte(i >> 8), 15: byte(i)}
		copy(key[:], prefix)
		binding := crypto.MaterialBinding(regionName, key, crypto.NewVersionID(), crypto.AlgorithmXAES256GCM)
		wrapped, err := clustertest.NewVersion(n.open.Load(), binding)
		r.must(err)
		r.propose(n, &storepb.Command{Body: &storepb.Command_CreateKey{CreateKey: &storepb.CreateKey{
			KeyId: key[:], VersionId: binding.VersionID[:], Algorithm: uint32(binding.Algorithm), Wrapped: wrapped,
			RotationIntervalMs: (7 * 24 * time.Hour).Milliseconds(),
		}}})
		if prepare != nil {
			prepare(r, key)
		}
	}
}

func (r *agedRegion) scheduleDeletion(key crypto.KeyID) {
	r.propose(r.nodes[0], &storepb.Command{Body: &storepb.Command_ScheduleKeyDeletion{
		ScheduleKeyDeletion: &storepb.ScheduleKeyDeletion{KeyId: key[:], Days: 7},
	}})
}

// abandonRotation adds a version that does not become primary.
func (r *agedRegion) abandonRotation(key crypto.KeyID) {
	n := r.nodes[0]
	binding := crypto.MaterialBinding(regionName, key, crypto.NewVersionID(), crypto.AlgorithmXAES256GCM)
	wrapped, err := clustertest.NewVersion(n.open.Load(), binding)
	r.must(err)
	r.propose(n, keys.AddVersion(r.key(n, key), keys.NewVersion{Place: binding, Wrapped: wrapped}))
}

// damageRecords flips a bit in the checksum of each record that is in the given bucket and contains the given text. It
// also writes the marker file that tells the node, at its next start, that its state is corrupt. The node must be
// stopped.
func (r *agedRegion) damageRecords(n *simNode, bucket, text string) {
	r.Helper()
	records := slices.DeleteFunc(r.records(n)[bucket], func(record []byte) bool {
		return !bytes.Contains(record, []byte(text))
	})
	if len(records) == 0 {
		r.Fatalf("no record of bucket %s contains %q", bucket, text)
	}
	for _, record := range records {
		r.flip(filepath.Join(n.dir, "state.db"), record, 8*(len(record)-1))
	}
	r.must(os.WriteFile(filepath.Join(n.dir, datadir.CorruptMarker), nil, 0o600))
}

// awaitIntactKey waits until the given condition holds for the first of the keys that were not corrupted.
func (r *agedRegion) awaitIntactKey(what string, isDone func(*store.View, crypto.KeyID) (bool, error)) {
	r.Helper()
	var key crypto.KeyID
	copy(key[:], intactKeyPrefix)
	n := r.nodes[0]
	r.awaitService(n)
	r.await(what, func() (done bool) {
		r.must(n.open.Load().Read(r.Context(), func(v *store.View) (err error) {
			done, err = isDone(v, key)
			return err
		}))
		return done
	})
}

func isRotated(v *store.View, key crypto.KeyID) (bool, error) {
	k, err := v.Key(key)
	return err == nil && k.Versions > 1 && k.NextVersion.IsZero(), err
}

func isDeleted(v *store.View, key crypto.KeyID) (bool, error) {
	k, err := v.DeletedKey(key)
	return k != nil, err
}

func isPurged(v *store.View, key crypto.KeyID) (bool, error) {
	due, err := v.DuePurges(time.Now(), 2*jobs.BatchSize)
	return !slices.Contains(due, key), err
}

// The leader's periodic jobs must skip corrupt keys, and still process an intact key that is due after them. Some cases
// have enough corrupt keys to fill a whole batch.
func TestDamagedKeysDoNotBlockTheJobsOfOtherKeys(t *testing.T) {
	const eightDays = 8 * 24 * time.Hour
	for name, test := range map[string]struct {
		bucket      string // the bbolt bucket in which the damaged keys' records are corrupted
		damagedKeys int
		prepare     func(*agedRegion, crypto.KeyID) // makes a periodic job due for a key; nil for a rotation
		deleteFirst bool                            // whether the keys are deleted before the corruption
		isDone      func(*store.View, crypto.KeyID) (bool, error)
	}{
		"rotation, key":           {"keys", 1, nil, false, isRotated},
		"rotation, index":         {"due", 1, nil, false, isRotated},
		"rotation, many versions": {"versions", jobs.BatchSize + 1, nil, false, isRotated},
		"pending version":         {"keys", 1, (*agedRegion).abandonRotation, false, isRotated},
		"deletion, index":         {"due", 1, (*agedRegion).scheduleDeletion, false, isDeleted},
		"deletion, many keys":     {"keys", jobs.BatchSize + 1, (*agedRegion).scheduleDeletion, false, isDeleted},
		"purge":                   {"region", 1, (*agedRegion).scheduleDeletion, true, isPurged},
	} {
		t.Run(name, func(t *testing.T) {
			simulateAged(t, 1, func(r *agedRegion) {
				n := r.nodes[0]
				r.createNumberedKeys(damagedKeyPrefix, test.damagedKeys, test.prepare)
				r.createNumberedKeys(intactKeyPrefix, 1, test.prepare)
				if test.deleteFirst {
					r.stop(n)
					time.Sleep(eightDays)
					r.start(n)
					r.awaitIntactKey("the deletion", isDeleted)
				}
				r.stop(n)
				// Put the intact files back at the end, because the simulation's final check needs an intact disk.
				defer r.restore(n, r.save(n))
				r.damageSnapshots(n)
				r.damageRecords(n, test.bucket, damagedKeyPrefix)
				time.Sleep(eightDays)
				r.start(n)
				r.awaitIntactKey("the job", test.isDone)
				if n.status().Disk.Corruption == "" {
					r.Error("status reports no corruption")
				}
				r.kill(n)
			})
		})
	}
}
