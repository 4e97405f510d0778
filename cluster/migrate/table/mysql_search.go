package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
)

const (
	errorNoSuchTable = 1146
	// maxLockedBytes is the size up to which a table is read although its writers have to wait for that.
	maxLockedBytes = 16 << 20
)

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
		found, err := m.listSchema(ctx, c, schema)
		if err == nil {
			err = m.addTableIDs(ctx, schema, found)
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

// listSchema returns the tables of a schema, and adds their size to c. The catalog has no snapshot, and shows no columns
// for a table that is being dropped or renamed. listSchema then returns errChanged, so that the listing is retried.
func (m *mySQL) listSchema(ctx context.Context, c *Coverage, schema string) ([]catalogTable, error) {
	tables, size, err := m.listTables(ctx, schema)
	if err == nil {
		err = m.listColumns(ctx, schema, tables)
	}
	if err != nil {
		return nil, err
	}
	for i, t := range tables {
		if t.columns != nil && t.hidden != reasonUndescribed {
			continue
		}
		err := explain(ctx, m.pool, "SELECT 1 FROM "+t.quoted+" WHERE FALSE")
		switch serverErr, ok := errors.AsType[*mysql.MySQLError](err); {
		case err == nil, ok && serverErr.Number == errorNoSuchTable:
			return nil, fmt.Errorf("%s: %w", t.quoted, errChanged)
		case !ok, m.classify(err).isTransient():
			return nil, err
		}
		tables[i].hidden = reasonUndescribed // the user may not read it, or it is damaged
		tables[i].from = ""
	}
	c.Bytes += size
	return tables, nil
}

const reasonUndescribed = "the server does not describe it to this user"

// whyNotLocked returns why a table of an engine without transactions must not be read, or "" if it may be.
func whyNotLocked(engine string, size sql.Null[int64]) string {
	switch {
	case engine == "":
		return reasonUndescribed
	case !slices.Contains([]string{"MyISAM", "Aria", "MEMORY"}, engine):
		return fmt.Sprintf("its engine %s would lock out writers during the search", engine)
	case !size.Valid || size.V > maxLockedBytes:
		return fmt.Sprintf("its engine %s locks out writers during the search, and it is not known to have at most %d MiB",
			engine, maxLockedBytes>>20)
	}
	return ""
}

// listTables returns the tables of a schema without their columns, and their size.
func (m *mySQL) listTables(ctx context.Context, schema string) (tables []catalogTable, total int64, _ error) {
	err := eachRow(ctx, m.pool, func(rows *sql.Rows) error {
		var t catalogTable
		var kind, engine string
		var size sql.Null[int64]
		if err := rows.Scan(&t.schema, &t.name, &kind, &engine, &t.locksWriters, &size, &t.storage); err != nil {
			return err
		}
		total += size.V
		if t.locksWriters {
			t.hidden = whyNotLocked(engine, size)
		}
		t.quoted = quoteName(t.schema, mySQLQuote) + "." + quoteName(t.name, mySQLQuote)
		switch {
		case t.hidden != "":
		case kind == "SYSTEM VERSIONED":
			t.from = t.quoted + " FOR SYSTEM_TIME ALL"
		default:
			t.from = t.quoted
		}
		tables = append(tables, t)
		return nil
	}, `
SELECT table_schema, table_name, table_type, COALESCE(t.engine, ''), COALESCE(e.transactions, '') <> 'YES',
	data_length, CONCAT_WS(' ', t.engine, create_time)
FROM information_schema.tables AS t LEFT JOIN information_schema.engines AS e ON e.engine = t.engine
WHERE table_schema = ? AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') ORDER BY table_name`, schema)
	return tables, total, err
}

// addTableIDs adds InnoDB's ids to the storage of the tables. Unlike the time of creation, they also show that a
// partition was exchanged. It adds nothing if the user lacks the privilege PROCESS, or if the server is too old.
func (m *mySQL) addTableIDs(ctx context.Context, schema string, tables []catalogTable) error {
	ids := map[string]string{}
	err := eachRow(ctx, m.pool, func(rows *sql.Rows) error {
		var path, id string
		err := rows.Scan(&path, &id)
		path, _, _ = strings.Cut(path, "#") // the rest names a partition
		ids[path] += " " + id
		return err
	}, `SELECT name, table_id FROM /*!80000 information_schema.innodb_tables */
/*M! information_schema.innodb_sys_tables */ ORDER BY name`)
	if class := m.classify(err); err != nil && class != classDenied && class != classUnknown {
		return err
	}
	for i, t := range tables {
		tables[i].storage += ids[schema+"/"+t.name]
	}
	return nil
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
		var isBinary, isWide bool
		if err := rows.Scan(&table, &c.name, &c.isKey, &c.isShort, &isBinary, &isWide, &c.isNumber); err != nil {
			return err
		}
		c.value = quoteName(c.name, mySQLQuote)
		if isWide { // only text fits such a column, and a census knows most encodings only in UTF-8
			c.value = "CONVERT(" + c.value + " USING utf8mb4)"
		}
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
	data_type <> 'json' AND COALESCE(character_maximum_length, 0) < ?, data_type IN ('binary', 'varbinary'),
	COALESCE(character_set_name, '') IN ('ucs2', 'utf16', 'utf16le', 'utf32'), numeric_precision IS NOT NULL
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
