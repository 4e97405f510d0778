package backup

import (
	"bytes"
	"io"
	"strings"
	"unicode"
)

// AbortError means that a node gave up a backup that it was writing.
type AbortError struct {
	Reason string // the cause and the remedy, on one line
}

const abortPrefix = "the node aborted the backup: "

func (e *AbortError) Error() string { return abortPrefix + e.Reason }

// noticeStart begins the line that ends an aborted download.
const noticeStart = "\n" + magicStem + ": " + abortPrefix

// maxNoticeBytes is more than the length of any notice.
const maxNoticeBytes = 1024

// Notice returns the line that a node appends to an aborted download before it breaks the connection. The status of the
// response has long been sent by then, and proxies drop HTTP trailers. A [Reader] reports the line as an AbortError.
func (e *AbortError) Notice() []byte { return []byte(noticeStart + e.Reason + "\n") }

// tailReader remembers the last bytes that were read through it.
type tailReader struct {
	from io.Reader
	tail []byte
	err  error // the first error of from
}

func (t *tailReader) Read(b []byte) (n int, err error) {
	if t.err == nil {
		n, t.err = t.from.Read(b)
		t.tail = append(t.tail, b[max(0, n-maxNoticeBytes):n]...)
		t.tail = t.tail[max(0, len(t.tail)-maxNoticeBytes):]
	}
	return n, t.err
}

// explain returns an *AbortError if the source ends with a notice, and otherwise err. Decoding can fail anywhere in a
// notice, so explain first reads as far as a notice can reach.
func (t *tailReader) explain(err error) error {
	_, _ = io.CopyN(io.Discard, t, maxNoticeBytes) // t.err has the result
	_, line, found := bytes.Cut(t.tail, []byte(noticeStart))
	reason, complete := strings.CutSuffix(string(line), "\n")
	if t.err == nil || !found || !complete || strings.ContainsFunc(reason, unicode.IsControl) {
		return err
	}
	return &AbortError{Reason: reason}
}
