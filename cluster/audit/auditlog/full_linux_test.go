package auditlog

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"meridian/store/storetest/must"
)

// Another program keeps the disk full. The audit log must still accept every record. It may free space by evicting old
// records of key uses, but must keep all 50 records of changes.
//
// This test needs permission to mount a file system. The fault suite covers the same case.
func TestAFullDiskRefusesNoLine(t *testing.T) {
	volume := t.TempDir()
	if err := syscall.Mount("tmpfs", volume, "tmpfs", 0, "size=256k"); err != nil {
		t.Skip("cannot mount a small file system: ", err)
	}
	t.Cleanup(func() { must.OK(t, syscall.Unmount(volume, 0)) })
	n := newNode(t, "a", func(c *Config) { c.Dir, c.FileBytes = filepath.Join(volume, "audit"), 16<<10 })
	must.OK(t, n.Maintain())
	n.flood(300)
	other, err := os.Create(filepath.Join(volume, "other"))
	must.OK(t, err)
	defer other.Close()
	for i := range 1000 {
		for err := error(nil); err == nil; { // Fill any space that the log has freed.
			_, err = other.Write(make([]byte, 4096))
		}
		n.fill(Uses, 1)
		if i%20 == 0 {
			n.fill(Changes, 1)
		}
		// Age the open audit files to their limit, so that the log starts new ones.
		if i%100 == 99 {
			n.clock.Add(int64(maxFileAge))
		}
		if i == 500 {
			must.OK(t, n.Abort())
			n.open()
		}
		_ = n.Maintain() // Maintenance may fail, as long as writes succeed.
	}
	must.OK(t, errors.Join(n.Err(), other.Truncate(0), n.Checkpoint(), n.Maintain()))
	if removals := n.events(Uses, EventRemoved); len(removals) == 0 || removals[0].Why != RemovedDiskFull {
		t.Errorf("the removals are %+v; want the first to be for a full disk", removals)
	}
	if got := len(n.events(Changes, "use")); got != 50 {
		t.Errorf("%d changes are left; want all 50", got)
	}
}
