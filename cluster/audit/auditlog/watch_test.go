package auditlog

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"meridian/store/storetest/must"
)

// watchedNode returns a node whose audit log runs its method Watch, which detects a failed disk, until the test ends.
func watchedNode(t *testing.T, changes ...func(*Config)) *node {
	n := newNode(t, "a", changes...)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { n.Watch(ctx) })
	t.Cleanup(running.Wait)
	t.Cleanup(cancel)
	return n
}

// stallableSyncs returns the function stall, which makes every fsync hang until the function that it returns is called.
// Call stallableSyncs before watchedNode.
func stallableSyncs(t *testing.T) (stall func() (release func())) {
	gate := make(chan struct{}, 1)
	onSync(t, func() error {
		gate <- struct{}{}
		<-gate
		return nil
	})
	return func() func() {
		gate <- struct{}{}
		return sync.OnceFunc(func() { <-gate })
	}
}

func syncAlways(c *Config) { c.SyncAlways = true }

// A sync hangs while 50 callers write. All must get an error within three seconds, and only a bounded number of records
// may stay queued. Once the disk responds, the log must accept writes and record that it has resumed.
func TestHungWriteReleasesEveryCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := stallableSyncs(t)
		n := watchedNode(t, syncAlways)
		release := stall()
		defer release()
		began := time.Now()
		var callers sync.WaitGroup
		// The queue holds two batches, each of about ten of these large records. Fifty records therefore overflow it.
		for range 50 {
			callers.Go(func() {
				err := n.Write(Uses, useEvent(strings.Repeat("x", maxGroupBytes/10)))
				if !errors.Is(err, errWriteHangs) {
					t.Errorf("Write returned %v before its sync; want errWriteHangs", err)
				}
			})
		}
		callers.Wait()
		err := n.Write(Uses, useEvent("later"))
		if took := time.Since(began); err == nil || took > 3*time.Second {
			t.Errorf("a later Write returned %v after %v; want all to fail within 3s", err, took)
		}
		release()
		time.Sleep(2 * probeInterval)
		must.OK(t, errors.Join(n.Err(), n.Write(Uses, useEvent("healed"))))
		if queued := len(n.events(Uses, "use")) - 1; queued > 20 {
			t.Errorf("%d records were queued; want at most two groups of 10", queued)
		}
		if resumed := n.events(Uses, EventResumed); len(resumed) != 1 || resumed[0].After != 1 {
			t.Errorf("the resumed events are %+v; want one that marks all records after the first", resumed)
		}
	})
}

// A write to the audit log hangs and later completes, while every fsync keeps hanging. This log does not sync each
// record (SyncAlways is off), so it must accept records again, even enough to fill several files.
func TestLogResumesAfterAHungWriteWhileSyncsStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := stallableSyncs(t)
		n := watchedNode(t)
		defer stall()()
		_, release := n.blockWrite()
		if err := n.Write(Uses, useEvent("x")); !errors.Is(err, errWriteHangs) {
			t.Errorf("Write returned %v; want errWriteHangs", err)
		}
		release()
		time.Sleep(2 * probeInterval)
		n.fill(Uses, 100) // enough records to fill several files
	})
}

// Each sync takes a millisecond less than the limit for a hung write, so no write may fail.
func TestSlowWritesSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		onSync(t, func() error {
			time.Sleep(maxWriteTime - time.Millisecond)
			return nil
		})
		n := watchedNode(t, syncAlways)
		n.fill(Uses, 10)
		must.OK(t, n.Err())
	})
}

// An idle audit log checks its disk periodically. The disk starts to hang at various moments between two checks. Each
// time, the log must report that within about four seconds.
func TestIdleLogNoticesAHungDisk(t *testing.T) {
	for offset := time.Duration(0); offset <= probeInterval; offset += 125 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			stall := stallableSyncs(t)
			n := watchedNode(t, syncAlways)
			time.Sleep(offset)
			defer stall()()
			time.Sleep(4100 * time.Millisecond)
			if err := n.Err(); !errors.Is(err, errWriteHangs) {
				t.Errorf("at offset %v, Err returned %v; want errWriteHangs", offset, err)
			}
		})
	}
}

// An idle log checks periodically that its file is writable, which must add no record. The test then swaps the file's
// descriptor for a read-only one, and the next checks must report an error.
func TestIdleLogNoticesAReadOnlyDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := watchedNode(t)
		time.Sleep(3 * probeInterval)
		if got := len(n.records(Uses)); got != 1 || n.Err() != nil {
			t.Errorf("after some probes: %d records, %v; want the log unchanged", got, n.Err())
		}
		readOnly, err := os.Open(n.uses.file.Path)
		must.OK(t, err)
		n.uses.writeMu.Lock()
		defer n.uses.file.fd.Close()
		n.uses.file.fd = readOnly
		n.uses.writeMu.Unlock()
		time.Sleep(2 * probeInterval)
		if n.Err() == nil {
			t.Error("Err returned nil; want the error of the write")
		}
	})
}

// The periodic check of the disk rewrites the file's last byte. In a truncated file, that would restore the old size
// and so hide the truncation.
func TestProbeLeavesATruncatedFileAlone(t *testing.T) {
	n := newNode(t, "a")
	path := n.uses.file.Path
	must.OK(t, os.Truncate(path, 0))
	must.OK(t, n.uses.probe())
	info, err := os.Stat(path)
	must.OK(t, err)
	if info.Size() != 0 {
		t.Errorf("the file has %d bytes after the probe; want 0", info.Size())
	}
}

// Syncs hang while writes succeed. The log must accept records for five minutes from the first unsynced one, then
// reject them, and accept them again once a sync completes.
func TestRecordsAreAcceptedForFiveMinutesWithoutASync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stall := stallableSyncs(t)
		n := watchedNode(t)
		must.OK(t, errors.Join(n.Checkpoint(), n.Checkpoint())) // the second call syncs the records that the first has written
		time.Sleep(6 * time.Minute)                             // Idle time does not count towards the five minutes.
		release := stall()
		defer release()
		n.fill(Uses, 1)
		checkpointed := make(chan error, 1)
		go func() { checkpointed <- n.Checkpoint() }()
		for range 299 {
			time.Sleep(time.Second)
			n.fill(Uses, 1)
		}
		time.Sleep(1100 * time.Millisecond)
		if err := n.Write(Uses, useEvent("x")); !errors.Is(err, errNotSynced) {
			t.Errorf("Write returned %v; want errNotSynced", err)
		}
		release()
		must.OK(t, errors.Join(<-checkpointed, n.Maintain()))
		time.Sleep(time.Minute)
		n.fill(Uses, 1)
	})
}
