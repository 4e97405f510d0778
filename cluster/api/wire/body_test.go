package wire

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// readSizeRecorder is a request body that records the size of the buffers that Read is given.
type readSizeRecorder struct {
	io.Reader
	rooms []int
}

func (a *readSizeRecorder) Read(p []byte) (int, error) {
	a.rooms = append(a.rooms, len(p))
	return a.Reader.Read(p)
}

// TestBodyBufferGrowsWithItsBytes declares the longest body: only the bytes that arrive take memory.
func TestBodyBufferGrowsWithItsBytes(t *testing.T) {
	for _, declared := range []int64{MaxBodyBytes, -1} {
		for _, size := range []int{1, initialBodyBytes - 1, initialBodyBytes, initialBodyBytes + 1, 3 * initialBodyBytes, MaxBodyBytes} {
			text := "a=" + strings.Repeat("x", max(size-2, 0))
			body := &readSizeRecorder{Reader: strings.NewReader(text)}
			r := httptest.NewRequest(http.MethodPost, "/", body)
			r.Header.Set("Content-Type", FormType)
			r.ContentLength = declared
			x := new(Request)
			if err := x.parse(r); err != nil {
				t.Fatalf("%d bytes: %v", size, err)
			}
			if !bytes.Equal(x.Body, []byte(text)) {
				t.Errorf("%d bytes: the body is not what was sent", size)
			}
			if body.rooms[0] > initialBodyBytes || cap(x.Body) > max(2*len(text), initialBodyBytes) {
				t.Errorf("%d bytes: room for %d before the first, %d in the end", size, body.rooms[0], cap(x.Body))
			}
		}
	}
}
