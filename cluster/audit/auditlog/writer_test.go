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
)

func TestEachLineIsThereWhenItsWriteReturns(t *testing.T) {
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
	must(t, n.Maintain())
	if got := len(n.events(Uses, "use")); got != writers*each {
		t.Errorf("%d lines; want %d", got, writers*each)
	}
}

// hasRecord reports whether a file contains text. It lists twice, because one listing may miss a file that is being
// compressed.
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

// blockWrite makes a write hang until release is called. waiting returns the number of records enqueued meanwhile.
func (n *node) blockWrite() (waiting func() uint64, release func()) {
	w := n.uses
	w.writeMu.Lock()
	return func() uint64 {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.enqueued - w.written.Load()
	}, w.writeMu.Unlock
}

func TestWhatComesDuringAWriteIsOneGroup(t *testing.T) {
	for name, c := range map[string]struct{ bytes, lines, first int }{"small": {10, 5, 5}, "bounded": {maxGroupBytes / 2, 3, 2}} {
		n := newNode(t, "a")
		waiting, release := n.blockWrite()
		var wg sync.WaitGroup
		for range c.lines {
			wg.Go(func() {
				if err := n.Write(Uses, useEvent(strings.Repeat("x", c.bytes))); err != nil {
					t.Error(err)
				}
			})
		}
		for waiting() < uint64(c.first) {
			time.Sleep(time.Millisecond)
		}
		release()
		wg.Wait()
		for i, l := range n.records(Uses)[1:] {
			if (l.HashedBytes > 0) != (i+1 >= c.first) {
				t.Errorf("%s: line %d of %d has a hash: %v", name, i+1, c.lines, l.HashedBytes > 0)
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

func TestALoneLineCostsNoSyncAndNoAllocation(t *testing.T) {
	var syncs atomic.Int32
	onSync(t, func() error { syncs.Add(1); return nil })
	n, body := newNode(t, "a", func(c *Config) { c.FileBytes = 1 << 20 }), useEvent("x")
	if allocations := testing.AllocsPerRun(100, func() { must(t, n.Write(Uses, body)) }); allocations > 0 || syncs.Load() > 0 {
		t.Errorf("got %v allocations, %d syncs; want allocations = 0 and syncs.Load() = 0", allocations, syncs.Load())
	}
	always := newNode(t, "a", func(c *Config) { c.SyncAlways = true })
	syncs.Store(0)
	if always.fill(Uses, 3); syncs.Load() != 3 {
		t.Errorf("%d syncs for three lines that are synced always; want 3", syncs.Load())
	}
}

func TestAnErrorOfTheDiskRefusesUntilItIsOver(t *testing.T) {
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
	for _, err := range []error{n.Checkpoint(), n.Write(Changes, useEvent("refused")), n.WriteOrQueue(Changes, useEvent("owed")), n.Maintain(), n.Err()} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("got %v; want syscall.EIO", err)
		}
	}
	if len(n.LatestCheckpoints()) > 0 {
		t.Error("what was not synced is signed")
	}
	broken.Store(false)
	must(t, errors.Join(n.Maintain(), n.Err(), n.Write(Changes, useEvent("later"))))
	var bodies []string
	for _, l := range n.records(Changes)[4:] {
		bodies = append(bodies, string(l.Body[:min(len(l.Body), 26)]))
	}
	if got := strings.Join(bodies, " "); got != `"event":"use","text":"owed "event":"resumed","since": "event":"use","text":"late` {
		t.Errorf("after the error: %s", got)
	}
	if said := n.events(Changes, EventResumed)[0]; said.After != 4 || said.Refused != 1 {
		t.Errorf("said = %+v; want After = 4 and Refused = 1", said)
	}
}

func TestAGroupThatFailedIsWrittenLater(t *testing.T) {
	n := newNode(t, "a")
	file := n.uses.file
	readOnly, err := os.Open(file.Path)
	must(t, err)
	file.fd, readOnly = readOnly, file.fd
	if n.Write(Uses, useEvent("x")) == nil || n.Err() == nil {
		t.Fatal("a line that was not written counts")
	}
	file.fd, readOnly = readOnly, file.fd
	must(t, errors.Join(readOnly.Close(), n.Maintain()))
	if n.fill(Uses, 1); len(n.events(Uses, "use")) != 2 || n.events(Uses, EventResumed)[0].After != 1 {
		t.Errorf(`%d lines; want len(n.events(Uses, "use")) = 2 and n.events(Uses, EventResumed)[0].After = 1`,
			len(n.records(Uses)))
	}
}

func TestOneNodeWritesToAFolder(t *testing.T) {
	n := newNode(t, "a")
	if _, err := Open(n.config); err == nil {
		t.Error("a second one has opened it")
	}
	must(t, n.Close())
	if err := n.WriteOrQueue(Uses, useEvent("x")); !errors.Is(err, ErrClosed) {
		t.Errorf("WriteOrQueue returned %v; want ErrClosed", err)
	}
}
