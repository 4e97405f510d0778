package blobtext

import (
	"bytes"
	"sync/atomic"
)

// Column learns which Base64 variant the values of one column, or the files of one directory, use. A single value can
// be ambiguous: it may contain none of the characters that differ between the alphabets, or need no padding. Its
// replacement is then written like the other values. The zero value is ready to use, and a Column is safe for
// concurrent use.
type Column struct{ sawStandard, sawURL, sawPadded, sawUnpadded atomic.Bool }

// Learn records the alphabet and padding of a value. f is the form that [Parse] or [ParseFile] returned for text.
// Values that are not Base64 are ignored.
func (c *Column) Learn(text []byte, f *Form) {
	if f != nil && f.encoding > rawURLBase64 {
		return
	}
	if !c.sawStandard.Load() && bytes.ContainsAny(text, "+/") {
		c.sawStandard.Store(true)
	}
	if !c.sawPadded.Load() && bytes.IndexByte(text, '=') >= 0 {
		c.sawPadded.Store(true)
	}
	if f == nil {
		return
	}
	if f.encoding == urlBase64 || f.encoding == rawURLBase64 {
		c.sawURL.Store(true)
	}
	if f.encoding == rawStdBase64 || f.encoding == rawURLBase64 {
		c.sawUnpadded.Store(true)
	}
}

// Form returns the form in which to write the replacement for a ciphertext of form f. It resolves an ambiguous alphabet
// or padding from the values that the column has learned.
func (c *Column) Form(f *Form) *Form {
	current := stdBase64
	if f != nil {
		current = f.encoding
	}
	if current > rawURLBase64 {
		return f
	}
	forURL := current == urlBase64 || current == rawURLBase64 || (c.sawURL.Load() && !c.sawStandard.Load())
	unpadded := current == rawStdBase64 || current == rawURLBase64 || (c.sawUnpadded.Load() && !c.sawPadded.Load())
	want := stdBase64
	switch {
	case forURL && unpadded:
		want = rawURLBase64
	case forURL:
		want = urlBase64
	case unpadded:
		want = rawStdBase64
	}
	if want == current {
		return f
	}
	adjusted := Form{}
	if f != nil {
		adjusted = *f
	}
	adjusted.encoding = want
	return &adjusted
}
