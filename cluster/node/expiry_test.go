package node

import (
	"testing"
	"time"
)

// countingAccessKeys is a fake state that counts how often its access keys are scanned.
type countingAccessKeys struct {
	index       uint64
	keys, scans int
}

func (s *countingAccessKeys) AccessIndex() uint64 { return s.index }

func (s *countingAccessKeys) AccessKeyExpiries(time.Duration) ([]time.Time, int, error) {
	s.scans++
	return nil, s.keys, nil
}

// The test asks a cache for the expiry dates of access keys, once a second for 100 seconds. If nothing changes, the
// cache must scan the access keys only once. With a change every second, it must scan a set of 10 access keys each
// time, but a set of 100,000 only twice in all.
func TestAccessKeyExpiriesAreReadAtABoundedRate(t *testing.T) {
	for _, test := range []struct{ keys, changesPerSecond, wantScans int }{{10, 0, 1}, {10, 1, 100}, {100_000, 1, 2}} {
		var cache accessKeyExpiries
		state := &countingAccessKeys{index: 1, keys: test.keys}
		for second := range 100 {
			state.index += uint64(test.changesPerSecond)
			if _, err := cache.get(state, time.Duration(second)*time.Second); err != nil {
				t.Fatal(err)
			}
		}
		if state.scans != test.wantScans {
			t.Errorf("%+v: got %d scans in 100 seconds", test, state.scans)
		}
	}
}
