package table

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// inspector queries a database's catalog about one table.
type inspector interface {
	syntax() syntax
	// findTable checks that the table exists and is supported, and records it in the selection. It must be called
	// first.
	findTable(ctx context.Context, schema, name string) error
	readColumns(ctx context.Context) (map[string]column, error)
	// uniqueIndexes returns the unique indexes that cover whole values and are always valid, the primary key first.
	uniqueIndexes(ctx context.Context) ([]index, error)
	// setKey checks the types of the index's columns, and records them as the selection's key.
	setKey(ctx context.Context, x index, columns map[string]column) error
	// keepAutomatic makes updates keep the values of the columns that the server would otherwise set by itself.
	keepAutomatic(ctx context.Context, columns map[string]column) error
	// asText returns the SQL for a column's value as text.
	asText(c column) string
}

// syntax describes a dialect's names and column types. The lists of types are separated by spaces.
type syntax struct {
	quote              byte
	texts, bytes, json string
	documents          string // json, and the arrays of texts
	scalars            string // the other types that can be the value of a context entry
	blobs              string // texts and bytes, worded for an error message
}

// column describes a column of a table.
type column struct {
	name      string
	sql       string // the name, quoted and with the table's alias
	kind      string // the name of its type
	nullable  bool
	maxLen    int64 // in characters, or bytes if binary; 0 if unlimited
	generated bool
	automatic bool   // it has ON UPDATE CURRENT_TIMESTAMP
	fullType  string // MySQL: the type with its attributes. PostgreSQL: the quoted name of an enum type.
	collation string // MySQL only
}

// index is a unique index.
type index struct {
	name       string
	columns    []string
	collations []uint32 // PostgreSQL: the oid for each column, or 0
}

// inspect checks that the table can be migrated, and prepares the selection.
func (d *sqlDatabase) inspect(ctx context.Context) (layout, error) {
	quote := d.syntax().quote
	schema, name, err := parseTable(d.spec.Table, quote)
	if err != nil {
		return layout{}, fmt.Errorf("%w: table: %w", ErrUnsupported, err)
	}
	if err := d.findTable(ctx, schema, name); err != nil {
		return layout{}, err
	}
	columns, err := d.readColumns(ctx)
	if err != nil {
		return layout{}, err
	}
	d.spec = d.spec.spelledAs(columns)
	if err := d.spec.Check(); err != nil { // two spellings may name one column
		return layout{}, fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	if err := d.inspectKey(ctx, columns); err != nil {
		return layout{}, err
	}
	if err := d.inspectBlob(ctx, columns); err != nil {
		return layout{}, err
	}
	if err := d.inspectTexts(ctx, columns); err != nil {
		return layout{}, err
	}
	if err := d.checkReadable(ctx); err != nil {
		return layout{}, err
	}
	if !d.spec.ForCensus {
		err = d.keepAutomatic(ctx, columns)
	}
	return d.layout, err
}

// inspectKey finds the unique index that consists of the key's columns.
func (d *sqlDatabase) inspectKey(ctx context.Context, columns map[string]column) error {
	names := d.spec.keyNames()
	if _, ok := columns[d.spec.Key]; ok { // a name may itself contain a comma
		names = []string{d.spec.Key}
	}
	for _, name := range names {
		switch c, ok := columns[name]; {
		case !ok:
			return noColumnError(name, columns)
		case c.generated:
			return keyGeneratedError(name)
		}
	}
	indexes, err := d.uniqueIndexes(ctx)
	if err != nil {
		return err
	}
	d.blobIsUnique = slices.ContainsFunc(indexes, func(x index) bool { return slices.Contains(x.columns, d.spec.Blob) })
	sorted := func(names []string) []string { return slices.Sorted(slices.Values(names)) }
	at := slices.IndexFunc(indexes, func(x index) bool { return slices.Equal(sorted(x.columns), sorted(names)) })
	if at < 0 {
		return keyNotUniqueError(names, indexes)
	}
	if err := d.setKey(ctx, indexes[at], columns); err != nil {
		return err
	}
	for i, name := range indexes[at].columns {
		if columns[name].nullable {
			return fmt.Errorf(
				"%w: the key column %q is nullable, and rows with a NULL key would be missed; declare it NOT NULL, also "+
					"in tables that inherit it, and validate a constraint that is NOT VALID",
				ErrUnsupported, name,
			)
		}
		d.key[i].place = slices.Index(names, name)
	}
	return nil
}

// inspectBlob checks the ciphertext column, and selects it.
func (d *sqlDatabase) inspectBlob(ctx context.Context, columns map[string]column) error {
	types := d.syntax()
	blob, ok := columns[d.spec.Blob]
	d.outer = blob
	d.maxBlobLen = blob.maxLen
	d.blob = quoteName(blob.name, types.quote)
	switch {
	case !ok:
		return noColumnError(d.spec.Blob, columns)
	case blob.generated:
		return fmt.Errorf("%w: column %q is generated, and cannot be written", ErrUnsupported, blob.name)
	case d.spec.Extract != "" && !d.spec.ForCensus: // the rest of a value may need other keys
		return d.inspectExtract(ctx, blob)
	case slices.Contains(strings.Fields(types.texts), blob.kind):
		d.blobKind = kindText
	case slices.Contains(strings.Fields(types.bytes), blob.kind):
		d.blobKind = kindBytes
	case d.isDocument(blob) && (d.spec.ForCensus || d.spec.ForPlan):
		d.blobKind = kindText
		d.needsExtract = !d.spec.ForCensus
		blob.sql = d.asText(blob)
	case d.isDocument(blob):
		return fmt.Errorf(
			"%w: column %q is of type %s; want %s. For a ciphertext inside it, meridian migrate plan prints the flag --extract",
			ErrUnsupported, blob.name, blob.kind, types.blobs,
		)
	default:
		return fmt.Errorf("%w: column %q is of type %s; want %s", ErrUnsupported, blob.name, blob.kind, types.blobs)
	}
	d.columns = []string{blob.sql}
	return nil
}

// inspectTexts checks the columns for the encryption context and the names of the keys, and selects them.
func (d *sqlDatabase) inspectTexts(ctx context.Context, columns map[string]column) error {
	types := d.syntax()
	type wanted struct {
		name, types        string
		isContext, asBytes bool
	}
	all := []wanted{
		{name: d.spec.Context, types: types.json + " " + types.texts, isContext: true},
		{name: d.spec.To, types: types.texts},
		{name: d.spec.SourceKey, types: types.texts},
	}
	for _, e := range d.spec.Entries {
		all = append(all, wanted{name: e.Column, types: types.texts + " " + types.scalars, isContext: true, asBytes: e.Base64})
	}
	for _, w := range all {
		c, exists := columns[w.name]
		want := strings.Fields(w.types)
		switch {
		case w.name == "":
		case exists && slices.Contains(want, c.kind):
			d.columns = append(d.columns, d.asText(c))
		case w.asBytes, w.isContext && !exists && !columnName.MatchString(w.name):
			expression, err := d.checkExpression(ctx, cmp.Or(c.sql, w.name))
			if err != nil {
				return err
			}
			if expression.kind == "" || !w.asBytes {
				expression.sql = d.asText(expression)
			}
			d.columns = append(d.columns, expression.sql)
		case !exists:
			return noColumnError(w.name, columns)
		default:
			return fmt.Errorf(
				"%w: column %q is of type %s; want %s", ErrUnsupported, c.name, c.kind, strings.Join(want, ", "),
			)
		}
	}
	return nil
}

// columnName matches a text that is meant as a column, so that a misspelled one is not reported as a bad expression.
var columnName = regexp.MustCompile(`^[\pL\pN_ -]*$`)

// checkExpression checks an SQL expression, and returns it as a column. That has a kind only if it is binary.
func (d *sqlDatabase) checkExpression(ctx context.Context, expression string) (column, error) {
	d.hasExpressions = true
	c := column{sql: "(\n" + expression + "\n)"} // on its own lines, because it may end in a comment
	var types []*sql.ColumnType
	err := d.transact(ctx, modeRead, func(tx *sql.Tx) error {
		rows, err := tx.QueryContext(ctx, "SELECT "+c.sql+" FROM "+d.from+" LIMIT 0")
		if err != nil {
			return err
		}
		types, err = rows.ColumnTypes()
		return errors.Join(err, rows.Close())
	})
	switch {
	case err != nil && (d.classify(err).isTransient() || errors.Is(err, context.Canceled)):
		return c, err
	case err != nil:
		return c, fmt.Errorf("%w: %q is neither a column nor a valid expression: %w", ErrUnsupported, expression, err)
	case len(types) != 1:
		return c, fmt.Errorf("%w: %q is not a single value", ErrUnsupported, expression)
	}
	if kind := strings.ToLower(types[0].DatabaseTypeName()); slices.Contains(strings.Fields(d.syntax().bytes), kind) {
		c.kind = kind
	}
	return c, nil
}

// checkReadable uses EXPLAIN to check that the condition is valid and that the user may run the query for the first
// page. It reads no rows. With a condition, even a missing privilege may be reported as an invalid condition.
func (d *sqlDatabase) checkReadable(ctx context.Context) error {
	return d.transact(ctx, modeRead, func(tx *sql.Tx) error {
		if d.spec.Where != "" {
			err := explain(ctx, tx, "SELECT 1 FROM "+d.from+" WHERE CASE WHEN\n"+d.spec.Where+"\nTHEN 1 ELSE 0 END = 1")
			if err != nil && !d.classify(err).isTransient() && !errors.Is(err, context.Canceled) {
				return fmt.Errorf("%w: invalid condition: %w", ErrUnsupported, err)
			}
			if err != nil {
				return err
			}
		}
		first, _, err := d.pageQuery(pageRequest{rows: 1}, nil)
		if err != nil {
			return err
		}
		if err := explain(ctx, tx, first); err != nil {
			return fmt.Errorf("reading %s: %w", d.name, err)
		}
		return nil
	})
}
