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
)

// maxLine bounds a row of JSONL, in bytes: far more than a blob and a context can have.
const maxLine = 1 << 20

// jsonRow is a row of JSONL, with what it needs to be written again.
type jsonRow struct {
	row           Row
	line          []byte
	ending        []byte
	parsed        bool    // it is an object that has members
	blob, context span    // the values of these members, if they are there
	from, status  [2]span // by the names that they may have
	second        bool    // the first names are the application's
	number        span
	quoted        bool // the context is a text that holds JSON, as databases write it
	end           int  // where the closing brace stands
}

// span is a part of a line; the zero value is none.
type span struct{ from, to int }

// JSONLines reads rows that are a JSON object a line.
type JSONLines struct {
	columns Columns
	input   *Feed
	number  int64
	line    int64

	object object
	alike  map[string]columnRole // by the name of a member
	blobs  blobtext.Column
	text   arena
	rows   []jsonRow // to be handed out
}

// NewJSONLines reads rows from r.
func NewJSONLines(r io.Reader, columns Columns) *JSONLines {
	return &JSONLines{columns: columns, input: feedOf(r), alike: map[string]columnRole{}}
}

// Offset is how many bytes the rows that were read took.
func (j *JSONLines) Offset() int64 { return j.input.offset() }

// rowsAtOnce is how many rows are made together.
const rowsAtOnce = 32

// newRow is the next row: a line whose text has so many bytes.
func (j *JSONLines) newRow(line []byte, text int) *jsonRow {
	if len(j.rows) == 0 {
		j.rows = make([]jsonRow, rowsAtOnce)
	}
	r := &j.rows[0]
	j.rows = j.rows[1:]
	j.number++
	r.line, r.ending = line[:text], line[text:]
	if len(r.ending) == 0 { // as the last line may have it
		r.ending = []byte("\n")
	}
	r.row = Row{Number: j.number, Line: j.line, size: len(line), Carried: r}
	return r
}

// Next returns the next row; [io.EOF] after the last. Empty lines are passed over, and one of
// blanks is a row that is skipped, for rows keep the numbers that the first release gave them. A row that cannot be read is a row with
// a Fault, and its line is carried through as it is.
func (j *JSONLines) Next() (*Row, error) {
	for {
		line, err := j.input.line()
		if err == errTooLong {
			return nil, fmt.Errorf("line %d: %w", j.line+1, err)
		}
		if err != nil && (err != io.EOF || len(line) == 0) {
			return nil, err
		}
		j.line++
		if j.line == 1 {
			line = bytes.TrimPrefix(line, []byte(byteOrderMark))
		}
		text := TrimEnd(line)
		if len(text) == 0 {
			j.input.settle()
			continue
		}
		r := j.newRow(j.text.keep(line), len(text))
		j.input.settle()
		r.row.Skip = len(bytes.TrimSpace(text)) == 0
		if r.row.Skip {
			return &r.row, nil
		}
		if len(text) > maxLine {
			r.row.Fault = FaultOf(FaultSyntax, "it is longer than %d bytes", maxLine)
		} else {
			j.parse(r)
		}
		return &r.row, nil
	}
}

// TrimEnd takes the end of a line off, of either kind.
func TrimEnd(text []byte) []byte {
	n := len(text)
	if n > 0 && text[n-1] == '\n' {
		n--
		if n > 0 && text[n-1] == '\r' {
			n--
		}
	}
	return text[:n]
}

// parse reads the members of a row that mean something.
func (j *JSONLines) parse(r *jsonRow) {
	if reason := j.object.split(r.line); reason != "" {
		r.row.Fault = FaultOf(FaultSyntax, "%s", reason)
		return
	}
	r.parsed = len(j.object.members) > 0
	r.end = j.object.end
	j.parseMembers(r)
	r.second = (r.from[0] != span{} || r.status[0] != span{}) && !r.isOutcome()
	if r.blob == (span{}) {
		r.row.noBlob(j.columns.Blob)
		r.row.Absent = r.row.Empty
	}
}

// isOutcome says that from and status are what a run has written.
func (r *jsonRow) isOutcome() bool {
	text := func(at span) string { return strings.Trim(string(r.line[at.from:at.to]), `"`) }
	return r.from[0] != span{} && r.status[0] != span{} && isOutcome(text(r.from[0]), text(r.status[0]))
}

// parseMembers reads those whose names mean something: exactly, or, where no other does, but for letter case and blanks.
func (j *JSONLines) parseMembers(r *jsonRow) {
	var exact, alike [roles]bool
	for _, m := range j.object.members {
		if role := j.columns.role(string(m.name)); role != roleNone {
			exact[role] = true
			j.parseMember(r, m, role)
		} else {
			alike[j.alikeRole(m.name)] = true
		}
	}
	alike[roleNone] = false
	if alike == ([roles]bool{}) {
		return
	}
	for _, m := range j.object.members {
		role := j.alikeRole(m.name)
		switch {
		case role == roleNone || exact[role]: // the application's, beside ours
		case !alike[role]:
			r.row.Refuse(FaultSyntax, "%q is there twice, but for letter case", m.name)
		default:
			alike[role] = false
			j.parseMember(r, m, role)
		}
	}
}

// alikeRole is what a name means that has no meaning as it is, but for letter case and blanks around it.
func (j *JSONLines) alikeRole(name []byte) columnRole {
	role, known := j.alike[string(name)]
	if !known {
		if j.columns.role(string(name)) == roleNone {
			for _, n := range j.columns.named() {
				if strings.EqualFold(strings.TrimSpace(string(name)), n.name) {
					role = n.role
				}
			}
		}
		if len(j.alike) < maxNames {
			j.alike[string(name)] = role
		}
	}
	return role
}

// maxNames bounds how many names of members are remembered.
const maxNames = 1000

// ErrNotLines says that JSON is not one object a line.
var ErrNotLines = errors.New("rows are one JSON object a line")

// Check looks at the first rows: whether each is an object in one line, and has the members that somebody has named.
func (j *JSONLines) Check() error {
	if err := j.input.checkText(); err != nil {
		return err
	}
	first, _, _ := bytes.Cut(j.input.peekText(), []byte("\n"))
	first = bytes.TrimSpace(first)
	switch {
	case len(first) > 0 && first[0] == '[':
		return fmt.Errorf("%w, and this is an array: jq -c '.[]' makes them of it", ErrNotLines)
	case string(first) == "{":
		return fmt.Errorf("%w, and these have several: jq -c . makes one of them", ErrNotLines)
	}
	var seen memberNames
	for line := range bytes.Lines(j.input.peekText()) {
		seen.add(line)
	}
	for _, name := range j.columns.Said {
		if len(seen.names) > 0 && !seen.has(name) {
			return fmt.Errorf("%w a %q; there are %s", ErrNoMember, name, strings.Join(slices.Sorted(maps.Keys(seen.names)), ", "))
		}
	}
	return nil
}

// parseMember reads one of them.
func (j *JSONLines) parseMember(r *jsonRow, m member, role columnRole) {
	row := &r.row
	at := span{m.from, m.to}
	switch role {
	case roleBlob:
		r.blob = at
		if text, ok := m.text(); len(text) > 0 {
			row.setBlobIn(&j.text, &j.blobs, text)
		} else if ok || string(m.value) == "null" {
			row.noBlob(j.columns.Blob)
		} else {
			row.Refuse(FaultNoBlob, "%q is not a text", j.columns.Blob)
		}
	case roleID:
		if text, ok := m.text(); ok {
			row.ID = string(text)
		} else if string(m.value) != "null" { // else it has none
			row.ID = string(m.value)
		}
	case roleContext:
		r.context = at
		r.quoted = m.value[0] == '"'
		row.ReadContext(m.context())
	case roleContextTo:
		row.setTarget(m.context())
	case roleTo:
		if text, ok := m.text(); ok {
			row.To = string(text)
		} else if string(m.value) != "null" {
			row.Refuse(FaultSyntax, "%q is not a text", j.columns.To)
		}
	case roleFrom:
		r.from[0] = at
	case roleStatus:
		r.status[0] = at
	case roleSecondFrom:
		r.from[1] = at
	case roleSecondStatus:
		r.status[1] = at
	case roleNumber:
		r.number = at
		row.setInputRow(m.value)
	}
}

// setBlobIn decodes a blob of a column into a piece of room.
func (r *Row) setBlobIn(room *arena, column *blobtext.Column, text []byte) {
	blob, form, err := blobtext.Parse(text, room.take(blobtext.Room(len(text))))
	if err != nil {
		r.Refuse(FaultNoBlob, "%v", err)
		return
	}
	r.Blob = blob
	r.form = form
	column.Learn(text, form)
}

// setTarget reads the context that the new blob is to be sealed in; null leaves that to others.
func (r *Row) setTarget(text []byte) {
	if len(text) == 0 || string(text) == "null" {
		return
	}
	if context, ok := r.parseContext(text); ok {
		r.Target = &context
	}
}

// context is the JSON of an encryption context, which may stand in a text.
func (m member) context() []byte {
	if text, ok := m.text(); ok {
		return text
	}
	return m.value
}

// parseContext reads an encryption context; null and empty are none.
func (r *Row) parseContext(text []byte) (crypto.Context, bool) {
	if len(text) == 0 || string(text) == "null" {
		return crypto.Context{}, true
	}
	context, err := crypto.ParseContext(text)
	if err != nil {
		refused, _ := errors.AsType[*crypto.ContextError](err) // there is no other
		r.Refuse(FaultContext, "%s", refused.Reason)
		return crypto.Context{}, false
	}
	return context, true
}

// AppendRow appends a row with its outcome: the line as it was, with the new blob and its context in the place of the old
// ones, and the members from and status, which are replaced if they are there. A line that could not be read stays as it is.
func (j *JSONLines) AppendRow(dst []byte, row *Row, o *Outcome) []byte {
	r := row.Carried.(*jsonRow)
	if !r.parsed {
		return append(append(dst, r.line...), r.ending...)
	}
	which := 0
	if r.second {
		which = 1
	}
	from := r.from[which]
	status := r.status[which]
	places := [...]span{memberFrom: from, memberStatus: status, memberBlob: {}, memberContext: {}, memberNumber: r.number}
	newContext := false
	if o.Status == Moved {
		places[memberBlob] = r.blob
		newContext = row.NewContext()
		if newContext {
			places[memberContext] = r.context
		}
	}
	at := 0
	for next := r.nextPlace(&places); next >= 0; next = r.nextPlace(&places) {
		dst = append(dst, r.line[at:places[next].from]...)
		dst = j.appendMember(dst, next, row, o)
		at = places[next].to
		places[next] = span{}
	}
	dst = append(dst, r.line[at:r.end]...)
	if newContext && r.context == (span{}) {
		dst = append(appendJSONText(append(dst, ','), j.columns.Context), ':')
		dst = j.appendMember(dst, memberContext, row, o)
	}
	if from == (span{}) && j.columns.role(ColumnFrom) == roleFrom {
		dst = append(append(append(dst, `,"`...), ownNames[which][0]...), `":`...)
		dst = j.appendMember(dst, memberFrom, row, o)
	}
	if status == (span{}) && j.columns.role(ColumnStatus) == roleStatus {
		dst = append(append(append(dst, `,"`...), ownNames[which][1]...), `":`...)
		dst = j.appendMember(dst, memberStatus, row, o)
	}
	if r.number == (span{}) && j.columns.role(ColumnInputRow) == roleNumber {
		dst = append(dst, `,"input_row":`...)
		dst = j.appendMember(dst, memberNumber, row, o)
	}
	dst = append(dst, r.line[r.end:]...)
	return append(dst, r.ending...)
}

// nextPlace is which of the places comes first in the line; -1 if none is left.
func (r *jsonRow) nextPlace(places *[memberKinds]span) int {
	next := -1
	for i, p := range places {
		if p != (span{}) && (next < 0 || p.from < places[next].from) {
			next = i
		}
	}
	return next
}

// The members of a row that an outcome decides about.
const (
	memberFrom = iota
	memberStatus
	memberBlob
	memberContext
	memberNumber
	memberKinds
)

// appendMember appends the value of one of them.
func (j *JSONLines) appendMember(dst []byte, which int, row *Row, o *Outcome) []byte {
	switch which {
	case memberFrom:
		return appendJSONText(dst, o.From)
	case memberStatus:
		return appendJSONText(dst, string(o.Status))
	case memberNumber:
		return strconv.AppendInt(dst, row.Number, 10)
	case memberContext:
		text := ContextText(row.Sealing())
		if row.Carried.(*jsonRow).quoted {
			return appendJSONText(dst, text)
		}
		return append(dst, text...)
	}
	form := j.blobs.Form(row.form)
	if form != nil {
		return appendJSONText(dst, string(form.Append(nil, o.Blob)))
	}
	dst = append(dst, '"')
	dst = form.Append(dst, o.Blob) // nothing in it needs an escape
	return append(dst, '"')
}

// appendJSONText appends a text in quotes.
func appendJSONText(dst []byte, text string) []byte {
	for i := range len(text) {
		if b := text[i]; b < ' ' || b > '~' || b == '"' || b == '\\' || b == '<' || b == '>' || b == '&' {
			b, err := json.Marshal(text)
			if err != nil { // of a text there is none
				return append(dst, `""`...)
			}
			return append(dst, b...)
		}
	}
	dst = append(dst, '"')
	dst = append(dst, text...)
	return append(dst, '"')
}

// ContextText is a context as rows have it: a JSON object, without escapes that it could do without, for its length is
// limited.
func ContextText(c crypto.Context) string {
	object := map[string]string{}
	for _, p := range c.Pairs() {
		object[p.Name] = p.Value
	}
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	_ = e.Encode(object) // of texts, into memory: it never fails
	return strings.TrimSuffix(text.String(), "\n")
}
