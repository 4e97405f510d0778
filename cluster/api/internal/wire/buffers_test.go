package wire

import (
	"bytes"
	"slices"
	"testing"
)

// Wipe puts a buffer into a shared pool if its size is above MaxPooledBuffer, and at most maxSharedBuffer. The test
// requests each size three times, so that it can get a reused buffer. Every buffer that it gets must be empty and
// zeroed.
func TestLargeBuffersAreSharedOnlyAfterTheyAreWiped(t *testing.T) {
	for size, wantCapacity := range map[int]int{
		MaxPooledBuffer:     MaxPooledBuffer,
		MaxPooledBuffer + 1: 2 * MaxPooledBuffer,
		maxSharedBuffer:     maxSharedBuffer,
		maxSharedBuffer + 1: maxSharedBuffer + 1,
	} {
		for range 3 {
			b := newBuffer(size)
			hasData := slices.ContainsFunc(b[:cap(b)], func(c byte) bool { return c != 0 })
			if len(b) != 0 || cap(b) != wantCapacity || hasData {
				t.Fatalf("the buffer for %d bytes has the length %d, the capacity %d and data: %t; want 0, %d and none",
					size, len(b), cap(b), hasData, wantCapacity)
			}
			b = append(b, bytes.Repeat([]byte("s"), size)...)
			Wipe(&b)
			if isKept := b != nil; isKept != (size == MaxPooledBuffer) {
				t.Errorf("Wipe keeps a buffer of %d bytes: %t; want it kept only up to %d", size, isKept, MaxPooledBuffer)
			}
		}
	}
}
