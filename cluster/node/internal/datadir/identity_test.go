package datadir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"meridian/cluster/base/disk"
	"meridian/cluster/keys"
	"meridian/cluster/node/raftlog"
)

// openLog opens the Raft log of node a of region r1.
func openLog(t *testing.T, dir string) *raftlog.Log {
	t.Helper()
	var limits disk.Limits
	limits.SetDefaults()
	log, err := raftlog.Open(dir, InitIdentity("a", "r1"), raftlog.Options{
		Limits: limits, Logger: hclog.NewNullLogger(), Watch: disk.NewWatchdog(time.Minute, nil), Fail: func(err error) { t.Error(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	return log
}

func openIdentity(t *testing.T, dir string) *Identity {
	t.Helper()
	log := openLog(t, dir)
	t.Cleanup(func() { _ = log.Close() })
	id, err := loadIdentity(log, "a", "r1")
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// An incarnation is the id of a voter's data directory. Until the region's Raft cluster has formed, a voter may return
// with a new data directory. After that, only its last known incarnation is admitted.
func TestVotersIncarnationIsFixedOnceTheRegionHasFormed(t *testing.T) {
	id := openIdentity(t, t.TempDir())
	first, second := bytes.Repeat([]byte{1}, 16), bytes.Repeat([]byte{2}, 16)
	admit := func(incarnation []byte, want bool) {
		t.Helper()
		if got, err := id.AdmitPeer("b", incarnation); err != nil || got != want {
			t.Errorf("admitted: %v, %v; want %v", got, err, want)
		}
	}
	admit(first, true)
	// Before the cluster has formed, node b has cast no vote that matters, so it may return with a new data directory.
	admit(second, true)
	if err := id.SetFormed(); err != nil {
		t.Fatal(err)
	}
	admit(second, true)
	admit(first, false)
	if got, err := id.AdmitPeer("c", first); err != nil || got {
		t.Errorf("a voter that was never met is admitted after the region was formed: %v", err)
	}
	if _, err := id.AdmitPeer("b", first[:15]); err == nil {
		t.Error("short incarnation accepted")
	}
}

func TestIdentitySurvivesARestart(t *testing.T) {
	dir := t.TempDir()
	log := openLog(t, dir)
	id, err := loadIdentity(log, "a", "r1")
	if err != nil {
		t.Fatal(err)
	}
	cluster, epoch := bytes.Repeat([]byte{7}, 16), bytes.Repeat([]byte{8}, 16)
	if err := errors.Join(id.SetFormed(), id.BindCluster(cluster, epoch), log.Close()); err != nil {
		t.Fatal(err)
	}
	again := openIdentity(t, dir)
	if id.StartedBefore || !again.StartedBefore {
		t.Errorf("StartedBefore is %v at first and %v after a restart; want false, then true",
			id.StartedBefore, again.StartedBefore)
	}
	if !again.IsFormed() || !bytes.Equal(again.Incarnation, id.Incarnation) {
		t.Errorf("formed %v, incarnation %x; was %x", again.IsFormed(), again.Incarnation, id.Incarnation)
	}
	if bound, err := again.Stable.Bytes(KeyCluster); err != nil || !bytes.Equal(bound, append(cluster, epoch...)) {
		t.Errorf("the node is bound to %x, %v; want the cluster id and the epoch", bound, err)
	}
	if err := again.BindCluster(bytes.Repeat([]byte{9}, 16), epoch); !errors.Is(err, keys.ErrForeign) {
		t.Errorf("bound to another cluster: %v; want keys.ErrForeign", err)
	}
	info, err := os.Stat(filepath.Join(dir, raftlog.File))
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%s has the mode %v, %v; want 0600",
			raftlog.File, info.Mode(), err)
	}
}

// A crash during the creation of the log leaves only a temporary file, which the next start must replace.
func TestLogIsCreatedDespiteALeftoverTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, raftlog.File+".new"), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	openIdentity(t, dir)
}

// RecordBuild records the feature level that the running build supports. It returns the time since which every start of
// the node has supported that level. Each row is one start on the same data directory.
func TestRecordBuildTracksSinceWhenALevelIsSupported(t *testing.T) {
	id := openIdentity(t, t.TempDir())
	now := time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC)
	at := func(hours int) time.Time { return now.Add(time.Duration(hours) * time.Hour) }
	for _, tt := range []struct {
		what  string
		start uint64
		level uint32
		hours int
		want  time.Time
	}{
		{"a new data directory", 1, 2, 0, at(0)},
		{"another start", 2, 2, 1, at(0)},
		// Start 3 is missing. It stands for a start of the first release, which does not call RecordBuild.
		{"after one of the first release", 4, 2, 2, at(2)},
		{"another start", 5, 2, 3, at(2)},
		{"a newer build", 6, 3, 4, at(4)},
		{"another start", 7, 3, 5, at(4)},
		{"back to a build that knows less", 8, 2, 6, at(4)},
		{"the newer one again", 9, 3, 7, at(7)},
		// The clock is earlier than the region's last write, so the time of that write is used instead.
		{"a newer build, on a host whose clock is not set yet", 10, 4, -500, at(-1)},
	} {
		since, err := id.RecordBuild(tt.start, tt.level, at(tt.hours), at(-1))
		if err != nil {
			t.Fatal(err)
		}
		if !since.Equal(tt.want) {
			t.Errorf("start %d, %s: since %v, want %v", tt.start, tt.what, since.UTC(), tt.want.UTC())
		}
	}
}
