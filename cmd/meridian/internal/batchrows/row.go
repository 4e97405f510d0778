package batchrows

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"unicode/utf8"

	"meridian/cluster/api/client"
	"meridian/cluster/migrate/rowfile"
	"meridian/cluster/protocol"
	"meridian/crypto"
	"meridian/crypto/blobtext"
	"meridian/store/textfile"
)

// The fields of a row that --batch interprets. Those that `meridian migrate` also has mean the same there.
const (
	fieldID         = "id"
	fieldPlaintext  = "plaintext"
	fieldCiphertext = "ciphertext"
	fieldContext    = "context"
	fieldKeyID      = "key_id"
	fieldTo         = "to"
	fieldContextTo  = "context_to"
	fieldError      = "batch_error"
)

// interpretedNames maps the folded form of these names to the names. See [textfile.FoldName].
var interpretedNames = map[string]string{
	"id":         fieldID,
	"plaintext":  fieldPlaintext,
	"ciphertext": fieldCiphertext,
	"context":    fieldContext,
	"keyid":      fieldKeyID,
	"to":         fieldTo,
	"contextto":  fieldContextTo,
	"batcherror": fieldError,
}

// Error codes of rows, in addition to those of the API and of package rowfile.
const (
	codePlaintext     = "Plaintext"     // the plaintext is missing or invalid
	codeFailedEarlier = "FailedEarlier" // the row has an error instead of the input field
	codeIncorrectKey  = "IncorrectKey"  // the ciphertext is not that of the required key
	codePadding       = "Padding"       // the padding of the new ciphertext is unknown
)

// maxKeyRefBytes is longer than any key id, alias or ARN. It keeps one row from making a request too large.
const maxKeyRefBytes = 1024

// rowFormat reads and writes the rows of one command.
type rowFormat struct {
	input, output string // the field that is consumed, and the field that takes its place
	keyField      string // empty for decrypt

	key       string          // the default of keyField
	context   crypto.Context  // the default of fieldContext
	toContext *crypto.Context // the default of fieldContextTo; nil keeps the row's context
	sourceKey *crypto.KeyID   // the key that each input ciphertext must have; nil allows any

	blobs blobtext.Column
}

func (f *rowFormat) isReencrypt() bool { return f.input == f.output }

// row is one row on its way from the input to the output.
type row struct {
	*rowfile.Object // Err is set if the row has failed

	// A row may have thousands of fields that are only copied, so lookups search these two lists instead.
	interpreted []rowfile.Field // the fields that have an interpreted name, in any spelling
	exactNames  []string        // the interpreted names that appear in their exact spelling

	data       []byte         // the plaintext or ciphertext to send
	form       *blobtext.Form // the encoding of the input's ciphertext
	key        string
	context    crypto.Context
	toContext  crypto.Context // of the output's ciphertext
	setContext bool           // the output needs another context field than the input has
	result     []byte         // the plaintext or ciphertext in the response

	failedEarlier bool // the row is the failed output of another command, and keeps that error
}

func newRow(object *rowfile.Object) *row {
	const usualFields = 4
	r := &row{
		Object:      object,
		interpreted: make([]rowfile.Field, 0, usualFields),
		exactNames:  make([]string, 0, usualFields),
	}
	for _, field := range object.Fields {
		name, found := interpretedNames[field.Folded]
		if !found {
			continue
		}
		r.interpreted = append(r.interpreted, field)
		if field.Name == name {
			r.exactNames = append(r.exactNames, name)
		}
	}
	return r
}

// isDone reports whether the row can be written.
func (r *row) isDone() bool { return r.Err != nil || r.result != nil }

func (r *row) wipe() {
	r.Object.Wipe()
	clear(r.data)
	clear(r.result)
}

// hasName reports whether a field has one of the interpreted names, in any spelling.
func hasName(field rowfile.Field, name string) bool { return interpretedNames[field.Folded] == name }

// means reports whether the row's field is interpreted as name. Another spelling is the application's own field if the
// row also has the exact name.
func (r *row) means(field rowfile.Field, name string) bool {
	return field.Name == name || !slices.Contains(r.exactNames, name) && hasName(field, name)
}

// field returns the first field that means name. A missing field is returned as a null.
func (r *row) field(name string) (field rowfile.Field, found bool) {
	for _, field := range r.interpreted {
		if r.means(field, name) {
			return field, true
		}
	}
	return rowfile.Field{Value: []byte("null")}, false
}

// text returns the value of a field that must be a string. It is empty if the field is missing or null.
func (r *row) text(name string) ([]byte, *rowfile.RowError) {
	field, _ := r.field(name) // a missing field is null
	text, isString := field.Unquote()
	if !isString && !field.IsNull() {
		return nil, rowfile.RowErrorf(rowfile.CodeSyntax, "%q is not a string", name)
	}
	return text, nil
}

// id returns the row's id for messages, or "" if it has none.
func (r *row) id() string {
	field, _ := r.field(fieldID) // a missing field is null
	text, isString := field.Unquote()
	if isString || field.IsNull() {
		return string(text)
	}
	return string(field.Value)
}

// decode interprets a line. The row's Err is set if it cannot be sent.
func (f *rowFormat) decode(object *rowfile.Object) *row {
	r := newRow(object)
	_, hasInput := r.field(f.input)
	_, hasError := r.field(fieldError)
	r.failedEarlier = hasError && !hasInput
	if r.failedEarlier {
		r.Err = rowfile.RowErrorf(codeFailedEarlier, "an earlier command failed for this row; see its %q", fieldError)
	} else if r.Err == nil {
		r.Err = cmp.Or(f.checkNames(r), f.checkSpellings(r), f.decodeData(r), f.checkSourceKey(r), f.decodeKey(r),
			f.decodeContexts(r))
	}
	return r
}

// checkNames rejects a row whose fields are ambiguous, or that would lose a value to the output field.
func (f *rowFormat) checkNames(r *row) *rowfile.RowError {
	names := []string{f.input, f.output, fieldContext}
	if f.keyField != "" {
		names = append(names, f.keyField)
	}
	if f.isReencrypt() {
		names = append(names, fieldContextTo)
	}
	for _, name := range names {
		matches := func(field rowfile.Field) bool {
			return r.means(field, name) || name == fieldPlaintext && hasName(field, name) // never copy a plaintext
		}
		first := slices.IndexFunc(r.interpreted, matches)
		if slices.ContainsFunc(r.interpreted[first+1:], matches) {
			return rowfile.RowErrorf(rowfile.CodeSyntax, "field %q appears twice, in different spellings; rename one", name)
		}
	}
	existing, _ := r.field(f.output) // a missing field is null
	if !f.isReencrypt() && !existing.IsNull() {
		return rowfile.RowErrorf(rowfile.CodeSyntax, "the row already has a %q", f.output)
	}
	return nil
}

// decodeData sets the row's plaintext or ciphertext. Its errors never quote the value.
func (f *rowFormat) decodeData(r *row) *rowfile.RowError {
	code := rowfile.CodeNoBlob
	limit := crypto.MaxBlobBytes
	if f.input == fieldPlaintext {
		code = codePlaintext
		limit = protocol.MaxPlaintextBytes
	}
	text, failure := r.text(f.input)
	if failure != nil {
		return failure
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return rowfile.RowErrorf(code, "the row has no %q", f.input)
	}
	var err error
	if f.input == fieldPlaintext {
		// A real certificate that was not encoded looks the same as certutil's output, and would lose its text form.
		if bytes.HasPrefix(text, []byte("-----BEGIN ")) {
			return rowfile.RowErrorf(code, "%q is PEM: encode all of it as Base64, or remove the BEGIN and END lines "+
				"that certutil added", f.input)
		}
		r.data, err = base64.StdEncoding.Strict().AppendDecode(nil, text) // skips CR and LF
	} else {
		text = textfile.StripCertutil(text)
		r.data, r.form, err = blobtext.Parse(text, make([]byte, blobtext.MaxDecodedLen(len(text))))
	}
	switch {
	case err != nil:
		return rowfile.RowErrorf(code, "%q is not valid Base64", f.input)
	case f.input != fieldPlaintext && blobtext.IsVault(r.data):
		return rowfile.RowErrorf(code, "%q is a ciphertext of Vault: move it with meridian migrate", f.input)
	case len(r.data) > limit:
		return rowfile.RowErrorf(code, "%q is longer than the %d bytes that any region accepts", f.input, limit)
	case f.isReencrypt():
		f.blobs.Learn(text, r.form)
	}
	return nil
}

func (f *rowFormat) checkSourceKey(r *row) *rowfile.RowError {
	if f.sourceKey == nil {
		return nil
	}
	blob, err := crypto.ParseBlob(r.data)
	switch {
	case err != nil:
		return rowfile.RowErrorf(codeIncorrectKey, "the ciphertext is corrupt or is not that of a symmetric key")
	case blob.KeyID != *f.sourceKey:
		return rowfile.RowErrorf(codeIncorrectKey,
			"the ciphertext was encrypted under key %s, not under key %s", blob.KeyID, *f.sourceKey)
	}
	return nil
}

func (f *rowFormat) decodeKey(r *row) *rowfile.RowError {
	if f.keyField == "" {
		return nil
	}
	text, failure := r.text(f.keyField)
	r.key = cmp.Or(string(text), f.key)
	if len(r.key) > maxKeyRefBytes {
		return rowfile.RowErrorf(rowfile.CodeSyntax, "the name of the key is longer than %d bytes", maxKeyRefBytes)
	}
	return failure
}

func (f *rowFormat) decodeContexts(r *row) *rowfile.RowError {
	own, failure := r.parseContext(fieldContext)
	if failure != nil {
		return failure
	}
	r.context = *cmp.Or(own, &f.context)
	r.toContext = r.context
	if f.isReencrypt() {
		target, failure := r.parseContext(fieldContextTo)
		if failure != nil {
			return failure
		}
		r.toContext = *cmp.Or(target, f.toContext, &r.context)
	}
	usesDefault := own == nil && !r.context.Empty()
	r.setContext = f.output == fieldCiphertext && (usesDefault || !r.toContext.Equal(r.context))
	return nil
}

// parseContext returns the encryption context in a field, or nil if the field is missing, null or an empty string. The
// object may be quoted, as databases export it.
func (r *row) parseContext(name string) (*crypto.Context, *rowfile.RowError) {
	field, _ := r.field(name) // a missing field is null
	text := field.Value
	unquoted, isString := field.Unquote()
	if isString && utf8.Valid(text) { // Unquote would repair invalid UTF-8
		text = unquoted
	}
	if len(text) == 0 || string(text) == "null" {
		return nil, nil
	}
	context, err := crypto.ParseContext(text)
	invalid, ok := errors.AsType[*crypto.ContextError](err)
	if ok { // ParseContext returns no other type
		return nil, rowfile.RowErrorf(rowfile.CodeContext, "%q: %s", name, invalid.Reason)
	}
	return &context, nil
}

// setResult stores the response for a row. It fails the row if the padding of its new ciphertext would be a guess.
func (f *rowFormat) setResult(r *row, result []byte) {
	if f.isReencrypt() && f.blobs.LacksPadding(r.form, len(result)) {
		r.Err = rowfile.RowErrorf(codePadding, "no row so far shows whether the URL-safe Base64 is padded, and the new "+
			"ciphertext would differ: use meridian migrate run with --base64-padding")
		return
	}
	r.result = result
}

// rowFailure is the value of fieldError.
type rowFailure struct {
	Line    int64  `json:"line"`
	Code    string `json:"code"`
	Message string `json:"message"`
}

// appendRow appends the output line of a row that is done.
func (f *rowFormat) appendRow(line []byte, r *row) ([]byte, error) {
	appendFields := f.appendResultFields
	if r.Err != nil {
		appendFields = f.appendFailureFields
	}
	line, err := appendFields(append(line, '{'), r)
	return append(bytes.TrimSuffix(line, []byte(",")), "}\n"...), err
}

// appendResultFields appends the fields of a row that succeeded, each followed by a comma.
func (f *rowFormat) appendResultFields(line []byte, r *row) (_ []byte, err error) {
	for _, field := range r.Fields {
		switch {
		case r.means(field, f.input) && f.output == fieldPlaintext:
			encoded := client.PlaintextOf(r.result)
			line = append(line, `"`+fieldPlaintext+`":"`...)
			line = append(line, encoded...)
			line = append(line, `",`...)
			encoded.Wipe()
		case r.means(field, f.input):
			line, err = appendField(line, fieldCiphertext, string(f.blobs.Form(r.form).Append(nil, r.result)))
		case r.means(field, f.output), r.means(field, fieldError), r.means(field, fieldContext) && r.setContext:
		default:
			line = append(append(line, f.refresh(field, r)...), ',')
		}
	}
	if r.setContext {
		line = append(line, `"`+fieldContext+`":`+rowfile.ContextJSON(r.toContext)+","...)
	}
	return line, err
}

// refresh returns the text of a field for the output. A field that names the key or key version of a row's ciphertext
// gets the value for the new ciphertext, unless it names the new key already. Any other field stays as it is.
func (f *rowFormat) refresh(field rowfile.Field, r *row) []byte {
	name := normalizeName(field)
	describesKey := name == "keyid" || name == "keyarn" || name == "keyversionid"
	if !describesKey || f.output != fieldCiphertext || r.means(field, f.keyField) {
		return field.Text
	}
	if text, _ := field.Unquote(); name != "keyversionid" && string(text) == r.key { // other types yield no text
		return field.Text
	}
	value := []byte("null")
	blob, err := crypto.ParseBlob(r.result)
	switch {
	case err != nil: // a newer format, whose key is unknown
	case name == "keyid":
		value = strconv.AppendQuote(nil, blob.KeyID.String())
	case name == "keyversionid":
		value = strconv.AppendQuote(nil, blob.VersionID.String())
	default:
		if prefix := keyARNPrefix.Find(field.Value); prefix != nil {
			value = slices.Concat(prefix, []byte("key/"+blob.KeyID.String()+`"`))
		}
	}
	return slices.Concat(bytes.TrimSuffix(field.Text, field.Value), value)
}

// keyARNPrefix matches a JSON string with a native or AWS ARN, up to the resource.
var keyARNPrefix = regexp.MustCompile(`^"(acs|arn:aws|arn:aws-cn):kms:[a-z0-9-]+:[0-9]+:`)

// appendFailureFields appends the fields of a row that failed, each followed by a comma. The output of encrypt must
// have no plaintext. If that field is missing, null or empty, any other one may hold the plaintext, so only the id is
// kept.
func (f *rowFormat) appendFailureFields(line []byte, r *row) ([]byte, error) {
	input, _ := r.field(f.input) // a missing field is null
	text, isString := input.Unquote()
	hasInput := !input.IsNull() && (!isString || len(bytes.TrimSpace(text)) > 0)
	for _, field := range r.Fields {
		mayBePlaintext := hasName(field, fieldPlaintext) || !hasInput && !r.failedEarlier && !r.means(field, fieldID)
		switch {
		case f.input == fieldPlaintext && mayBePlaintext:
		case r.means(field, fieldError) && !r.failedEarlier:
		default:
			line = append(append(line, field.Text...), ',')
		}
	}
	if r.failedEarlier {
		return line, nil
	}
	return appendField(line, fieldError, rowFailure{Line: r.Line, Code: r.Err.Code, Message: r.Err.Reason})
}

// appendField appends a field and a comma. The name must need no escaping.
func appendField[T string | rowFailure](line []byte, name string, value T) ([]byte, error) {
	text, err := json.Marshal(value)
	line = append(line, `"`+name+`":`...)
	line = append(line, text...)
	return append(line, ','), err
}
