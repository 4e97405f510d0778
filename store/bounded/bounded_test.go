package bounded

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestAtTheBoundAndPastIt(t *testing.T) {
	for _, limit := range []int{0, 1, 511, 512, 513, MaxConfigBytes} {
		text := strings.Repeat("x", limit)
		if got, err := Read(strings.NewReader(text), "it", limit); err != nil || string(got) != text {
			t.Errorf("%d of %d bytes, %v; want %v and no error", len(got), limit, err, text)
		}
		_, err := Read(iotest.DataErrReader(strings.NewReader(text+"x")), "it", limit)
		if !errors.Is(err, ErrTooLong) || err.Error() != fmt.Sprintf("it is longer than %d bytes", limit) {
			t.Errorf("one more than %d: %v; want ErrTooLong and the error %q",
				limit, err, fmt.Sprintf("it is longer than %d bytes", limit))
		}
	}
}

// filled are the buffers that were read into.
type filled [][]byte

func (f *filled) Write(b []byte) (int, error) {
	*f = append(*f, b)
	return len(b), nil
}

func TestNoCopyIsLeft(t *testing.T) {
	for _, limit := range []int{4999, 5000} {
		var buffers filled
		got, err := Read(io.TeeReader(strings.NewReader(strings.Repeat("x", 5000)), &buffers), "it", limit)
		if clear(got); len(buffers) < 2 || bytes.Contains(bytes.Join(buffers, nil), []byte("x")) {
			t.Errorf("bound %d (%v): something is left in %d buffers", limit, err, len(buffers))
		}
	}
}
