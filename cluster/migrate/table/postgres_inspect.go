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
		quote: postgresQuote, texts: "text varchar", bytes: "bytea", json: "json jsonb", documents: "json jsonb _text _varchar",
		scalars: "bpchar citext int2 int4 int8 uuid", blobs: "text, varchar or bytea",
	}
}

func (p *postgres) asText(c column) string { return c.sql + "::text" }

func (p *postgres) findTable(ctx context.Context, schema, name string) error {
	quoted := quoteName(name, postgresQuote)
	if schema != "" {
		quoted = quoteName(schema, postgresQuote) + "." + quoted
	}
	var found, kind string
	var hidden bool
	err := p.pool.QueryRowContext(ctx, `
SELECT c.oid, quote_ident(n.nspname) || '.' || quote_ident(c.relname), c.relkind::text, c.reltuples::bigint, row_security_active(c.oid)
FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = c.relnamespace WHERE c.oid = to_regclass($1)`,
		quoted).Scan(&p.table, &found, &kind, &p.rows, &hidden)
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
	case hidden:
		return fmt.Errorf(
			"%w: row-level security hides rows of %s from this user; connect as a user that can "+
				"see all rows (BYPASSRLS)",
			ErrUnsupported, found,
		)
	}
	p.findTriggers(ctx)
	p.name = found
	p.from = found + " AS t"
	p.partitioned = kind == "p"
	if p.partitioned {
		return nil
	}
	if !p.spec.ForCensus { // no key is unique across a table and its children
		p.from = "ONLY " + p.from
	}
	return p.findChildren(ctx)
}

func (p *postgres) account(ctx context.Context) (user string, err error) {
	err = p.pool.QueryRowContext(ctx, "SELECT quote_ident(current_user)").Scan(&user)
	return user, err
}

// postgresFamily is a common table expression for the table $1 and all that inherit from it.
const postgresFamily = `family (oid) AS (SELECT $1::oid UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = oid)`

// findTriggers only decides the number of lanes, so it assumes a trigger if the catalog does not tell.
func (p *postgres) findTriggers(ctx context.Context) {
	const updateBit = 1 << 4 // of pg_trigger.tgtype
	err := p.pool.QueryRowContext(ctx, "WITH RECURSIVE "+postgresFamily+`
SELECT EXISTS (SELECT FROM family JOIN pg_trigger ON tgrelid = family.oid WHERE NOT tgisinternal AND tgtype & $2::int <> 0)
	OR EXISTS (SELECT FROM pg_rewrite WHERE ev_class = $1::oid)`, p.table, updateBit).Scan(&p.hasTriggers)
	p.hasTriggers = p.hasTriggers || err != nil
}

func (p *postgres) findChildren(ctx context.Context) error {
	p.children = nil
	return eachRow(ctx, p.pool, func(rows *sql.Rows) error {
		var name string
		err := rows.Scan(&name)
		p.children = append(p.children, name)
		return err
	}, "WITH RECURSIVE "+postgresFamily+" SELECT oid::regclass::text FROM family WHERE oid <> $1::oid ORDER BY 1", p.table)
}

// readsChildren reports whether the selection includes the rows of tables that inherit from this one.
func (p *postgres) readsChildren() bool { return p.spec.ForCensus && len(p.children) > 0 }

// readColumns describes a column of a domain by the domain's base type. A column is nullable if it is in any table that
// is read, or if its NOT NULL constraint has not been validated. citext keeps its schema in its name if that is outside
// the search path, where its operators would not be found.
func (p *postgres) readColumns(ctx context.Context) (map[string]column, error) {
	columns := map[string]column{}
	return columns, eachRow(ctx, p.pool, func(rows *sql.Rows) error {
		var c column
		var typeName string
		var isDomain, isEnum bool
		err := rows.Scan(&c.name, &c.kind, &c.nullable, &c.maxLen, &c.generated, &typeName, &isDomain, &isEnum)
		c.sql = "t." + quoteName(c.name, postgresQuote)
		if isDomain {
			c.sql = "(" + c.sql + "::" + typeName + ")"
		}
		if isEnum {
			c.fullType = typeName
		}
		columns[c.name] = c
		return err
	}, `
WITH RECURSIVE `+postgresFamily+`, base (attnum, oid, typmod) AS (
	SELECT attnum, atttypid, atttypmod FROM pg_attribute WHERE attrelid = $1::oid AND attnum > 0 AND NOT attisdropped
	UNION ALL
	SELECT attnum, typbasetype, typtypmod FROM base JOIN pg_type USING (oid) WHERE typtype = 'd')
SELECT a.attname,
	CASE WHEN n.nspname = 'pg_catalog' OR t.typname = 'citext' AND pg_type_is_visible(t.oid) THEN t.typname
		ELSE quote_ident(n.nspname) || '.' || t.typname END,
	EXISTS (SELECT FROM family JOIN pg_attribute AS f ON f.attrelid = family.oid AND f.attname = a.attname
		WHERE (f.attrelid = a.attrelid OR $2::boolean) AND (NOT f.attnotnull OR EXISTS (SELECT FROM pg_constraint
			WHERE conrelid = f.attrelid AND contype = 'n' AND NOT convalidated AND f.attnum = ANY (conkey)))),
	CASE WHEN t.typname = 'varchar' AND base.typmod > 4 THEN base.typmod - 4 ELSE 0 END,
	a.attgenerated <> '', quote_ident(n.nspname) || '.' || quote_ident(t.typname), t.oid <> a.atttypid, t.typtype = 'e'
FROM base JOIN pg_attribute AS a ON a.attrelid = $1::oid AND a.attnum = base.attnum
	JOIN pg_type AS t ON t.oid = base.oid AND t.typtype <> 'd' JOIN pg_namespace AS n ON n.oid = t.typnamespace`,
		p.table, p.readsChildren())
}

// keepAutomatic does nothing, because in PostgreSQL only triggers and generated columns change by themselves.
func (p *postgres) keepAutomatic(context.Context, map[string]column) error { return nil }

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
	if p.readsChildren() { // the children can repeat a key, so a row's table and position complete it
		for _, c := range []struct{ name, kind string }{{"tableoid", "oid"}, {"ctid", "tid"}} {
			p.key = append(p.key, keyColumn{
				name: c.name, place: len(p.key), order: c.kind, ordered: "t." + c.name, text: "t." + c.name + "::text",
				cast: "%s::" + c.kind,
			})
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
	case "text", "varchar", "bpchar", "citext":
		// In any collation but that of the index, two keys might be equal, and a page boundary between them would lose
		// the second.
		name, description, err := p.describeCollation(ctx, collation)
		k.ordered += " COLLATE " + name
		k.order = strings.Replace(c.kind, "varchar", "text", 1) + " in collation " + description
		return k, err
	default:
		if c.fullType == "" {
			return k, keyTypeError(
				c, "an integer, numeric, uuid, text, varchar, char, bytea, boolean, enum, date or timestamp, or citext "+
					"from a schema in the search_path",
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
