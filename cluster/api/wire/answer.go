package wire

import (
	"encoding/base64"
	"strconv"
	"time"

	"meridian/cluster/api/batch"
	"meridian/cluster/api/protocol"
)

// TimeLayout is the form of every time in requests and answers, always UTC.
const TimeLayout = "2006-01-02T15:04:05Z"

// Answer collects the members of an answer as JSON or XML in a buffer that is wiped after use.
// Members appear in the order of the calls.
type Answer struct {
	buf  []byte
	base int // length of what stands before the first member
	high int // bytes of buf that were ever used by this request
	xml  bool
	rows bool // of a batch action: bytes, no document
	root string
	open []string // elements to close in XML, innermost last; in JSON only their number counts
}

// Reset drops everything written so far: a handler that may run twice calls it first.
func (a *Answer) Reset() {
	a.high = max(a.high, len(a.buf))
	a.buf = a.buf[:a.base]
	a.open = a.open[:0]
}

// Begin starts the answer to a request that has come as far as its action. One without a root element is rows.
func (a *Answer) Begin(x *Request, xmlRoot string) {
	if cap(a.buf) < KeptBuffer { // enough for all plaintext: a buffer that is outgrown is left behind as it is
		a.buf = make([]byte, 0, KeptBuffer)
	}
	a.rows = xmlRoot == ""
	if !a.rows {
		a.begin(x.Format == XML, xmlRoot)
	}
}

// begin starts the document: XML with a root element, or JSON.
func (a *Answer) begin(xml bool, root string) {
	a.Wipe()
	a.xml = xml
	a.root = root
	if xml {
		a.buf = append(a.buf, xmlProlog...)
		a.buf = appendXMLOpen(a.buf, root)
	}
	a.json("{")
	a.base = len(a.buf)
}

// Finish adds the request id and ends the document. Rows have neither.
func (a *Answer) Finish(requestID string) {
	if !a.rows {
		a.Text("RequestId", requestID)
		a.end()
	}
}

// Fail replaces the answer by an error.
func (a *Answer) Fail(format Format, e *Error, requestID, host string) {
	const maxHost = 253 + len(".:65535")
	a.begin(format == XML, "Error")
	a.Text("RequestId", requestID)
	a.Text("HostId", host[:min(len(host), maxHost)])
	a.Text("Code", e.Code)
	a.Text("Message", e.Message)
	a.Text("Recommend", e.Recommend)
	if !a.xml {
		a.Number("HttpStatus", int64(e.Status))
	}
	a.errorDetails(e.Details)
	a.end()
}

// errorDetails adds the object Details with the fields that are set, or nothing if none is.
func (a *Answer) errorDetails(d protocol.ErrorDetails) {
	if d == (protocol.ErrorDetails{}) {
		return
	}
	a.Object("Details")
	for _, field := range []struct{ name, value string }{
		{"Reason", string(d.Reason)},
		{"Parameter", d.Parameter},
		{"KeyId", d.KeyID},
		{"KeyOrigin", d.KeyOrigin},
		{"Region", d.Region},
		{"OwnerRegion", d.OwnerRegion},
		{"ServerTime", d.ServerTime},
	} {
		if field.value != "" {
			a.Text(field.name, field.value)
		}
	}
	a.End()
}

func (a *Answer) end() {
	a.json("}")
	a.endMember(a.root)
}

// Bytes is what was written so far.
func (a *Answer) Bytes() []byte { return a.buf }

// SetRows takes back Bytes, with rows appended.
func (a *Answer) SetRows(b []byte) { a.buf = b }

// Values of Content-Type, which are shared between answers and never modified.
var (
	typeJSON = []string{"application/json;charset=utf-8"}
	typeXML  = []string{"text/xml;charset=utf-8"}
	typeRows = []string{batch.ContentType}
)

// ContentType returns the values of that header.
func (a *Answer) ContentType() []string {
	switch {
	case a.xml:
		return typeXML
	case a.rows:
		return typeRows
	}
	return typeJSON
}

// Wipe clears everything the buffer held.
func (a *Answer) Wipe() {
	a.buf = a.buf[:max(a.high, len(a.buf))]
	Wipe(&a.buf)
	*a = Answer{buf: a.buf, open: a.open[:0]}
}

// Text adds a member with text. Bytes that are not UTF-8 and characters that XML cannot hold become U+FFFD.
func (a *Answer) Text(name, value string) {
	a.member(name)
	a.text(value)
	a.endMember(name)
}

// Base64 adds a member with bytes in padded standard Base64.
func (a *Answer) Base64(name string, b []byte) {
	a.member(name)
	a.json(`"`)
	a.buf = base64.StdEncoding.AppendEncode(a.buf, b)
	a.json(`"`)
	a.endMember(name)
}

// Number adds a member with a count.
func (a *Answer) Number(name string, n int64) {
	a.member(name)
	a.buf = strconv.AppendInt(a.buf, n, 10)
	a.endMember(name)
}

// Bool adds a member that is true or false.
func (a *Answer) Bool(name string, v bool) {
	a.member(name)
	a.buf = strconv.AppendBool(a.buf, v)
	a.endMember(name)
}

// Time adds a member with a time, to the second, in UTC. The zero time is empty text.
func (a *Answer) Time(name string, t time.Time) {
	if t.IsZero() {
		a.Text(name, "")
		return
	}
	var text [len(TimeLayout)]byte
	a.Text(name, string(t.UTC().AppendFormat(text[:0], TimeLayout)))
}

// Object opens a member that holds members; End closes it.
func (a *Answer) Object(name string) {
	a.member(name)
	a.json("{")
	a.open = append(a.open, name)
}

// End closes what Object opened.
func (a *Answer) End() {
	a.json("}")
	a.endMember(a.pop())
}

// List opens a list, {"outer":{"inner":[...]}}; in XML the inner element is repeated for each item. Items are written
// by Item and EndItem (objects) or ItemText; EndList closes.
func (a *Answer) List(outer, inner string) {
	a.Object(outer)
	if !a.xml {
		a.member(inner)
		a.json("[")
	}
	a.open = append(a.open, inner)
}

// Item opens an item that holds members; EndItem closes it.
func (a *Answer) Item() {
	a.item()
	a.json("{")
}

// EndItem closes what Item opened.
func (a *Answer) EndItem() {
	a.json("}")
	a.endMember(a.open[len(a.open)-1])
}

// ItemText adds an item that is text.
func (a *Answer) ItemText(value string) {
	a.item()
	a.text(value)
	a.endMember(a.open[len(a.open)-1])
}

// EndList closes what List opened.
func (a *Answer) EndList() {
	a.pop()
	a.json("]")
	a.End()
}

// pop takes the innermost open element.
func (a *Answer) pop() string {
	name := a.open[len(a.open)-1]
	a.open = a.open[:len(a.open)-1]
	return name
}

// member starts a member. Names are ours and need no escaping.
func (a *Answer) member(name string) {
	if a.xml {
		a.buf = appendXMLOpen(a.buf, name)
		return
	}
	a.separate()
	a.buf = append(a.buf, '"')
	a.buf = append(a.buf, name...)
	a.buf = append(a.buf, '"', ':')
}

// endMember ends a member or item, which JSON does not mark.
func (a *Answer) endMember(name string) {
	if a.xml {
		a.buf = appendXMLClose(a.buf, name)
	}
}

// item starts an item, which has a name in XML only.
func (a *Answer) item() {
	if a.xml {
		a.buf = appendXMLOpen(a.buf, a.open[len(a.open)-1])
	} else {
		a.separate()
	}
}

// separate writes the comma between JSON members or items.
func (a *Answer) separate() {
	if last := a.buf[len(a.buf)-1]; last != '{' && last != '[' {
		a.buf = append(a.buf, ',')
	}
}

func (a *Answer) text(value string) {
	if a.xml {
		a.buf = appendXMLText(a.buf, value)
	} else {
		a.buf = appendJSONText(a.buf, value)
	}
}

// json writes punctuation that XML does without.
func (a *Answer) json(mark string) {
	if !a.xml {
		a.buf = append(a.buf, mark...)
	}
}
