package wire

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"unsafe"

	"meridian/cluster/protocol"
)

// Request is a parsed API request. Parse fills it in, and Wipe prepares it for reuse.
type Request struct {
	HTTP         *http.Request
	V3           bool // the signature scheme is V3 rather than V1
	V4           bool // the request is for the AWS API, and has AWS Signature Version 4
	Anonymous    bool // the request exchanges a workload's token, so any signature is irrelevant
	Format       Format
	Claim        Claim
	Params       Params
	Body         []byte
	Rows         bool // the body holds the rows of a batch action rather than a form
	BodyComplete bool // the body was read to its end

	decoded []byte // backing memory of the names and values in Params
}

// Format is the response format that a request asks for.
type Format uint8

const (
	JSON Format = iota
	XML
	// UnknownFormat is any other value. The request is rejected, in JSON, after it has been authenticated.
	UnknownFormat
)

// Claim holds a request's unverified statements about its caller, its action and its signature.
type Claim struct {
	AccessKeyID, Signature, Nonce, Timestamp, Action, Version string

	SessionToken  string // empty unless the access key is that of a session
	SHA1          bool   // V1: the HMAC uses SHA-1 rather than SHA-256
	SignedHeaders string // V3 and V4: lower-case header names joined by semicolons, as sent
	BodyHash      string // V3: x-acs-content-sha256
	Scope         string // V4: DATE/REGION/SERVICE/aws4_request
}

// V4Algorithm is the only supported algorithm of AWS Signature Version 4.
const V4Algorithm = "AWS4-HMAC-SHA256"

// ReserveFunc reserves memory before a request's buffers grow to the given total size. An error rejects the request.
type ReserveFunc func(bytes int) *Error

// Begin attaches x, which must be new or wiped, to r. Only another wire format calls it, in place of Parse.
func (x *Request) Begin(r *http.Request) {
	x.HTTP = r
	x.BodyComplete = r.ContentLength == 0
}

// Parse reads the parameters, the body and the claim of r. It does not verify the signature. It sets x.Format even on
// failure, where possible, so that the error can be sent in the requested format. x must be new or wiped, and reserve
// must not be nil.
func (x *Request) Parse(r *http.Request, reserve ReserveFunc) *Error {
	x.Begin(r)
	x.V3 = strings.HasPrefix(Header(r, "Authorization"), v3Prefix)
	if r.Method != http.MethodGet && r.Method != http.MethodPost {
		return NewError(protocol.CodeUnsupportedHTTPMethod, Truncate(r.Method))
	}
	if r.URL.Path != "/" && r.URL.Path != "" {
		e := NewError(protocol.CodeInvalidActionNotFound)
		e.Message = "The API is served on path / only."
		return e
	}
	err := x.readParams(reserve)
	x.Format = x.readFormat()
	switch {
	case err != nil:
		return err
	case x.readAnonymousClaim(r):
		return nil
	case x.V3:
		return x.readClaimV3(r)
	case x.hasOnlyAuthorizationHeader(r):
		return errSignatureMethod(authorizationScheme(r))
	}
	return x.readClaimV1()
}

// hasOnlyAuthorizationHeader reports whether the request authenticates with its Authorization header and not with a V1
// signature. A V1 request may have that header too, for a proxy.
func (x *Request) hasOnlyAuthorizationHeader(r *http.Request) bool {
	return Header(r, "Authorization") != "" && x.Params.Value("Signature") == "" && x.Params.Value("SignatureMethod") == ""
}

// authorizationScheme returns the first word of the Authorization header, such as ACS4-HMAC-SHA256. A header of one
// word may be a credential, so that word is not returned.
func authorizationScheme(r *http.Request) string {
	scheme, _, hasCredential := strings.Cut(Header(r, "Authorization"), " ")
	if !hasCredential {
		return "(unnamed)"
	}
	return scheme
}

// readAnonymousClaim reports whether the request exchanges a token, in either API, and then fills in its claim. Without a
// signature, SDKs name the action in parameters or in headers.
func (x *Request) readAnonymousClaim(r *http.Request) bool {
	action := Header(r, "X-Acs-Action")
	version := Header(r, "X-Acs-Version")
	if !x.V3 {
		action = cmp.Or(x.Params.Value("Action"), action)
		version = cmp.Or(x.Params.Value("Version"), version)
	}
	x.Anonymous = action == protocol.ActionAssumeRoleWithOIDC && version == protocol.STSVersion ||
		action == protocol.OperationAssumeRoleWithWebIdentity && version == protocol.AWSSTSVersion
	if x.Anonymous {
		x.Claim = Claim{Action: action, Version: version}
	}
	return x.Anonymous
}

// readParams decodes the query and the form into sorted parameters. It decodes the query even if the body is rejected,
// because the query may specify the format of the error.
func (x *Request) readParams(reserve ReserveFunc) *Error {
	bodyErr := x.readFormOrRows(reserve)
	query := x.HTTP.URL.RawQuery
	form := x.Body
	if x.Rows || bodyErr != nil {
		form = nil
	}
	if size := len(query) + len(form); cap(x.decoded) < size {
		x.decoded = newBuffer(size)
	}
	if err := cmp.Or(bodyErr, x.decodeParams(UnsafeBytes(query), false)); err != nil {
		return err
	}
	if err := x.decodeParams(form, true); err != nil {
		return err
	}
	return cmp.Or(x.sortParams(), x.checkFormSize())
}

// readFormat returns the requested response format, which is always JSON for V3. It searches linearly, because the
// parameters are not sorted if parsing failed.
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

// Size returns the number of bytes that the request's buffers occupy.
func (x *Request) Size() int {
	return cap(x.Body) + cap(x.decoded) + cap(x.Params)*int(unsafe.Sizeof(Param{}))
}

// Wipe zeroes the request's buffers and resets x. The strings of Params and Claim become invalid.
func (x *Request) Wipe() {
	Wipe(&x.decoded)
	Wipe(&x.Body)
	clear(x.Params)
	*x = Request{Params: x.Params[:0], Body: x.Body, decoded: x.decoded}
}
