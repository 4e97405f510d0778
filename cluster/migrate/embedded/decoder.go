package embedded

import (
	"encoding/binary"
	"slices"
)

// alphabet describes the digits of an encoding.
type alphabet struct {
	digits [256]digit // by character
	bits   uint8      // of each digit
	shifts []uint8    // the bit positions within a byte at which a digit can begin
}

// digit is the meaning of a character. Its count is 1 for a digit, and 0 for any other character.
type digit struct{ value, count uint8 }

const alphanumerics = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

var (
	base64Digits = newAlphabet(6, []uint8{0, 2, 4, 6}, alphanumerics+"+/", alphanumerics+"-_")
	hexDigits    = newAlphabet(4, []uint8{0, 4}, "0123456789abcdef", "0123456789ABCDEF")
)

func newAlphabet(bits uint8, shifts []uint8, variants ...string) *alphabet {
	a := &alphabet{bits: bits, shifts: shifts}
	for _, characters := range variants {
		for value, c := range characters {
			a.digits[c] = digit{value: uint8(value), count: 1}
		}
	}
	return a
}

// decoder joins the bits of all digits in a text, and ignores other characters, such as line breaks, indentation and
// padding. It passes those bits on as bytes, once for each alignment.
//
// It holds the last bits back. They are never part of a header, because a nonce and a tag follow each header.
type decoder struct {
	*alphabet
	aligned  []layer // by shift
	pending  []byte  // the values of the digits that are not decoded yet
	hasBegun bool    // the text has had enough digits for a header
	last     byte    // the last decoded byte
	packed   []byte
	shifted  []byte
}

// newDecoder returns a decoder that writes to copies of an unused layer.
func newDecoder(a *alphabet, next layer) *decoder {
	return &decoder{alphabet: a, aligned: slices.Repeat([]layer{next}, len(a.shifts))}
}

func (d *decoder) write(text []byte) {
	d.pending = d.appendDigits(d.pending, text)
	d.hasBegun = d.hasBegun || len(d.pending)*int(d.bits) >= 8*MinHeaderBytes
	if !d.hasBegun || len(d.pending) < wordBytes {
		return
	}
	size := d.pack()
	d.shifted = slices.Grow(d.shifted[:0], size+wordBytes)[:size+wordBytes]
	for i, shift := range d.shifts {
		shiftRight(d.shifted, d.packed, shift)
		d.aligned[i].write(d.shifted[:size])
	}
}

// appendDigits appends the value of each digit in a text.
func (a *alphabet) appendDigits(values, text []byte) []byte {
	end := len(values)
	values = slices.Grow(values, len(text)+wordBytes)[:end+len(text)+wordBytes]
	// The value of any other character is overwritten, which saves an unpredictable branch.
	put := func(out *[wordBytes]byte, at uint, c byte) uint {
		out[at%wordBytes] = a.digits[c].value
		return at + uint(a.digits[c].count)
	}
	for ; len(text) >= wordBytes; text = text[wordBytes:] { // unrolled, so that a word needs one bounds check
		out := (*[wordBytes]byte)(values[end:])
		n := put(out, 0, text[0])
		n = put(out, n, text[1])
		n = put(out, n, text[2])
		n = put(out, n, text[3])
		n = put(out, n, text[4])
		n = put(out, n, text[5])
		n = put(out, n, text[6])
		end += int(put(out, n, text[7]))
	}
	for _, c := range text {
		end += int(put((*[wordBytes]byte)(values[end:]), 0, c))
	}
	return values[:end]
}

// pack decodes each complete group of eight pending digits, and returns the number of bytes. In packed, these follow
// the previous byte, and precede a spare word.
func (d *decoder) pack() (size int) {
	bits := uint(d.bits & 7)
	size = len(d.pending) / wordBytes * int(bits)
	d.packed = slices.Grow(d.packed[:0], 1+size+wordBytes)[:1+size+wordBytes]
	d.packed[0] = d.last
	digits := d.pending
	for out := d.packed[1:]; len(digits) >= wordBytes; digits = digits[wordBytes:] {
		w := binary.BigEndian.Uint64(digits)
		w = w&0xff00ff00ff00ff00>>(8-bits) | w&0x00ff00ff00ff00ff // join pairs of digits, then pairs of those
		w = w&0xffff0000ffff0000>>(16-2*bits) | w&0x0000ffff0000ffff
		w = w>>32<<(4*bits) | w&0xffffffff
		binary.BigEndian.PutUint64(out, w<<((64-8*bits)&63))
		out = out[bits:]
	}
	d.pending = append(d.pending[:0], digits...)
	d.last = d.packed[size]
	return size
}

// shiftRight shifts the bits of src, and writes the result without its first byte to dst, in whole words.
func shiftRight(dst, src []byte, shift uint8) {
	shift &= 7
	low := eachByte * uint64(0xff>>shift)
	for len(src) > wordBytes && len(dst) >= wordBytes {
		previous := binary.LittleEndian.Uint64(src)
		current := binary.LittleEndian.Uint64(src[1:])
		binary.LittleEndian.PutUint64(dst, current>>shift&low|previous<<(8-shift)&^low)
		src = src[wordBytes:]
		dst = dst[wordBytes:]
	}
}

func (d *decoder) reset() {
	d.pending = d.pending[:0]
	if !d.hasBegun {
		return
	}
	d.hasBegun = false
	d.last = 0
	for i := range d.aligned {
		d.aligned[i].reset()
	}
}
