package wire

import "unsafe"

// KeptBuffer is the largest buffer that is kept for the next request: 4 KiB of plaintext fit, however they are written.
const KeptBuffer = 16 << 10

// Wipe clears a buffer up to its length and empties it; one that has grown too large is dropped.
func Wipe(b *[]byte) {
	clear(*b)
	*b = (*b)[:0]
	if cap(*b) > KeptBuffer {
		*b = nil
	}
}

// StringOf returns a string that shares b's memory: it is valid as long as b is not changed.
func StringOf(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// BytesOf returns the bytes of s, which must not be changed.
func BytesOf(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
