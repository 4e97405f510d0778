package disk

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
)

func TestMarkersAndRenamesReportAFailedSync(t *testing.T) {
	for name, change := range map[string]func(d *Dir) error{
		"CreateMarker": func(d *Dir) error { return d.CreateMarker("new") },
		"RemoveMarker": func(d *Dir) error { return d.RemoveMarker("old") },
		"Quarantine": func(d *Dir) error {
			return d.Quarantine(filepath.Join(d.path, "old"), "old", "damaged", time.Unix(1_000_000_000, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
				dir := memdir.New(t)
				if err := os.WriteFile(filepath.Join(dir, "old"), nil, 0o600); err != nil {
					t.Fatal(err)
				}
				fault.Run(func() error { return change(newTestDir(dir, Limits{})) })
			})
		})
	}
}
