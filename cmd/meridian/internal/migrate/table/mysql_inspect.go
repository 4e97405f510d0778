package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
)

// openMySQLTable connects and checks that the table can be migrated.
func openMySQLTable(ctx context.Context, source *Source, spec Spec) (*mySQL, error) {
	schema, name, err := parseTable(spec.Table, mySQLQuote)
	if err != nil {
		return nil, fmt.Errorf("%w: table: %w", ErrUnsupported, err)
	}
	if schema == "" {
		schema = source.mysql.DBName
	}
	m := &mySQL{}
	m.db, err = source.openMySQL(false)
	if err != nil {
		return nil, err
	}
	m.multi, err = source.openMySQL(true)
	if err != nil {
		return nil, errors.Join(err, m.db.Close())
	}
	i := &mySQLInspector{db: m.db, spec: spec, layout: &m.layout}
	if err := inspect(ctx, i, spec, mySQLTypes, &m.layout, schema, name); err != nil {
		return nil, errors.Join(err, m.close())
	}
	m.prepare(spec)
	if err := checkReadable(ctx, m, spec, m.layout.name, m.first); err != nil {
		return nil, errors.Join(err, m.close())
	}
	return m, nil
}

// mySQLInspector implements inspector for MySQL and MariaDB.
type mySQLInspector struct {
	db           *sql.DB
	spec         Spec
	layout       *layout
	schema, name string // as the server spells them
}

// mySQLTypes lists the supported column types.
var mySQLTypes = columnTypes{
	texts: "char varchar tinytext text mediumtext longtext", bytes: "varbinary tinyblob blob mediumblob longblob",
	json:  "json",
	blobs: "char, varchar or a text type (Base64), or varbinary or a blob type",
}

func (i *mySQLInspector) findTable(ctx context.Context, schema, name string) error {
	var kind, engine string
	err := i.db.QueryRowContext(ctx, `
SELECT table_schema, table_name, table_type, COALESCE(engine, ''), COALESCE(table_rows, -1) FROM information_schema.tables
WHERE table_schema = ? AND table_name = ? ORDER BY CAST(table_schema AS BINARY) = ? AND CAST(table_name AS BINARY) = ? DESC LIMIT 1`,
		schema, name, schema, name).Scan(&i.schema, &i.name, &kind, &engine, &i.layout.rows)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return fmt.Errorf(
			"%w: there is no table %s.%s, or this user has no permission to access it", ErrNoTable,
			quoteName(schema, mySQLQuote),
			quoteName(name, mySQLQuote),
		)
	case err != nil:
		return err
	}
	i.layout.name = quoteName(i.schema, mySQLQuote) + "." + quoteName(i.name, mySQLQuote)
	if kind != "BASE TABLE" && kind != "SYSTEM VERSIONED" {
		return fmt.Errorf("%w: %s is not a table, and a view has no unique key", ErrUnsupported, i.layout.name)
	}
	var transactions string
	err = i.db.QueryRowContext(
		ctx, "SELECT COALESCE(transactions, 'NO') FROM information_schema.engines WHERE engine = ?", engine,
	).Scan(&transactions)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	if transactions != "YES" {
		return fmt.Errorf(
			"%w: %s uses the %s engine, which has no transactions and locks whole tables; convert it to InnoDB",
			ErrUnsupported, i.layout.name, engine,
		)
	}
	return nil
}

func (i *mySQLInspector) columns(ctx context.Context) (map[string]column, error) {
	columns := map[string]column{}
	return columns, eachRow(ctx, i.db, func(rows *sql.Rows) error {
		var name string
		var c column
		err := rows.Scan(&name, &c.kind, &c.fullType, &c.nullable, &c.collation, &c.maxLen, &c.generated)
		c.kind = strings.ToLower(c.kind)
		columns[name] = c
		return err
	}, `
SELECT column_name, data_type, column_type, is_nullable = 'YES', COALESCE(collation_name, ''), COALESCE(character_maximum_length, 0),
	COALESCE(generation_expression, '') <> '' FROM information_schema.columns WHERE table_schema = ? AND table_name = ?`, i.schema, i.name)
}

func (i *mySQLInspector) checkKey(ctx context.Context, key column) error {
	switch key.kind {
	case "tinyint", "smallint", "mediumint", "int", "bigint":
		i.layout.order = "integer"
		i.layout.keyKind = kindInteger
		if strings.Contains(key.fullType, "unsigned") {
			i.layout.keyKind = kindUnsigned
		}
	case "uuid":
		i.layout.keyKind = kindUUID
		i.layout.order = key.fullType // MariaDB has changed the order of UUIDs
	case "char", "varchar":
		i.layout.keyKind = kindText
		i.layout.order = "text in collation " + key.collation
	case "binary", "varbinary":
		i.layout.keyKind = kindBytes
		i.layout.order = "bytes"
	default:
		return fmt.Errorf(
			"%w: the key column %q is of type %s; want an integer, uuid, char, varchar, binary or varbinary",
			ErrUnsupported, i.spec.Key, key.kind,
		)
	}
	if key.generated {
		return keyGeneratedError(i.spec.Key)
	}
	indexes, err := i.uniqueIndexes(ctx)
	if err != nil {
		return err
	}
	primary := ""
	for _, x := range indexes {
		if len(x.columns) == 1 && strings.EqualFold(x.columns[0], i.spec.Key) && !x.partial {
			return nil
		}
		if x.name == "PRIMARY" {
			primary = strings.Join(x.columns, ", ")
		}
	}
	return keyNotUniqueError(i.spec.Key, primary)
}

// mySQLIndex is a unique index.
type mySQLIndex struct {
	name    string
	columns []string
	partial bool // covers only a column prefix, or is not a B-tree
}

// uniqueIndexes returns the table's unique indexes with their columns in order. An index is marked partial if it covers
// only a prefix of a column or is not a B-tree.
func (i *mySQLInspector) uniqueIndexes(ctx context.Context) (found []mySQLIndex, err error) {
	err = eachRow(ctx, i.db, func(rows *sql.Rows) error {
		var index, column string
		var partial bool
		err := rows.Scan(&index, &column, &partial)
		if len(found) == 0 || found[len(found)-1].name != index {
			found = append(found, mySQLIndex{name: index})
		}
		last := &found[len(found)-1]
		last.columns = append(last.columns, column)
		last.partial = last.partial || partial
		return err
	}, `
SELECT index_name, COALESCE(column_name, ''), sub_part IS NOT NULL OR index_type <> 'BTREE' FROM information_schema.statistics
WHERE table_schema = ? AND table_name = ? AND non_unique = 0 ORDER BY index_name, seq_in_index`, i.schema, i.name)
	return found, err
}

// checkWritable checks that the server is not read-only, and uses EXPLAIN to check that the user may update the table.
func (m *mySQL) checkWritable(ctx context.Context) error {
	var readOnly string
	if err := m.db.QueryRowContext(ctx, "SELECT @@global.read_only").Scan(&readOnly); err != nil {
		return err
	}
	if isReadOnly(readOnly) {
		return fmt.Errorf("%w: this server is read-only (read_only) and may be a replica", ErrUnsupported)
	}
	placeholders := map[columnKind]string{
		kindInteger: "0", kindUnsigned: "0", kindUUID: "00000000-0000-0000-0000-000000000000",
	}
	key, err := m.keyValue(placeholders[m.layout.keyKind])
	if err == nil {
		values := []any{[]byte{}, key, []byte{}}
		if m.guards {
			values = append(values, "")
		}
		err = m.explain(ctx, strings.TrimSuffix(m.guarded, ";"), values...)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", m.layout.name, err)
	}
	return nil
}

// isReadOnly interprets the read_only variable. It is a number, or since MariaDB 12 one of several words.
func isReadOnly(value string) bool { return value != "0" && value != "OFF" }

func (m *mySQL) explain(ctx context.Context, query string, args ...any) error {
	return eachRow(ctx, m.db, func(*sql.Rows) error { return nil }, "EXPLAIN "+query, args...)
}
