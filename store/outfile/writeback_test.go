package outfile

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func TestWritebackFollowsTheWrites(t *testing.T) {
	path := filepath.Join(t.TempDir(), "large")
	out, err := Resolve(path)
	if err != nil {
		t.Fatal(err)
	}
	piece := bytes.Repeat([]byte{'x'}, writebackBytes/2+1)
	err = out.StreamSecret(func(file io.Writer) error {
		w, ok := WithWriteback(file).(*writebackWriter)
		if !ok {
			t.Fatalf("no writeback for a %T", file)
		}
		for i, want := range []int64{0, writebackBytes, writebackBytes} {
			if _, err := w.Write(piece); err != nil || w.started != want {
				t.Errorf("write %d: got %v and writeback up to %d, want %d", i, err, w.started, want)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, bytes.Repeat(piece, 3)) {
		t.Errorf("the file has %d bytes (%v), want the %d that were written", len(got), err, 3*len(piece))
	}
}
