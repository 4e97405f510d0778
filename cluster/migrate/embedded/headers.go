package embedded

import (
	"bytes"

	"meridian/crypto"
)

const (
	// formatByte is the first byte of a header.
	formatByte = 1
	// maxEscapings is the number of times that a header may have been escaped, as by nested JSON strings.
	maxEscapings = 3
	// maxSpelledBytes is the length of the longest header with escapes.
	maxSpelledBytes = 640
	// idsBytes is the length of a header's two ids, and so the most that Latin-1 in UTF-8 adds to a header.
	idsBytes = 32
)

// startMarks are the characters that a header can start with.
var startMarks = [...]byte{formatByte, '\\'}

// headers reports the headers in a stream, whether their bytes are raw, escaped or Latin-1 in UTF-8.
//
// Those two encodings leave most text as it is, so a further layer would find its ciphertexts again. Instead they are
// undone only where a header may start, and each start gives at most one header.
type headers struct {
	value  *valueState
	window []byte
	next   [len(startMarks)]int // for each mark, where in the window its search goes on
}

func (h *headers) write(data []byte) {
	h.window = append(h.window, data...)
	done := len(h.window)
	for i, mark := range startMarks {
		h.next[i] = h.search(mark, h.next[i], false)
		done = min(done, h.next[i])
	}
	h.window = append(h.window[:0], h.window[done:]...)
	for i := range h.next {
		h.next[i] -= done
	}
}

func (h *headers) end() {
	for i, mark := range startMarks {
		h.search(mark, h.next[i], true)
		h.next[i] = 0
	}
	h.window = h.window[:0]
}

// search reports the headers that start with a mark, and returns the offset from which it needs more input.
func (h *headers) search(mark byte, at int, isLast bool) int {
	for limit := len(h.window) - MinHeaderBytes + 1; at < limit; at++ {
		skipped := bytes.IndexByte(h.window[at:limit], mark)
		if skipped < 0 {
			return limit
		}
		at += skipped
		text := h.window[at:min(at+maxSpelledBytes, len(h.window))]
		first, length := unescapeFirst(text)
		if first != formatByte || !mayFollowFormat(text[length:]) {
			continue
		}
		text = text[length:]
		if !isLast && len(h.window)-at < maxSpelledBytes {
			// More input can change the result, unless a header ends well before the input does.
			if _, isFound := readHeader(text[:max(0, len(text)-idsBytes)]); !isFound {
				return at
			}
		}
		if header, isFound := readHeader(text); isFound {
			h.value.matches++
			h.value.found(header)
		}
	}
	return at
}

// mayFollowFormat cheaply rejects most text that is not the rest of a header. That starts with the algorithm, the flags,
// the length of the region and its name, which are all ASCII.
func mayFollowFormat(text []byte) bool {
	if text[0] != '\\' && crypto.Algorithm(text[0]).Kind() != crypto.KindCipher {
		return false
	}
	var buffer [MinHeaderBytes]byte
	start := buffer[:copy(buffer[:], text)]
	for range maxEscapings {
		if len(start) >= 4 && bytes.IndexByte(start[:4], '\\') >= 0 {
			start = unescape(start)
		}
	}
	return len(start) >= 4 && start[1] <= 1 && start[2] <= crypto.MaxRegionBytes && crypto.ValidRegion(start[3:4])
}

// readHeader reads the header that text continues after the first byte.
//
// Random ids hardly ever look like Latin-1 in UTF-8, but such text can look like other ids. So that reading goes first.
func readHeader(text []byte) (header crypto.Header, isFound bool) {
	if short := text[:min(len(text), crypto.MaxHeaderBytes+idsBytes)]; bytes.IndexByte(short, '\\') < 0 {
		text = short
	}
	var buffer [1 + maxSpelledBytes]byte
	if header, isFound = readEscaped(fromLatin1(append(buffer[:0], formatByte), text)); isFound {
		return header, true
	}
	return readEscaped(append(append(buffer[:0], formatByte), text...))
}

// readEscaped removes escapes from data until it starts with a header. It overwrites data.
func readEscaped(data []byte) (header crypto.Header, isFound bool) {
	var buffer [1 + maxSpelledBytes]byte
	for range 1 + maxEscapings {
		if h, length := leadingHeader(fromLatin1(buffer[:0], data)); length > 0 {
			return h, true
		}
		if h, length := leadingHeader(data); length > 0 {
			header = h
			isFound = true
			// Protocol 0 of pickle escapes so few bytes that its text can look like a header with other ids.
			if !bytes.Contains(data[:min(length+len(`u00`), len(data))], []byte(`\u00`)) {
				break
			}
		}
		if bytes.IndexByte(data, '\\') < 0 {
			break
		}
		data = unescape(data)
	}
	return header, isFound
}

// leadingHeader returns the raw header at the start of data, and its length, which is 0 if there is none.
func leadingHeader(data []byte) (header crypto.Header, length int) {
	crypto.SearchHeaders(data[:min(len(data), crypto.MaxHeaderBytes)], func(h crypto.Header, end int) {
		if end == MinHeaderBytes-1+len(h.Region) {
			header = h
			length = end
		}
	})
	return header, length
}
