package auditlog

import (
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"meridian/store/storetest/must"
)

func (n *node) checkIndex(when string, want []File) {
	n.tb.Helper()
	got, err := n.Files(Stream{n.Chain(), Uses})
	if err != nil || !slices.Equal(got, want) {
		n.tb.Fatalf("%s, Files returned %v, %v; want %v", when, got, err, want)
	}
}

// The audit log caches its list of files. It must keep that list correct through rotation, compression and retention,
// without reading the directory again. To detect such a read, the test creates an extra file behind the log's back. The
// cached list must lack that file until the cache expires after a second.
func TestIndexFollowsTheLogWithoutReadingTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "a", func(c *Config) { c.KeepUses = 12 << 10 })
		n.checkIndex("at the start", n.files(Uses))
		// The extra file sorts first, so the checks below leave it out with [1:].
		foreign := newFile(n.chainDir(), Uses, 0, n.now())
		must.OK(t, os.WriteFile(foreign.Path, nil, 0o600))
		for n.Stats(Uses).Evicted < 3 {
			n.fill(Uses, 30)
			n.checkIndex("after rotation", n.files(Uses)[1:])
			must.OK(t, n.Maintain())
			n.checkIndex("after compression", n.files(Uses)[1:])
			must.OK(t, n.Trim(n.now()))
			n.checkIndex("after retention", n.files(Uses)[1:])
		}
		time.Sleep(time.Second)
		n.checkIndex("after the listing has expired", n.files(Uses))
	})
}

func TestMaintenanceToleratesFilesThatAnotherProgramRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "a")
		n.fill(Uses, 60)
		must.OK(t, n.Checkpoint()) // closes the full files
		n.checkIndex("at the start", n.files(Uses))
		must.OK(t, errors.Join(os.Remove(n.files(Uses)[0].Path), n.Maintain()))
		n.checkIndex("after compression", n.files(Uses))
		must.OK(t, errors.Join(os.Remove(n.files(Uses)[0].Path), n.Trim(n.now())))
		n.checkIndex("after retention", n.files(Uses))
	})
}
