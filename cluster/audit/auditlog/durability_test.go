package auditlog

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"meridian/store/durable"
	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// newMemoryNode returns the node "a", with its files where a sync costs nothing.
func newMemoryNode(t *testing.T) *node {
	return newNode(t, "a", func(c *Config) { c.Dir = memdir.New(t) })
}

// beforeEachSync runs an operation, and calls hook before each of its syncs. An error from hook fails that sync.
func beforeEachSync(operation func() error, hook func(path string) error) error {
	realSync := durable.Sync
	defer func() { durable.Sync = realSync }()
	durable.Sync = func(file *os.File) error {
		if err := hook(file.Name()); err != nil {
			return err
		}
		return realSync(file)
	}
	return operation()
}

// newNodeWithAnExpiredFile returns a node with two files of changes. The next Trim removes the first.
func newNodeWithAnExpiredFile(t *testing.T) (n *node, expired File) {
	n = newMemoryNode(t)
	n.clock.Add(int64(time.Hour))
	n.fill(Changes, 1)
	n.clock.Add(int64(2 * DefaultKeepChanges))
	n.fill(Changes, 1)
	must.OK(t, n.Maintain())
	return n, n.files(Changes)[0]
}

// Records that are gone without a signed removal look like tampering. So a file must stay if its removal is not synced.
func TestFileStaysIfItsRemovalCannotBeSynced(t *testing.T) {
	tier.Slow(t)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		n, expired := newNodeWithAnExpiredFile(t)
		fault.Run(func() error { return n.Trim(n.now()) })
		if got, want := slices.Contains(n.files(Changes), expired), fault.Path() != ""; got != want {
			t.Errorf("the expired file exists: %t; want %t", got, want)
		}
	})
}

// Before a file is deleted, its removal must be synced twice: as a record, and in the file CHECKPOINTS.
func TestRemovalIsOnDiskBeforeTheFileIsDeleted(t *testing.T) {
	tier.Slow(t)
	n, expired := newNodeWithAnExpiredFile(t)
	last, err := expired.lastHashedRecord()
	must.OK(t, err)
	current := n.files(Changes)[1]
	var isRecordSynced, isCheckpointSynced bool
	must.OK(t, beforeEachSync(func() error { return n.Trim(n.now()) }, func(path string) error {
		if _, err := os.Stat(expired.Path); err != nil {
			return nil // Only the syncs before the deletion count.
		}
		switch path {
		case current.Path:
			text, err := current.Read()
			must.OK(t, err)
			isRecordSynced = strings.Contains(string(text), string(Fields{}.Event(EventRemoved)))
		case filepath.Dir(current.Path):
			saved, err := ReadCheckpoints(path)
			must.OK(t, err)
			isCheckpointSynced = slices.ContainsFunc(saved, func(c Checkpoint) bool { return c.RemovalReason != "" })
		}
		return nil
	}))
	if !isRecordSynced {
		t.Error("the file was deleted before the record of its removal was synced")
	}
	if !isCheckpointSynced {
		t.Error("the file was deleted before its removal was synced in CHECKPOINTS")
	}

	removal, err := ParseCheckpoint(n.events(Changes, EventRemoved)[0].Note)
	must.OK(t, err)
	if !removal.Until.Equal(last.Time) {
		t.Errorf("the removal reaches until %v; want the time of the last removed record, %v", removal.Until, last.Time)
	}
	if !removal.Time.Equal(n.now()) {
		t.Errorf("the removal was signed at %v; want %v", removal.Time, n.now())
	}
	if got := n.Stats(Changes).Evicted; got != 1 {
		t.Errorf("%d files count as evicted; want 1", got)
	}
}

// Until the compressed copy of a file is synced, a power loss could destroy it. The original must still exist then.
func TestOriginalStaysUntilItsCompressedCopyIsSynced(t *testing.T) {
	tier.Slow(t)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		n := newMemoryNode(t)
		for len(n.files(Uses)) < 2 {
			n.fill(Uses, 1)
		}
		original := n.files(Uses)[0]
		fault.Run(func() error {
			_, _, err := n.Sync(Uses)
			return errors.Join(err, n.compressClosedFiles(n.uses))
		})
		isCopyUnsynced := fault.Path() != "" && !n.Stats(Uses).Failing
		if isCopyUnsynced && !slices.Contains(n.files(Uses), original) {
			t.Errorf("the sync of %s failed, and the original is gone; want it kept", fault.Path())
		}
	})
}

// A log whose last records may be unsynced or unsigned has not stopped cleanly, and the next start must say so.
func TestFailedCloseCountsAsACrash(t *testing.T) {
	tier.Slow(t)
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		n := newMemoryNode(t)
		n.fill(Uses, 1)
		fault.Run(n.Close)
		n.open()
		if got, want := n.events(Changes, EventStarted)[1].AfterCrash, fault.Path() != ""; got != want {
			t.Errorf("the next start follows a crash: %t; want %t", got, want)
		}
	})
}

// The start trusts CHECKPOINTS to say which records are signed. So no record may have a checkpoint that the file lacks.
func TestCheckpointIsSavedBeforeItIsLogged(t *testing.T) {
	n := newMemoryNode(t)
	n.fill(Uses, 1)
	loggedAtSave := -1
	n.cfg.Watchdog = func(name string, call func() error) error {
		if name == "audit log: checkpoints" {
			loggedAtSave = int(n.Stats(Uses).Records) - 2 // the first record of the chain, and the use
		}
		return call()
	}
	must.OK(t, n.Checkpoint())
	if loggedAtSave != 0 {
		t.Errorf("%d checkpoints were logged when CHECKPOINTS was saved; want 0", loggedAtSave)
	}
}

// After a power loss, only the running marker tells the next start that records may be lost. A chain's directory and
// each new file must be in a synced directory too.
func TestNewNamesAreSyncedInTheirDirectories(t *testing.T) {
	tier.Slow(t)
	n := newMemoryNode(t)
	wantSynced := func(operation func() error, path func() string) {
		t.Helper()
		var synced []string
		must.OK(t, beforeEachSync(operation, func(dir string) error {
			entries, err := filepath.Glob(filepath.Join(dir, "*"))
			synced = append(synced, entries...)
			return err
		}))
		if !slices.Contains(synced, path()) {
			t.Errorf("the synced directories had %q; want %s among them", synced, path())
		}
	}
	must.OK(t, n.Close())
	reopen := func() error {
		n.open()
		return nil
	}
	wantSynced(reopen, func() string { return n.runningMarker() })

	must.OK(t, n.Checkpoint())
	for len(n.files(Uses)) < 2 {
		n.fill(Uses, 1)
	}
	syncUses := func() error {
		_, _, err := n.Sync(Uses)
		return err
	}
	wantSynced(syncUses, func() string { return n.files(Uses)[1].Path })

	must.OK(t, os.Remove(n.files(Uses)[1].Path))
	must.OK(t, n.Checkpoint())
	wantSynced(n.Maintain, n.chainDir)
}

// After a failed fsync, Linux treats the pages as clean. Only writing them again makes the next fsync store them.
func TestUnsyncedRecordsAreWrittenAgainAfterAFailedSync(t *testing.T) {
	n := newMemoryNode(t)
	n.fill(Uses, 1)
	errSync := errors.New("input/output error")
	if err := beforeEachSync(n.Checkpoint, func(string) error { return errSync }); !errors.Is(err, errSync) {
		t.Fatalf("Checkpoint returned %v; want the error of the sync", err)
	}
	file := n.files(Uses)[0].Path
	longAgo := time.Unix(1e9, 0)
	must.OK(t, os.Chtimes(file, longAgo, longAgo))
	var modified []time.Time // at each sync of the file
	must.OK(t, beforeEachSync(n.uses.repair, func(path string) error {
		info, err := os.Stat(path)
		if path == file && err == nil {
			modified = append(modified, info.ModTime())
		}
		return err
	}))
	if len(modified) == 0 || modified[0].Equal(longAgo) {
		t.Errorf("at its syncs, the file had been modified at %v; want a write before the first sync", modified)
	}
	if synced, written := n.uses.synced.Load(), uint64(2); synced != written {
		t.Errorf("%d records count as synced; want the %d from before the failure", synced, written)
	}
}

// The checkpoints of a removed node expire. They must not come back with a restart.
func TestExpiredCheckpointsAreDeletedFromDisk(t *testing.T) {
	tier.Slow(t)
	n := newMemoryNode(t)
	removed := newNode(t, "removed")
	exchangeCheckpoints(t, n, removed)
	must.OK(t, errors.Join(n.Checkpoint(), n.Checkpoint()))
	must.OK(t, n.Trim(n.now().Add(2*DefaultKeepChanges)))
	must.OK(t, errors.Join(n.Checkpoint(), n.Abort()))
	n.open()
	if got := n.LatestCheckpoints(); len(got) != len(Kinds) {
		t.Errorf("the node has the checkpoints %+v; want only its own two", got)
	}
}

// A crash interrupts the replacement of a file. The next start must delete the temporary files.
func TestStartRemovesTemporaryFiles(t *testing.T) {
	n := newMemoryNode(t)
	leftover := filepath.Join(n.chainDir(), "."+CheckpointsFile+"1234567890123456789")
	must.OK(t, errors.Join(n.Abort(), os.WriteFile(leftover, nil, 0o600)))
	n.open()
	if _, err := os.Stat(leftover); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Stat of the temporary file returned %v; want ErrNotExist", err)
	}
}
