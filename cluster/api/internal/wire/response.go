package wire

import (
	"encoding/base64"
	"strconv"
	"time"

	"meridian/cluster/protocol"
	"meridian/cluster/protocol/rows"
	"meridian/crypto"
)

// TimeLayout is the format of every time in requests and responses. Times are always in UTC.
const TimeLayout = "2006-01-02T15:04:05Z"

// Response builds a response body as JSON, XML or batch rows, in a buffer that is wiped after use. Fields appear in the
// order in which they are written. Call Begin first and Finish last, or call Fail at any time.
type Response struct {
	buf          []byte
	prefixLen    int // length of the document's opening, before the first field
	highWater    int // the greatest length that buf had before a Reset, for Wipe
	xml          bool
	rows         bool     // the body is the binary rows of a batch action
	root         string   // the name of the XML root element
	openElements []string // names of the unclosed objects and lists, innermost last
}

// Reset drops the fields written so far, and leaves it to Wipe to zero them. A handler that may run twice calls it
// first.
func (r *Response) Reset() {
	r.highWater = max(r.highWater, len(r.buf))
	r.buf = r.buf[:r.prefixLen]
	r.openElements = r.openElements[:0]
}

// Begin starts the response to x, in the format that x asks for. An empty xmlRoot selects batch rows instead.
func (r *Response) Begin(x *Request, xmlRoot string) {
	r.preallocate()
	r.rows = xmlRoot == ""
	if !r.rows {
		r.openDocument(x.Format, xmlRoot)
	}
}

// preallocate wipes the buffer and makes it large enough for any plaintext, because a buffer that append outgrows is
// never wiped.
func (r *Response) preallocate() {
	r.Wipe()
	if cap(r.buf) < MaxPooledBuffer {
		r.buf = make([]byte, 0, MaxPooledBuffer)
	}
}

// BeginDocument wipes the buffer and writes the opening of an XML or JSON document. Only XML has a root element.
func (r *Response) BeginDocument(format Format, root string) {
	r.Wipe()
	r.openDocument(format, root)
}

// openDocument is BeginDocument for a buffer that has just been wiped.
func (r *Response) openDocument(format Format, root string) {
	r.xml = format == XML
	r.root = root
	if r.xml {
		r.buf = append(r.buf, xmlProlog...)
		r.buf = appendXMLOpen(r.buf, root)
	}
	r.writeJSONToken("{")
	r.prefixLen = len(r.buf)
}

// Finish adds the request id and closes the document. It does nothing for batch rows.
func (r *Response) Finish(requestID string) {
	if !r.rows {
		r.Text("RequestId", requestID)
		r.EndDocument()
	}
}

// Fail replaces everything written so far with a complete error response.
func (r *Response) Fail(format Format, e *Error, requestID, host string) {
	const maxHost = 253 + len(".:65535")
	r.BeginDocument(format, "Error")
	r.Text("RequestId", requestID)
	r.Text("HostId", host[:min(len(host), maxHost)])
	r.Text("Code", e.Code)
	r.Text("Message", e.Message)
	r.Text("Recommend", e.Recommend)
	if !r.xml {
		r.Number("HttpStatus", int64(e.Status))
	}
	r.writeErrorDetails(e.Details)
	r.EndDocument()
}

// writeErrorDetails adds the object Details with the fields that are set, or nothing if none is.
func (r *Response) writeErrorDetails(d protocol.ErrorDetails) {
	if d == (protocol.ErrorDetails{}) {
		return
	}
	r.Object("Details")
	for _, field := range []struct{ name, value string }{
		{"Reason", string(d.Reason)},
		{"Parameter", d.Parameter},
		{"KeyId", d.KeyID},
		{"KeyOrigin", d.KeyOrigin},
		{"Region", d.Region},
		{"OwnerRegion", d.OwnerRegion},
		{"HomeRegion", d.HomeRegion},
		{"ServerTime", d.ServerTime},
	} {
		if field.value != "" {
			r.Text(field.name, field.value)
		}
	}
	r.End()
}

// EndDocument closes the document.
func (r *Response) EndDocument() {
	r.writeJSONToken("}")
	r.endField(r.root)
}

// Bytes returns the body written so far. The slice is valid until the next write or Wipe.
func (r *Response) Bytes() []byte { return r.buf }

// SetRows replaces the body with b, which is the result of appending batch rows to Bytes.
func (r *Response) SetRows(b []byte) { r.buf = b }

// Values of the Content-Type header. All responses share them, so they must not be modified.
var (
	typeJSON = []string{"application/json;charset=utf-8"}
	typeXML  = []string{"text/xml;charset=utf-8"}
	typeRows = []string{rows.ContentType}
)

// ContentType returns the value of the Content-Type header, in the form that http.Header stores.
func (r *Response) ContentType() []string {
	switch {
	case r.xml:
		return typeXML
	case r.rows:
		return typeRows
	}
	return typeJSON
}

// Wipe zeroes the buffer, including what Reset dropped, and prepares r for reuse. It cannot zero an earlier buffer that
// the response outgrew.
func (r *Response) Wipe() {
	r.buf = r.buf[:max(r.highWater, len(r.buf))]
	Wipe(&r.buf)
	*r = Response{buf: r.buf, openElements: r.openElements[:0]}
}

// Text adds a string field. Invalid UTF-8, and in XML any character that XML cannot represent, becomes U+FFFD.
func (r *Response) Text(name, value string) {
	r.beginField(name)
	r.writeString(value)
	r.endField(name)
}

// Base64 adds a field that holds b in padded standard Base64.
func (r *Response) Base64(name string, b []byte) {
	r.beginField(name)
	r.writeJSONToken(`"`)
	r.buf = base64.StdEncoding.AppendEncode(r.buf, b)
	r.writeJSONToken(`"`)
	r.endField(name)
}

// UUID adds a field that holds a UUID as text.
func (r *Response) UUID(name string, id [16]byte) {
	r.beginField(name)
	r.writeJSONToken(`"`)
	r.buf = crypto.KeyID(id).AppendTo(r.buf)
	r.writeJSONToken(`"`)
	r.endField(name)
}

// Number adds an integer field.
func (r *Response) Number(name string, n int64) {
	r.beginField(name)
	r.buf = strconv.AppendInt(r.buf, n, 10)
	r.endField(name)
}

// Bool adds a boolean field.
func (r *Response) Bool(name string, v bool) {
	r.beginField(name)
	r.buf = strconv.AppendBool(r.buf, v)
	r.endField(name)
}

// Time adds a field in TimeLayout. The zero time becomes an empty string.
func (r *Response) Time(name string, t time.Time) {
	if t.IsZero() {
		r.Text(name, "")
		return
	}
	var text [len(TimeLayout)]byte
	r.Text(name, string(t.UTC().AppendFormat(text[:0], TimeLayout)))
}

// Object opens a nested object. End closes it.
func (r *Response) Object(name string) {
	r.beginField(name)
	r.writeJSONToken("{")
	r.openElements = append(r.openElements, name)
}

// End closes the innermost object.
func (r *Response) End() {
	r.writeJSONToken("}")
	r.endField(r.pop())
}

// List opens a list. In JSON it has the form {"outer":{"inner":[...]}}, and in XML the inner element is repeated for
// each item. Write object items with Item and EndItem, and string items with ItemText. EndList closes the list.
func (r *Response) List(outer, inner string) {
	r.Object(outer)
	r.Array(inner)
}

// Array opens a list without an enclosing object: {"name":[...]} in JSON. EndArray closes it.
func (r *Response) Array(name string) {
	if !r.xml {
		r.beginField(name)
		r.writeJSONToken("[")
	}
	r.openElements = append(r.openElements, name)
}

// EndArray closes the list that Array opened.
func (r *Response) EndArray() {
	r.pop()
	r.writeJSONToken("]")
}

// Item opens an object as the next item of the current list. EndItem closes it.
func (r *Response) Item() {
	r.beginItem()
	r.writeJSONToken("{")
}

// EndItem closes the current item.
func (r *Response) EndItem() {
	r.writeJSONToken("}")
	r.endField(r.openElements[len(r.openElements)-1])
}

// ItemText adds a string as the next item of the current list.
func (r *Response) ItemText(value string) {
	r.beginItem()
	r.writeString(value)
	r.endField(r.openElements[len(r.openElements)-1])
}

// EndList closes the current list.
func (r *Response) EndList() {
	r.EndArray()
	r.End()
}

// pop removes the innermost open element and returns its name.
func (r *Response) pop() string {
	name := r.openElements[len(r.openElements)-1]
	r.openElements = r.openElements[:len(r.openElements)-1]
	return name
}

// beginField writes a field's name. Names come from the server's code and need no escaping.
func (r *Response) beginField(name string) {
	if r.xml {
		r.buf = appendXMLOpen(r.buf, name)
		return
	}
	r.writeComma()
	r.buf = append(r.buf, '"')
	r.buf = append(r.buf, name...)
	r.buf = append(r.buf, '"', ':')
}

// endField writes the closing tag of a field or item in XML. JSON needs none.
func (r *Response) endField(name string) {
	if r.xml {
		r.buf = appendXMLClose(r.buf, name)
	}
}

// beginItem writes the opening tag of a list item in XML, or the separating comma in JSON.
func (r *Response) beginItem() {
	if r.xml {
		r.buf = appendXMLOpen(r.buf, r.openElements[len(r.openElements)-1])
	} else {
		r.writeComma()
	}
}

// writeComma writes a comma, unless the next JSON value is the first in its object or list.
func (r *Response) writeComma() {
	if last := r.buf[len(r.buf)-1]; last != '{' && last != '[' {
		r.buf = append(r.buf, ',')
	}
}

// writeString appends value as escaped XML text or as a JSON string, depending on the response's format.
func (r *Response) writeString(value string) {
	if r.xml {
		r.buf = appendXMLText(r.buf, value)
	} else {
		r.buf = appendJSONString(r.buf, value)
	}
}

// writeJSONToken writes JSON punctuation. It does nothing in XML.
func (r *Response) writeJSONToken(token string) {
	if !r.xml {
		r.buf = append(r.buf, token...)
	}
}
