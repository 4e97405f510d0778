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
	for _, most := range []int{0, 1, 511, 512, 513, Settings} {
		text := strings.Repeat("x", most)
		if got, err := Read(strings.NewReader(text), "it", most); err != nil || string(got) != text {
			t.Errorf("%d of %d bytes, %v", len(got), most, err)
		}
		_, err := Read(iotest.DataErrReader(strings.NewReader(text+"x")), "it", most)
		if !errors.Is(err, ErrTooLong) || err.Error() != fmt.Sprintf("it is longer than %d bytes", most) {
			t.Errorf("one more than %d: %v", most, err)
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
	for _, most := range []int{4999, 5000} {
		var buffers filled
		got, err := Read(io.TeeReader(strings.NewReader(strings.Repeat("x", 5000)), &buffers), "it", most)
		if clear(got); len(buffers) < 2 || bytes.Contains(bytes.Join(buffers, nil), []byte("x")) {
			t.Errorf("bound %d (%v): something is left in %d buffers", most, err, len(buffers))
		}
	}
}
