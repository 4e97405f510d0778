package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"testing"

	"meridian/store/internal/record"
	"meridian/store/storetest/tier"
)

func TestCompactToKeepsEveryRecordAndIsPaced(t *testing.T) {
	tier.Slow(t)
	r := swollenRegion(t)
	var want, got, paced bytes.Buffer
	r.read(func(v *View) {
		if err := errors.Join(v.Dump(&want), v.CompactTo(t.Context(), r.path+".copy", &paced)); err != nil {
			t.Fatal(err)
		}
	})
	copied, err := Open(Config{Path: r.path + ".copy"})
	if err != nil {
		t.Fatal(err)
	}
	defer copied.Close()
	size, err := FromView(copied, func(v *View) (int64, error) { return v.tx.Size(), v.Dump(&got) })
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got.Bytes(), want.Bytes()) {
		t.Error("the copy has other records than the state")
	}
	if limit := 2 * int64(want.Len()); size > limit {
		t.Errorf("the copy has %d bytes; want at most %d, twice the size of a dump", size, limit)
	}
	if paced.Len() <= want.Len() {
		t.Errorf("%d bytes were paced; want more than the %d of a dump, because there are two passes", paced.Len(), want.Len())
	}
}

// The free list names a page that is in use. All records are intact, but a later write would overwrite some.
func TestCompactToReportsADamagedFreeList(t *testing.T) {
	r := newRegion(t)
	r.createKeys(0, 100)
	file, err := os.OpenFile(r.path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	r.read(func(v *View) {
		const pageHeaderBytes = 16
		inUse := binary.NativeEndian.AppendUint64(nil, uint64(v.tx.Bucket([]byte(record.Keys.Name())).Root()))
		for id := range int(v.tx.Size()) / os.Getpagesize() {
			page, err := v.tx.Page(id)
			if err == nil && page.Type == "freelist" {
				_, err = file.WriteAt(inUse, int64(id*os.Getpagesize()+pageHeaderBytes))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := v.CompactTo(t.Context(), r.path+".copy", io.Discard); !errors.Is(err, ErrCorrupt) {
			t.Errorf("CompactTo returned %v; want ErrCorrupt", err)
		}
	})
}
