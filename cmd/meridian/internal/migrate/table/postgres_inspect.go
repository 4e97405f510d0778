package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
)

func (p *postgres) syntax() syntax {
	return syntax{
		quote: postgresQuote, texts: "text varchar", bytes: "bytea", json: "json jsonb",
		scalars: "bpchar int2 int4 int8 uuid", blobs: "text, varchar or bytea",
	}
}

func (p *postgres) asText(c column) string { return c.sql + "::text" }

func (p *postgres) findTable(ctx context.Context, schema, name string) error {
	quoted := quoteName(name, postgresQuote)
	if schema != "" {
		quoted = quoteName(schema, postgresQuote) + "." + quoted
	}
	var found, kind string
	var hidden, children bool
	err := p.pool.QueryRowContext(ctx, `
SELECT c.oid, quote_ident(n.nspname) || '.' || quote_ident(c.relname), c.relkind::text, c.reltuples::bigint, row_security_active(c.oid),
	c.relkind = 'r' AND EXISTS (SELECT FROM pg_inherits WHERE inhparent = c.oid)
FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace WHERE c.oid = to_regclass($1)`,
		quoted).Scan(&p.table, &found, &kind, &p.rows, &hidden, &children)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		hint := ""
		if strings.ToLower(p.spec.Table) != p.spec.Table {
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
	p.name = found
	p.from = found + " AS t"
	return nil
}

func (p *postgres) readColumns(ctx context.Context) (map[string]column, error) {
	columns := map[string]column{}
	return columns, eachRow(ctx, p.pool, func(rows *sql.Rows) error {
		var c column
		err := rows.Scan(&c.name, &c.kind, &c.nullable, &c.maxLen, &c.generated, &c.fullType)
		c.sql = "t." + quoteName(c.name, postgresQuote)
		columns[c.name] = c
		return err
	}, `
SELECT a.attname, CASE WHEN n.nspname = 'pg_catalog' THEN t.typname ELSE quote_ident(n.nspname) || '.' || t.typname END,
	NOT a.attnotnull, CASE WHEN t.typname = 'varchar' AND a.atttypmod > 4 THEN a.atttypmod - 4 ELSE 0 END,
	a.attgenerated <> '',
	CASE WHEN t.typtype = 'e' THEN quote_ident(n.nspname) || '.' || quote_ident(t.typname) ELSE '' END
FROM pg_attribute AS a JOIN pg_type AS t ON t.oid = a.atttypid JOIN pg_namespace AS n ON n.oid = t.typnamespace
WHERE a.attrelid = $1 AND a.attnum > 0 AND NOT a.attisdropped`, p.table)
}

func (p *postgres) uniqueIndexes(ctx context.Context) (found []index, err error) {
	err = eachRow(ctx, p.pool, func(rows *sql.Rows) error {
		var name, column string
		var collation uint32
		err := rows.Scan(&name, &column, &collation)
		if len(found) == 0 || found[len(found)-1].name != name {
			found = append(found, index{name: name})
		}
		last := &found[len(found)-1]
		last.columns = append(last.columns, column)
		last.collations = append(last.collations, collation)
		return err
	}, `
SELECT x.indexrelid::text, a.attname, x.indcollation[n]
FROM pg_index AS x CROSS JOIN generate_series(0, x.indnkeyatts - 1) AS n
	JOIN pg_attribute AS a ON a.attrelid = x.indrelid AND a.attnum = x.indkey[n]
WHERE x.indrelid = $1 AND x.indisunique AND x.indisvalid AND x.indimmediate AND x.indpred IS NULL AND x.indexprs IS NULL
ORDER BY x.indisprimary DESC, x.indexrelid, n`, p.table)
	return found, err
}

func (p *postgres) setKey(ctx context.Context, x index, columns map[string]column) error {
	p.key = make(keyColumns, len(x.columns))
	for i, name := range x.columns {
		var err error
		p.key[i], err = p.keyColumn(ctx, columns[name], x.collations[i])
		if err != nil {
			return err
		}
	}
	return nil
}

// keyColumn describes a column of the key. Dates go through JSON, whose format depends on no setting.
func (p *postgres) keyColumn(ctx context.Context, c column, collation uint32) (keyColumn, error) {
	k := keyColumn{name: c.name, order: c.kind, ordered: c.sql, text: c.sql + "::text", cast: "%s::" + c.kind}
	switch c.kind {
	case "int2", "int4", "int8":
		k.order = "integer"
	case "uuid", "numeric", "bool":
	case "bytea":
		k.text = "encode(" + c.sql + ", 'hex')"
		k.cast = "decode(%s, 'hex')"
	case "date", "timestamp":
		k.text = "to_json(" + c.sql + ") #>> '{}'"
	case "timestamptz":
		k.text = "to_json(" + c.sql + " AT TIME ZONE 'UTC') #>> '{}'"
		k.cast = "(%s::timestamp AT TIME ZONE 'UTC')"
	case "text", "varchar", "bpchar":
		// In any collation but that of the index, two keys might be equal, and a page boundary between them would lose
		// the second.
		name, description, err := p.describeCollation(ctx, collation)
		k.ordered += " COLLATE " + name
		k.order = strings.Replace(c.kind, "varchar", "text", 1) + " in collation " + description
		return k, err
	default:
		if c.fullType == "" {
			return k, keyTypeError(
				c, "an integer, numeric, uuid, text, varchar, char, bytea, boolean, enum, date or timestamp",
			)
		}
		k.cast = "%s::" + strings.ReplaceAll(c.fullType, "%", "%%")
	}
	return k, nil
}

// describeCollation returns a collation's quoted name, and a description of everything that its order depends on: its
// definition and the version of the library that implements it. The default collation is resolved through the
// database's settings.
func (p *postgres) describeCollation(ctx context.Context, oid uint32) (name, description string, err error) {
	var version int
	err = p.pool.QueryRowContext(ctx, `
SELECT quote_ident(n.nspname) || '.' || quote_ident(c.collname), current_setting('server_version_num')::int
FROM pg_collation AS c JOIN pg_namespace AS n ON n.oid = c.collnamespace WHERE c.oid = $1`, oid).Scan(&name, &version)
	if err != nil {
		return "", "", err
	}
	ofDefault := "(SELECT pg_collation_actual_version(l.oid) FROM pg_collation AS l WHERE l.collprovider = 'c' AND l.collcollate = d.datcollate LIMIT 1)"
	if version >= 150000 {
		ofDefault = "pg_database_collation_actual_version(d.oid)"
	}
	err = p.pool.QueryRowContext(ctx, `
SELECT concat_ws(', ', k.name, 'provider ' || k.provider, 'locale ' || k.locale, 'rules ' || k.rules, 'version ' || nullif(k.version, ''),
	CASE WHEN NOT c.collisdeterministic THEN 'not deterministic' END)
FROM pg_collation AS c CROSS JOIN pg_database AS d CROSS JOIN to_jsonb(c) AS cc CROSS JOIN to_jsonb(d) AS dd CROSS JOIN LATERAL (
	SELECT $2 AS name, cc->>'collprovider' AS provider, coalesce(cc->>'colllocale', cc->>'colliculocale', cc->>'collcollate') AS locale,
		cc->>'collicurules' AS rules, pg_collation_actual_version(c.oid) AS version WHERE c.collprovider <> 'd'
	UNION ALL
	SELECT $2, coalesce(dd->>'datlocprovider', 'c'), coalesce(dd->>'datlocale', dd->>'daticulocale', dd->>'datcollate'),
		dd->>'daticurules', `+ofDefault+` WHERE c.collprovider = 'd'
) AS k WHERE c.oid = $1 AND d.datname = current_database()`, oid, name).Scan(&description)
	return name, description, err
}
