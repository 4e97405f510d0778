package boltfile

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"meridian/store/storetest/memdir"
	"meridian/store/storetest/must"
)

func TestUsedSizeFollowsEachCommit(t *testing.T) {
	path := filepath.Join(memdir.New(t), "db")
	db := open(t, path, true)
	defer db.Close()
	file, err := os.Open(path)
	must.OK(t, err)
	defer file.Close()
	r := rand.New(rand.NewPCG(1, 0))
	for range 10 {
		must.OK(t, db.Update(randomChanges(r, 100, 0.1)))
		must.OK(t, db.View(func(tx *bbolt.Tx) error {
			got, err := UsedSize(file)
			if got != tx.Size() {
				t.Errorf("UsedSize returned %d; want %d", got, tx.Size())
			}
			return err
		}))
	}
}

func TestUsedSizeRejectsDamagedMetaPages(t *testing.T) {
	damaged := bytes.Repeat([]byte{1}, metaPages*os.Getpagesize())
	if size, err := UsedSize(bytes.NewReader(damaged)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("UsedSize returned %d, %v; want ErrCorrupt", size, err)
	}
}
