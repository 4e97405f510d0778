package cluster

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"meridian/cluster/disk"
)

// A node with a fault ends also when the disk takes no note of it.
func TestFaultEndsTheProcessOnABrokenDisk(t *testing.T) {
	limits, log := Disk{Reserve: -1}, slog.New(slog.DiscardHandler)
	limits.SetDefaults()
	var ended error
	n := &Node{log: log, cfg: Config{Exit: func(err error) { ended = err }}}
	dir := filepath.Join(t.TempDir(), "data")
	var err error
	if n.disk, err = disk.Open(t.Context(), dir, limits, log, n.fail); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	n.fail(ErrStateDiffers)
	if !errors.Is(ended, ErrStateDiffers) {
		t.Errorf("ended with %v; want ErrStateDiffers", ended)
	}
}
