package datadir

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/must"
	"meridian/store/storetest/tier"
)

// lockWithOldFile locks a new data directory that holds the file "state".
func lockWithOldFile(t *testing.T) Lock {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "state"), []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	lock, err := Acquire(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { lock.Close() })
	return lock
}

func writeNewFiles(dir string) error {
	return cmp.Or(
		os.WriteFile(filepath.Join(dir, "log"), []byte("new"), 0o600),
		os.WriteFile(filepath.Join(dir, "state"), []byte("new"), 0o600),
	)
}

// If the rename reached the disk first, a power loss could commit an incomplete set of files.
func TestStageSyncsTheNewFilesBeforeItCommitsThem(t *testing.T) {
	lock := lockWithOldFile(t)
	got := durabletest.Syncs(t, lock.Name(), func() error { return lock.Stage(writeNewFiles) })
	want := []string{
		"successor.partial/files with state successor.partial",
		"successor.partial with state successor.partial",
		". with state successor",
	}
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("Stage must sync both new directories, rename, and sync the data directory (-want +got):\n%s", diff)
	}
}

// The old files must be safe before the new ones take their names. The new files must be safe before the staged
// directory goes, because only that directory makes the next start finish the installation.
func TestInstallStagedSyncsEachStepBeforeTheNext(t *testing.T) {
	lock := lockWithOldFile(t)
	if err := lock.Stage(writeNewFiles); err != nil {
		t.Fatal(err)
	}
	got := durabletest.Syncs(t, lock.Name(), lock.InstallStaged)
	former, err := filepath.Glob(lock.Path(FormerPrefix + "*"))
	if err != nil || len(former) != 1 {
		t.Fatalf("the replaced files are in %q (%v), want one directory", former, err)
	}
	want := []string{
		"successor with successor",
		". with log state successor",
		". with " + filepath.Base(former[0]) + " log state",
	}
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Errorf("InstallStaged must sync after each of its three steps (-want +got):\n%s", diff)
	}
}

func wantEntries(t *testing.T, dir string, want ...string) {
	t.Helper()
	got, err := fs.Glob(os.DirFS(dir), "*")
	must.OK(t, err)
	if !slices.Equal(got, want) {
		t.Errorf("%s has the entries %q, want %q", dir, got, want)
	}
}

// The markers and the member list describe the old files. Beside the new ones, they would make the start discard the
// recovered state, or refuse it. A recovery never starts from a directory with DiffersMarker.
func TestInstallStagedRemovesTheOldMarkersAndMemberList(t *testing.T) {
	tier.Slow(t)
	lock := lockWithOldFile(t)
	for _, name := range append(slices.Clone(allMarkers), membersFile) {
		if name != DiffersMarker {
			must.OK(t, os.WriteFile(lock.Path(name), nil, 0o600))
		}
	}
	must.OK(t, lock.Stage(writeNewFiles))
	must.OK(t, lock.InstallStaged())
	former, err := filepath.Glob(lock.Path(FormerPrefix + "*"))
	if err != nil || len(former) != 1 {
		t.Fatalf("the replaced files are in %q (%v), want one directory", former, err)
	}
	wantEntries(t, lock.Name(), filepath.Base(former[0]), "log", "state")
}

// The files of a failed, interrupted or discarded attempt hold wrapped keys. They must neither stay nor be installed.
func TestAbandonedStagingLeavesNoFiles(t *testing.T) {
	tier.Slow(t)
	lock := lockWithOldFile(t)
	errBuild := errors.New("the backup is truncated")
	err := lock.Stage(func(dir string) error { return cmp.Or(writeNewFiles(dir), errBuild) })
	if !errors.Is(err, errBuild) {
		t.Fatalf("Stage returned %v, want the error of the build", err)
	}
	wantEntries(t, lock.Name(), "state")

	interruptStaging := func() { must.OK(t, os.MkdirAll(lock.Path(partialDir, NewFilesDir, "leftover"), 0o700)) }
	interruptStaging()
	must.OK(t, lock.Stage(writeNewFiles))
	wantEntries(t, lock.Path(StagedDir, NewFilesDir), "log", "state")

	interruptStaging()
	must.OK(t, DiscardStaged(lock.Name()))
	wantEntries(t, lock.Name(), "state")
}

// An operator often restores as root, but the node runs as the owner of its data directory.
func TestFilesStagedByRootBelongToTheOwnerOfTheDirectory(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files to another user")
	}
	const user, group = 1234, 5678
	lock := lockWithOldFile(t)
	must.OK(t, lock.Chown(user, group))
	must.OK(t, lock.Stage(writeNewFiles))
	for _, name := range []string{".", "files", "files/log", "files/state"} {
		info, err := os.Stat(lock.Path(StagedDir, name))
		must.OK(t, err)
		if owner := info.Sys().(*syscall.Stat_t); owner.Uid != user || owner.Gid != group {
			t.Errorf("%s belongs to %d:%d, want %d:%d", name, owner.Uid, owner.Gid, user, group)
		}
	}
}
