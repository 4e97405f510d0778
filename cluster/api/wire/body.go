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
	// MaxBodyBytes bounds the body of a request that is a form.
	MaxBodyBytes = 64 << 10
	// FormType is the type of such a body.
	FormType = "application/x-www-form-urlencoded"
	// firstBody is the room that a body gets before any of it has come; most requests fit.
	firstBody = 4 << 10
)

// readBody reads a body, which is a form or, signed with V3, rows of a batch action. An empty body may have any type.
func (x *Request) readBody(room Room) *Error {
	r := x.HTTP
	limit := MaxBodyBytes
	if len(r.Header["Content-Encoding"]) > 0 {
		return Unreadable("Content-Encoding is not served")
	}
	x.Rows = !x.Whole && x.V3 && Header(r, "Content-Type") == batch.ContentType
	if x.Rows {
		limit = batch.MaxBytes
	}
	if err := room(x.Size()); err != nil {
		return err
	}
	fits := func() bool { return r.ContentLength <= int64(limit) && len(x.Body) <= limit }
	for !x.Whole && fits() {
		if err := x.growBody(limit, room); err != nil {
			return err
		}
		n, err := r.Body.Read(x.Body[len(x.Body):cap(x.Body)])
		x.Body = x.Body[:len(x.Body)+n]
		x.Whole = errors.Is(err, io.EOF)
		if err != nil && !x.Whole {
			return cmp.Or(room(x.Size()), Unreadable("the body did not arrive whole")) // it may have lost its room
		}
	}
	switch types := r.Header["Content-Type"]; {
	case !fits():
		return errTooLarge("the body is over " + strconv.Itoa(limit>>10) + " KiB")
	case len(x.Body) > 0 && !x.Rows && (len(types) != 1 || !isForm(types[0])):
		return Unreadable("the body must be of type " + FormType)
	}
	return nil
}

// growBody makes room for more of a body. What a caller only declares takes no memory: the buffer doubles as bytes arrive, up to
// the body and one byte more, for its end to be read. A buffer that is outgrown is wiped.
func (x *Request) growBody(limit int, room Room) *Error {
	have := cap(x.Body)
	if len(x.Body) < have {
		return nil
	}
	if declared := x.HTTP.ContentLength; declared >= 0 {
		limit = int(declared)
	}
	size := max(firstBody, min(2*have, limit+1), have+1)
	if err := room(x.Size() + size - have); err != nil {
		return err
	}
	larger := append(make([]byte, 0, size), x.Body...)
	clear(x.Body)
	x.Body = larger
	return nil
}

// isForm reports whether a Content-Type is that of a form, in any case and with any parameters.
func isForm(contentType string) bool {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.EqualFold(strings.Trim(media, " \t"), FormType)
}
