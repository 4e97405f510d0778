package auditlog

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Without the right to mount, the fault suite is left to show this.
func TestAFullDiskRefusesNoLine(t *testing.T) {
	volume := t.TempDir()
	if err := syscall.Mount("tmpfs", volume, "tmpfs", 0, "size=256k"); err != nil {
		t.Skip("a volume of its own: ", err)
	}
	t.Cleanup(func() { must(t, syscall.Unmount(volume, 0)) })
	n := newNode(t, "a", func(c *Config) { c.Dir, c.FileBytes = filepath.Join(volume, "audit"), 16<<10 })
	must(t, n.Maintain())
	n.flood(300)
	other, err := os.Create(filepath.Join(volume, "other"))
	must(t, err)
	defer other.Close()
	for i := range 1000 {
		for err := error(nil); err == nil; { // takes whatever is given back
			_, err = other.Write(make([]byte, 4096))
		}
		if n.fill(Uses, 1); i%20 == 0 {
			n.fill(Changes, 1)
		}
		if i%100 == 99 { // each file would be too old
			n.clock.Add(int64(maxFileAge))
		}
		if i == 500 {
			must(t, n.Abort())
			n.open()
		}
		_ = n.Maintain() // what it can't do must not show
	}
	must(t, errors.Join(n.Err(), other.Truncate(0), n.Checkpoint(), n.Maintain()))
	if said := n.events(Uses, EventRemoved); len(said) == 0 || said[0].Why != RemovedDiskFull || len(n.events(Changes, "use")) != 50 {
		t.Errorf("events() returned %+v; "+
			`want said not to be empty, said[0].Why = RemovedDiskFull and len(n.events(Changes, "use")) = 50`, said)
	}
}
