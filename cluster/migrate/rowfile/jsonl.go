package rowfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"meridian/crypto"
	"meridian/crypto/blobtext"
	"meridian/store/textfile"
)

// maxLineBytes limits a row that is parsed. It is far more than a blob and a context need.
const maxLineBytes = 1 << 20

// jsonRow is a Row with the positions needed to rewrite its line.
type jsonRow struct {
	row           Row
	line          []byte
	ending        []byte
	parsed        bool    // the line is a non-empty JSON object
	blob, context span    // the values of these fields, if present
	from, status  [2]span // by the two pairs of outcomeNames
	useFallback   bool    // the application uses the first pair of names
	number        span
	quoted        bool // the context is JSON inside a string, as databases export it
	end           int  // index of the closing brace
}

// span is a range of bytes in a line. The zero value means absent.
type span struct{ from, to int }

// JSONLines reads rows that are JSON objects, one per line.
type JSONLines struct {
	columns Columns
	input   *Feed
	number  int64
	line    int64

	object       object
	inexactRoles map[string]columnRole // cache for inexactRole
	vault        vaultFields           // of the row that is being parsed
	blobs        blobtext.Column
	text         arena
	rows         []jsonRow // preallocated
}

// NewJSONLines returns a format that reads rows from r.
func NewJSONLines(r io.Reader, columns Columns) *JSONLines {
	return &JSONLines{columns: columns, input: feedOf(r), inexactRoles: map[string]columnRole{}}
}

// Offset returns the number of bytes consumed by the rows returned so far.
func (j *JSONLines) Offset() int64 { return j.input.offset() }

// rowsPerAlloc is the number of rows that are allocated together.
const rowsPerAlloc = 32

// newRow allocates the next row. textLen is the length of line without its line ending.
func (j *JSONLines) newRow(line []byte, textLen int) *jsonRow {
	if len(j.rows) == 0 {
		j.rows = make([]jsonRow, rowsPerAlloc)
	}
	r := &j.rows[0]
	j.rows = j.rows[1:]
	j.number++
	r.line = line[:textLen]
	r.ending = line[textLen:]
	if len(r.ending) == 0 { // the last line may lack an ending
		r.ending = []byte("\n")
	}
	r.row = Row{Number: j.number, Line: j.line, size: len(line), Source: r}
	return r
}

// Next returns the next row, or [io.EOF] after the last. It ignores empty lines. A line of only spaces is returned with
// Skip set, so that rows keep the numbers that the first release gave them. A malformed line is returned as a row with
// Err set.
func (j *JSONLines) Next() (*Row, error) {
	for {
		line, err := j.input.line()
		if err == errTooLong {
			j.line++
			j.number++
			return nil, &LongLineError{input: j.input, line: j.line, number: j.number}
		}
		if err != nil && (err != io.EOF || len(line) == 0) {
			return nil, err
		}
		j.line++
		if j.line == 1 {
			line = bytes.TrimPrefix(line, []byte(byteOrderMark))
		}
		text := TrimLineEnding(line)
		if len(text) == 0 {
			j.input.commit()
			continue
		}
		r := j.newRow(j.text.clone(line), len(text))
		j.input.commit()
		r.row.Skip = len(bytes.TrimSpace(text)) == 0
		if r.row.Skip {
			return &r.row, nil
		}
		if len(text) > maxLineBytes {
			r.row.Err = RowErrorf(CodeSyntax, "the row is longer than %d bytes", maxLineBytes)
		} else {
			j.parse(r)
		}
		return &r.row, nil
	}
}

// TrimLineEnding removes a trailing LF or CRLF.
func TrimLineEnding(text []byte) []byte {
	n := len(text)
	if n > 0 && text[n-1] == '\n' {
		n--
		if n > 0 && text[n-1] == '\r' {
			n--
		}
	}
	return text[:n]
}

// parse fills in the row from the JSON fields that have a role. A malformed line or an invalid value sets the row's
// Err.
func (j *JSONLines) parse(r *jsonRow) {
	if reason := j.object.split(r.line); reason != "" {
		r.row.Err = RowErrorf(CodeSyntax, "%s", reason)
		return
	}
	r.parsed = len(j.object.fields) > 0
	r.end = j.object.end
	j.vault = vaultFields{}
	j.parseFields(r)
	j.vault.addTo(&r.row)
	r.useFallback = (r.from[0] != span{} || r.status[0] != span{}) && !r.isOutcome()
	if r.blob == (span{}) {
		r.row.rejectMissingBlob(j.columns.Blob)
		r.row.Absent = r.row.Empty
	}
}

// isOutcome reports whether the row's from and status fields were written by a run.
func (r *jsonRow) isOutcome() bool {
	text := func(at span) string { return strings.Trim(string(r.line[at.from:at.to]), `"`) }
	return r.from[0] != span{} && r.status[0] != span{} && isOutcome(text(r.from[0]), text(r.status[0]))
}

// parseFields interprets the fields whose names have a role. Another spelling of a name is used if no field has the
// exact name.
func (j *JSONLines) parseFields(r *jsonRow) {
	var exact, inexact [numRoles]bool
	for _, m := range j.object.fields {
		if role := j.columns.role(string(m.name)); role != roleNone {
			exact[role] = true
			j.parseField(r, m, role)
		} else {
			inexact[j.inexactRole(m.name)] = true
		}
	}
	inexact[roleNone] = false
	if inexact == ([numRoles]bool{}) {
		return
	}
	for _, m := range j.object.fields {
		role := j.inexactRole(m.name)
		switch {
		case role == roleNone || exact[role]: // the application's own field
		case !inexact[role]:
			r.row.Reject(CodeSyntax, "field %q appears twice, in different spellings; rename one", m.name)
		default:
			inexact[role] = false
			j.parseField(r, m, role)
		}
	}
}

// inexactRole returns the role of a name that is another spelling of a configured name. See [textfile.FoldName].
func (j *JSONLines) inexactRole(name []byte) columnRole {
	role, known := j.inexactRoles[string(name)]
	if !known {
		if j.columns.role(string(name)) == roleNone {
			for _, n := range j.columns.namedRoles() {
				if textfile.FoldName(string(name)) == textfile.FoldName(n.name) {
					role = n.role
				}
			}
		}
		if len(j.inexactRoles) < maxCachedNames {
			j.inexactRoles[string(name)] = role
		}
	}
	return role
}

// maxCachedNames limits the size of the cache of inexactRole.
const maxCachedNames = 1000

// ErrNotLines means that the input is JSON but not one object per line.
var ErrNotLines = errors.New("the input must have one JSON object per line")

// Check examines the first rows without consuming them. It returns an error if the input is binary, has bare carriage
// returns as line endings, or is a JSON array or indented JSON. It returns [ErrNoField] if none of these rows has a
// required field. Other malformed lines pass.
func (j *JSONLines) Check() error {
	if err := j.input.checkText(); err != nil {
		return err
	}
	first, _, _ := bytes.Cut(j.input.peekText(), []byte("\n"))
	first = bytes.TrimSpace(first)
	switch {
	case len(first) > 0 && first[0] == '[':
		return fmt.Errorf("%w, but it is an array; convert it with: jq -c '.[]'", ErrNotLines)
	case string(first) == "{":
		return fmt.Errorf("%w, but its objects span several lines; convert it with: %s", ErrNotLines, "jq -c .")
	}
	var seen fieldNames
	for line := range bytes.Lines(j.input.peekText()) {
		seen.add(line)
	}
	for _, name := range j.columns.Required {
		if len(seen.names) > 0 && !seen.has(name) {
			return fmt.Errorf(
				"%w a field %q; found %s", ErrNoField, name, strings.Join(slices.Sorted(maps.Values(seen.names)), ", "),
			)
		}
	}
	return nil
}

// parseField interprets one field according to its role.
func (j *JSONLines) parseField(r *jsonRow, m jsonField, role columnRole) {
	row := &r.row
	at := span{m.from, m.to}
	switch role {
	case roleBlob:
		r.blob = at
		if text, ok := m.text(); len(text) > 0 {
			row.decodeBlob(&j.text, &j.blobs, text)
		} else if ok || string(m.value) == "null" {
			row.rejectMissingBlob(j.columns.Blob)
		} else {
			row.value = m.value
			row.Reject(CodeNoBlob, "%q is not a string", j.columns.Blob)
		}
	case roleID:
		if text, ok := m.text(); ok {
			row.ID = string(text)
		} else if string(m.value) != "null" { // null means that the row has no id
			row.ID = string(m.value)
		}
	case roleContext:
		r.context = at
		r.quoted = m.value[0] == '"'
		j.vault.readContext(row, &j.columns, m.context(), r.quoted)
	case roleAssociatedData:
		j.vault.associatedData = row.optionalString(m, j.columns.AssociatedData)
	case roleSourceKey:
		row.SourceKey = row.optionalString(m, j.columns.SourceKey)
	case roleContextTo:
		row.setTarget(m.context())
	case roleTo:
		row.To = row.optionalString(m, j.columns.To)
	case roleFrom:
		r.from[0] = at
	case roleStatus:
		r.status[0] = at
	case roleFallbackFrom:
		r.from[1] = at
	case roleFallbackStatus:
		r.status[1] = at
	case roleNumber:
		r.number = at
		row.setInputRow(m.value)
	}
}

// optionalString returns the value of a field that is a string or null. Any other type rejects the row.
func (r *Row) optionalString(m jsonField, name string) string {
	text, ok := m.text()
	if !ok && string(m.value) != "null" {
		r.Reject(CodeSyntax, "%q is not a string", name)
	}
	return string(text)
}

// decodeBlob decodes the text of a blob into the arena, and lets column learn its encoding. It rejects the row if the
// text cannot be decoded.
func (r *Row) decodeBlob(buf *arena, column *blobtext.Column, text []byte) {
	r.value = text
	blob, form, err := blobtext.Parse(text, buf.alloc(blobtext.MaxDecodedLen(len(text))))
	if err != nil {
		r.Reject(CodeNoBlob, "%v", err)
		return
	}
	r.Blob, r.form = decodeInner(blob, form)
	r.joinColumn(column, text)
}

// setTarget parses the encryption context for the new blob, or rejects the row. An empty or null value leaves Target
// unset.
func (r *Row) setTarget(text []byte) {
	if len(text) == 0 || string(text) == "null" {
		return
	}
	if context, ok := r.parseContext(text); ok {
		r.Target = &context
	}
}

// context returns the field's value as the JSON of an encryption context, unquoting it if it is a string.
func (m jsonField) context() []byte {
	if text, ok := m.text(); ok {
		return text
	}
	return m.value
}

// parseContext parses an encryption context, or rejects the row. An empty or null value is the empty context.
func (r *Row) parseContext(text []byte) (crypto.Context, bool) {
	if len(text) == 0 || string(text) == "null" {
		return crypto.Context{}, true
	}
	context, err := crypto.ParseContext(text)
	if err != nil {
		ctxErr, _ := errors.AsType[*crypto.ContextError](err) // ParseContext returns no other type
		r.Reject(CodeContext, "%s", ctxErr.Reason)
		return crypto.Context{}, false
	}
	return context, true
}

// AppendRow appends the row's original line to dst, with the fields from and status added or replaced. A moved row gets
// its new blob and context in place of the old ones. If the application uses from or status itself, the fields are
// migrate_from and migrate_status instead. A malformed line is copied unchanged.
func (j *JSONLines) AppendRow(dst []byte, row *Row, o *Outcome) []byte {
	r := row.Source.(*jsonRow)
	if !r.parsed {
		return append(append(dst, r.line...), r.ending...)
	}
	which := 0
	if r.useFallback {
		which = 1
	}
	from := r.from[which]
	status := r.status[which]
	spans := [...]span{fieldFrom: from, fieldStatus: status, fieldBlob: {}, fieldContext: {}, fieldNumber: r.number}
	newContext := false
	if o.Status == Moved {
		spans[fieldBlob] = r.blob
		newContext = row.rewritesContext()
		if newContext {
			spans[fieldContext] = r.context
		}
	}
	at := 0
	for next := r.firstSpan(&spans); next >= 0; next = r.firstSpan(&spans) {
		dst = append(dst, r.line[at:spans[next].from]...)
		dst = j.appendFieldValue(dst, next, row, o)
		at = spans[next].to
		spans[next] = span{}
	}
	dst = append(dst, r.line[at:r.end]...)
	if newContext && r.context == (span{}) {
		dst = append(appendJSONString(append(dst, ','), j.columns.Context), ':')
		dst = j.appendFieldValue(dst, fieldContext, row, o)
	}
	if from == (span{}) && j.columns.role(ColumnFrom) == roleFrom {
		dst = append(append(append(dst, `,"`...), outcomeNames[which][0]...), `":`...)
		dst = j.appendFieldValue(dst, fieldFrom, row, o)
	}
	if status == (span{}) && j.columns.role(ColumnStatus) == roleStatus {
		dst = append(append(append(dst, `,"`...), outcomeNames[which][1]...), `":`...)
		dst = j.appendFieldValue(dst, fieldStatus, row, o)
	}
	if r.number == (span{}) && j.columns.role(ColumnInputRow) == roleNumber {
		dst = append(dst, `,"input_row":`...)
		dst = j.appendFieldValue(dst, fieldNumber, row, o)
	}
	dst = append(dst, r.line[r.end:]...)
	return append(dst, r.ending...)
}

// firstSpan returns the index of the span that comes first in the line, or -1 if all are absent.
func (r *jsonRow) firstSpan(spans *[numOutputFields]span) int {
	next := -1
	for i, p := range spans {
		if p != (span{}) && (next < 0 || p.from < spans[next].from) {
			next = i
		}
	}
	return next
}

// The fields that AppendRow may write.
const (
	fieldFrom = iota
	fieldStatus
	fieldBlob
	fieldContext
	fieldNumber
	numOutputFields
)

// appendFieldValue appends the output's value for one of these fields.
func (j *JSONLines) appendFieldValue(dst []byte, which int, row *Row, o *Outcome) []byte {
	switch which {
	case fieldFrom:
		return appendJSONString(dst, o.From)
	case fieldStatus:
		return appendJSONString(dst, string(o.Status))
	case fieldNumber:
		return strconv.AppendInt(dst, row.Number, 10)
	case fieldContext:
		if row.Source.(*jsonRow).quoted && !row.mapped {
			return appendJSONString(dst, ContextJSON(row.TargetContext()))
		}
		return appendContext(dst, row.TargetContext())
	}
	form := row.form.In(&j.blobs)
	if !form.isStandard() {
		return appendJSONString(dst, string(form.Append(nil, o.Blob)))
	}
	dst = append(dst, '"')
	dst = form.Append(dst, o.Blob) // standard Base64 needs no escaping
	return append(dst, '"')
}

// appendJSONString appends text as a JSON string.
func appendJSONString(dst []byte, text string) []byte { return appendString(dst, text, true) }

// appendString appends text as a JSON string, with or without escapes for HTML's characters.
func appendString(dst []byte, text string, escapeHTML bool) []byte {
	for i := range len(text) {
		if b := text[i]; b < ' ' || b > '~' || b == '"' || b == '\\' || b == '<' || b == '>' || b == '&' {
			buffer := bytes.NewBuffer(dst)
			e := json.NewEncoder(buffer)
			e.SetEscapeHTML(escapeHTML)
			_ = e.Encode(text) // cannot fail for a string written to memory
			return bytes.TrimSuffix(buffer.Bytes(), []byte("\n"))
		}
	}
	dst = append(dst, '"')
	dst = append(dst, text...)
	return append(dst, '"')
}

// ContextJSON encodes an encryption context as a JSON object. It does not escape HTML characters, because the length of
// a context is limited.
func ContextJSON(c crypto.Context) string { return string(appendContext(nil, c)) }

func appendContext(dst []byte, c crypto.Context) []byte {
	dst = append(dst, '{')
	for i, p := range c.Pairs() {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(appendString(dst, p.Name, false), ':')
		dst = appendString(dst, p.Value, false)
	}
	return append(dst, '}')
}

// ContextMap returns an encryption context as the clients take it, which is nil for the empty context.
func ContextMap(c crypto.Context) map[string]string {
	if c.Empty() {
		return nil
	}
	object := map[string]string{}
	for _, p := range c.Pairs() {
		object[p.Name] = p.Value
	}
	return object
}
