package wire

import (
	"cmp"
	"errors"
	"io"
	"strconv"
	"strings"

	"meridian/cluster/api/batch"
)

const (
	// MaxBodyBytes limits the size of a form body.
	MaxBodyBytes = 64 << 10
	// FormType is the media type of a form body.
	FormType = "application/x-www-form-urlencoded"
	// initialBodyBytes is the size of the first body buffer, which is enough for most requests.
	initialBodyBytes = 4 << 10
)

// readBody reads the request body into x.Body and sets x.Rows. The body must be a form of at most MaxBodyBytes or, in a
// V3 request, the rows of a batch action. An empty body may have any content type.
func (x *Request) readBody(reserve ReserveFunc) *Error {
	r := x.HTTP
	limit := MaxBodyBytes
	if len(r.Header["Content-Encoding"]) > 0 {
		return Malformed("Content-Encoding is not supported")
	}
	x.Rows = !x.BodyComplete && x.V3 && Header(r, "Content-Type") == batch.ContentType
	if x.Rows {
		limit = batch.MaxBytes
	}
	if err := reserve(x.Size()); err != nil {
		return err
	}
	fits := func() bool { return r.ContentLength <= int64(limit) && len(x.Body) <= limit }
	for !x.BodyComplete && fits() {
		if err := x.growBody(limit, reserve); err != nil {
			return err
		}
		n, err := r.Body.Read(x.Body[len(x.Body):cap(x.Body)])
		x.Body = x.Body[:len(x.Body)+n]
		x.BodyComplete = errors.Is(err, io.EOF)
		if err != nil && !x.BodyComplete {
			// The read may have failed because the request was evicted to free memory. That error takes precedence.
			return cmp.Or(reserve(x.Size()), Malformed("the body is incomplete"))
		}
	}
	switch types := r.Header["Content-Type"]; {
	case !fits():
		return errTooLarge("the body is over " + strconv.Itoa(limit>>10) + " KiB")
	case len(x.Body) > 0 && !x.Rows && (len(types) != 1 || !isForm(types[0])):
		return Malformed("the body must be of type " + FormType)
	}
	return nil
}

// growBody enlarges the body buffer if it is full, and wipes the old one. The buffer doubles as bytes arrive, so a
// large Content-Length alone allocates nothing. It grows to the body's length plus one byte, which lets the last read
// see EOF.
func (x *Request) growBody(limit int, reserve ReserveFunc) *Error {
	capacity := cap(x.Body)
	if len(x.Body) < capacity {
		return nil
	}
	if declared := x.HTTP.ContentLength; declared >= 0 {
		limit = int(declared)
	}
	size := max(initialBodyBytes, min(2*capacity, limit+1), capacity+1)
	if err := reserve(x.Size() + size - capacity); err != nil {
		return err
	}
	larger := append(make([]byte, 0, size), x.Body...)
	clear(x.Body)
	x.Body = larger
	return nil
}

// isForm reports whether a Content-Type is FormType, ignoring case and media type parameters.
func isForm(contentType string) bool {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.EqualFold(strings.Trim(media, " \t"), FormType)
}
