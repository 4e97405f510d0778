package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
)

// openPostgresTable connects and checks that the table can be migrated.
func openPostgresTable(ctx context.Context, source *Source, spec Spec) (*postgres, error) {
	schema, name, err := parseTable(spec.Table, postgresQuote)
	if err != nil {
		return nil, fmt.Errorf("%w: table: %w", ErrUnsupported, err)
	}
	p := &postgres{db: source.openPostgres()}
	i := &postgresInspector{db: p.db, spec: spec, layout: &p.layout}
	if err := inspect(ctx, i, spec, postgresTypes, &p.layout, schema, name); err != nil {
		return nil, errors.Join(err, p.db.Close())
	}
	p.prepare(spec, i.keyType, i.collation)
	if err := checkReadable(ctx, p, spec, p.layout.name, p.first); err != nil {
		return nil, errors.Join(err, p.db.Close())
	}
	return p, nil
}

// postgresInspector implements inspector for PostgreSQL.
type postgresInspector struct {
	db     *sql.DB
	spec   Spec
	layout *layout

	table     uint32 // oid
	keyType   string // the key's SQL type
	collation string // of the unique index, quoted
	ordering  uint32 // oid of the collation; 0 if there is none
}

// postgresTypes lists the supported column types.
var postgresTypes = columnTypes{
	texts: "text varchar", bytes: "bytea", json: "json jsonb", blobs: "text or varchar (Base64) or bytea",
}

func (i *postgresInspector) findTable(ctx context.Context, schema, name string) error {
	quoted := quoteName(name, postgresQuote)
	if schema != "" {
		quoted = quoteName(schema, postgresQuote) + "." + quoted
	}
	var found, kind string
	var hidden, children bool
	err := i.db.QueryRowContext(ctx, `
SELECT c.oid, quote_ident(n.nspname) || '.' || quote_ident(c.relname), c.relkind::text, c.reltuples::bigint, row_security_active(c.oid),
	c.relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid)
FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace WHERE c.oid = to_regclass($1)`,
		quoted).Scan(&i.table, &found, &kind, &i.layout.rows, &hidden, &children)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		hint := ""
		if strings.ToLower(i.spec.Table) != i.spec.Table {
			hint = "; names are case-sensitive here, and PostgreSQL stores unquoted names in lower case"
		}
		return fmt.Errorf("%w: there is no table %s%s", ErrNoTable, quoted, hint)
	case err != nil:
		return err
	case kind != "r" && kind != "p":
		return fmt.Errorf(
			"%w: %s is not a table; views, foreign tables and the like have no unique key", ErrUnsupported, found,
		)
	case children:
		return fmt.Errorf(
			"%w: other tables inherit from %s, and no key is unique across them; migrate each table separately",
			ErrUnsupported,
			found,
		)
	case hidden:
		return fmt.Errorf(
			"%w: row-level security hides rows of %s from this user; connect as a user that can "+
				"see all rows (BYPASSRLS)",
			ErrUnsupported, found,
		)
	}
	i.layout.name = found
	return nil
}

func (i *postgresInspector) columns(ctx context.Context) (map[string]column, error) {
	columns := map[string]column{}
	return columns, eachRow(ctx, i.db, func(rows *sql.Rows) error {
		var name string
		var c column
		err := rows.Scan(&name, &c.number, &c.kind, &c.nullable, &c.maxLen, &c.generated)
		columns[name] = c
		return err
	}, `
SELECT a.attname, a.attnum, CASE WHEN n.nspname = 'pg_catalog' THEN t.typname ELSE quote_ident(n.nspname) || '.' || t.typname END, NOT a.attnotnull,
	CASE WHEN t.typname = 'varchar' AND a.atttypmod > 4 THEN a.atttypmod - 4 ELSE 0 END, a.attgenerated <> ''
FROM pg_attribute AS a JOIN pg_type AS t ON t.oid = a.atttypid JOIN pg_namespace AS n ON n.oid = t.typnamespace
WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped`, i.table)
}

func (i *postgresInspector) checkKey(ctx context.Context, key column) error {
	kinds := map[string]columnKind{
		"int2": kindInteger, "int4": kindInteger, "int8": kindInteger, "uuid": kindUUID,
		"text": kindText, "varchar": kindText, "bpchar": kindText, "bytea": kindBytes,
	}
	var ok bool
	i.layout.keyKind, ok = kinds[key.kind]
	if !ok {
		return fmt.Errorf(
			"%w: the key column %q is of type %s; want an integer, uuid, text, varchar, char or bytea", ErrUnsupported,
			i.spec.Key, key.kind,
		)
	}
	if key.generated {
		return keyGeneratedError(i.spec.Key)
	}
	i.keyType = key.kind
	err := i.db.QueryRowContext(ctx, `
SELECT coalesce((SELECT quote_ident(n.nspname) || '.' || quote_ident(c.collname) FROM pg_collation AS c JOIN pg_namespace AS n ON n.oid = c.collnamespace
	WHERE c.oid = x.indcollation[0]), ''), x.indcollation[0]
FROM pg_index AS x
WHERE x.indrelid = $1 AND x.indisunique AND x.indisvalid AND x.indimmediate AND x.indpred IS NULL AND x.indnkeyatts = 1 AND x.indkey[0] = $2
ORDER BY x.indisprimary DESC, x.indexrelid LIMIT 1`, i.table, key.number).Scan(&i.collation, &i.ordering)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return i.notUniqueError(ctx)
	case err != nil:
		return err
	}
	return i.describeOrder(ctx, key.kind)
}

// describeOrder sets layout.order to a description of everything that the key order depends on. For text that includes
// the collation's definition and the version of the library that implements it. The default collation is resolved
// through the database's settings.
func (i *postgresInspector) describeOrder(ctx context.Context, kind string) error {
	i.layout.order = map[string]string{"int2": "integer", "int4": "integer", "int8": "integer", "varchar": "text"}[kind]
	if i.layout.order == "" {
		i.layout.order = kind
	}
	if i.layout.keyKind != kindText {
		return nil
	}
	var version int
	if err := i.db.QueryRowContext(
		ctx, "SELECT current_setting('server_version_num')::int",
	).Scan(&version); err != nil {
		return err
	}
	ofDefault := "(SELECT pg_collation_actual_version(l.oid) FROM pg_collation AS l WHERE l.collprovider = 'c' AND l.collcollate = d.datcollate LIMIT 1)"
	if version >= 150000 {
		ofDefault = "pg_database_collation_actual_version(d.oid)"
	}
	var collation string
	err := i.db.QueryRowContext(ctx, `
SELECT concat_ws(', ', k.name, 'provider ' || k.provider, 'locale ' || k.locale, 'rules ' || k.rules, 'version ' || nullif(k.version, ''),
	CASE WHEN NOT c.collisdeterministic THEN 'not deterministic' END)
FROM pg_collation AS c CROSS JOIN pg_database AS d CROSS JOIN to_jsonb(c) AS cc CROSS JOIN to_jsonb(d) AS dd CROSS JOIN LATERAL (
	SELECT $2 AS name, cc->>'collprovider' AS provider, coalesce(cc->>'colllocale', cc->>'colliculocale', cc->>'collcollate') AS locale,
		cc->>'collicurules' AS rules, pg_collation_actual_version(c.oid) AS version WHERE c.collprovider <> 'd'
	UNION ALL
	SELECT $2, coalesce(dd->>'datlocprovider', 'c'), coalesce(dd->>'datlocale', dd->>'daticulocale', dd->>'datcollate'),
		dd->>'daticurules', `+ofDefault+` WHERE c.collprovider = 'd'
) AS k WHERE c.oid = $1 AND d.datname = current_database()`, i.ordering, i.collation).Scan(&collation)
	i.layout.order += " in collation " + collation
	return err
}

// notUniqueError looks up the primary key and returns the error for a key column that is not unique.
func (i *postgresInspector) notUniqueError(ctx context.Context) error {
	var primary string
	err := i.db.QueryRowContext(ctx, `
SELECT string_agg(quote_ident(a.attname), ', ' ORDER BY array_position(x.indkey::int2[], a.attnum)) FROM pg_index AS x
JOIN pg_attribute AS a ON a.attrelid = x.indrelid AND a.attnum = ANY (x.indkey) WHERE x.indrelid = $1 AND x.indisprimary HAVING count(*) > 0`,
		i.table).Scan(&primary)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	return keyNotUniqueError(i.spec.Key, primary)
}

// checkWritable checks that the server accepts writes, and uses EXPLAIN to check that the user may update the table.
func (p *postgres) checkWritable(ctx context.Context) error {
	var readOnly, replica bool
	if err := p.db.QueryRowContext(
		ctx, "SELECT current_setting('transaction_read_only')::boolean, pg_is_in_recovery()",
	).Scan(&readOnly, &replica); err != nil {
		return err
	}
	switch {
	case replica:
		return fmt.Errorf("%w: this server is a replica and does not accept writes", ErrUnsupported)
	case readOnly:
		return fmt.Errorf("%w: transactions are read-only because default_transaction_read_only is on for this user, "+
			"the database or the server. If you may override it for the migration, add "+
			"?default_transaction_read_only=off to the URL", ErrUnsupported)
	}
	before, after := p.layout.values(nil)
	if err := p.explain(ctx, p.guarded, []string{}, before, after, []string{}); err != nil {
		return fmt.Errorf("writing %s: %w", p.layout.name, err)
	}
	return nil
}

// explain runs EXPLAIN on query and discards the plan, to learn whether the database accepts the query without
// executing it.
func (p *postgres) explain(ctx context.Context, query string, args ...any) error {
	tx, end, err := p.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	return eachRow(ctx, tx, func(*sql.Rows) error { return nil }, "EXPLAIN "+query, args...)
}
