package daemon

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"
	"time"

	"meridian/cluster/protocol"
	"meridian/cmd/meridian/internal/config"
)

// The API may use all but 512 of the process's file descriptors, and always at least a quarter of them. Its connection
// limit is four fifths of its share, rounded down.
func TestConnectionLimitLeavesSpareFileDescriptors(t *testing.T) {
	for files, want := range map[int]int{256: 48, 1024: 408, 65536: 52016} {
		if got := connectionsForFileLimit(files); got != want {
			t.Errorf("%d files: %d connections, want %d", files, got, want)
		}
	}
}

// The GC percentage starts at 400. It is lowered as the live heap grows, so that the heap grows by about maxHeapGrowth
// between collections, but it never goes below 25.
func TestLargeHeapsGrowLess(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, maxHeapGrowth / 5: 400, maxHeapGrowth - 1: 100, 100 * maxHeapGrowth: 25} {
		if got := growthPercent(400, live); got != want {
			t.Errorf("%d bytes: %d %%, want %d", live, got, want)
		}
	}
}

// The live heap suddenly becomes twice maxHeapGrowth. Within 100 ms of the next collection, the GC percentage must drop
// to 50 or less.
func TestOneCollectionIsEnoughToLimitTheHeapsGrowth(t *testing.T) {
	t.Setenv("GOGC", "")
	gogc := config.Defaults().Memory.GOGC
	previous := debug.SetGCPercent(gogc)
	defer debug.SetGCPercent(previous)
	synctest.Test(t, func(t *testing.T) {
		go limitHeapGrowth(t.Context(), gogc)
		time.Sleep(time.Second)
		flood := make([]byte, 2*maxHeapGrowth)
		runtime.GC()
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if got := debug.SetGCPercent(gogc); got > 50 {
			t.Errorf("the GC percentage is %d, want at most 50", got)
		}
		runtime.KeepAlive(flood)
	})
}

// During a change of root's access key, the previous key stays valid. If it has no minimum signature version of its
// own, it inherits that of the current key.
func TestEachRootAccessKeyHasAMinimumSignature(t *testing.T) {
	t.Setenv("SECRET", "a secret of the test 0001")
	for previous, want := range map[string]protocol.Signature{"": protocol.SignatureV3, "v1": protocol.SignatureV1} {
		keys, err := readRootAccessKeys(&config.RootKey{
			ID:           "new",
			Secret:       "env://SECRET",
			MinSignature: "v3",
			Previous:     config.PreviousKey{ID: "old", Secret: "env://SECRET", MinSignature: previous},
		})
		if err != nil {
			t.Fatal(err)
		}
		if got := keys[0].MinSignature; got != protocol.SignatureV3 {
			t.Errorf("previous %q: the current key requires %v, want %v", previous, got, protocol.SignatureV3)
		}
		if got := keys[1].MinSignature; got != want {
			t.Errorf("previous %q: the previous key requires %v, want %v", previous, got, want)
		}
	}
}
