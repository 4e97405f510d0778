package remote

import (
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/api/client"
)

// Concurrent lookups share one call to the region. A value or a rejection is cached, but an outage is not.
func TestLookupCacheSharesCallsAndCachesResponses(t *testing.T) {
	down := errors.New("down")
	for name, test := range map[string]struct {
		err    error
		again  int64 // total calls after one more lookup
		reject bool
	}{
		"value":     {nil, 1, false},
		"rejection": {&client.Error{Status: 404, Code: "Forbidden.KeyNotFound"}, 1, true},
		"error":     {down, 2, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var m lookupCache[string]
				var asked atomic.Int64
				ask := func() {
					value, rowErr, err := m.lookup("about", func() (string, error) {
						asked.Add(1)
						time.Sleep(time.Second)
						return "value", test.err
					})
					switch {
					case errors.Is(err, down) != (test.err == down):
						t.Errorf("got the error %v; want the outage only if the case has it: %v", err, test.err)
					case (rowErr != nil) != test.reject:
						t.Errorf("got the row error %v; want a rejection = %t", rowErr, test.reject)
					case test.err == nil && value != "value":
						t.Errorf(`got the value %q; want "value"`, value)
					}
				}
				var all sync.WaitGroup
				for range 50 {
					all.Go(ask)
				}
				all.Wait()
				if n := asked.Load(); n != 1 {
					t.Errorf("concurrent lookups made %d calls; want 1", n)
				}
				ask()
				if n := asked.Load(); n != test.again {
					t.Errorf("asked %d times; want %d", n, test.again)
				}
			})
		})
	}
}

// A full cache evicts one entry for each new one, instead of dropping everything.
func TestLookupCacheEvictsOneEntryAtATime(t *testing.T) {
	const more = 10
	var m lookupCache[int]
	for i := range maxCacheEntries + more {
		if _, _, err := m.lookup(strconv.Itoa(i), func() (int, error) { return i, nil }); err != nil {
			t.Fatal(err)
		}
		if want := int64(min(i+1, maxCacheEntries)); m.count() != want {
			t.Fatalf("%d are kept of %d; want %d", m.count(), i+1, want)
		}
	}
	if a, ok := m.get(strconv.Itoa(maxCacheEntries + more - 1)); !ok || a.value != maxCacheEntries+more-1 {
		t.Errorf("the last is %v, %v; want ok = true and value = %v", a, ok, maxCacheEntries+more-1)
	}
}
