package wire

import (
	"math/bits"
	"sync"
	"unsafe"
)

// MaxPooledBuffer is the capacity of the largest buffer that stays with its owner for the next request. A plaintext of
// 4 KiB fits, even if every byte is percent-encoded.
const MaxPooledBuffer = 16 << 10

// maxSharedBuffer is the capacity of the largest buffer in sharedBuffers. The response to a usual batch fits.
const maxSharedBuffer = 256 << 10

// sharedBuffers holds wiped buffers above MaxPooledBuffer, by the binary logarithm of their capacity. A batch would
// otherwise spend a tenth of its time on allocating and collecting them.
var sharedBuffers [bits.UintSize]sync.Pool

// bufferCapacity returns the capacity of newBuffer(size).
func bufferCapacity(size int) int {
	if size <= MaxPooledBuffer || size > maxSharedBuffer {
		return size
	}
	return 1 << bits.Len(uint(size-1))
}

// sharedPool returns the pool for buffers of a capacity, or nil.
func sharedPool(capacity int) *sync.Pool {
	if capacity <= MaxPooledBuffer || capacity > maxSharedBuffer || bits.OnesCount(uint(capacity)) != 1 {
		return nil
	}
	return &sharedBuffers[bits.TrailingZeros(uint(capacity))]
}

// newBuffer returns an empty buffer for at least size bytes.
func newBuffer(size int) []byte {
	capacity := bufferCapacity(size)
	if pool := sharedPool(capacity); pool != nil {
		if buffer, found := pool.Get().(*[]byte); found {
			return *buffer
		}
	}
	return make([]byte, 0, capacity)
}

// Wipe zeroes a buffer up to its length and truncates it. It releases a buffer that is larger than MaxPooledBuffer,
// which another request may then use.
func Wipe(b *[]byte) {
	clear(*b)
	*b = (*b)[:0]
	if cap(*b) <= MaxPooledBuffer {
		return
	}
	if pool := sharedPool(cap(*b)); pool != nil {
		pool.Put(new(*b))
	}
	*b = nil
}

// UnsafeString returns a string that shares b's memory. The string is valid only until b is modified or wiped.
func UnsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// UnsafeBytes returns a slice that shares the memory of s. The caller must not modify it.
func UnsafeBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
