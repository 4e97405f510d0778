package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/go-sql-driver/mysql"
)

const errorNoSuchTable = 1146

func (m *mySQL) readCatalog(ctx context.Context, c *Coverage, named *layout) (tables []catalogTable, err error) {
	c.Bytes = 0
	c.User, err = m.account(ctx)
	if err != nil {
		return nil, err
	}
	schemas := []string{m.database}
	if named != nil && named.schema != m.database {
		schemas = append(schemas, named.schema)
	}
	for _, schema := range schemas {
		found, err := m.listTables(ctx, c, schema)
		if err == nil {
			err = m.listColumns(ctx, schema, found)
		}
		if err == nil {
			found, err = m.noteDenials(ctx, schema, c.User, found)
		}
		if err != nil {
			return nil, err
		}
		tables = append(tables, found...)
	}
	return tables, nil
}

// listTables returns the tables of a schema without their columns, and adds their size to c.
func (m *mySQL) listTables(ctx context.Context, c *Coverage, schema string) (tables []catalogTable, _ error) {
	err := eachRow(ctx, m.pool, func(rows *sql.Rows) error {
		var t catalogTable
		var kind, engine string
		var hasTransactions bool
		var size int64
		if err := rows.Scan(&t.schema, &t.name, &kind, &engine, &hasTransactions, &size); err != nil {
			return err
		}
		c.Bytes += size
		t.quoted = quoteName(t.schema, mySQLQuote) + "." + quoteName(t.name, mySQLQuote)
		switch {
		case !hasTransactions:
			t.hidden = fmt.Sprintf("its engine %s would lock out writers during the search", engine)
		case kind == "SYSTEM VERSIONED":
			t.from = t.quoted + " FOR SYSTEM_TIME ALL"
		default:
			t.from = t.quoted
		}
		tables = append(tables, t)
		return nil
	}, `
SELECT table_schema, table_name, table_type, COALESCE(t.engine, ''), COALESCE(e.transactions, '') = 'YES', COALESCE(data_length, 0)
FROM information_schema.tables AS t LEFT JOIN information_schema.engines AS e ON e.engine = t.engine
WHERE table_schema = ? AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') ORDER BY table_name`, schema)
	return tables, err
}

// listColumns adds the columns to the tables. It includes invisible ones.
func (m *mySQL) listColumns(ctx context.Context, schema string, tables []catalogTable) error {
	byName := map[string]*catalogTable{}
	for i := range tables {
		byName[tables[i].name] = &tables[i]
	}
	return eachRow(ctx, m.pool, func(rows *sql.Rows) error {
		var table string
		var c catalogColumn
		var isBinary bool
		if err := rows.Scan(&table, &c.name, &c.isKey, &c.isShort, &isBinary); err != nil {
			return err
		}
		c.value = quoteName(c.name, mySQLQuote)
		c.text = c.value
		if isBinary {
			c.text = "HEX(" + c.value + ")"
		}
		if t, ok := byName[table]; ok { // a view has columns too
			t.columns = append(t.columns, c)
		}
		return nil
	}, `
SELECT table_name, column_name, column_key = 'PRI' AND COALESCE(generation_expression, '') <> 'ROW END',
	data_type <> 'json' AND COALESCE(character_maximum_length, 0) < ?, data_type IN ('binary', 'varbinary')
FROM information_schema.columns WHERE table_schema = ? ORDER BY ordinal_position`, minValueBytes, schema)
}

// noteDenials marks the columns that the user may not read. The catalog omits the tables and columns on which a user
// has no privilege at all. So unless the user may read the whole schema, noteDenials adds a table that stands for those.
func (m *mySQL) noteDenials(ctx context.Context, schema, user string, tables []catalogTable) ([]catalogTable, error) {
	// Only a user who may read the whole schema learns that a table does not exist.
	quoted := quoteName(schema, mySQLQuote)
	err := explain(ctx, m.pool, "SELECT 1 FROM "+quoted+".`meridian: no such table`")
	if serverErr, ok := errors.AsType[*mysql.MySQLError](err); ok && serverErr.Number == errorNoSuchTable {
		return tables, nil
	}
	if err != nil && m.classify(err) != classDenied {
		return nil, err
	}
	grant := fmt.Sprintf("GRANT SELECT ON %s.* TO %s;", quoted, user)
	for i := range tables {
		t := &tables[i]
		t.grant = grant
		if t.from == "" {
			continue
		}
		for j, c := range t.columns {
			if c.isShort && !c.isKey {
				continue
			}
			allowed, err := m.isAllowed(ctx, "SELECT "+c.value+" FROM "+t.quoted+" WHERE FALSE")
			if err != nil {
				return nil, err
			}
			t.columns[j].isDenied = !allowed
		}
	}
	return slices.Insert(tables, 0, catalogTable{
		schema: schema, name: "*", grant: grant,
		hidden: "the server lists only the tables and columns that this user may access",
	}), nil
}

// mySQLSearchSettings lifts the time limits, and makes the server send each value as it is stored. A conversion between
// character sets would garble a raw ciphertext in a text column.
var mySQLSearchSettings = fmt.Sprintf(
	"SET SESSION character_set_results = binary, lock_wait_timeout = %[1]d, net_write_timeout = %[1]d "+
		"/*M!100101 , max_statement_time = 0 */ /*!50708 , max_execution_time = 0 */", int(outageTimeout.Seconds()),
)

// scan uses READ COMMITTED, because the server's default may be SERIALIZABLE, in which a SELECT locks its rows.
func (m *mySQL) scan(ctx context.Context, t *SearchedTable, do func([][]byte) error) error {
	tx, err := m.pool.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted, ReadOnly: true})
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // it has only read, and the connection is dropped if this fails
	if _, err := tx.ExecContext(ctx, mySQLSearchSettings); err != nil {
		return err
	}
	var values [][]byte
	var into []any
	return eachRow(ctx, tx, func(rows *sql.Rows) error {
		if into == nil {
			names, err := rows.Columns()
			if err != nil {
				return err
			}
			values = make([][]byte, len(names))
			for i := range values {
				into = append(into, (*sql.RawBytes)(&values[i]))
			}
		}
		if err := rows.Scan(into...); err != nil {
			return err
		}
		return do(values)
	}, t.query)
}
