package embedded

import "slices"

// alphabet describes the digits of an encoding.
type alphabet struct {
	digits [256]digit // by character
	shifts []uint8    // the bit positions within a byte at which a digit can begin
}

// digit is the meaning of a character. A character that is not a digit has no bits.
type digit struct{ value, bits uint8 }

const alphanumerics = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

var (
	base64Digits = newAlphabet(6, []uint8{0, 2, 4, 6}, alphanumerics+"+/", alphanumerics+"-_")
	hexDigits    = newAlphabet(4, []uint8{0, 4}, "0123456789abcdef", "0123456789ABCDEF")
)

func newAlphabet(bits uint8, shifts []uint8, variants ...string) *alphabet {
	a := &alphabet{shifts: shifts}
	for _, characters := range variants {
		for value, c := range characters {
			a.digits[c] = digit{value: uint8(value), bits: bits}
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
	aligned []layer // by shift
	bits    uint32  // the latest bits
	pending uint8   // how many of them are not yet in a word
	words   []uint16
	bytes   []byte
}

// newDecoder returns a decoder that writes to copies of an unused layer.
func newDecoder(a *alphabet, next layer) *decoder {
	return &decoder{alphabet: a, aligned: slices.Repeat([]layer{next}, len(a.shifts))}
}

func (d *decoder) write(text []byte) {
	words := d.decode(text)
	d.bytes = slices.Grow(d.bytes[:0], len(words))
	decoded := d.bytes[:len(words)]
	for i, shift := range d.shifts {
		for j, word := range words {
			decoded[j] = byte(word >> shift)
		}
		d.aligned[i].write(decoded)
	}
}

// decode returns a word for each decoded byte. The upper half of a word is the byte before it.
func (d *decoder) decode(text []byte) []uint16 {
	d.words = slices.Grow(d.words[:0], len(text))
	words := d.words[:len(text)]
	bits := d.bits
	position := int(d.pending)
	for _, c := range text { // A word is overwritten until its byte is complete, which saves an unpredictable branch.
		digit := d.digits[c]
		current := position / 8
		bits = bits<<digit.bits | uint32(digit.value)
		position += int(digit.bits)
		words[current] = uint16(bits >> (position & 7))
	}
	d.bits = bits
	d.pending = uint8(position % 8)
	return words[:position/8]
}

func (d *decoder) reset() {
	d.bits = 0
	d.pending = 0
	for i := range d.aligned {
		d.aligned[i].reset()
	}
}
