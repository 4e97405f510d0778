package table

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
)

const mySQLIntegers = "tinyint smallint mediumint int bigint"

func (m *mySQL) syntax() syntax {
	return syntax{
		quote: mySQLQuote, texts: "char varchar tinytext text mediumtext longtext", json: "json", documents: "json",
		bytes: "varbinary tinyblob blob mediumblob longblob", scalars: mySQLIntegers + " uuid",
		blobs: "char, varchar, varbinary, or a text or blob type",
	}
}

// asText drops the leading zeros of a ZEROFILL column, as an application that reads a number does.
func (m *mySQL) asText(c column) string {
	switch {
	case slices.Contains(strings.Fields(mySQLIntegers), c.kind):
		return "CAST(" + c.sql + " + 0 AS CHAR)"
	case c.kind == "uuid":
		return "CAST(" + c.sql + " AS CHAR)"
	}
	return c.sql
}

func (m *mySQL) findTable(ctx context.Context, schema, name string) error {
	schema = cmp.Or(schema, m.database)
	var kind, engine string
	err := m.pool.QueryRowContext(ctx, `
SELECT table_schema, table_name, table_type, COALESCE(engine, ''), COALESCE(table_rows, -1) FROM information_schema.tables
WHERE table_schema = ? AND table_name = ? ORDER BY CAST(table_schema AS BINARY) = ? AND CAST(table_name AS BINARY) = ? DESC LIMIT 1`,
		schema, name, schema, name).Scan(&m.schema, &m.table, &kind, &engine, &m.rows)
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
	m.name = quoteName(m.schema, mySQLQuote) + "." + quoteName(m.table, mySQLQuote)
	m.from = m.name + " AS t"
	m.versioned = kind == "SYSTEM VERSIONED"
	switch {
	case m.versioned && m.spec.ForCensus:
		m.from = m.name + " FOR SYSTEM_TIME ALL AS t"
	case m.versioned:
		if err := m.checkReadsPresent(ctx); err != nil {
			return err
		}
	case kind != "BASE TABLE":
		return fmt.Errorf("%w: %s is not a table, and a view has no unique key", ErrUnsupported, m.name)
	}
	return m.inspectEngine(ctx, engine)
}

// checkReadsPresent rejects a session that reads versioned tables as of some other time.
func (m *mySQL) checkReadsPresent(ctx context.Context) error {
	var asOf string
	err := m.pool.QueryRowContext(ctx, "SELECT @@system_versioning_asof").Scan(&asOf)
	if err == nil && asOf != "DEFAULT" {
		return fmt.Errorf("%w: system_versioning_asof hides the current rows of %s; unset it", ErrUnsupported, m.name)
	}
	return err
}

// inspectEngine checks that the table's engine has transactions, and finds out how soon a commit is durable.
func (m *mySQL) inspectEngine(ctx context.Context, engine string) error {
	var transactions string
	err := m.pool.QueryRowContext(
		ctx, "SELECT COALESCE(transactions, 'NO') FROM information_schema.engines WHERE engine = ?", engine,
	).Scan(&transactions)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	if transactions != "YES" {
		return fmt.Errorf(
			"%w: %s uses the %s engine, which has no transactions and locks whole tables; convert it to InnoDB",
			ErrUnsupported, m.name, engine,
		)
	}
	if engine != "InnoDB" {
		return nil
	}
	// A session cannot ask for durable commits. The server looks once a second whether its periodic flush is due.
	var seconds int
	err = m.pool.QueryRowContext(
		ctx, "SELECT IF(@@innodb_flush_log_at_trx_commit IN (1, 3), 0, @@innodb_flush_log_at_timeout + 1)",
	).Scan(&seconds)
	m.flushDelay = time.Duration(seconds) * time.Second
	return err
}

// implicitRowEnd is the hidden column of a versioned table that declares none itself.
const implicitRowEnd = "row_end"

func (m *mySQL) readColumns(ctx context.Context) (map[string]column, error) {
	columns := map[string]column{}
	m.rowEnd = ""
	err := eachRow(ctx, m.pool, func(rows *sql.Rows) error {
		var c column
		var expression string
		err := rows.Scan(&c.name, &c.kind, &c.fullType, &c.nullable, &c.collation, &c.maxLen, &expression, &c.automatic)
		c.sql = "t." + quoteName(c.name, mySQLQuote)
		c.kind = strings.ToLower(c.kind)
		c.generated = expression != ""
		if expression == "ROW END" {
			m.rowEnd = c.name
		}
		columns[c.name] = c
		return err
	}, `
SELECT column_name, data_type, column_type, is_nullable = 'YES', COALESCE(collation_name, ''), COALESCE(character_maximum_length, 0),
	COALESCE(generation_expression, ''), LOWER(COALESCE(extra, '')) LIKE '%on update%'
FROM information_schema.columns WHERE table_schema = ? AND table_name = ?`, m.schema, m.table)
	if m.versioned && m.rowEnd == "" {
		m.rowEnd = implicitRowEnd
		columns[m.rowEnd] = column{name: m.rowEnd, sql: "t." + m.rowEnd, kind: "timestamp", generated: true}
	}
	return columns, err
}

// uniqueIndexes leaves out the column that the server adds to each unique index of a versioned table. All current rows
// have the same value there.
func (m *mySQL) uniqueIndexes(ctx context.Context) (found []index, err error) {
	partial := map[string]bool{}
	err = eachRow(ctx, m.pool, func(rows *sql.Rows) error {
		var name, column string
		var isPartial bool
		err := rows.Scan(&name, &column, &isPartial)
		if len(found) == 0 || found[len(found)-1].name != name {
			found = append(found, index{name: name})
		}
		if last := &found[len(found)-1]; column != m.rowEnd {
			last.columns = append(last.columns, column)
		}
		partial[name] = partial[name] || isPartial
		return err
	}, `
SELECT index_name, COALESCE(column_name, ''), column_name IS NULL OR sub_part IS NOT NULL OR index_type <> 'BTREE'
FROM information_schema.statistics WHERE table_schema = ? AND table_name = ? AND non_unique = 0
ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index`, m.schema, m.table)
	return slices.DeleteFunc(found, func(x index) bool { return partial[x.name] }), err
}

const errorNoSuchIndex = 1176

func (m *mySQL) setKey(ctx context.Context, x index, columns map[string]column) error {
	m.byKey = m.from + " FORCE INDEX (" + quoteName(x.name, mySQLQuote) + ")"
	err := explain(ctx, m.pool, "SELECT 1 FROM "+m.byKey+" WHERE FALSE")
	if serverErr, ok := errors.AsType[*mysql.MySQLError](err); ok && serverErr.Number == errorNoSuchIndex {
		m.byKey = m.from // the index is invisible, but still enforces uniqueness
	} else if err != nil {
		return err
	}
	names := x.columns
	if m.versioned && m.spec.ForCensus {
		names = append(slices.Clone(names), m.rowEnd)
	}
	m.key = make(keyColumns, len(names))
	for i, name := range names {
		m.key[i], err = m.keyColumn(ctx, columns[name])
		if err != nil {
			return err
		}
		m.key[i].place = i
	}
	return nil
}

// keyColumn describes a column of the key.
func (m *mySQL) keyColumn(ctx context.Context, c column) (keyColumn, error) {
	k := keyColumn{name: c.name, kind: kindOther, order: c.kind, ordered: c.sql, text: c.sql}
	switch c.kind {
	case "tinyint", "smallint", "mediumint", "int", "bigint":
		k.order = "integer"
		k.kind = kindInteger
		if strings.Contains(c.fullType, "unsigned") {
			k.kind = kindUnsigned
		}
	case "uuid":
		k.order = c.fullType // MariaDB has changed the order of UUIDs
	case "char", "varchar":
		k.order = "text in collation " + c.collation
	case "binary", "varbinary":
		k.kind = kindBytes
		k.order = "bytes"
		k.text = "HEX(" + c.sql + ")"
	case "date", "datetime":
		k.text = "CAST(" + c.sql + " AS CHAR)"
	case "timestamp":
		k.text = "CAST(" + c.sql + " AS CHAR)"
		return k, m.checkUTC(ctx, c)
	default:
		return k, keyTypeError(c, "an integer, uuid, char, varchar, binary, varbinary, date, datetime or timestamp")
	}
	return k, nil
}

// checkUTC rejects a session in a local time zone, where two timestamps can have the same text. It does not change the
// zone itself, because triggers and the condition depend on it too.
func (m *mySQL) checkUTC(ctx context.Context, c column) error {
	var zone string
	err := m.pool.QueryRowContext(
		ctx, "SELECT IF(@@time_zone = 'SYSTEM', @@system_time_zone, @@time_zone)",
	).Scan(&zone)
	if err != nil || zone == "UTC" || zone == "Etc/UTC" || zone == "+00:00" {
		return err
	}
	reason := fmt.Sprintf("the key column %q is a timestamp", c.name)
	if c.name == m.rowEnd {
		reason = "the history of a versioned table is ordered by timestamps"
	}
	return fmt.Errorf(
		"%w: %s, which can be ambiguous in the time zone %s; add time_zone='%%2B00:00' to the URL's parameters",
		ErrUnsupported, reason, zone,
	)
}
