package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"meridian/cluster/base/disk"
)

// After a fatal error, the node exits even if it cannot record the error in its data directory.
func TestFatalErrorEndsTheProcessOnABrokenDisk(t *testing.T) {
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
		t.Errorf("the node exited with %v; want ErrStateDiffers", ended)
	}
}
