package wire

import (
	"bytes"
	"encoding/json"
	"testing"
)

// A response of 100 items with plaintext outgrows its buffer several times. After Wipe, every buffer that it has ever
// used must be zeroed, and not only the last.
func TestItemsLeaveNoCopyInOutgrownBuffers(t *testing.T) {
	var response, item Response
	response.Begin(&Request{}, "KMS")
	response.List("Items", "Item")
	var buffers [][]byte
	for range 100 {
		item.BeginItem(&response)
		item.Base64("Plaintext", bytes.Repeat([]byte{1}, 1024))
		response.AppendItem(&item)
		buffers = append(buffers, response.Bytes(), item.Bytes())
	}
	response.EndList()
	response.Finish("id")
	if !json.Valid(response.Bytes()) || len(response.Bytes()) < 4*MaxPooledBuffer {
		t.Fatalf("got %d bytes: %.200s; want valid JSON that has outgrown several buffers", len(response.Bytes()), response.Bytes())
	}
	response.Wipe()
	item.Wipe()
	for _, buffer := range buffers {
		if len(bytes.Trim(buffer, "\x00")) > 0 {
			t.Fatalf("a buffer of %d bytes was not wiped", cap(buffer))
		}
	}
}

// Whatever buffer a reused Response had before, Begin and BeginItem must give it one of exactly MaxPooledBuffer bytes.
func TestResponsesAndItemsStartWithTheLargestPooledBuffer(t *testing.T) {
	for _, earlier := range []int{0, 100, MaxPooledBuffer/2 + 1, MaxPooledBuffer, MaxPooledBuffer + 1} {
		whole := Response{buf: make([]byte, 0, earlier)}
		whole.Begin(&Request{}, "KMS")
		item := Response{buf: make([]byte, 0, earlier)}
		item.BeginItem(&whole)
		if cap(whole.buf) != MaxPooledBuffer || cap(item.buf) != MaxPooledBuffer {
			t.Errorf("after a buffer of %d bytes, the response has the capacity %d and the item %d; want %d for both",
				earlier, cap(whole.buf), cap(item.buf), MaxPooledBuffer)
		}
	}
}
