package wire

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"unsafe"

	"meridian/cluster/api/protocol"
)

// Request is what a request is, decided once by Parse. After Wipe it takes the next one.
type Request struct {
	HTTP   *http.Request
	V3     bool // it is signed by V3, else by V1
	Format Format
	Claim  Claim
	Params Params
	Body   []byte
	Rows   bool // the body holds rows of a batch action, else a form
	Whole  bool // the body was read to its end

	decoded []byte // names and values of Params
}

// Format is the form that an answer is asked to have.
type Format uint8

const (
	JSON Format = iota
	XML
	// UnknownFormat is refused, in JSON, once the caller is known.
	UnknownFormat
)

// Claim is what a request says about its caller and itself, before any of it is believed.
type Claim struct {
	AccessKeyID, Signature, Nonce, Timestamp, Action, Version string

	SHA1     bool   // V1: the HMAC is of SHA-1, not of SHA-256
	Signed   string // V3: SignedHeaders as sent, lower-case names joined by ;
	BodyHash string // V3: x-acs-content-sha256
}

// Room is asked before a request's buffers grow to so many bytes.
type Room func(bytes int) *Error

// Parse reads a request, up to a claim that is whole. Format is set also where it fails, as far as it can be told.
func (x *Request) Parse(r *http.Request, room Room) *Error {
	x.HTTP, x.V3, x.Whole = r, strings.HasPrefix(Header(r, "Authorization"), v3Prefix), r.ContentLength == 0
	if r.Method != http.MethodGet && r.Method != http.MethodPost {
		return NewError(protocol.CodeUnsupportedHTTPMethod, Shorten(r.Method))
	}
	if r.URL.Path != "/" && r.URL.Path != "" {
		e := NewError(protocol.CodeInvalidActionNotFound)
		e.Message = "The API is served on path / only."
		return e
	}
	err := x.readParams(room)
	x.Format = x.readFormat()
	switch {
	case err != nil:
		return err
	case x.V3:
		return x.readV3(r)
	}
	return x.readV1()
}

// readParams decodes query and form into sorted parameters. Where the body is refused, the query may still say in which format.
func (x *Request) readParams(room Room) *Error {
	unread := x.readBody(room)
	query := x.HTTP.URL.RawQuery
	form := x.Body
	if x.Rows || unread != nil {
		form = nil
	}
	x.decoded = slices.Grow(x.decoded, len(query)+len(form))
	if err := cmp.Or(unread, x.decode(BytesOf(query), false)); err != nil {
		return err
	}
	if err := x.decode(form, true); err != nil {
		return err
	}
	return x.sortParams()
}

// readFormat looks through parameters that may not be sorted. V3 is always JSON.
func (x *Request) readFormat() Format {
	at := slices.IndexFunc(x.Params, func(p Param) bool { return p.Name == "Format" })
	switch {
	case x.V3 || at < 0 || x.Params[at].Value == "" || strings.EqualFold(x.Params[at].Value, "JSON"):
		return JSON
	case strings.EqualFold(x.Params[at].Value, "XML"):
		return XML
	}
	return UnknownFormat
}

// Size is the memory of the request's buffers.
func (x *Request) Size() int {
	return cap(x.Body) + cap(x.decoded) + cap(x.Params)*int(unsafe.Sizeof(Param{}))
}

// Wipe clears all that the request brought, and with that the strings of Params and Claim.
func (x *Request) Wipe() {
	Wipe(&x.decoded)
	Wipe(&x.Body)
	clear(x.Params)
	*x = Request{Params: x.Params[:0], Body: x.Body, decoded: x.decoded}
}
