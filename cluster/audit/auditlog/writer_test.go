package auditlog

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"meridian/store/durable"
	"meridian/store/storetest/must"
)

// Eight goroutines write records while another compresses and trims the files. Every tenth record is looked up right
// after its Write, and must be in a file already. In the end, no record may be missing.
func TestRecordIsInTheFileWhenItsWriteReturns(t *testing.T) {
	n := newNode(t, "a", func(c *Config) { c.FileBytes = 16 << 10 })
	const writers, each = 8, 40
	var wg sync.WaitGroup
	for w := range writers {
		wg.Go(func() {
			for i := range each {
				text := fmt.Sprintf("<%d %d>", w, i)
				if err := n.Write(Uses, useEvent(text)); err != nil {
					t.Error(err)
				}
				if i%10 == 0 && !n.hasRecord(text) {
					t.Errorf("%s is not in the files", text)
				}
			}
		})
	}
	wg.Go(func() {
		for range 5 {
			if err := errors.Join(n.Checkpoint(), n.Maintain(), n.Trim(n.now())); err != nil {
				t.Error(err)
			}
		}
	})
	wg.Wait()
	must.OK(t, n.Maintain())
	if got := len(n.events(Uses, "use")); got != writers*each {
		t.Errorf("%d records; want %d", got, writers*each)
	}
}

// hasRecord reports whether any of the log's files contains text. It lists the files twice, because one listing may
// miss a file that is being compressed.
func (n *node) hasRecord(text string) bool {
	first, _ := ListFiles(n.chainDir(), Uses)
	second, _ := ListFiles(n.chainDir(), Uses)
	for _, f := range append(first, second...) {
		if lines, _ := f.Read(); bytes.Contains(lines, []byte(text)) {
			return true
		}
	}
	return false
}

// blockWrite blocks the log's writes to its file. It returns two functions: the first counts the records that are
// waiting, and the second unblocks the writes.
func (n *node) blockWrite() (waiting func() uint64, release func()) {
	w := n.uses
	w.writeMu.Lock()
	return func() uint64 {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.enqueued - w.written.Load()
	}, w.writeMu.Unlock
}

// Records that arrive while a write is in progress are written together as one group, up to a size limit. Only the last
// record of a group has a hash.
func TestRecordsThatArriveDuringAWriteFormOneGroup(t *testing.T) {
	for name, c := range map[string]struct{ bytes, records, firstGroup int }{
		"small records": {10, 5, 5},
		"large records": {maxGroupBytes / 2, 3, 2},
	} {
		n := newNode(t, "a")
		waiting, release := n.blockWrite()
		var wg sync.WaitGroup
		for range c.records {
			wg.Go(func() {
				if err := n.Write(Uses, useEvent(strings.Repeat("x", c.bytes))); err != nil {
					t.Error(err)
				}
			})
		}
		for waiting() < uint64(c.firstGroup) {
			time.Sleep(time.Millisecond)
		}
		release()
		wg.Wait()
		// Skip the record that the log wrote when it opened. The last record of the first group has a hash, and so does the
		// next record, if any, because it forms a group of its own.
		for i, l := range n.records(Uses)[1:] {
			if got, want := l.HashedBytes > 0, i+1 >= c.firstGroup; got != want {
				t.Errorf("%s: record %d of %d has a hash: %v; want %v", name, i+1, c.records, got, want)
			}
		}
	}
}

// onSync makes f run before each sync of a file of records.
func onSync(t *testing.T, f func() error) {
	really := durable.Sync
	t.Cleanup(func() { durable.Sync = really })
	durable.Sync = func(file *os.File) error {
		if strings.HasSuffix(file.Name(), ".jsonl") {
			if err := f(); err != nil {
				return err
			}
		}
		return really(file)
	}
}

func TestWriteNeedsNoAllocationAndSyncsOnlyIfConfigured(t *testing.T) {
	var syncs atomic.Int32
	onSync(t, func() error { syncs.Add(1); return nil })
	n, body := newNode(t, "a", func(c *Config) { c.FileBytes = 1 << 20 }), useEvent("x")
	allocations := testing.AllocsPerRun(100, func() { must.OK(t, n.Write(Uses, body)) })
	if allocations > 0 || syncs.Load() > 0 {
		t.Errorf("got %v allocations and %d syncs; want none", allocations, syncs.Load())
	}
	always := newNode(t, "a", func(c *Config) { c.SyncAlways = true })
	syncs.Store(0)
	always.fill(Uses, 3)
	if syncs.Load() != 3 {
		t.Errorf("with SyncAlways, three records caused %d syncs; want 3", syncs.Load())
	}
}

// After a failed sync, all calls return the error. A record from Write is dropped, but one from WriteOrQueue is kept.
// When syncs work again, the log must have the queued record, then a "resumed" event, then new records.
func TestWritesFailWhileSyncsFailAndResumeAfterwards(t *testing.T) {
	var broken atomic.Bool
	onSync(t, func() error {
		if broken.Load() {
			return syscall.EIO
		}
		return nil
	})
	n := newNode(t, "a")
	n.fill(Changes, 2)
	broken.Store(true)
	for _, err := range []error{
		n.Checkpoint(),
		n.Write(Changes, useEvent("refused")),
		n.WriteOrQueue(Changes, useEvent("owed")),
		n.Maintain(),
		n.Err(),
	} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("got %v; want syscall.EIO", err)
		}
	}
	if len(n.LatestCheckpoints()) > 0 {
		t.Error("a checkpoint covers records that were not synced")
	}
	broken.Store(false)
	must.OK(t, errors.Join(n.Maintain(), n.Err(), n.Write(Changes, useEvent("later"))))

	// The first four records precede the error: two that the log wrote when it opened, and two from fill.
	var bodies []string
	for _, l := range n.records(Changes)[4:] {
		bodies = append(bodies, string(l.Body[:min(len(l.Body), 26)]))
	}
	const want = `"event":"use","text":"owed "event":"resumed","since": "event":"use","text":"late`
	if got := strings.Join(bodies, " "); got != want {
		t.Errorf("the records after the error begin with %s; want %s", got, want)
	}
	if resumed := n.events(Changes, EventResumed)[0]; resumed.After != 4 || resumed.Refused != 1 {
		t.Errorf("the resumed event is %+v; want one rejected write, after record 4", resumed)
	}
}

// A write fails because the file is read-only. Once the file is writable again, the log must still store that record,
// and a "resumed" event.
func TestAGroupThatFailedIsWrittenLater(t *testing.T) {
	n := newNode(t, "a")
	file := n.uses.file
	readOnly, err := os.Open(file.Path)
	must.OK(t, err)
	file.fd, readOnly = readOnly, file.fd
	if n.Write(Uses, useEvent("x")) == nil || n.Err() == nil {
		t.Fatal("a write to a read-only file was not reported as an error")
	}
	file.fd, readOnly = readOnly, file.fd
	must.OK(t, errors.Join(readOnly.Close(), n.Maintain()))
	n.fill(Uses, 1)
	if got := len(n.events(Uses, "use")); got != 2 {
		t.Errorf("the log has %d uses; want 2, including the one that failed at first", got)
	}
	if after := n.events(Uses, EventResumed)[0].After; after != 1 {
		t.Errorf("the resumed event marks the records after %d; want after 1", after)
	}
}

func TestLogLocksItsDirectoryAndRejectsWritesOnceClosed(t *testing.T) {
	n := newNode(t, "a")
	if _, err := Open(n.config); err == nil {
		t.Error("a second Open of the same directory succeeded")
	}
	must.OK(t, n.Close())
	if err := n.WriteOrQueue(Uses, useEvent("x")); !errors.Is(err, ErrClosed) {
		t.Errorf("WriteOrQueue returned %v; want ErrClosed", err)
	}
}

// An fsync covers only the bytes that were written before it began. Here a record is written during each fsync, unless
// the log syncs every record itself. When a call promises that a record is synced, an fsync must have covered it.
func TestRecordCountsAsSyncedOnlyIfAnFsyncCoveredIt(t *testing.T) {
	realSync := durable.Sync
	t.Cleanup(func() { durable.Sync = realSync })
	for _, isAlways := range []bool{false, true} {
		n := newNode(t, "a", func(c *Config) { c.SyncAlways = isAlways })
		var covered uint64 // the records up to this number would survive a power loss
		durable.Sync = func(file *os.File) error {
			if !strings.HasSuffix(file.Name(), ".jsonl") {
				return nil
			}
			text, err := os.ReadFile(file.Name())
			must.OK(t, err)
			for line := range bytes.Lines(bytes.TrimRight(text, "\x00")) {
				r, err := ParseRecord(line)
				must.OK(t, err)
				if r.Number == covered+1 {
					covered++
				}
			}
			if !isAlways {
				n.fill(Uses, 1)
			}
			return nil
		}
		wantCovered := func(source string, promised uint64) {
			t.Helper()
			if promised > covered {
				t.Fatalf("SyncAlways %t: %s promises record %d, want at most %d", isAlways, source, promised, covered)
			}
		}
		for len(n.files(Uses)) < 4 { // so some of the writes start a new file
			n.fill(Uses, 1)
			if isAlways {
				wantCovered("Write", n.Stats(Uses).Records)
			}
			for range 2 { // the second call finds only the record that overlapped the first
				written := n.Stats(Uses).Records
				_, last, err := n.Sync(Uses)
				must.OK(t, err)
				wantCovered("Sync", max(last, written))
				wantCovered("the count of synced records", n.uses.synced.Load())
			}
		}
		durable.Sync = realSync
	}
}
