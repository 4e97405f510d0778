package table

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// querier is a pool or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// errEnough ends [eachRow] early without an error.
var errEnough = errors.New("no more rows are needed")

// eachRow runs a query and calls scan for each row.
func eachRow(ctx context.Context, in querier, scan func(*sql.Rows) error, query string, args ...any) error {
	rows, err := in.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	for err == nil && rows.Next() {
		err = scan(rows)
	}
	if err == errEnough {
		err = nil
	}
	return errors.Join(err, rows.Err(), rows.Close())
}

// explain runs EXPLAIN on a query and discards the plan, to learn whether the database accepts the query without
// executing it.
func explain(ctx context.Context, in querier, query string, args ...any) error {
	return eachRow(ctx, in, func(*sql.Rows) error { return nil }, "EXPLAIN "+query, args...)
}

// selection holds the results of inspecting a table, and the parts of SQL that all statements share.
type selection struct {
	layout
	spec Spec
	from string // the table with the alias t
	blob string // the ciphertext column, quoted
	// blobIsUnique is true if the ciphertext column is part of a unique index.
	blobIsUnique   bool
	columns        []string // the expressions for the blob, the context, both keys and the entries that the spec has
	outer          column   // the ciphertext column
	expression     string   // [Spec.Extract], in parentheses
	blobInPage     string   // with [Spec.Extract], replaces the first of columns in the query for a page
	hasExpressions bool     // some of columns come from the operator, and may fail on a row
}

// list returns the select list for [selection.eachRecord], given the expressions for its last two columns.
func (s *selection) list(meets, keyIndex string) string { return s.listOf(s.columns, meets, keyIndex) }

// pageList is list for a page, all of whose rows meet the condition.
func (s *selection) pageList() string {
	columns := slices.Clone(s.columns)
	columns[0] = cmp.Or(s.blobInPage, columns[0])
	return s.listOf(columns, "TRUE", "0")
}

func (s *selection) listOf(columns []string, meets, keyIndex string) string {
	var list strings.Builder
	list.WriteString(s.key.texts())
	for i, c := range columns {
		if i == 0 && s.expression != "" { // the text starts with its lengths, as in "12 8 AQEA"
			list.WriteString(", 0, " + c)
			continue
		}
		fmt.Fprintf(
			&list, ", COALESCE(OCTET_LENGTH(%s), -1), CASE WHEN OCTET_LENGTH(%s) <= %d THEN %s END", c, c,
			maxColumnBytes, c,
		)
	}
	return list.String() + ", " + meets + ", " + keyIndex
}

// keysList is like list, but evaluates nothing besides the key.
func (s *selection) keysList() string {
	return s.key.texts() + strings.Repeat(", -1, NULL", len(s.columns)) + ", TRUE, 0"
}

// meets returns the SQL that tells whether a row meets the condition. It is never NULL.
func (s *selection) meets() string {
	return "CASE WHEN " + s.spec.condition() + " THEN TRUE ELSE FALSE END"
}

// eachRecord runs a query with the select list of [selection.list], and calls do for each row.
func (s *selection) eachRecord(
	ctx context.Context, tx *sql.Tx, do func(record) error, query string, args ...any,
) error {
	var r record
	texts := make([]string, len(s.key))
	entries := make([]textValue, len(s.spec.Entries))
	var into []any
	for i := range texts {
		into = append(into, &texts[i])
	}
	into = append(into, &r.size, &r.blob)
	if s.spec.Context != "" {
		into = append(into, &r.context.size, &r.context.value)
	}
	if s.spec.To != "" {
		into = append(into, &r.to.size, &r.to.value)
	}
	if s.spec.SourceKey != "" {
		into = append(into, &r.source.size, &r.source.value)
	}
	for i := range entries {
		into = append(into, &entries[i].size, &entries[i].value)
	}
	into = append(into, &r.meets, &r.keyIndex)
	return eachRow(ctx, tx, func(rows *sql.Rows) (err error) {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		r.entries = append([]textValue(nil), entries...)
		r.key, err = s.key.join(texts)
		if err == nil && s.expression != "" {
			err = r.splitExtracted()
		}
		if err != nil {
			return err
		}
		return do(r)
	}, query, args...)
}

// storeByKeyIndex returns a callback for [selection.eachRecord] that stores each record at the index of its key.
func storeByKeyIndex(found []*record) func(record) error {
	return func(r record) error {
		found[r.keyIndex] = &r
		return nil
	}
}
