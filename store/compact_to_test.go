package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"testing"

	"meridian/store/internal/record"
)

func TestCompactToKeepsEveryRecordAndIsPaced(t *testing.T) {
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

// A wrong key in a branch page hides records from a search, but not from a scan.
func TestCompactToReportsADamagedBranchPage(t *testing.T) {
	r := swollenRegion(t)
	file, err := os.OpenFile(r.path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	r.read(func(v *View) {
		const secondElement = 16 + 16 // after the page's header and the first element
		root := v.tx.Bucket([]byte(record.Keys.Name())).Root()
		element := int64(root)*int64(os.Getpagesize()) + secondElement
		var keyOffset [4]byte
		_, errRead := file.ReadAt(keyOffset[:], element)
		_, errWrite := file.WriteAt([]byte{0xff, 0xff}, element+int64(binary.NativeEndian.Uint32(keyOffset[:])))
		if err := errors.Join(errRead, errWrite); err != nil {
			t.Fatal(err)
		}
		if err := v.CompactTo(t.Context(), r.path+".copy", io.Discard); !errors.Is(err, ErrCorrupt) {
			t.Errorf("CompactTo returned %v; want ErrCorrupt", err)
		}
	})
}
