package disk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"meridian/cluster/base/wait"
	"meridian/store/durable"
)

// Marker files tell the next start how the last run ended. Only their existence matters.

// CreateMarker durably creates an empty marker file. An existing marker keeps its content.
func (d *Dir) CreateMarker(name string) error {
	marker, err := os.OpenFile(filepath.Join(d.path, name), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(durable.Sync(marker), marker.Close(), durable.SyncDir(d.path))
}

// CreateMarkerWithTimeout is like CreateMarker, but gives up after some seconds. It is for a node that is already
// failing, for which the watchdog's report would come too late.
func (d *Dir) CreateMarkerWithTimeout(name string) error {
	limit := min(d.limits.StallLimit, 10*time.Second)
	cause := fmt.Errorf("%w: creating %s did not finish within %v", ErrNoWrites, name, limit)
	ctx, cancel := context.WithTimeoutCause(context.Background(), limit, cause)
	defer cancel()
	return wait.Await(ctx, func() error { return d.CreateMarker(name) })
}

// HasMarker reports whether a marker exists.
func (d *Dir) HasMarker(name string) (bool, error) {
	_, err := os.Stat(filepath.Join(d.path, name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// RemoveMarker durably removes a marker, if it exists.
func (d *Dir) RemoveMarker(name string) error {
	err := os.Remove(filepath.Join(d.path, name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, durable.SyncDir(d.path))
}
