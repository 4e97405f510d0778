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

	"meridian/store/storetest/must"
)

// flood writes audit records of key uses, with content that compresses poorly. It also maintains the log as a node
// would.
func (n *node) flood(lines int) {
	n.tb.Helper()
	for range lines {
		must.OK(n.tb, n.Write(Uses, useEvent(rand.Text()+rand.Text())))
		select {
		case <-n.MaintenanceDue():
			must.OK(n.tb, errors.Join(n.Maintain(), n.Trim(n.now())))
		default:
		}
	}
}

func (n *node) bytesOf(kind Kind) (sum int64) {
	for _, f := range n.files(kind) {
		info, err := os.Stat(f.Path)
		must.OK(n.tb, err)
		sum += info.Size()
	}
	return sum
}

// The audit log keeps records of key uses apart from records of changes. A flood of key uses must be trimmed to
// KeepUses bytes, and that removal must be recorded. No record of a change may be deleted.
func TestUsesAreTrimmedBySizeWithoutEvictingChanges(t *testing.T) {
	const keep = 20 << 10
	n := newNode(t, "a", func(c *Config) { c.KeepUses = keep })
	n.fill(Changes, 30)
	n.flood(300)
	files, removals := n.files(Uses), n.events(Uses, EventRemoved)
	if size := n.bytesOf(Uses) + n.config.FileBytes; size > keep || size < keep/2 {
		t.Errorf("the uses take %d bytes; want between %d and %d", size, keep/2, keep)
	}
	if slices.IndexFunc(files, func(f File) bool { return !f.IsCompressed() }) < len(files)-1 {
		t.Errorf("the files are %v; want only the last uncompressed", files)
	}
	last, err := ParseCheckpoint(removals[len(removals)-1].Note)
	must.OK(t, err)
	if last.RemovalReason != RemovedByKeep || last.LastRecord != files[0].First-1 {
		t.Errorf("the last removal is %+v; want the reason %q, up to record %d", last, RemovedByKeep, files[0].First-1)
	}
	if got := len(n.events(Changes, "use")); got != 30 {
		t.Errorf("%d changes are left; want all 30", got)
	}

	// After a crash, the node continues the same hash chain, although its oldest files were deleted.
	must.OK(t, n.Abort())
	n.open()
	n.wantChainBegan(BeganNew)
	if len(n.records(Uses)) == 0 {
		t.Error("the chain has no uses after the restart")
	}
}

// The setting KeepChanges says how long the audit log keeps the records of calls that change something. A file of such
// records is deleted only once the newest record that it could contain is older than that. The node must also be
// unsealed, because it has to sign a record of the deletion.
func TestChangesAreKeptByTime(t *testing.T) {
	const keep = 72 * time.Hour
	n := newNode(t, "a", func(c *Config) { c.KeepChanges = keep })
	began := n.now()
	n.clock.Add(int64(maxFileAge - time.Second))
	n.fill(Changes, 1) // the last record of the first file
	n.clock.Add(int64(time.Second))
	n.fill(Changes, 1)

	// The first file must not be deleted at the last moment before it expires. While the node is sealed, it must not be
	// deleted even long after that.
	must.OK(t, errors.Join(n.Maintain(), n.Trim(began.Add(keep+maxFileAge))))
	n.sealed.Store(true)
	must.OK(t, n.Trim(began.Add(10*keep)))
	if len(n.events(Changes, "use")) != 2 {
		t.Error("a change was removed before it expired, or while the sealed node could not sign the removal")
	}

	// Once the node is unsealed, it deletes the first file, which expired one second ago.
	n.sealed.Store(false)
	must.OK(t, n.Trim(began.Add(keep+maxFileAge+time.Second)))
	removals, left := n.events(Changes, EventRemoved), n.events(Changes, "use")
	if len(left) != 1 || len(removals) != 1 {
		t.Errorf("%d changes are left after the removals %+v; want one of each", len(left), removals)
	}
}

// A node starts a new audit log (a new hash chain), and its records of key uses then exceed the size limit KeepUses.
// The old log must lose its records of key uses, but keep its records of changes. Its directory is deleted once those
// have expired too.
func TestUsesOfAFormerChainAreEvictedFirst(t *testing.T) {
	n := newNode(t, "a", func(c *Config) { c.KeepUses = 20 << 10 })
	n.flood(20)
	must.OK(t, n.Close())
	former := n.chainDir()
	n.config.Incarnation = []byte("next")
	n.open()
	n.flood(200)
	uses, _ := ListFiles(former, Uses)
	if changes, _ := ListFiles(former, Changes); len(uses) > 0 || len(changes) == 0 {
		t.Errorf("the former chain has the uses %v and the changes %v; want only changes", uses, changes)
	}
	must.OK(t, n.Trim(n.now().Add(2*DefaultKeepChanges)))
	if _, err := os.Stat(former); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Stat returned %v; want os.ErrNotExist", err)
	}
}

// Trim tries to keep enough disk space free: MinFree plus the size of two audit log files. If less is free, it must
// delete the oldest audit records of key uses, about as many bytes as are missing. It must always keep the newest
// files.
func TestUsesAreEvictedBeforeTheDiskIsTooFullForWrites(t *testing.T) {
	n := newNode(t, "a", func(c *Config) { c.MinFree = 1 << 20 })
	n.flood(400)
	size, enough := n.bytesOf(Uses), n.config.MinFree+2*uint64(n.config.FileBytes)
	for _, c := range []struct {
		free             uint64
		minLeft, maxLeft int64
	}{
		{enough, size, size},
		{enough - 4000, size - 8000, size - 3000},
		{0, n.config.FileBytes, 3 * n.config.FileBytes},
	} {
		n.free.Store(c.free)
		must.OK(t, n.Trim(n.now()))
		if left := n.bytesOf(Uses); left < c.minLeft || left > c.maxLeft {
			t.Errorf("with %d bytes free, %d bytes of uses are left; want %d to %d", c.free, left, c.minLeft, c.maxLeft)
		}
	}
	removals := n.events(Uses, EventRemoved)
	if got := removals[len(removals)-1].Why; got != RemovedDiskFull {
		t.Errorf("the last removal has the reason %q; want %q", got, RemovedDiskFull)
	}
	if n.Stats(Uses).EvictedDiskFull == 0 {
		t.Error("the statistics count no eviction for a full disk")
	}
}

func TestCompressionDropsThePreallocatedZerosAtTheEnd(t *testing.T) {
	n := newNode(t, "a")
	for _, c := range []struct{ text, zeros int }{{0, 0}, {0, 9}, {9, 0}, {9, 40 << 10}, {200 << 10, 16 << 10}} {
		f, want := File{Path: filepath.Join(t.TempDir(), "f")}, bytes.Repeat([]byte{'x'}, c.text)
		must.OK(t, os.WriteFile(f.Path, slices.Concat(want, make([]byte, c.zeros)), 0o600))
		must.OK(t, n.compress(streamFile{File: f}))
		if got, err := f.Read(); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: Read returned %d bytes, %v; want the %d bytes that were written and no error",
				c, len(got), err, len(want))
		}
	}
}
