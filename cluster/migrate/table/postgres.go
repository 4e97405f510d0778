package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// postgres is the dialect of PostgreSQL.
type postgres struct {
	*selection
	pool  *sql.DB
	table uint32 // oid
	// hasTriggers is true if the table or a partition has a trigger for updates or a rule, or if the catalog is hidden.
	hasTriggers bool
}

const postgresQuote = '"'

const (
	// postgresLockTimeout is how long a write waits for a lock that it cannot pass over, such as in a trigger. It is
	// far below the default deadlock_timeout, so the server never ends the application's transaction instead of ours.
	postgresLockTimeout = 50 * time.Millisecond
	// postgresStatementTimeout applies if the server sets no limit. It expires before the client's own deadline, so
	// that a slow statement is not mistaken for an outage.
	postgresStatementTimeout = attemptTimeout - 5*time.Second
)

// afterBegin changes the settings for this transaction only, because a pooler may share the session.
func (p *postgres) afterBegin(ctx context.Context, tx *sql.Tx, mode txMode) error {
	lockTimeout := tableLockTimeout
	if mode == modeWrite {
		lockTimeout = postgresLockTimeout
	}
	_, err := tx.ExecContext(ctx, fmt.Sprintf(`
SELECT set_config('lock_timeout', '%d', true), set_config('idle_in_transaction_session_timeout', '%d', true),
	CASE current_setting('statement_timeout') WHEN '0' THEN set_config('statement_timeout', '%d', true) END,
	CASE current_setting('synchronous_commit') WHEN 'off' THEN set_config('synchronous_commit', 'on', true) END`,
		lockTimeout.Milliseconds(), idleTimeout.Milliseconds(), postgresStatementTimeout.Milliseconds()))
	return err
}

// beforeCommit checks that no row was hidden from a scan. findRows checks for itself, and only if it misses a row.
func (p *postgres) beforeCommit(ctx context.Context, tx *sql.Tx, mode txMode) error {
	if mode == modeFind || mode == modeWrite {
		return nil
	}
	return p.checkNoneHidden(ctx, tx)
}

// checkNoneHidden must follow a statement on the table, whose lock has kept row security from changing. The setting
// row_security = off would do the same, but would also fail triggers that use other tables.
func (p *postgres) checkNoneHidden(ctx context.Context, tx *sql.Tx) error {
	var hidden bool
	if err := tx.QueryRowContext(ctx, "SELECT row_security_active($1::text)", p.name).Scan(&hidden); err != nil {
		return err
	}
	if hidden {
		return errRowSecurity
	}
	return nil
}

// keyRange words the comparisons of a composite key so that each page reads only its own part of the index:
//
//   - It compares the leading columns in which both keys agree for equality. Before version 18, a comparison of rows
//     ends an index scan only when the first column has passed its bound.
//   - The planner judges a comparison of rows by the first column alone. With ">", it would expect none of a large
//     tenant's remaining rows, and sort them all for each page.
//   - The planner does not take two such comparisons for a range, and would scan the table to count a page.
func (p *postgres) keyRange(after, last *string) (condition string, args []any, err error) {
	var from, to []string
	if after != nil {
		if from, err = p.key.split(*after); err != nil {
			return "", nil, err
		}
	}
	if last != nil {
		if to, err = p.key.split(*last); err != nil {
			return "", nil, err
		}
	}
	parts := []string{"TRUE"}
	shared := 0
	for ; shared < min(len(from), len(to))-1 && from[shared] == to[shared]; shared++ {
		parts = append(parts, compareColumns(p.key[shared:shared+1], "=", from[shared:], &args))
	}
	compare := func(columns keyColumns, operator string, texts []string) {
		if texts != nil {
			parts = append(parts, compareColumns(columns, operator, texts[shared:], &args))
		}
	}
	rest := p.key[shared:]
	compare(rest, ">=", from)
	compare(rest, "<>", from)
	compare(rest, "<=", to)
	if len(rest) > 1 && from != nil && to != nil {
		compare(rest[:1], ">=", from)
		compare(rest[:1], "<=", to)
	}
	return strings.Join(parts, " AND "), args, nil
}

func (p *postgres) equalsKey(key string) (condition string, args []any, err error) {
	texts, err := p.key.split(key)
	if err != nil {
		return "", nil, err
	}
	condition = compareColumns(p.key, "=", texts, &args)
	return condition, args, nil
}

// compareColumns compares columns of the key, as a row, with the first of the texts. It appends the parameters to args.
func compareColumns(columns keyColumns, operator string, texts []string, args *[]any) string {
	values := make([]string, len(columns))
	for i, c := range columns {
		*args = append(*args, texts[i])
		values[i] = fmt.Sprintf(c.cast, fmt.Sprintf("$%d::text", len(*args)))
	}
	return fmt.Sprintf("(%s) %s (%s)", columns.ordered(), operator, strings.Join(values, ", "))
}

// givenKeys is a list of keys as a relation of parameters. Its columns have names that no table uses, so that names in
// the condition refer to the table.
type givenKeys struct {
	arrays, names string // the SQL lists for unnest and for its alias
	matches       string // the condition that joins the relation to the table
	args          []any  // one array per column of the key
}

func (p *postgres) givenKeys(keys []string) (givenKeys, error) {
	columns := make([][]string, len(p.key))
	for _, key := range keys {
		texts, err := p.key.split(key)
		if err != nil {
			return givenKeys{}, err
		}
		for i, text := range texts {
			columns[i] = append(columns[i], text)
		}
	}
	var arrays, names, matches []string
	var args []any
	for i, c := range p.key {
		name := fmt.Sprintf(`"meridian key %d"`, i)
		arrays = append(arrays, fmt.Sprintf("(SELECT $%d::text[])", i+1))
		names = append(names, name)
		matches = append(matches, c.ordered+" = "+fmt.Sprintf(c.cast, name))
		args = append(args, columns[i])
	}
	return givenKeys{strings.Join(arrays, ", "), strings.Join(names, ", "), strings.Join(matches, " AND "), args}, nil
}

// asOneRow is the format of a relation that the planner expects to have a single row. It then joins it to the table by
// a lookup for each row, which opens only that row's partition. For the true number of rows, it would charge each for a
// lookup in every partition, and rather scan the table. The planner assumes ten elements for an array, and a tenth of
// the rows for a limit, if a subquery hides their values. A planner setting would also reach the table's triggers.
const asOneRow = `(SELECT * FROM unnest(%s) WITH ORDINALITY LIMIT (SELECT NULL::bigint)) AS "meridian v"(%s, "meridian place")`

func (p *postgres) findRows(ctx context.Context, tx *sql.Tx, keys []string, lock bool) ([]*record, error) {
	query, args, err := p.findQuery(keys, lock)
	if err != nil {
		return nil, err
	}
	found := make([]*record, len(keys))
	err = p.eachRecord(ctx, tx, storeByKeyIndex(found), query, args...)
	if err == nil && slices.Contains(found, nil) {
		err = p.checkNoneHidden(ctx, tx)
	}
	return found, err
}

func (p *postgres) findQuery(keys []string, lock bool) (query string, args []any, err error) {
	given, err := p.givenKeys(keys)
	query = fmt.Sprintf(
		"SELECT %s FROM "+asOneRow+" JOIN %s ON %s",
		p.list(p.meets(), `"meridian place" - 1`), given.arrays, given.names, p.from, given.matches,
	)
	switch { // take the lock that the update will need
	case lock && p.blobIsUnique:
		query += " FOR UPDATE OF t SKIP LOCKED"
	case lock:
		query += " FOR NO KEY UPDATE OF t SKIP LOCKED"
	}
	return query, given.args, err
}

func (p *postgres) update(ctx context.Context, tx *sql.Tx, changes []change, dry bool) error {
	query, args, err := p.updateQuery(changes)
	switch {
	case err != nil:
		return err
	case dry:
		return explain(ctx, tx, query, args...)
	}
	if _, err := tx.ExecContext(ctx, query, args...); err != nil {
		return err
	}
	// Deferred triggers would otherwise fire at the commit, after the rows have been read back.
	_, err = tx.ExecContext(ctx, "SET CONSTRAINTS ALL IMMEDIATE")
	return err
}

func (p *postgres) updateQuery(changes []change) (query string, args []any, err error) {
	given, err := p.givenKeys(keysOfChanges(changes))
	array, values := p.newValues(changes)
	args = append(given.args, values)
	arrays := fmt.Sprintf("%s, (SELECT $%d::%s)", given.arrays, len(args), array)
	names := given.names + `, "meridian new"`
	value := `"meridian new"`
	if p.expression != "" {
		before := make([]string, len(changes))
		for i, c := range changes {
			before[i] = p.columnValue(c.Change, c.Before)
		}
		args = append(args, before)
		arrays += fmt.Sprintf(", (SELECT $%d::text[])", len(args))
		names += `, "meridian old"`
		value = p.splice(`"meridian old"`, value)
	}
	query = fmt.Sprintf("UPDATE %s SET %s = %s FROM "+asOneRow+" WHERE %s", p.from, p.blob, value, arrays, names, given.matches)
	return query, args, err
}

// newValues returns the type and the value of an array parameter with the new blobs. The Go type must match the column,
// because in some query modes pgx sends every []byte as bytea, which a text column would store in hex.
func (p *postgres) newValues(changes []change) (array string, values any) {
	if p.blobKind == kindText {
		texts := make([]string, len(changes))
		for i, c := range changes {
			texts[i] = p.columnValue(c.Change, c.After)
		}
		return "text[]", texts
	}
	blobs := make([][]byte, len(changes))
	for i, c := range changes {
		blobs[i] = c.After
	}
	return "bytea[]", blobs
}

func (p *postgres) checkNotReadOnly(ctx context.Context, tx *sql.Tx) error {
	var readOnly, replica bool
	err := tx.QueryRowContext(
		ctx, "SELECT current_setting('transaction_read_only')::boolean, pg_is_in_recovery()",
	).Scan(&readOnly, &replica)
	switch {
	case err != nil:
		return err
	case replica:
		return fmt.Errorf("%w: this server is a replica", errReadOnly)
	case readOnly:
		return fmt.Errorf("%w: default_transaction_read_only is on for this user, the database or the server. If you "+
			"may override it for the migration, add ?default_transaction_read_only=off to the URL", errReadOnly)
	}
	return nil
}

func (p *postgres) mayHaveTriggers() bool { return p.hasTriggers }

func (p *postgres) freeConnections(ctx context.Context) (free int, err error) {
	if isPooled, err := p.isBehindPooler(ctx); isPooled || err != nil {
		return 0, err
	}
	err = p.pool.QueryRowContext(ctx, `
SELECT LEAST(
	current_setting('max_connections')::int - (SELECT count(datid) FROM pg_stat_activity),
	(SELECT NULLIF(rolconnlimit, -1) - (SELECT count(*) FROM pg_stat_activity WHERE usesysid = r.oid)
		FROM pg_roles AS r WHERE rolname = session_user),
	(SELECT NULLIF(datconnlimit, -1) - (SELECT count(*) FROM pg_stat_activity WHERE datid = d.oid)
		FROM pg_database AS d WHERE datname = current_database()))`).Scan(&free)
	return free, err
}

// isBehindPooler reports whether the server's process is another than the one that the login has announced. A pooler
// announces an id of its own, because it must route the requests to cancel a query.
func (p *postgres) isBehindPooler(ctx context.Context) (isPooled bool, err error) {
	err = p.withConn(ctx, func(c *pgx.Conn) error {
		return c.QueryRow(ctx, "SELECT pg_backend_pid() <> $1::bigint", int64(c.PgConn().PID())).Scan(&isPooled)
	})
	return isPooled, err
}

// withConn calls do with a connection of the pool, as the driver represents it.
func (p *postgres) withConn(ctx context.Context, do func(*pgx.Conn) error) error {
	conn, err := p.pool.Conn(ctx)
	if err != nil {
		return err
	}
	err = conn.Raw(func(driverConn any) error { return do(driverConn.(*stdlib.Conn).Conn()) })
	return errors.Join(err, conn.Close())
}

// classify classifies an error by its SQLSTATE.
func (p *postgres) classify(err error) errorClass {
	var pgErr *pgconn.PgError
	if !errors.As(err, &pgErr) {
		return classifyCommon(err)
	}
	switch pgErr.Code {
	case "40001", "40P01", "55P03": // serialization, deadlock, lock not available
		return classConflict
	case "57014", "25P04": // query canceled, transaction_timeout
		return classCanceled
	case "57P01", "57P02", "57P03", "57P05", "25P03", "53300":
		// shut down, crashed, starting, idle too long, too many connections
		return classConnection
	case "25006":
		return classReadOnly
	case "42501": // insufficient privilege
		return classDenied
	}
	if isPreparedElsewhere(pgErr) {
		return classFatal
	}
	if isLoginRejectedByPooler(pgErr) {
		return classDenied
	}
	switch pgErr.Code[:min(2, len(pgErr.Code))] {
	case "08":
		return classConnection
	case "28": // authorization
		return classDenied
	case "22", "23", "44", "P0": // data, integrity, WITH CHECK OPTION, RAISE of a trigger
		return classRow
	case "25", "53", "58", "F0": // state of the transaction, disk full or no memory, files, configuration
		return classFatal
	}
	return classUnknown
}

// isLoginRejectedByPooler reports whether PgBouncer has rejected the user, the password or the database. It has one
// code for all its errors, so only the message tells these from an outage.
func isLoginRejectedByPooler(pgErr *pgconn.PgError) bool {
	return pgErr.Code == "08P01" &&
		(strings.Contains(pgErr.Message, "authentication failed") || strings.HasPrefix(pgErr.Message, "no such "))
}
