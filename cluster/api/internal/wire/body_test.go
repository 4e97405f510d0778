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
	sizes []int
}

func (a *readSizeRecorder) Read(p []byte) (int, error) {
	a.sizes = append(a.sizes, len(p))
	return a.Reader.Read(p)
}

// A request may declare the maximum Content-Length, or none (-1), and send only a few bytes. The body's buffer must
// grow with the bytes that arrive, and not with the declared length.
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
			if body.sizes[0] > initialBodyBytes || cap(x.Body) > max(2*len(text), initialBodyBytes) {
				t.Errorf("%d bytes: the buffer grew from %d to %d bytes; want at most %d at first, and then twice the body",
					size, body.sizes[0], cap(x.Body), initialBodyBytes)
			}
		}
	}
}
