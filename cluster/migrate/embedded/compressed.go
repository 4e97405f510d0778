package embedded

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"

	"github.com/klauspost/compress/zstd"

	"meridian/cluster/migrate/rowfile"
)

const (
	// heldBytes is how much of a compressed stream is kept, to search it as it is if it has no match. A block of zstd
	// must fit.
	heldBytes = 256 << 10
	// maxPrefixBytes is the longest prefix after which gzip or zstd still counts as a file, and so must be intact. At any
	// offset, random data would look like a corrupt file too often.
	maxPrefixBytes = 16
	// behindBytes covers a magic number that is split between two writes, and an image mark before it.
	behindBytes = 16
)

// imageMarks precede the compressed parts of PNG and PDF. Those are not searched, because an ordinary blank page would
// exceed the limit on expansion.
var imageMarks = regexp.MustCompile(`(IDAT|[>\s]stream\r?\n)$`)

// compressed finds compressed streams at any offset, and searches their content. It passes all bytes on, except a
// stream whose content had a match, because that stream can show the same ciphertext again.
//
// A decompressor pulls its input, so it runs as a coroutine, which waits in Read for the next write.
type compressed struct {
	value   *valueState
	content layer
	rest    decoder

	held   []byte
	offset int // of held in the input, to which the next three fields refer too
	passed int // the bytes before it have gone to rest, or were a stream with a match
	next   int // no further stream starts before it
	at     int // how far the decompressor has read
	isLast bool

	hasMatch bool // in the content of the current stream

	resume func() (struct{}, bool) // runs the decompressor, and reports whether it needs more input; nil between streams
	wait   func(struct{}) bool
}

func (c *compressed) write(data []byte) {
	c.held = append(c.held, data...)
	c.run()
	keep := behindBytes
	if c.resume != nil {
		if len(c.held) < 2*heldBytes {
			return
		}
		keep = heldBytes
	}
	dropped := max(0, len(c.held)-keep)
	c.held = append(c.held[:0], c.held[dropped:]...)
	c.offset += dropped
	c.passed = max(c.passed, c.offset)
	c.next = max(c.next, c.offset)
}

func (c *compressed) end() {
	if c.resume != nil {
		// With this padding, zstd can tell a few bytes after its last frame from a frame that was cut.
		c.held = append(c.held, make([]byte, maxMagicBytes)...)
		c.isLast = true
		c.run()
	}
	c.rest.end()
	c.held = c.held[:0]
	c.offset, c.passed, c.next = 0, 0, 0
	c.isLast = false
}

// run processes all input so far.
func (c *compressed) run() {
	for c.resume != nil || c.startStream() {
		if _, needsInput := c.resume(); needsInput {
			return
		}
		c.resume = nil
	}
}

// startStream passes on the bytes before the next stream, and reports whether there is one.
func (c *compressed) startStream() bool {
	var format *compression
	start := len(c.held)
	for _, f := range compressions {
		if at := f.index(c.held, c.next-c.offset, start); at < start {
			format = f
			start = at
		}
	}
	for from := c.passed - c.offset; from < start; from += chunkBytes {
		c.rest.write(c.held[from:min(from+chunkBytes, start)])
	}
	start += c.offset
	c.passed = max(c.passed, start)
	if format == nil {
		c.next = max(c.next, start-maxMagicBytes+1)
		return false
	}
	c.at = start
	c.next = start + 1
	c.begin(format)
	return true
}

// begin creates the coroutine. It needs no stop function, because end lets it run to its return.
func (c *compressed) begin(format *compression) {
	c.resume, _ = iter.Pull(func(wait func(struct{}) bool) {
		c.wait = wait
		c.value.openStreams++
		c.searchStream(format)
		c.value.openStreams--
	})
}

// index returns the first offset in [from, to) at which data has a magic number of the format, or else to.
func (f *compression) index(data []byte, from, to int) int {
	for ; from < to; from++ {
		skipped := bytes.IndexByte(data[from:to], f.magics[0][0])
		if skipped < 0 {
			break
		}
		from += skipped
		follows := func(magic string) bool {
			return from+len(magic) <= len(data) && data[from+1] == magic[1] && string(data[from:][:len(magic)]) == magic
		}
		if slices.ContainsFunc(f.magics, follows) && !imageMarks.Match(data[max(0, from-behindBytes):from]) {
			return from
		}
	}
	return to
}

// searchStream searches the content of a stream, and decides where the search of the input goes on.
func (c *compressed) searchStream(format *compression) {
	start := c.at
	c.hasMatch = false
	size, err := c.decompress(format)
	if size > 0 && errors.Is(err, zstd.ErrMagicMismatch) { // other data follows the last frame
		c.at -= maxMagicBytes
		err = nil
	}
	c.noteMatches(c.content.end)
	if c.hasMatch {
		c.passed = max(c.passed, c.at)
		c.next = max(c.next, c.at)
	} else {
		c.value.expanded += int64(c.at - start) // reading bytes again must not take quadratic time
	}
	switch {
	case errors.Is(err, rowfile.ErrExpansion):
		c.value.err = err
	case err != nil && size >= MinHeaderBytes && start <= maxPrefixBytes &&
		(start < c.offset || IsContainer(c.held[start-c.offset:])):
		c.value.err = cmp.Or(c.value.err, fmt.Errorf("%w: %w", rowfile.ErrInputCorrupt, err))
	}
}

// decompress writes the content of a stream to its layer, and returns its size.
func (c *compressed) decompress(format *compression) (size int, err error) {
	d, ok := format.idle.Get().(*decompressor)
	if !ok {
		d = new(decompressor)
	}
	defer format.idle.Put(d)
	d.reader, err = format.open(d.reader, c)
	for err == nil {
		if c.value.expanded > rowfile.ExpansionAllowance+rowfile.MaxExpansion*c.value.read {
			return size, rowfile.ErrExpansion
		}
		var n int
		n, err = d.reader.Read(d.buffer[:])
		c.value.expanded += int64(n)
		size += n
		c.noteMatches(func() { c.content.write(d.buffer[:n]) })
	}
	if err == io.EOF && size > 0 {
		return size, nil
	}
	return size, err
}

// noteMatches runs a step of the content's search. Other layers find matches between the steps.
func (c *compressed) noteMatches(step func()) {
	before := c.value.matches
	step()
	c.hasMatch = c.hasMatch || c.value.matches > before
}

// unread returns the input that the decompressor has not read, and waits for some. It is empty at the end.
func (c *compressed) unread() []byte {
	for c.at-c.offset == len(c.held) && !c.isLast {
		c.wait(struct{}{})
	}
	return c.held[c.at-c.offset:]
}

// Read gives the decompressor its input.
func (c *compressed) Read(p []byte) (int, error) {
	data := c.unread()
	if len(data) == 0 {
		return 0, io.EOF
	}
	n := copy(p, data)
	c.at += n
	return n, nil
}

// ReadByte keeps a decompressor from reading beyond its stream.
func (c *compressed) ReadByte() (byte, error) {
	data := c.unread()
	if len(data) == 0 {
		return 0, io.EOF
	}
	c.at++
	return data[0], nil
}
