package bounded

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
)

func TestReadAcceptsTheLimitAndRejectsOneByteMore(t *testing.T) {
	for _, limit := range []int{0, 1, 511, 512, 513, MaxConfigBytes} {
		text := strings.Repeat("x", limit)
		if got, err := Read(strings.NewReader(text), "it", limit); err != nil || string(got) != text {
			t.Errorf("reading %d bytes returned %d, %v; want the whole input", limit, len(got), err)
		}
		_, err := Read(iotest.DataErrReader(strings.NewReader(text+"x")), "it", limit)
		want := fmt.Sprintf("it is longer than %d bytes", limit)
		if !errors.Is(err, ErrTooLong) || err.Error() != want {
			t.Errorf("one byte more than %d: got %v, want ErrTooLong with the message %q", limit, err, want)
		}
	}
}

func TestReadFileNeedsOnlyTheSizeOfTheFile(t *testing.T) {
	const size = 5000
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	got, err := ReadFile(path, MaxConfigBytes)
	if err != nil || len(got) != size || cap(got) != size+1 {
		t.Errorf("got %d bytes in a buffer of %d, %v; want %d in %d", len(got), cap(got), err, size, size+1)
	}
	if _, err := ReadFile(path, size-1); !errors.Is(err, ErrTooLong) {
		t.Errorf("one byte over the limit: got %v, want ErrTooLong", err)
	}
}

// bufferRecorder is a writer that keeps the slices that it is given, without copying them.
type bufferRecorder [][]byte

func (f *bufferRecorder) Write(b []byte) (int, error) {
	*f = append(*f, b)
	return len(b), nil
}

// The input may be a secret, so Read wipes each buffer that it outgrows. If Read fails, it wipes its last buffer too.
func TestReadLeavesNoCopyOfItsInput(t *testing.T) {
	for _, limit := range []int{4999, 5000} { // the input has 5000 bytes, so the first Read fails and the second succeeds
		var buffers bufferRecorder
		got, err := Read(io.TeeReader(strings.NewReader(strings.Repeat("x", 5000)), &buffers), "it", limit)
		clear(got)
		if len(buffers) < 2 {
			t.Errorf("limit %d: Read used %d buffers, want at least 2", limit, len(buffers))
		}
		if bytes.Contains(bytes.Join(buffers, nil), []byte("x")) {
			t.Errorf("limit %d: Read returned %v and left input in a buffer", limit, err)
		}
	}
}
