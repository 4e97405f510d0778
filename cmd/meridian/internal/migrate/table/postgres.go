package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"meridian/cmd/meridian/internal/migrate/undo"
)

// postgres implements database for PostgreSQL.
type postgres struct {
	db     *sql.DB
	layout layout
	// SQL statements that select the first page, the page after a key and the rows for a list of keys, and that update
	// rows without and with the guard.
	first, next, byKeys, change, guarded string
}

const postgresQuote = '"'

// castKey returns SQL that converts the text expression to the key's type.
func (k columnKind) castKey(text, sqlType string) string {
	if k == kindBytes {
		return "decode(" + text + ", 'hex')"
	}
	return text + "::" + sqlType
}

// prepare builds the SQL statements. A text key is compared in the collation of its unique index. In any other
// collation two keys might be equal, and a page boundary between them would lose the second.
func (p *postgres) prepare(spec Spec, keyType, collation string) {
	quoted := func(name string) string { return "t." + quoteName(name, postgresQuote) }
	key := quoted(spec.Key)
	blob := quoted(spec.Blob)
	table := p.layout.name
	ordered := key
	keyText := key + "::text"
	if p.layout.keyKind == kindText {
		ordered += " COLLATE " + collation
	}
	if p.layout.keyKind == kindBytes {
		keyText = "encode(" + key + ", 'hex')"
	}
	exact := blob
	array := "bytea[]"
	if p.layout.blobKind == kindText {
		exact = blob + ` COLLATE "C"`
		array = "text[]"
	}
	list, where := spec.selectList(keyText, postgresQuote, "::text")
	p.first = fmt.Sprintf("SELECT %strue, 0 FROM %s AS t WHERE %s ORDER BY %s", list, table, where, ordered)
	p.next = fmt.Sprintf("SELECT %strue, 0 FROM %s AS t WHERE %s > %s AND %s ORDER BY %s",
		list, table, ordered, p.layout.keyKind.castKey("$1::text", keyType), where, ordered)
	// The parameter columns have names that no table uses, so that names in the condition refer to the table.
	const (
		given = `"meridian v"("meridian k", "meridian o", "meridian n", "meridian to")`
		k     = `"meridian k"`  // key
		o     = `"meridian o"`  // old blob
		n     = `"meridian n"`  // new blob
		to    = `"meridian to"` // target key
	)
	matches := ordered + " = " + p.layout.keyKind.castKey(k, keyType)
	p.byKeys = fmt.Sprintf(
		`SELECT %scoalesce(%s, false), "meridian place" - 1 FROM unnest($1::text[]) WITH ORDINALITY AS "meridian v"(%s, "meridian place") JOIN %s AS t ON %s`,
		list, where, k, table, matches,
	)
	p.change = fmt.Sprintf(
		"UPDATE %s AS t SET %s = %s FROM unnest($1::text[], $2::%s, $3::%s, $4::text[]) AS %s WHERE %s AND %s = %s",
		table, quoteName(spec.Blob, postgresQuote), n, array, array, given, matches, exact, o,
	)
	p.guarded = p.change + " AND " + where
	if spec.To != "" {
		p.guarded += fmt.Sprintf(` AND coalesce(%s::text, '') COLLATE "C" = %s`, quoted(spec.To), to)
	}
	p.change = p.change + " RETURNING " + k
	p.guarded = p.guarded + " RETURNING " + k
}

func (p *postgres) page(ctx context.Context, after *string, rows int) (page []record, cut bool, err error) {
	tx, end, err := p.begin(ctx)
	if err != nil {
		return nil, false, err
	}
	defer end()
	query := p.first
	args := []any(nil)
	if after != nil {
		query = p.next
		args = []any{*after}
	}
	page, cut, err = queryPage(ctx, tx, query+limit(rows), args...)
	if err != nil {
		return nil, false, err
	}
	return page, cut, tx.Commit()
}

// limit returns a LIMIT clause. The number is a literal because PostgreSQL would plan a parameter as if for many rows.
func limit(rows int) string { return fmt.Sprintf(" LIMIT %d", rows) }

func (p *postgres) find(ctx context.Context, keys []string) ([]*record, error) {
	tx, end, err := p.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	records, err := queryRecords(ctx, tx, p.byKeys, keys)
	if err != nil {
		return nil, err
	}
	return byKeyIndex(records, len(keys)), tx.Commit()
}

// begin starts a transaction with a lock timeout. end rolls it back unless it was committed.
func (p *postgres) begin(ctx context.Context) (tx *sql.Tx, end func(), err error) {
	tx, err = p.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return nil, nil, err
	}
	end = func() { _ = tx.Rollback() } // the connection is dropped if it fails
	if _, err := tx.ExecContext(ctx, fmt.Sprintf("SET LOCAL lock_timeout = '%ds'", lockTimeoutSeconds)); err != nil {
		end()
		return nil, nil, err
	}
	return tx, end, nil
}

// swap updates all rows with one statement. It waits briefly for rows that another writer has locked. Under READ
// COMMITTED it then sees that writer's change and leaves the row alone.
func (p *postgres) swap(ctx context.Context, changes []change, guarded bool) ([]bool, error) {
	tx, end, err := p.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	indexes := make(map[string]int, len(changes))
	keys := make([]string, len(changes))
	to := make([]string, len(changes))
	for i, c := range changes {
		keys[i] = c.Key
		to[i] = c.to
		indexes[c.Key] = i
	}
	query := p.change
	if guarded {
		query = p.guarded
	}
	before, after := p.layout.values(changes)
	applied := make([]bool, len(changes))
	err = eachRow(ctx, tx, func(rows *sql.Rows) error {
		var key string
		err := rows.Scan(&key)
		applied[indexes[key]] = true
		return err
	}, query, keys, before, after, to)
	if err != nil {
		return nil, err
	}
	if err := p.verifyStored(ctx, tx, changes, applied); err != nil {
		return nil, err
	}
	return applied, tx.Commit()
}

// verifyStored returns [errAltered] unless the applied changes are stored as written. RETURNING would not show the
// effect of an AFTER trigger.
func (p *postgres) verifyStored(ctx context.Context, tx *sql.Tx, changes []change, applied []bool) error {
	var done []change
	var keys []string
	for i, c := range changes {
		if applied[i] {
			done = append(done, c)
			keys = append(keys, c.Key)
		}
	}
	records, err := queryRecords(ctx, tx, p.byKeys, keys)
	if err != nil {
		return err
	}
	for i, r := range byKeyIndex(records, len(done)) {
		if r == nil || string(r.blob) != p.layout.columnValue(done[i].Change, done[i].After) {
			return errAltered
		}
	}
	return nil
}

// columnValue returns the old or new blob of a change as the column stores it.
func (l *layout) columnValue(c undo.Change, blob []byte) string {
	if l.blobKind == kindText && !c.Text {
		return encode(blob)
	}
	return string(blob)
}

// values returns the old and the new column values of the changes, as array parameters.
func (l *layout) values(changes []change) (before, after any) {
	if l.blobKind == kindBytes {
		b := make([][]byte, len(changes))
		a := make([][]byte, len(changes))
		for i, c := range changes {
			b[i] = c.Before
			a[i] = c.After
		}
		return b, a
	}
	b := make([]string, len(changes))
	a := make([]string, len(changes))
	for i, c := range changes {
		b[i] = l.columnValue(c.Change, c.Before)
		a[i] = l.columnValue(c.Change, c.After)
	}
	return b, a
}

// classify classifies an error by its SQLSTATE.
func (p *postgres) classify(err error) errorClass {
	var pgErr *pgconn.PgError
	if !errors.As(err, &pgErr) {
		return classifyConnError(err)
	}
	switch pgErr.Code {
	case "40001", "40P01", "55P03": // serialization, deadlock, lock not available
		return classConflict
	case "57014": // query canceled
		return classCanceled
	case "57P01", "57P02", "57P03", "57P05", "25P03", "53300":
		// shut down, crashed, starting, idle too long, too many connections
		return classConnection
	case "42501": // insufficient privilege
		return classDenied
	}
	if isPreparedElsewhere(pgErr) {
		return classFatal
	}
	switch pgErr.Code[:min(2, len(pgErr.Code))] {
	case "08":
		return classConnection
	case "28": // authorization
		return classDenied
	case "22", "23", "44", "P0": // data, integrity, WITH CHECK OPTION, RAISE of a trigger
		return classRow
	case "25", "53", "58", "F0": // read-only and the like, disk full or no memory, files, configuration
		return classFatal
	}
	return classUnknown
}

func (p *postgres) close() error { return p.db.Close() }
