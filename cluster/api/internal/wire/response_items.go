package wire

// BeginItem prepares r for the fields of one item of the response parent, which [Response.AppendItem] adds to parent.
func (r *Response) BeginItem(parent *Response) {
	r.preallocate()
	format := JSON
	if parent.xml {
		format = XML
	}
	r.openDocument(format, parent.root)
}

// FailItem replaces the fields of an item with an error.
func (r *Response) FailItem(e *Error) {
	r.Reset()
	r.Text("Code", e.Code)
	r.Text("Message", e.Message)
	if e.Recommend != "" {
		r.Text("Recommend", e.Recommend)
	}
	r.writeErrorDetails(e.Details)
}

// AppendItem adds the fields of item as the next item of the current list.
func (r *Response) AppendItem(item *Response) {
	const punctuationAndEnd = 256 // enough for the item's tags, and for closing the list and the document
	fields := item.buf[item.prefixLen:]
	r.reserve(len(fields) + punctuationAndEnd)
	r.Item()
	r.buf = append(r.buf, fields...)
	r.EndItem()
}

// Grow makes room for n more bytes.
func (r *Response) Grow(n int) { r.reserve(n) }

// reserve makes sure that n more bytes fit into the buffer. Unlike append, it wipes a buffer that it replaces.
func (r *Response) reserve(n int) {
	if cap(r.buf)-len(r.buf) >= n {
		return
	}
	larger := append(newBuffer(max(2*cap(r.buf), len(r.buf)+n)), r.buf...)
	r.buf = r.buf[:max(r.highWater, len(r.buf))]
	Wipe(&r.buf)
	r.buf = larger
	r.highWater = 0
}
