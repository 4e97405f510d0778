package table

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"meridian/crypto/blobtext"
)

// With [Spec.Extract], a record's blob is the result of that expression, and the rest of the value never leaves the
// server. So the comparison, the undo log and the rollback see only the ciphertext. A write replaces the old text by
// the new, which is exact because a ciphertext is long and random.

// errMalformed replaces the server's error for an expression, because that can quote the row's value.
var errMalformed = errors.New("an SQL expression fails on this row, as a cast of malformed JSON does")

// extractor is the SQL of a dialect for a ciphertext inside a larger value.
type extractor interface {
	// extract returns the SQL for one text with three parts, separated by spaces: the length of a column, its length
	// without the ciphertext, and the ciphertext as the column spells it. The text is NULL if the expression is. Both
	// lengths are equal if the expression cuts off padding, which would not fit a new ciphertext of another length.
	// For the column {"k":"AQEA"} and the expression that selects k, the text is: 12 8 AQEA
	extract(outer column, expression string) string
	// extractInPage is extract for a page, whose lengths no read-back compares. They may be those of a stored form.
	extractInPage(outer column, expression string) string
	// literal returns a string constant that means the same under all settings. It names a line end or tab by its code.
	literal(text string) string
}

// spelledIn returns the SQL for a ciphertext as a document spells it. A JSON path removes the document's escapes.
func spelledIn(document, ciphertext string, literal func(string) string) string {
	found := func(text string) string {
		return fmt.Sprintf(" WHEN POSITION(%[1]s IN %s) > 0 THEN %[1]s", text, document)
	}
	cases := found(ciphertext)
	lineEnds := []blobtext.Escape{{Plain: "\n", Sequence: `\n`}, {Plain: "\n", Sequence: `\\n`}}
	for _, e := range append(lineEnds, blobtext.JSONEscapes[:]...) {
		cases += found(fmt.Sprintf("REPLACE(%s, %s, %s)", ciphertext, literal(e.Plain), literal(e.Sequence)))
	}
	return "CASE" + cases + " ELSE " + ciphertext + " END"
}

// inspectExtract selects the ciphertext inside a column.
func (d *sqlDatabase) inspectExtract(ctx context.Context, outer column) error {
	if !d.isDocument(outer) && !slices.Contains(strings.Fields(d.syntax().texts), outer.kind) {
		return fmt.Errorf(
			"%w: column %q is of type %s, but a ciphertext can be replaced only inside text or JSON. A binary format "+
				"stores the length of its ciphertext, or authenticates it", ErrUnsupported, outer.name, outer.kind,
		)
	}
	expression, err := d.checkExpression(ctx, d.spec.Extract)
	if err != nil {
		return err
	}
	d.blobKind = kindText
	d.expression = expression.sql
	d.columns = []string{d.extract(outer, expression.sql)}
	d.blobInPage = d.extractInPage(outer, expression.sql)
	return nil
}

// isDocument reports whether a column is JSON or an array, which can be written only in part.
func (d *sqlDatabase) isDocument(c column) bool {
	return slices.Contains(strings.Fields(d.syntax().documents), c.kind)
}

// splitExtracted fills in a record whose blob is the text of [extractor.extract].
func (r *record) splitExtracted() error {
	r.size = -1
	r.outer = 0
	r.rest = 0
	if r.blob == nil {
		return nil
	}
	parts := bytes.SplitN(r.blob, []byte(" "), 3)
	if len(parts) != 3 {
		return errors.New("the database has returned a ciphertext without the length of its column")
	}
	outer, errOuter := strconv.ParseInt(string(parts[0]), 10, 64)
	rest, errRest := strconv.ParseInt(string(parts[1]), 10, 64)
	r.outer = outer
	r.rest = rest
	r.blob = parts[2]
	r.size = int64(len(r.blob))
	return errors.Join(errOuter, errRest)
}

// isMalformed reports whether a query has failed because an expression of the spec cannot handle some row.
func (d *sqlDatabase) isMalformed(err error) bool {
	return err != nil && d.hasExpressions && d.classify(err) == classRow
}

// isolatedPageRows limits a page with a malformed row, because isolating such rows can take two transactions for each.
const isolatedPageRows = 64

// isolatePage reads a page on which an expression has failed: first its keys, and then its rows.
func (d *sqlDatabase) isolatePage(ctx context.Context, r pageRequest) (page, error) {
	r.rows = min(r.rows, isolatedPageRows)
	r.onlyKeys = true
	p, err := d.countedPage(ctx, r)
	if err != nil || len(p.records) == 0 {
		return p, err
	}
	keys := make([]string, len(p.records))
	for i := range keys {
		keys[i] = p.records[i].key
	}
	found, err := d.find(ctx, keys)
	p.records = p.records[:0]
	for _, r := range found {
		if r != nil { // it may have been deleted meanwhile
			p.records = append(p.records, *r)
		}
	}
	p.cut = len(p.records) > 0
	return p, err
}

// isolateRows is find for keys on which an expression has failed. It halves them until it has the malformed rows.
func (d *sqlDatabase) isolateRows(ctx context.Context, keys []string) ([]*record, error) {
	if len(keys) == 1 {
		return []*record{{key: keys[0], size: -1, meets: true, isMalformed: true}}, nil
	}
	first, err := d.find(ctx, keys[:len(keys)/2])
	if err != nil {
		return nil, err
	}
	second, err := d.find(ctx, keys[len(keys)/2:])
	return append(first, second...), err
}

// maxPartBytes limits the documents that one transaction reads or rewrites on the server.
const maxPartBytes = 8 << 20

// maxMySQLWriteBytes is a lower limit for MySQL and MariaDB, which rewrite documents slowly while the rows are locked.
const maxMySQLWriteBytes = 1 << 20

// assumedDocumentBytes stands for the size of the documents until some have been read.
const assumedDocumentBytes = 128 << 10

// noteDocuments records the mean size of the documents that were read last.
func (t *Table) noteDocuments(total int64, rows int) {
	if total > 0 {
		t.documentBytes.Store(total / int64(rows))
	}
}

// extract evaluates the column and the expression once. The subquery is in the select list, because a locking read
// would not evaluate a lateral one again for a row that has just changed.
func (p *postgres) extract(outer column, expression string) string {
	length := "octet_length" // counting characters costs as much as converting JSONB to text
	if outer.maxLen > 0 {
		length = "length"
	}
	return fmt.Sprintf(`(SELECT %[1]s(document) || ' ' ||
	%[1]s(CASE WHEN strpos(document, spelled || '=') > 0 THEN document ELSE replace(document, spelled, '') END) || ' ' ||
	CASE WHEN octet_length(spelled) <= %[2]d THEN spelled ELSE left(spelled, %[2]d) END
FROM (SELECT document, %s AS spelled
	FROM (SELECT %s::text COLLATE "C" AS document, btrim(%s::text COLLATE "C", E'" \r\n') AS found OFFSET 0) AS a
	OFFSET 0) AS b)`, length, maxColumnBytes+1, spelledIn("document", "found", p.literal), outer.sql, expression)
}

// memberPath matches an expression such as (doc->'keys'->0->>'dek'), and captures the column's name.
var memberPath = regexp.MustCompile(
	`^\(\s*([a-z_][a-z0-9_]*|"\w+")(?: *-> *` + pathStep + `)* *->> *` + pathStep + `\s*\)$`,
)

const pathStep = `(?:'[^'\\]*'|\d+)`

// extractInPage avoids the conversion of JSONB to text, which is most of the cost of a read. A whole member is always
// part of its document. It needs the document's text only if JSON escapes one of its characters, or if it lacks
// padding, which a copy may have. The empty path yields the document without compression. The expression can occur
// where the aliases are visible, so they have names that no table uses.
func (p *postgres) extractInPage(outer column, expression string) string {
	asText := p.extract(outer, expression)
	path := memberPath.FindStringSubmatch(expression)
	if outer.kind != "jsonb" || path == nil || strings.Trim(path[1], `"`) != outer.name {
		return asText
	}
	return fmt.Sprintf(`(SELECT CASE
	WHEN mod(octet_length(%[1]s), 4) > 0
		OR octet_length(to_json(%[1]s)::text) > LEAST(octet_length(%[1]s), %[3]d) + length('""') THEN %[4]s
	ELSE %[2]s || ' ' || (%[2]s - octet_length(%[1]s)) || ' ' || %[1]s END
FROM (SELECT btrim(%[5]s COLLATE "C", E'" \r\n') AS %[1]s, pg_column_size(%[6]s #> '{}') AS %[2]s OFFSET 0) AS member)`,
		`"meridian found"`, `"meridian size"`, maxColumnBytes, asText, expression, outer.sql)
}

// splice returns the SQL for the column with a new ciphertext. It casts to no type with a length, which would truncate.
func (p *postgres) splice(before, after string) string {
	return fmt.Sprintf(`replace(%s::text COLLATE "C", %s, %s)::%s`, p.outer.sql, before, after, p.outer.kind)
}

func (p *postgres) literal(text string) string {
	quoted := "'" + strings.ReplaceAll(text, "'", "''") + "'"
	switch {
	case len(text) == 1 && unicode.IsControl(rune(text[0])):
		return fmt.Sprintf("chr(%d)", text[0])
	case strings.Contains(text, `\`):
		return "E" + strings.ReplaceAll(quoted, `\`, `\\`)
	}
	return quoted
}

func (m *mySQL) extract(outer column, expression string) string {
	found := m.trimmed(expression)
	spelled := spelledIn(outer.sql, found, m.literal)
	rest := fmt.Sprintf(
		"IF(POSITION(CONCAT(%[2]s, '=') IN %[1]s), CHAR_LENGTH(%[1]s), CHAR_LENGTH(REPLACE(%[1]s, %[3]s, '')))",
		outer.sql, found, spelled,
	)
	return fmt.Sprintf("CONCAT(CHAR_LENGTH(%s), ' ', %s, ' ', LEFT(%s, %d))", outer.sql, rest, spelled, maxColumnBytes+1)
}

func (m *mySQL) extractInPage(outer column, expression string) string {
	return m.extract(outer, expression)
}

// trimmed returns the SQL for an expression without quotes and a final line end.
func (m *mySQL) trimmed(expression string) string {
	return "TRIM(BOTH '\n' FROM TRIM(BOTH '\"' FROM " + m.inColumnCharset(expression) + "))"
}

// inColumnCharset returns the SQL for a text in the binary collation of the column's character set. With any other
// character set, MariaDB would convert the whole column and back, which changes some characters.
func (m *mySQL) inColumnCharset(text string) string {
	charset, _, _ := strings.Cut(cmp.Or(m.outer.collation, "utf8mb4"), "_")
	return fmt.Sprintf("CONVERT(%s USING %s) COLLATE %[2]s_bin", text, charset)
}

// splice returns the SQL for the column with a new ciphertext. The rows are locked and compared, so the expression
// gives the old one. MySQL's JSON does not pass through text, which would round decimals and turn dates into strings.
func (m *mySQL) splice(after string) string {
	found := m.trimmed(m.expression)
	before := spelledIn(m.outer.sql, found, m.literal)
	if m.outer.kind != "json" {
		return fmt.Sprintf("REPLACE(%s, %s, %s)", m.outer.sql, before, m.inColumnCharset(after))
	}
	pattern := `JSON_UNQUOTE(CONCAT('"%', ` + before + `, '%"'))` // a string that holds JSON keeps one level of escapes
	path := fmt.Sprintf("JSON_UNQUOTE(JSON_SEARCH(%s, 'one', %s, '!'))", m.outer.sql, pattern)
	return fmt.Sprintf(
		"JSON_REPLACE(%[1]s, %[2]s, CAST(REPLACE(JSON_EXTRACT(%[1]s, %[2]s), %s, %s) AS JSON))", m.outer.sql, path, before, after,
	)
}

func (m *mySQL) literal(text string) string {
	// The driver takes any question mark for a parameter.
	if strings.ContainsAny(text, `\?`) || strings.ContainsFunc(text, unicode.IsControl) {
		return fmt.Sprintf("_utf8mb4 X'%X'", text)
	}
	return "'" + strings.ReplaceAll(text, "'", "''") + "'"
}
