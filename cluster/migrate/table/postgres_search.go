package table

import (
	"context"
	"database/sql"
	"fmt"
)

// postgresCatalog lists the columns of all tables. Only fixed-length types, numbers, addresses and small varchars are
// too short, so an unknown type is searched. So is an array of integers, which may be bytes.
//
// A partition is read through its root, because a grant on the root does not extend to it. It is listed by itself only
// if it is foreign, if it is being detached, or if the user may read more of it than of the root. The latter includes a
// root whose statement can fail at another partition: a foreign one, or an unlogged one on a replica.
//
// The storage of a root is that of all its partitions. Nothing here takes a table's lock, as pg_partition_tree would.
const postgresCatalog = `
WITH partitions AS MATERIALIZED (
	SELECT pg_partition_root(oid) AS root, md5(string_agg(oid || ':' || relfilenode, ',' ORDER BY oid)) AS storage
	FROM pg_class WHERE relispartition AND relkind = 'r' GROUP BY 1)
SELECT n.nspname, c.relname, format('%I.%I', n.nspname, c.relname), c.oid::regclass::text, c.relkind::text,
	concat(c.oid, ':', c.relfilenode, ':', partitions.storage),
	row_security_active(c.oid), CASE WHEN NOT has_schema_privilege(n.oid, 'USAGE') THEN quote_ident(n.nspname) ELSE '' END,
	a.attname, t.typsend = 'byteasend'::regproc, t.typcategory = 'N',
	NOT c.relispartition AND EXISTS (SELECT FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p' AND a.attnum = ANY (conkey)),
	COALESCE(e.typlen, t.typlen) BETWEEN 1 AND $1::int - 1 AND COALESCE(e.typname, '') NOT IN ('int2', 'int4', 'int8')
		OR t.typcategory IN ('N', 'I')
		OR t.oid IN ('varchar'::regtype, 'bpchar'::regtype) AND a.atttypmod - 4 BETWEEN 1 AND $1::int - 1,
	has_column_privilege(c.oid, a.attnum, 'SELECT') IS NOT FALSE -- NULL if it has just been dropped, as its scan will show
FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace JOIN pg_attribute AS a ON a.attrelid = c.oid
	JOIN pg_type AS t ON t.oid = a.atttypid LEFT JOIN pg_type AS e ON e.oid = t.typelem AND t.typcategory = 'A'
	LEFT JOIN pg_class AS root ON c.relispartition AND root.oid = pg_partition_root(c.oid)
	LEFT JOIN partitions ON partitions.root = c.oid
WHERE c.relkind IN ('r', 'p', 'm', 'f') AND c.relispopulated AND a.attnum > 0 AND CASE
	WHEN a.attisdropped OR c.relpersistence = 't' OR n.nspname IN ('pg_catalog', 'information_schema') THEN FALSE
	WHEN NOT c.relispartition OR c.relkind = 'f' THEN TRUE
	WHEN EXISTS (SELECT FROM pg_inherits AS i WHERE inhrelid = c.oid AND to_jsonb(i) @> '{"inhdetachpending": true}') THEN TRUE
	ELSE c.relkind = 'r' AND has_column_privilege(c.oid, a.attnum, 'SELECT') AND (row_security_active(root.oid)
		OR NOT has_schema_privilege(root.relnamespace, 'USAGE') OR NOT (SELECT has_column_privilege(attrelid, attnum, 'SELECT')
			FROM pg_attribute WHERE attrelid = root.oid AND attname = a.attname)
		OR root.oid IN (SELECT pg_partition_root(oid) FROM pg_class
			WHERE relispartition AND (relkind = 'f' OR relpersistence = 'u' AND pg_is_in_recovery())))
	END
ORDER BY 1, 2, a.attnum`

func (p *postgres) readCatalog(ctx context.Context, c *Coverage, _ *layout) (tables []catalogTable, _ error) {
	var isUTF8 bool
	err := p.pool.QueryRowContext(
		ctx, "SELECT quote_ident(current_user), getdatabaseencoding() = 'UTF8'",
	).Scan(&c.User, &isUTF8)
	if err != nil {
		return nil, err
	}
	// The size is only for information, and the server visits every file for it, so the first listing is enough.
	if c.Bytes == 0 && p.pool.QueryRowContext(ctx, "SELECT pg_database_size(current_database())").Scan(&c.Bytes) != nil {
		c.Bytes = -1
	}
	err = eachRow(ctx, p.pool, func(rows *sql.Rows) error {
		var t catalogTable
		var column catalogColumn
		var kind, deniedSchema string
		var hidesRows, isBinary, mayRead bool
		err := rows.Scan(&t.schema, &t.name, &t.quoted, &t.alias, &kind, &t.storage, &hidesRows, &deniedSchema,
			&column.name, &isBinary, &column.isNumber, &column.isKey, &column.isShort, &mayRead)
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
	if err != nil {
		return nil, err
	}
	objects, err := p.listLargeObjects(ctx, c.User)
	return append(tables, objects...), err
}

// mayReadLargeObject is the condition that the user may read the large object m. Only version 18 has a function for it.
const mayReadLargeObject = `(current_setting('lo_compat_privileges')::boolean OR EXISTS (
	SELECT FROM aclexplode(COALESCE(m.lomacl, acldefault('L', m.lomowner)))
	WHERE privilege_type = 'SELECT' AND (grantee = 0 OR pg_has_role(grantee, 'USAGE'))))`

// listLargeObjects returns a table with a row for each large object, if there are any.
func (p *postgres) listLargeObjects(ctx context.Context, user string) ([]catalogTable, error) {
	var mayReadPages bool
	var all, readable int64
	err := p.pool.QueryRowContext(ctx, "SELECT has_table_privilege('pg_catalog.pg_largeobject', 'SELECT'), count(*), "+
		"count(*) FILTER (WHERE "+mayReadLargeObject+") FROM pg_largeobject_metadata AS m").Scan(&mayReadPages, &all, &readable)
	if err != nil || all == 0 {
		return nil, err
	}
	t := catalogTable{
		schema: "pg_catalog", name: "pg_largeobject", quoted: "pg_catalog.pg_largeobject", isLargeObjects: true,
		from:  "pg_largeobject_metadata AS m",
		grant: "GRANT SELECT ON pg_catalog.pg_largeobject TO " + user + ";",
		columns: []catalogColumn{
			{name: "loid", text: "m.oid::text", isKey: true, isShort: true, isNumber: true},
			{name: "data", value: "(SELECT string_agg(data, '' ORDER BY pageno) FROM pg_largeobject WHERE loid = m.oid)"},
		},
	}
	if mayReadPages { // as pg_read_all_data allows, which does not extend to lo_get
		return []catalogTable{t}, nil
	}
	t.columns[1].value = "lo_get(m.oid)"
	t.from += " WHERE " + mayReadLargeObject
	if readable < all {
		t.hidden = fmt.Sprintf("this user may not read %d of the %d large objects", all-readable, all)
	}
	if readable == 0 {
		t.from = ""
	}
	return []catalogTable{t}, nil
}

// describePostgres says how a table is read. kind is its relkind, and deniedSchema its schema if the user may not use it.
func (t *catalogTable) describePostgres(kind string, hidesRows bool, deniedSchema, user string) {
	t.isView = kind == "m"
	t.isPartitioned = kind == "p"
	t.isVerifiedByScan = true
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
