package wire

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"strconv"
	"strings"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
)

const (
	// MaxBodyBytes limits the size of a form body, except that of a batch action (protocol.MaxBatchBytes).
	MaxBodyBytes = 64 << 10
	// FormType is the media type of a form body.
	FormType = "application/x-www-form-urlencoded"
	// initialBodyBytes is the size of the first body buffer, which is enough for most requests.
	initialBodyBytes = 4 << 10
)

// readFormOrRows reads the request body into x.Body and sets x.Rows. The body must be a form or, in a V3 request, the
// rows of a migration. An empty body may have any content type.
func (x *Request) readFormOrRows(reserve ReserveFunc) *Error {
	x.Rows = !x.BodyComplete && x.V3 && Header(x.HTTP, "Content-Type") == rows.ContentType
	if err := x.ReadBody(x.bodyLimit(), reserve); err != nil {
		return err
	}
	if len(x.Body) > 0 && !x.Rows && !HasContentType(x.HTTP, FormType) {
		return Malformed("the body must be of type " + FormType)
	}
	return nil
}

// ReadBody reads a body of at most limit bytes into x.Body.
func (x *Request) ReadBody(limit int, reserve ReserveFunc) *Error {
	r := x.HTTP
	if len(r.Header["Content-Encoding"]) > 0 {
		return Malformed("Content-Encoding is not supported")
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
	if !fits() {
		return errBodyOver(limit)
	}
	return nil
}

// bodyLimit returns the maximum size of the body, as far as the headers and the query show it. A V1 request may name
// its action only in the body. It then gets the limit of a batch, until checkFormSize can see the action.
func (x *Request) bodyLimit() int {
	declared := x.HTTP.ContentLength
	switch {
	case x.Rows:
		return rows.MaxBytes
	case 0 <= declared && declared <= MaxBodyBytes:
		return MaxBodyBytes
	case x.V3:
		return formLimit(Header(x.HTTP, "X-Acs-Action"))
	}
	for pair := range strings.SplitSeq(x.HTTP.URL.RawQuery, "&") {
		action, found := strings.CutPrefix(pair, "Action=")
		if found {
			return formLimit(action)
		}
	}
	return protocol.MaxBatchBytes
}

// formLimit returns the maximum size of an action's form body.
func formLimit(action string) int {
	if protocol.IsBatch(action) {
		return protocol.MaxBatchBytes
	}
	return MaxBodyBytes
}

// checkFormSize rejects the body of a V1 request that is too large for the action in its parameters.
func (x *Request) checkFormSize() *Error {
	if !x.V3 && len(x.Body) > MaxBodyBytes && !protocol.IsBatch(x.Params.Value("Action")) {
		return errBodyOver(MaxBodyBytes)
	}
	return nil
}

// errBodyOver returns the error for a body that exceeds limit.
func errBodyOver(limit int) *Error {
	reason := "the body is over " + strconv.Itoa(limit>>10) + " KiB"
	if limit == protocol.MaxBatchBytes {
		reason += ", the limit of a batch action; other actions allow " + strconv.Itoa(MaxBodyBytes>>10) + " KiB"
	}
	e := Malformed(reason)
	e.Status = http.StatusRequestEntityTooLarge
	return e
}

// growBody enlarges the body buffer if it is full, and wipes the old one. The buffer doubles as bytes arrive, so a
// large Content-Length alone allocates nothing. It grows to at least the body's length plus one byte, which lets the
// last read see EOF.
func (x *Request) growBody(limit int, reserve ReserveFunc) *Error {
	capacity := cap(x.Body)
	if len(x.Body) < capacity {
		return nil
	}
	if declared := x.HTTP.ContentLength; declared >= 0 {
		limit = int(declared)
	}
	size := bufferCapacity(max(initialBodyBytes, min(2*capacity, limit+1), capacity+1))
	if err := reserve(x.Size() + size - capacity); err != nil {
		return err
	}
	larger := append(newBuffer(size), x.Body...)
	Wipe(&x.Body)
	x.Body = larger
	return nil
}

// HasContentType reports whether r has exactly this Content-Type, ignoring case and media type parameters.
func HasContentType(r *http.Request, mediaType string) bool {
	types := r.Header["Content-Type"]
	if len(types) != 1 {
		return false
	}
	media, _, _ := strings.Cut(types[0], ";")
	return strings.EqualFold(strings.Trim(media, " \t"), mediaType)
}
