package embedded

import "meridian/crypto"

// decoder searches a stream for one encoding. Its input arrives in parts that can end anywhere.
type decoder interface {
	// write takes the next part, which is valid only during the call.
	write(data []byte)
	// end passes on what was held back, and prepares the decoder for another stream.
	end()
}

// textDecoders returns a decoder for each encoding of bytes as text. They write to copies of an unused layer.
func textDecoders(next layer) []decoder {
	return []decoder{newDigits(base64Digits, next), newDigits(hexDigits, next), &numbers{next: next}}
}

// valueState is what all layers share about the current value.
type valueState struct {
	found       func(crypto.Header)
	matches     int64
	read        int64 // bytes of the value so far
	expanded    int64 // bytes that decompressors have produced, or have read without a match
	openStreams int   // of compressed data
	err         error // see [Scanner.Err]
}

// layer searches the input, or one way to decode it.
type layer struct {
	value        *valueState
	encodings    int     // how many have been removed from this stream
	compressions int     // likewise
	first        decoder // nil until the first write
	hasBegun     bool
}

func (l *layer) write(data []byte) {
	if l.first == nil {
		l.first = &uncompressed{layer: l, headers: headers{value: l.value}}
		if l.compressions < maxCompressions {
			content := layer{value: l.value, encodings: l.encodings, compressions: l.compressions + 1}
			l.first = &compressed{value: l.value, content: content, rest: l.first}
		}
	}
	l.hasBegun = true
	l.first.write(data)
}

func (l *layer) end() {
	if l.hasBegun {
		l.hasBegun = false
		l.first.end()
	}
}

// uncompressed searches the bytes of a layer for headers, and passes the text among them to the decoders.
type uncompressed struct {
	layer    *layer
	headers  headers
	text     textFilter
	decoders []decoder // nil until the stream has had text
	hasText  bool
}

func (u *uncompressed) write(data []byte) {
	u.headers.write(data)
	if u.layer.encodings < maxEncodings {
		u.decode(u.text.filter(data))
	}
}

func (u *uncompressed) decode(text []byte) {
	if len(text) == 0 {
		return
	}
	if l := u.layer; u.decoders == nil {
		u.decoders = textDecoders(layer{value: l.value, encodings: l.encodings + 1, compressions: l.compressions})
	}
	u.hasText = true
	for _, d := range u.decoders {
		d.write(text)
	}
}

func (u *uncompressed) end() {
	u.headers.end()
	if !u.hasText { // the few characters that the filter has held back are no ciphertext
		u.text.held = u.text.held[:0]
		return
	}
	u.decode(u.text.end())
	u.hasText = false
	for _, d := range u.decoders {
		d.end()
	}
}
