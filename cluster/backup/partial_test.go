package backup

import (
	"os"
	"path/filepath"
	"testing"

	"meridian/store/durable/durabletest"
	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

// A crashed writer has left a longer partial file. None of its content may reach the new file.
func TestPartialFileOfACrashedWriterIsEmptied(t *testing.T) {
	dir := memdir.New(t)
	path := filepath.Join(dir, "file")
	must.Get(0, os.WriteFile(filepath.Join(dir, ".file.partial"), []byte("left behind"), 0o600))
	p := must.Get(CreatePartial(path))
	must.Get(p.Write([]byte("new")))
	must.Get(0, p.Commit(path))
	must.Get(0, p.Close())
	if got := must.Get(os.ReadFile(path)); string(got) != "new" {
		t.Errorf("the file holds %q, want %q", got, "new")
	}
}

func TestSecondWriterLeavesAPartialFileAlone(t *testing.T) {
	path := filepath.Join(memdir.New(t), "file")
	p := must.Get(CreatePartial(path))
	defer p.Close()
	must.Get(p.Write([]byte("first")))
	if _, err := CreatePartial(path); err == nil {
		t.Error("a second writer has opened the partial file")
	}
	must.Get(0, p.Commit(path))
	if got := must.Get(os.ReadFile(path)); string(got) != "first" {
		t.Errorf("the file holds %q, want %q", got, "first")
	}
}

func TestLargePartialFileIsSyncedAndCheckedAtIntervals(t *testing.T) {
	dir := memdir.New(t)
	p := must.Get(CreatePartial(filepath.Join(dir, "file")))
	defer p.Close()
	checks := 0
	p.checkSpace = func() error {
		checks++
		return nil
	}
	half := make([]byte, syncBytes/2)
	syncs := durabletest.Syncs(t, dir, func() error {
		for range 4 {
			must.Get(p.Write(half))
		}
		return p.Commit(filepath.Join(dir, "file"))
	})
	const commitSyncs = 2 // of the file and of its directory
	if writeSyncs := len(syncs) - commitSyncs; writeSyncs != 2 || checks != 2 {
		t.Errorf("the writes caused %d syncs and %d checks of the free space, want 2 of each", writeSyncs, checks)
	}
}

// Once a partial file is renamed, another writer may create the next one. Closing the first must not remove the second,
// even if the sync after the rename has failed.
func TestClosingARenamedPartialFileLeavesTheNextOneAlone(t *testing.T) {
	durabletest.FailEachSync(t, func(t *testing.T, fault *durabletest.Fault) {
		path := filepath.Join(memdir.New(t), "file")
		first := must.Get(CreatePartial(path))
		fault.Run(func() error { return first.Commit(path) })
		if _, err := os.Stat(path); err != nil { // the file was not renamed
			must.Get(0, first.Close())
			return
		}
		second := must.Get(CreatePartial(path))
		defer second.Close()
		must.Get(0, first.Close())
		if err := second.Commit(path); err != nil {
			t.Errorf("the second writer fails: %v", err)
		}
	})
}
