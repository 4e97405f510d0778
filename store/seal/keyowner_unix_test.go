//go:build unix

package seal

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/fstest"
)

// "meridian recover" runs as root, whereas the node runs as the user who owns the directory of its key file. So a key
// file that root creates there must belong to that user. Root may load a key file of that user, but not of any other.
func TestRootActsForTheOwnerOfTheNodeKeysDirectory(t *testing.T) {
	const nodeUID, otherUID = 65534, 65533
	dir := t.TempDir()
	if os.Geteuid() != 0 || os.Chown(dir, nodeUID, nodeUID) != nil {
		t.Skip("needs root")
	}
	path := filepath.Join(dir, "node.key")
	key := NewNodeKey(path, nil)
	defer key.Close()
	if _, err := key.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path + PendingSuffix)
	if err != nil {
		t.Fatal(err)
	}
	if uid, _ := foreignOwner(info); uid != nodeUID {
		t.Errorf("the new key belongs to user %d; want %d", uid, nodeUID)
	}
	if err := key.Load(t.Context()); err != nil {
		t.Errorf("root cannot load the key of the directory's owner: %v", err)
	}
	if err := os.Chown(path+PendingSuffix, otherUID, otherUID); err != nil {
		t.Fatal(err)
	}
	if key.Load(t.Context()) == nil {
		t.Error("root loads a key that belongs to a third user")
	}
}

func TestFileWithoutAKnownOwnerIsNotForeign(t *testing.T) {
	otherUID := uint32(os.Geteuid() + 1)
	files := fstest.MapFS{"unknown": {}, "foreign": {Sys: &syscall.Stat_t{Uid: otherUID}}}
	for name, want := range map[string]bool{"unknown": false, "foreign": true} {
		info, err := files.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if _, got := foreignOwner(info); got != want {
			t.Errorf("%s owner: foreignOwner returned %t, want %t", name, got, want)
		}
	}
}
