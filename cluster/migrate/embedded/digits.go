package embedded

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// alphabet describes the digits of an encoding.
type alphabet struct {
	// A character multiplies a number by its base, and adds its value. One that is not a digit has base 1 and value 0,
	// which saves an unpredictable branch.
	base, value [256]uint64
	shifts      []uint8 // the bit positions within a byte at which a digit can begin
}

const alphanumerics = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

var (
	base64Digits = newAlphabet([]uint8{0, 2, 4, 6}, alphanumerics+"+/", alphanumerics+"-_")
	hexDigits    = newAlphabet([]uint8{0, 4}, "0123456789abcdef", "0123456789ABCDEF")
)

func newAlphabet(shifts []uint8, variants ...string) *alphabet {
	a := &alphabet{shifts: shifts}
	for c := range a.base {
		a.base[c] = 1
	}
	for _, characters := range variants {
		for value, c := range characters {
			a.base[c] = uint64(len(characters))
			a.value[c] = uint64(value)
		}
	}
	return a
}

// push appends a character to a number, if it is a digit.
func (a *alphabet) push(number uint64, c byte) uint64 { return number*a.base[c] + a.value[c] }

// digits decodes Base64 or hexadecimal. It joins the bits of all digits in a text, and ignores other characters, such as
// line breaks, indentation and padding. It passes those bits on as bytes, once for each alignment.
type digits struct {
	*alphabet
	aligned  []layer // by shift
	latest   uint64  // the latest bits
	pending  uint    // how many of them are not yet in a byte
	hasBegun bool    // the text has had enough digits for a header
	packed   []byte  // the last byte that was passed on, and the bytes after it
	shifted  []byte
}

// newDigits returns a decoder that writes to copies of an unused layer.
func newDigits(a *alphabet, next layer) *digits {
	return &digits{alphabet: a, aligned: slices.Repeat([]layer{next}, len(a.shifts)), packed: []byte{0}}
}

func (d *digits) write(text []byte) {
	d.decode(text)
	size := len(d.packed) - 1
	d.hasBegun = d.hasBegun || size >= MinHeaderBytes
	if !d.hasBegun {
		return
	}
	d.shifted = slices.Grow(d.shifted[:0], size+wordBytes)[:size+wordBytes]
	for i, shift := range d.shifts {
		if shift == 0 {
			d.aligned[i].write(d.packed[1:])
			continue
		}
		shiftRight(d.shifted, d.packed[:len(d.packed)+wordBytes], shift)
		d.aligned[i].write(d.shifted[:size])
	}
	d.packed = append(d.packed[:0], d.packed[size])
}

// decode appends the bytes of a text to packed, and leaves room for another word.
func (d *digits) decode(text []byte) {
	end := uint(len(d.packed))
	out := slices.Grow(d.packed, len(text)+wordBytes)
	out = out[:cap(out)]
	a := d.alphabet
	latest := d.latest
	pending := d.pending
	for at := 0; at < len(text); at += wordBytes {
		number := uint64(1)            // this bit marks where the digits begin
		if at+wordBytes <= len(text) { // the loop below, unrolled
			t := text[at : at+wordBytes]
			number = a.push(a.push(a.push(a.push(number, t[0]), t[1]), t[2]), t[3])
			number = a.push(a.push(a.push(a.push(number, t[4]), t[5]), t[6]), t[7])
		} else {
			for _, c := range text[at:] {
				number = a.push(number, c)
			}
		}
		count := uint(bits.Len64(number)-1) % 64
		latest = (latest-1)<<count + number // subtracting 1 removes the mark
		pending += count
		binary.BigEndian.PutUint64(out[end:], bits.RotateLeft64(latest, -int(pending)))
		end += pending / 8
		pending %= 8
	}
	d.packed = out[:end]
	d.latest = latest
	d.pending = pending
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

func (d *digits) end() {
	// The last bits are held back. Only compressed data needs them, because a nonce and a tag follow each header.
	if d.hasBegun && d.aligned[0].value.openStreams > 0 {
		d.write([]byte("00"))
	}
	d.pending = 0
	d.packed = append(d.packed[:0], 0)
	if !d.hasBegun {
		return
	}
	d.hasBegun = false
	for i := range d.aligned {
		d.aligned[i].end()
	}
}
