package auditlog

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// flood writes uses that compress poorly, and maintains the log as a node would.
func (n *node) flood(lines int) {
	n.tb.Helper()
	for range lines {
		must(n.tb, n.Write(Uses, useEvent(rand.Text()+rand.Text())))
		select {
		case <-n.MaintenanceDue():
			must(n.tb, errors.Join(n.Maintain(), n.Trim(n.now())))
		default:
		}
	}
}

func (n *node) bytesOf(kind Kind) (sum int64) {
	for _, f := range n.files(kind) {
		info, err := os.Stat(f.Path)
		must(n.tb, err)
		sum += info.Size()
	}
	return sum
}

func TestUsesAreKeptBySizeAndPushNoChangeOut(t *testing.T) {
	const keep = 20 << 10
	n := newNode(t, "a", func(c *Config) { c.KeepUses = keep })
	n.fill(Changes, 30)
	n.flood(300)
	files, removals := n.files(Uses), n.events(Uses, EventRemoved)
	if size := n.bytesOf(Uses) + n.config.FileBytes; size > keep || size < keep/2 || slices.IndexFunc(files, func(f File) bool { return !f.IsCompressed() }) < len(files)-1 {
		t.Errorf("the uses take %d bytes in %v; "+
			"want between half of %d and all of it, with only the last file uncompressed", size, files, keep)
	}
	last, err := ParseCheckpoint(removals[len(removals)-1].Note)
	if err != nil || last.RemovalReason != RemovedByKeep || last.LastRecord != files[0].First-1 || len(n.events(Changes, "use")) != 30 {
		t.Errorf("ParseCheckpoint returned %+v, %v; "+
			`want RemovalReason = RemovedByKeep, LastRecord = %v, len(n.events(Changes, "use")) = 30 and no error`,
			last, err, files[0].First-1)
	}
	must(t, n.Abort())
	if n.open(); n.events(Changes, EventBegan)[0].Why != BeganNew || len(n.records(Uses)) == 0 {
		t.Error("the chain does not go on")
	}
}

func TestChangesAreKeptByTime(t *testing.T) {
	const keep = 72 * time.Hour
	n := newNode(t, "a", func(c *Config) { c.KeepChanges = keep })
	began := n.now()
	n.clock.Add(int64(maxFileAge - time.Second))
	n.fill(Changes, 1) // the last that the first file takes
	n.clock.Add(int64(time.Second))
	n.fill(Changes, 1)
	must(t, errors.Join(n.Maintain(), n.Trim(began.Add(keep+maxFileAge))))
	n.sealed.Store(true)
	if must(t, n.Trim(began.Add(10*keep))); len(n.events(Changes, "use")) != 2 {
		t.Error("removed too early, or unsigned")
	}
	n.sealed.Store(false)
	must(t, n.Trim(began.Add(keep+maxFileAge+time.Second)))
	if said := n.events(Changes, EventRemoved); len(n.events(Changes, "use")) != 1 || len(said) != 1 {
		t.Errorf(`events() returned %+v; want len(n.events(Changes, "use")) = 1 and len(said) = 1`, said)
	}
}

func TestAFormerChainGoesFirst(t *testing.T) {
	n := newNode(t, "a", func(c *Config) { c.KeepUses = 20 << 10 })
	n.flood(20)
	must(t, n.Close())
	former := n.chainDir()
	n.config.Incarnation = []byte("next")
	n.open()
	n.flood(200)
	uses, _ := ListFiles(former, Uses)
	if changes, _ := ListFiles(former, Changes); len(uses) > 0 || len(changes) == 0 {
		t.Errorf("it has %v and %v; want uses to be empty and changes not to be empty", uses, changes)
	}
	must(t, n.Trim(n.now().Add(2*DefaultKeepChanges)))
	if _, err := os.Stat(former); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Stat returned %v; want os.ErrNotExist", err)
	}
}

func TestUsesGiveWayBeforeWritesAreRefused(t *testing.T) {
	n := newNode(t, "a", func(c *Config) { c.MinFree = 1 << 20 })
	n.flood(400)
	size, enough := n.bytesOf(Uses), n.config.MinFree+2*uint64(n.config.FileBytes)
	for _, c := range []struct {
		free        uint64
		least, most int64
	}{{enough, size, size}, {enough - 4000, size - 8000, size - 3000}, {0, n.config.FileBytes, 3 * n.config.FileBytes}} {
		n.free.Store(c.free)
		if must(t, n.Trim(n.now())); n.bytesOf(Uses) < c.least || n.bytesOf(Uses) > c.most {
			t.Errorf("with %d free %d of %d bytes are left", c.free, n.bytesOf(Uses), size)
		}
	}
	if said := n.events(Uses, EventRemoved); said[len(said)-1].Why != RemovedDiskFull || n.Stats(Uses).EvictedDiskFull == 0 {
		t.Errorf("events() returned %+v; "+
			"want said[len(said)-1].Why = RemovedDiskFull and n.Stats(Uses).EvictedDiskFull != 0", said)
	}
}

func TestPackingLeavesOutTheZerosAtTheEnd(t *testing.T) {
	n := newNode(t, "a")
	for _, c := range []struct{ text, zeros int }{{0, 0}, {0, 9}, {9, 0}, {9, 40 << 10}, {200 << 10, 16 << 10}} {
		f, want := File{Path: filepath.Join(t.TempDir(), "f")}, bytes.Repeat([]byte{'x'}, c.text)
		must(t, errors.Join(os.WriteFile(f.Path, slices.Concat(want, make([]byte, c.zeros)), 0o600), n.compress(streamFile{File: f})))
		if got, err := f.Read(); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: Read returned %d bytes, %v; want the %d bytes that were written and no error",
				c, len(got), err, len(want))
		}
	}
}
