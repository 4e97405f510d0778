package wire

import "unsafe"

// MaxPooledBuffer is the capacity of the largest buffer that is reused for the next request. A plaintext of 4 KiB fits,
// even if every byte is percent-encoded.
const MaxPooledBuffer = 16 << 10

// Wipe zeroes a buffer up to its length and truncates it. It releases a buffer that is larger than MaxPooledBuffer.
func Wipe(b *[]byte) {
	clear(*b)
	*b = (*b)[:0]
	if cap(*b) > MaxPooledBuffer {
		*b = nil
	}
}

// UnsafeString returns a string that shares b's memory. The string is valid only until b is modified or wiped.
func UnsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// UnsafeBytes returns a slice that shares the memory of s. The caller must not modify it.
func UnsafeBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
