package blobtext

import (
	"bytes"
	"sync/atomic"
)

// Column learns which Base64 variant the values of one column, or the files of one directory, use. A single value can
// be ambiguous: it may contain none of the characters that differ between the alphabets, or need no padding. Its
// replacement is then written like the other values. The zero value is ready to use, and a Column is safe for
// concurrent use.
type Column struct {
	sawStandard, sawURL, sawPadded, sawUnpadded atomic.Bool
	// Only this shows that URL-safe values are padded. A value in the other alphabet comes from another writer.
	sawPaddedURL                 atomic.Bool
	assumePadded, assumeUnpadded atomic.Bool
}

// AssumePadding decides whether replacements are padded as long as no value has shown it.
func (c *Column) AssumePadding(padded bool) {
	c.assumePadded.Store(padded)
	c.assumeUnpadded.Store(!padded)
}

// LearnFrom adds the variants that another reader of the same values has seen.
func (c *Column) LearnFrom(other *Column) {
	c.sawStandard.CompareAndSwap(false, other.sawStandard.Load())
	c.sawURL.CompareAndSwap(false, other.sawURL.Load())
	c.sawPadded.CompareAndSwap(false, other.sawPadded.Load())
	c.sawPaddedURL.CompareAndSwap(false, other.sawPaddedURL.Load())
	c.sawUnpadded.CompareAndSwap(false, other.sawUnpadded.Load())
}

// LacksAlphabet reports whether f is Base64, and no value has shown which alphabet the column uses.
func (c *Column) LacksAlphabet(f *Form) bool {
	return (f == nil || f.encoding <= rawURLBase64) && !c.sawStandard.Load() && !c.sawURL.Load()
}

// LacksPadding reports whether [Column.Form] has to guess the padding for a replacement of blobBytes bytes. Standard
// Base64 is padded by convention, but applications use URL-safe Base64 in both ways and often reject the other.
func (c *Column) LacksPadding(f *Form, blobBytes int) bool {
	if blobBytes%3 == 0 || c.sawPaddedURL.Load() || c.sawUnpadded.Load() || c.assumePadded.Load() {
		return false
	}
	f = c.Form(f)
	return f != nil && f.encoding == urlBase64
}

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
	if f.encoding == urlBase64 && bytes.IndexByte(text, '=') >= 0 {
		c.sawPaddedURL.Store(true)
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
	sawPadded := c.sawPadded.Load()
	if forURL {
		sawPadded = c.sawPaddedURL.Load()
	}
	isColumnUnpadded := (c.sawUnpadded.Load() || c.assumeUnpadded.Load()) && !sawPadded
	unpadded := current == rawStdBase64 || current == rawURLBase64 || isColumnUnpadded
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
