package usage

import (
	"errors"
	"runtime/debug"
	"runtime/metrics"
	"syscall"
	"testing"
	"time"

	"meridian/store/storetest/must"
)

// Saving the key usage counters takes several transactions. A file size limit makes the save fail after some have
// committed. The saved and the unsaved counts must add up to the right total, both then and after a retry. The failed
// save must not mark the file as cleanly closed.
func TestSaveThatFillsTheDiskCountsNothingTwice(t *testing.T) {
	const counters = 10 * countersPerStep
	n := newRegion(t, 1).nodes[0]
	n.countKeys(t, counters, 1, began)
	n.meta.closedBy = 1 // asks the save to mark the file as cleanly closed, as at a shutdown
	var limit syscall.Rlimit
	must.OK(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	must.OK(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 2 << 20, Max: limit.Max}))
	err := n.save()
	must.OK(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
	if err == nil || len(n.unsaved) == counters || n.savedMeta.closedBy != 0 {
		t.Fatalf("got %v, %d unsaved and %+v; want an error after some steps, and no clean close", err, len(n.unsaved), n.savedMeta)
	}
	n.wantCalls(t, counters)
	must.OK(t, n.save())
	n.wantCalls(t, counters)
}

func cpuTime(tb testing.TB) time.Duration {
	var usage syscall.Rusage
	must.OK(tb, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// usedDaily returns a node whose usage counters show the given number of keys as used on each of the last days. Its
// background saving is stopped.
func usedDaily(b *testing.B, keys, days int) *fakeNode {
	n := newRegion(b, 1).nodes[0]
	n.Close()
	for d := range days {
		n.countKeys(b, keys, 1, began.Add(time.Duration(d+1-days)*day))
		must.OK(b, n.save())
	}
	return n
}

// BenchmarkSaveAfterAMonth measures the CPU time of saving the usage counters of 1,000 keys, out of 100,000 that are
// used daily. With 31 days of history stored, a save should take at most 1.5 times as long as with 3 days.
func BenchmarkSaveAfterAMonth(b *testing.B) {
	const keys = 100_000
	nodes := []*fakeNode{usedDaily(b, keys, 3), usedDaily(b, keys, 32)}
	// Deleting the oldest day leaves 31 days, and a long list of free pages in bbolt.
	must.OK(b, nodes[1].deleteDay(b.Context(), dayBucketName(dayOf(began)-31)))
	var spent [2]time.Duration
	for b.Loop() {
		for i, n := range nodes {
			n.countKeys(b, keys, 100, began)
			before := cpuTime(b)
			must.OK(b, n.save())
			spent[i] += cpuTime(b) - before
		}
	}
	b.ReportMetric(float64(spent[1])/float64(spent[0]), "31days/3days")
}

// BenchmarkSaveMemory reports the Go runtime's peak memory while a node saves the usage counters of 50,000 keys out of
// a million, and then deletes that day's counters. The budget is 100 MiB.
func BenchmarkSaveMemory(b *testing.B) {
	const keys = 1_000_000
	n := usedDaily(b, keys, 1)
	n.countKeys(b, keys, 20, began)
	debug.FreeOSMemory()
	done := make(chan error, 1)
	go func() { done <- errors.Join(n.save(), n.deleteDay(b.Context(), dayBucketName(dayOf(began)))) }()
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	var peak uint64
	for tick := time.Tick(time.Millisecond); len(done) == 0; <-tick {
		metrics.Read(samples)
		peak = max(peak, samples[0].Value.Uint64()-samples[1].Value.Uint64())
	}
	must.OK(b, <-done)
	b.ReportMetric(float64(peak>>20), "MiB")
}
