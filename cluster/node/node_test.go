package node

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"meridian/cluster/base/disk"
	"meridian/cluster/node/internal/datadir"
	"meridian/store"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/tier"
)

// Exit ends the process, so the marker that tells the next start how to treat the state must exist by then.
func TestFatalErrorLeavesItsMarkerBeforeTheExit(t *testing.T) {
	tier.Slow(t)
	limits := disk.DefaultLimits()
	limits.Reserve = -1
	for _, c := range []struct {
		reason error
		want   []string
	}{
		{ErrStateDiffers, []string{datadir.DiffersMarker}},
		{store.ErrCorrupt, []string{datadir.CorruptMarker}},
		{errPanic, []string{datadir.SuspectMarker}},
		{errApply, []string{datadir.SuspectMarker}},
		{fmt.Errorf("%w: %w", errApply, store.ErrUnknownCommand), nil},
	} {
		dir := memdir.New(t)
		n := &Node{log: slog.New(slog.DiscardHandler)}
		var err error
		if n.disk, err = disk.Open(t.Context(), dir, limits, n.log, nil); err != nil {
			t.Fatal(err)
		}
		exits := 0
		n.cfg.Exit = func(error) {
			exits++
			all := []string{datadir.DiffersMarker, datadir.CorruptMarker, datadir.SuspectMarker}
			got := slices.DeleteFunc(all, func(name string) bool { return !datadir.Exists(dir, name) })
			if !slices.Equal(got, c.want) {
				t.Errorf("at the exit after %q, the markers are %q; want %q", c.reason, got, c.want)
			}
		}
		n.fail(c.reason)
		n.fail(errors.New("a consequence of the first error"))
		if exits != 1 {
			t.Errorf("after %q, the node exited %d times; want once", c.reason, exits)
		}
	}
}
