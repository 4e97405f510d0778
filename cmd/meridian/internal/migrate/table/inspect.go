package table

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// inspector queries a database's catalog about one table.
type inspector interface {
	// findTable checks that the table exists and is supported, and records it in the inspector and the layout. It must
	// be called first.
	findTable(ctx context.Context, schema, name string) error
	columns(ctx context.Context) (map[string]column, error)
	// checkKey checks the key column's type, finds the index that makes it unique, and records its kind and order in
	// the layout.
	checkKey(ctx context.Context, key column) error
}

// column describes a column of a table.
type column struct {
	kind      string // the name of its type
	nullable  bool
	maxLen    int64 // in characters, or bytes if binary; 0 if unlimited
	generated bool
	number    int    // PostgreSQL: the attribute number
	fullType  string // MySQL: the type with its attributes
	collation string // MySQL only
}

// columnTypes lists a database's supported column types, separated by spaces.
type columnTypes struct {
	texts, bytes, json string
	blobs              string // texts and bytes, worded for an error message
}

// inspect checks that a table can be migrated, and fills in l.
func inspect(ctx context.Context, i inspector, spec Spec, types columnTypes, l *layout, schema, name string) error {
	if err := i.findTable(ctx, schema, name); err != nil {
		return err
	}
	columns, err := i.columns(ctx)
	if err != nil {
		return err
	}
	key, ok := columns[spec.Key]
	if !ok {
		return noColumnError(spec.Key, columns)
	}
	if err := i.checkKey(ctx, key); err != nil {
		return err
	}
	blob, ok := columns[spec.Blob]
	switch {
	case key.nullable:
		return fmt.Errorf(
			"%w: the key column %q is nullable, and rows with a NULL key would be missed; declare it NOT NULL",
			ErrUnsupported, spec.Key,
		)
	case !ok:
		return noColumnError(spec.Blob, columns)
	case blob.generated:
		return fmt.Errorf("%w: column %q is generated, and cannot be written", ErrUnsupported, spec.Blob)
	case slices.Contains(strings.Fields(types.texts), blob.kind):
		l.blobKind = kindText
	case slices.Contains(strings.Fields(types.bytes), blob.kind):
		l.blobKind = kindBytes
	default:
		return fmt.Errorf("%w: column %q is of type %s; want %s", ErrUnsupported, spec.Blob, blob.kind, types.blobs)
	}
	l.maxBlobLen = blob.maxLen
	return cmp.Or(
		checkTextColumn(spec.Context, types.json+" "+types.texts, columns),
		checkTextColumn(spec.To, types.texts, columns),
	)
}

// checkTextColumn returns an error if an optional column is configured but is missing or has none of the given types.
func checkTextColumn(name, types string, columns map[string]column) error {
	c, ok := columns[name]
	switch want := strings.Fields(types); {
	case name == "" || slices.Contains(want, c.kind):
		return nil
	case !ok:
		return noColumnError(name, columns)
	default:
		return fmt.Errorf(
			"%w: column %q is of type %s; want %s", ErrUnsupported, name, c.kind, strings.Join(want, ", "),
		)
	}
}

// checkReadable uses EXPLAIN to check that the condition is valid and that the user may run the query for the first
// page. It reads no rows. With a condition, even a missing privilege may be reported as an invalid condition.
func checkReadable(ctx context.Context, db interface {
	database
	explain(ctx context.Context, query string, args ...any) error
}, spec Spec, table, first string) error {
	if spec.Where != "" {
		err := db.explain(ctx, "SELECT 1 FROM "+table+" AS t WHERE CASE WHEN\n"+spec.Where+"\nTHEN 1 ELSE 0 END = 1")
		if err != nil && !db.classify(err).isTransient() && !errors.Is(err, context.Canceled) {
			return fmt.Errorf("%w: invalid condition: %w", ErrUnsupported, err)
		}
		if err != nil {
			return err
		}
	}
	if err := db.explain(ctx, first); err != nil {
		return fmt.Errorf("reading %s: %w", table, err)
	}
	return nil
}
