package table

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// postgresCatalog lists the columns of all tables. Only fixed-length types, numbers, addresses and small varchars are
// too short, so an unknown type is searched.
//
// A partition is read through its root, because a grant on the root does not extend to it. It is listed by itself only
// if it is foreign, if it is being detached, or if the user may read more of it than of the root. The latter includes a
// root whose statement can fail at another partition: a foreign one, or an unlogged one on a replica.
const postgresCatalog = `
SELECT n.nspname, c.relname, format('%I.%I', n.nspname, c.relname), c.oid::regclass::text, c.relkind::text,
	row_security_active(c.oid), CASE WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN quote_ident(n.nspname) ELSE '' END,
	a.attname, t.typsend = 'byteasend'::regproc,
	NOT c.relispartition AND EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p' AND a.attnum = ANY (conkey)),
	COALESCE(e.typlen, t.typlen) BETWEEN 1 AND $1::int - 1 OR t.typcategory IN ('N', 'I')
		OR t.oid IN ('varchar'::regtype, 'bpchar'::regtype) AND a.atttypmod - 4 BETWEEN 1 AND $1::int - 1,
	has_column_privilege(c.oid, a.attnum, 'SELECT')
FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace JOIN pg_attribute AS a ON a.attrelid = c.oid
	JOIN pg_type AS t ON t.oid = a.atttypid LEFT JOIN pg_type AS e ON e.oid = t.typelem AND t.typcategory = 'A'
	LEFT JOIN pg_class AS root ON c.relispartition AND root.oid = pg_partition_root(c.oid)
WHERE CASE
	WHEN c.relkind NOT IN ('r', 'p', 'm', 'f') OR a.attnum < 1 OR a.attisdropped OR NOT c.relispopulated
		OR c.relpersistence = 't' OR n.nspname IN ('pg_catalog', 'information_schema') THEN FALSE
	WHEN NOT c.relispartition OR c.relkind = 'f' THEN TRUE
	WHEN EXISTS (SELECT FROM pg_inherits AS i WHERE inhrelid = c.oid AND to_jsonb(i) @> '{"inhdetachpending": true}') THEN TRUE
	ELSE c.relkind = 'r' AND has_column_privilege(c.oid, a.attnum, 'SELECT') AND (row_security_active(root.oid)
		OR NOT has_column_privilege(root.oid, a.attname::text, 'SELECT') OR NOT has_schema_privilege(root.relnamespace, 'USAGE')
		OR root.oid IN (SELECT pg_partition_root(oid) FROM pg_class
			WHERE relispartition AND (relkind = 'f' OR relpersistence = 'u' AND pg_is_in_recovery())))
	END
ORDER BY 1, 2, a.attnum`

func (p *postgres) readCatalog(ctx context.Context, c *Coverage, _ *layout) (tables []catalogTable, _ error) {
	var hasLargeObjects, isUTF8 bool
	err := p.pool.QueryRowContext(
		ctx, "SELECT quote_ident(current_user), EXISTS (SELECT FROM pg_largeobject_metadata), getdatabaseencoding() = 'UTF8'",
	).Scan(&c.User, &hasLargeObjects, &isUTF8)
	if err != nil {
		return nil, err
	}
	if p.pool.QueryRowContext(ctx, "SELECT pg_database_size(current_database())").Scan(&c.Bytes) != nil {
		c.Bytes = -1 // the size is only for information
	}
	err = eachRow(ctx, p.pool, func(rows *sql.Rows) error {
		var t catalogTable
		var column catalogColumn
		var kind, deniedSchema string
		var hidesRows, isBinary, mayRead bool
		err := rows.Scan(&t.schema, &t.name, &t.quoted, &t.alias, &kind, &hidesRows, &deniedSchema,
			&column.name, &isBinary, &column.isKey, &column.isShort, &mayRead)
		if err != nil {
			return err
		}
		if len(tables) == 0 || tables[len(tables)-1].quoted != t.quoted {
			t.describePostgres(kind, hidesRows, deniedSchema, c.User)
			tables = append(tables, t)
		}
		column.isDenied = !mayRead || deniedSchema != ""
		column.value = quoteName(column.name, postgresQuote)
		column.text = column.value + "::text"
		if !isUTF8 { // the server would fail at text that it cannot convert, so take the bytes as they are stored
			column.text = "convert_to(" + column.text + ", 'SQL_ASCII')"
		}
		if !isBinary {
			column.value = column.text
		}
		last := &tables[len(tables)-1]
		last.columns = append(last.columns, column)
		return nil
	}, postgresCatalog, minValueBytes)
	if hasLargeObjects {
		tables = append(tables, catalogTable{
			schema: "pg_catalog", name: "pg_largeobject", hidden: "large objects are not searched",
		})
	}
	return tables, err
}

// describePostgres says how a table is read. kind is its relkind, and deniedSchema its schema if the user may not use it.
func (t *catalogTable) describePostgres(kind string, hidesRows bool, deniedSchema, user string) {
	t.isView = kind == "m"
	t.grant = fmt.Sprintf("GRANT SELECT ON %s TO %s;", t.quoted, user)
	if deniedSchema != "" {
		t.grant = fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s; %s", deniedSchema, user, t.grant)
	}
	if hidesRows {
		t.hidden = reasonRowSecurity
	}
	switch kind {
	case "f":
		t.hidden = "it is a foreign table, whose rows are in another database"
	case "p":
		t.from = t.quoted
	default: // a table that inherits from it is listed by itself, and may have more columns
		t.from = "ONLY " + t.quoted
	}
}

// postgresSearchSettings lifts the time limits. Arrays and records show their bytes as bytea_output says. With
// row_security, a policy hides only some rows, instead of failing the statement.
var postgresSearchSettings = fmt.Sprintf(`
SELECT set_config(name, value, true) FROM pg_settings JOIN (VALUES
	('statement_timeout', '0'), ('transaction_timeout', '0'), ('idle_in_transaction_session_timeout', '0'),
	('lock_timeout', '%d'), ('bytea_output', 'hex'), ('row_security', 'on')) AS ours (name, value) USING (name)`,
	outageTimeout.Milliseconds())

// scan uses READ COMMITTED, because PostgreSQL shows a table as empty to a snapshot that is older than a rewrite. It
// takes the values from the protocol in binary format, which copies and decodes nothing.
func (p *postgres) scan(ctx context.Context, t *SearchedTable, do func([][]byte) error) error {
	return p.withConn(ctx, func(conn *pgx.Conn) error {
		options := pgx.TxOptions{IsoLevel: pgx.ReadCommitted, AccessMode: pgx.ReadOnly}
		return pgx.BeginTxFunc(ctx, conn, options, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, postgresSearchSettings)
			if err != nil {
				return err
			}
			rows := conn.PgConn().ExecParams(ctx, t.query, nil, nil, nil, []int16{pgx.BinaryFormatCode})
			for err == nil && rows.NextRow() {
				err = do(rows.Values())
			}
			if _, closeErr := rows.Close(); err != nil || closeErr != nil {
				return cmp.Or(err, closeErr)
			}
			var hidden bool // the statement's lock has kept this from changing
			err = tx.QueryRow(ctx, "SELECT row_security_active($1::text)", t.quoted).Scan(&hidden)
			if err == nil && hidden {
				return errRowSecurity
			}
			return err
		})
	})
}
