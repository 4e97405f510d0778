package usage

import (
	"encoding/binary"
	"testing"
	"time"

	"meridian/crypto"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// More counters arrive between two saves than the node keeps. The node must ask for a save when it is half full, and
// report a gap up to the time at which it noticed the loss, but no further.
func TestFloodOfCountersCausesAnEarlySaveAndOneGap(t *testing.T) {
	tier.Slow(t)
	r := newRegion(t, 0)
	c := Open(Config{First: true, Now: func() time.Time { return r.now }})
	defer c.Close()
	for i := range uint32(MaxUnsaved + 1) {
		var id crypto.KeyID
		binary.BigEndian.PutUint32(id[:], i)
		c.Count(id, v1, "application", 1, began)
		if got, want := len(c.saveEarly) > 0, i+1 >= MaxUnsaved/2; got != want {
			t.Fatalf("with %d counters, an early save is requested: %t; want %t", i+1, got, want)
		}
	}
	for range 2 {
		must.OK(t, c.runExclusive(t.Context(), func() error { return nil }))
		if got := time.UnixMilli(c.meta.since); !got.Equal(began) {
			t.Errorf("at %v, the counts are complete since %v; want %v", r.now, got, began)
		}
		r.now = r.now.Add(time.Hour)
	}
}
