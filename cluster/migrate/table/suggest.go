package table

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"meridian/cluster/migrate/rowfile"
	"meridian/crypto"
	"meridian/crypto/blobtext"
)

// suggester is the SQL of a dialect that a plan prints for people to use.
type suggester interface {
	// spell returns the name of a column, with quotes only if it needs them.
	spell(ctx context.Context, name string) (string, error)
	// jsonText returns the SQL for the string at a path in a column.
	jsonText(name string, path []jsonStep) string
	// field returns the SQL for the nth part of a text, from 1.
	field(text, separator string, n int) string
}

// jsonStep selects a member of an object, or else an element of an array.
type jsonStep struct {
	member *string
	index  int
}

var (
	// encodedWord matches Base64 or hexadecimal that is long enough for a ciphertext, also in several lines.
	encodedWord = regexp.MustCompile(`(?:[\w+/-]{60,76}(?:\n[\w+/-]+)+|[\w+/-]{60,})={0,2}`)
	// escapedDigit matches the start of a text that continues a word with an escape of a URL, JSON or XML.
	escapedDigit = regexp.MustCompile(`^(?i:%(?:25)?(?:2b|2f|3d)|\\+(?:/|u002b|u002f|u003d)|&#)`)
	// assignedName matches a name at the end of a text, as a query string, YAML or JSON has it before a value, such
	// as "dek=" in "v=1&dek=". Its last character alone would split the ciphertext's padding, or occur a different number
	// of times in each row.
	assignedName = regexp.MustCompile(`\w+(?:=|: |": ?")$`)
	// foreignWord matches a ciphertext of Vault, or one of AWS KMS by the start that these have in practice.
	foreignWord = regexp.MustCompile(`vault:v\d+:[\w+/]{38,}={0,2}|\bAQ[EI][CD]AH[\w+/-]{60,}={0,2}`)
	number      = regexp.MustCompile(`\b\d{2,9}\b`)
	simpleName  = regexp.MustCompile(`^[A-Za-z_]\w*$`)
)

// Suggester finds the values of [Spec.Extract] that fit the rows of a table.
type Suggester struct {
	*Table
	sql    *sqlDatabase
	column string
}

// NewSuggester returns a Suggester for a table that was opened with [Spec.ForPlan].
func (t *Table) NewSuggester(ctx context.Context) (*Suggester, error) {
	db := t.db.(*sqlDatabase)
	column, err := db.spell(ctx, t.spec.Blob)
	return &Suggester{t, db, column}, wrapError(db, "reading the catalog", err)
}

// Expressions returns an expression for each ciphertext that is a whole word of a value. It finds none inside another
// encoding, as in a message of the AWS Encryption SDK or a protected header of JWE, and none whose length is stored.
func (s *Suggester) Expressions(value []byte) (found []string) {
	if s.layout.blobKind != kindText {
		return nil
	}
	var document any
	isJSON := json.Unmarshal(value, &document) == nil
	if _, isString := document.(string); !isJSON || isString && !s.layout.needsExtract {
		switch {
		case !s.layout.needsExtract:
			return s.inText(s.column, string(value), value)
		case strings.HasPrefix(s.sql.outer.kind, "_"): // an array
			return s.inText(s.column+"::text", string(value), value)
		}
		return nil // only the first part of a large document
	}
	var walk func(node any, path []jsonStep)
	walk = func(node any, path []jsonStep) {
		switch node := node.(type) {
		case string:
			if blobtext.IsVault([]byte(node)) { // in a longer text, its colons would be taken for separators
				found = append(found, s.sql.jsonText(s.column, path))
			} else if len(node) >= minValueBytes {
				found = append(found, s.inText(s.sql.jsonText(s.column, path), node, value)...)
			}
		case []any:
			for i, element := range node {
				walk(element, append(path, jsonStep{index: i}))
			}
		case map[string]any:
			for name, member := range node {
				walk(member, append(path, jsonStep{member: &name}))
			}
		}
	}
	walk(document, nil)
	return found
}

// inText returns the expressions for the ciphertexts in text, which sql selects, and which is a part of value.
func (s *Suggester) inText(sql, text string, value []byte) (found []string) {
	for _, at := range encodedWord.FindAllStringIndex(text, -1) {
		before, word, after := text[:at[0]], text[at[0]:at[1]], strings.TrimRight(text[at[1]:], "\n")
		blob, _, err := rowfile.ParseFile([]byte(word))
		if err != nil || escapedDigit.MatchString(after) {
			continue
		}
		_, err = crypto.ParseBlob(blob)
		if err != nil && foreignWord.FindString(word) != word || storesLength(value, before, len(word), len(blob)) {
			continue
		}
		expression := sql
		start := assignedName.FindString(before)
		if start == "" && before != "" {
			start = string([]rune(before)[len([]rune(before))-1:])
		}
		if strings.Contains(word, "\n") && (start == "\n" || strings.HasPrefix(after, "\n")) {
			continue // a line end would also split the word
		}
		if start != "" {
			expression = s.sql.field(expression, start, strings.Count(before, start)+1)
		}
		if after != "" && !strings.HasPrefix(after, start) || after != "" && start == "" {
			expression = s.sql.field(expression, string([]rune(after)[:1]), 1)
		}
		if expression != s.column {
			found = append(found, expression)
		}
	}
	return found
}

// ForeignBlobs returns the ciphertexts of Vault and AWS KMS that it recognizes in a value.
func ForeignBlobs(value []byte) (blobs [][]byte) {
	for _, word := range foreignWord.FindAll(bytes.ReplaceAll(value, []byte(`\/`), []byte("/")), -1) {
		if blob, _, err := rowfile.ParseFile(word); err == nil {
			blobs = append(blobs, blob)
		}
	}
	return blobs
}

// storesLength reports whether a value has a number that may be the length of its ciphertext, as text or as bytes. The
// last number before the ciphertext may also be the length of a string around it, as in PHP's serialize or a netstring.
func storesLength(value []byte, before string, textLength, blobLength int) bool {
	for _, digits := range number.FindAll(value, -1) {
		if n, err := strconv.Atoi(string(digits)); err == nil && (n == textLength || n == blobLength) {
			return true
		}
	}
	earlier := number.FindAllString(before, -1)
	if len(earlier) == 0 {
		return false
	}
	n, err := strconv.Atoi(earlier[len(earlier)-1])
	return err == nil && n >= textLength && n <= len(value)
}

// Condition returns a value for [Spec.Where] that selects the row with the given key.
func (s *Suggester) Condition(ctx context.Context, key string) (string, error) {
	texts, err := s.layout.key.split(key)
	if err != nil {
		return "", err
	}
	parts := make([]string, len(texts))
	for i, c := range s.layout.key {
		name, err := s.sql.spell(ctx, c.name)
		if err != nil {
			return "", wrapError(s.db, "reading the catalog", err)
		}
		value := s.sql.literal(texts[i])
		switch {
		case c.order == "integer":
			value = texts[i]
		case c.cast != "":
			value = fmt.Sprintf(c.cast, value)
		case c.kind == kindBytes:
			value = "X" + value
		}
		parts[i] = name + " = " + value
	}
	return strings.Join(parts, " AND "), nil
}

// ReadValues returns the whole ciphertext column of some rows, by key. Of a large value, it returns the first part.
// It leaves out all large values but the first few.
func (t *Table) ReadValues(ctx context.Context, keys []string) (map[string][]byte, error) {
	const maxLarge = 8
	t.db.dropConnections()
	whole, err := Open(ctx, t.source, Spec{Table: t.spec.Table, Key: t.spec.Key, Blob: t.spec.Blob, ForPlan: true})
	if err != nil {
		return nil, err
	}
	defer whole.Close()
	records, err := whole.lookUp(ctx, keys)
	values := map[string][]byte{}
	large := 0
	for i, r := range records {
		switch {
		case r == nil:
		case r.size <= maxColumnBytes:
			values[keys[i]] = r.blob
		case large < maxLarge:
			large++
			value := largeValue{ctx: ctx, table: whole, key: keys[i], unread: r.size}
			if err := value.readPart(); err != nil {
				return nil, err
			}
			values[keys[i]] = value.part
		}
	}
	return values, err
}

func (p *postgres) spell(ctx context.Context, name string) (spelled string, err error) {
	err = p.pool.QueryRowContext(ctx, "SELECT quote_ident($1::text)", name).Scan(&spelled)
	return spelled, err
}

func (p *postgres) jsonText(name string, path []jsonStep) string {
	if !p.needsExtract {
		name += "::json"
	}
	if len(path) == 0 {
		return name + "#>>'{}'"
	}
	for i, step := range path {
		name += "->"
		if i == len(path)-1 {
			name += ">"
		}
		if step.member == nil {
			name += strconv.Itoa(step.index)
		} else {
			name += p.literal(*step.member)
		}
	}
	return name
}

func (p *postgres) field(text, separator string, n int) string {
	return fmt.Sprintf("split_part(%s, %s, %d)", text, p.literal(separator), n)
}

// spell asks the server, because no function tells the reserved words.
func (m *mySQL) spell(ctx context.Context, name string) (string, error) {
	if simpleName.MatchString(name) && explain(ctx, m.pool, "SELECT 1 AS "+name) == nil {
		return name, nil
	}
	return quoteName(name, mySQLQuote), ctx.Err()
}

func (m *mySQL) jsonText(name string, path []jsonStep) string {
	text := "$"
	for _, step := range path {
		switch {
		case step.member == nil:
			text += fmt.Sprintf("[%d]", step.index)
		case simpleName.MatchString(*step.member):
			text += "." + *step.member
		default:
			text += "." + strconv.Quote(*step.member)
		}
	}
	return fmt.Sprintf("JSON_UNQUOTE(JSON_EXTRACT(%s, %s))", name, m.literal(text))
}

func (m *mySQL) field(text, separator string, n int) string {
	first := fmt.Sprintf("SUBSTRING_INDEX(%s, %s, %d)", text, m.literal(separator), n)
	if n == 1 {
		return first
	}
	return fmt.Sprintf("SUBSTRING_INDEX(%s, %s, -1)", first, m.literal(separator))
}
