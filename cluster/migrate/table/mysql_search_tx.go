package table

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/go-sql-driver/mysql"
)

const (
	errorNoColumn     = 1054
	errorLockTimeout  = 1205
	errorValueTooLong = 1301 // a warning, which names max_allowed_packet
	errorTableChanged = 1412 // the table is newer than the snapshot
)

// mySQLSearchParams are the session variables of all connections of a search. MySQL would report sizes that are a day
// old. The server's sql_mode may change what the catalog's queries mean, and its max_join_size may reject them.
var mySQLSearchParams = map[string]string{
	"sql_big_selects": "1 /*!80003 , information_schema_stats_expiry = 0 */",
	"sql_mode":        "'NO_ENGINE_SUBSTITUTION'",
}

// mySQLSearchSettings lifts the limits on a statement's time, but has the server end a client that has stalled. It also
// makes the server send each value as it is stored. A conversion between character sets would garble a raw ciphertext in
// a text column.
var mySQLSearchSettings = fmt.Sprintf(
	"SET SESSION character_set_results = binary, lock_wait_timeout = %[1]d, net_write_timeout = %[1]d, "+
		"wait_timeout = %[1]d /*M!100101 , max_statement_time = 0 */ /*!50708 , max_execution_time = 0 */ "+
		"/*M!100300 , idle_transaction_timeout = 0, idle_readonly_transaction_timeout = 0 */",
	int(outageTimeout.Seconds()),
)

// mySQLSearchTx implements searchTx.
type mySQLSearchTx struct {
	pool      *sql.DB
	conn      *sql.Conn
	isMariaDB bool
	// keepsLocks is true if the server releases no metadata lock before the end of the transaction.
	keepsLocks bool
	locked     atomic.Pointer[[]string] // the quoted names of the tables whose metadata locks the transaction holds
}

func (m *mySQL) beginSearch(ctx context.Context, conn *sql.Conn, isSnapshot bool) (searchTx, error) {
	// With a binary log or in Galera, MariaDB keeps the locks at a rollback to a savepoint. The search writes nothing, so
	// it can do without the log, but that takes a privilege.
	tx := &mySQLSearchTx{pool: m.pool, conn: conn}
	err := conn.QueryRowContext(ctx, `SELECT FALSE /*M! OR TRUE */,
FALSE /*M! OR EXISTS (SELECT 1 FROM information_schema.session_variables
	WHERE variable_name IN ('LOG_BIN', 'WSREP_ON') AND variable_value = 'ON') */`).Scan(&tx.isMariaDB, &tx.keepsLocks)
	if err == nil && tx.keepsLocks {
		_, err = conn.ExecContext(ctx, "SET SESSION sql_log_bin = 0")
		tx.keepsLocks = err != nil
	}
	if err != nil && m.classify(err) != classDenied {
		return nil, err
	}
	for _, statement := range []string{
		mySQLSearchSettings,
		"SET SESSION TRANSACTION ISOLATION LEVEL " + isolationLevel(isSnapshot),
		"START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY",
		"SAVEPOINT unlocked",
	} {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return nil, err
		}
	}
	return tx, nil
}

func (tx *mySQLSearchTx) scan(ctx context.Context, t *SearchedTable, do func([][]byte) error) error {
	_, err := tx.conn.ExecContext(ctx, "SELECT 1 FROM "+t.listed.quoted+" LIMIT 0") // takes the metadata lock
	if err == nil {
		var locked []string
		if earlier := tx.locked.Load(); earlier != nil {
			locked = *earlier
		}
		tx.locked.Store(new(append(locked, t.listed.quoted)))
		err = tx.readLocked(ctx, t, do)
	}
	if !tx.keepsLocks {
		tx.locked.Store(nil)
	}
	serverErr, isFromServer := errors.AsType[*mysql.MySQLError](err)
	if err != nil && !isFromServer && !errors.As(err, new(refusalError)) {
		return err
	}
	if _, unlockErr := tx.conn.ExecContext(ctx, "ROLLBACK TO unlocked"); unlockErr != nil {
		// The snapshot is lost, as after a deadlock, so the search must end whatever the class of that error.
		return fmt.Errorf("%w: %s", mysql.ErrInvalidConn, cmp.Or(err, unlockErr).Error())
	}
	if isFromServer && slices.Contains([]uint16{errorNoSuchTable, errorNoColumn, errorTableChanged}, serverErr.Number) {
		return errChanged
	}
	return err
}

// readLocked reads a table whose metadata lock the transaction holds.
func (tx *mySQLSearchTx) readLocked(ctx context.Context, t *SearchedTable, do func([][]byte) error) error {
	query := t.query()
	if t.listed.locksWriters {
		var engine string
		var size sql.Null[int64] // the listing may be hours old
		err := tx.conn.QueryRowContext(ctx, "SELECT COALESCE(engine, ''), data_length FROM information_schema.tables "+
			"WHERE table_schema = ? AND table_name = ?", t.listed.schema, t.listed.name).Scan(&engine, &size)
		if err != nil {
			return err
		}
		if reason := whyNotLocked(engine, size); reason != "" {
			return refusalError(reason)
		}
		if tx.isMariaDB {
			query = bufferedQuery(t)
		}
	}
	if err := tx.eachValues(ctx, query, do); err != nil {
		return err
	}
	return eachRow(ctx, tx.conn, func(rows *sql.Rows) error { // an overlong generated value arrives as NULL
		var code int
		if err := rows.Scan(new(string), &code, new(string)); err != nil || code != errorValueTooLong {
			return err
		}
		return errWithheld
	}, "SHOW WARNINGS")
}

// bufferedQuery returns a statement with which MariaDB copies a table into a cursor, lets the writers continue, and then
// sends each row as a result of its own. SQL_BUFFER_RESULT would keep the table's lock until the last row is sent, in
// MySQL too. That has no cursors outside of stored programs, so there the search gives way to a writer that waits.
func bufferedQuery(t *SearchedTable) string {
	var selected, fields []string
	for i, value := range t.selected {
		selected = append(selected, fmt.Sprintf("%s AS c%d", value, i))
		fields = append(fields, fmt.Sprintf("meridian_row.c%d", i))
	}
	return fmt.Sprintf("BEGIN NOT ATOMIC FOR meridian_row IN (SELECT %s FROM %s) DO SELECT %s; END FOR; END",
		strings.Join(selected, ", "), t.listed.from, strings.Join(fields, ", "))
}

var errWithheld = errors.New("the server has withheld a value that exceeds its max_allowed_packet, so that value " +
	"may hide a ciphertext. Raise max_allowed_packet on the server, and repeat the command")

// eachValues calls do with the values of each row in all results of a statement.
func (tx *mySQLSearchTx) eachValues(ctx context.Context, query string, do func([][]byte) error) error {
	rows, err := tx.conn.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	types, err := rows.ColumnTypes()
	if err != nil {
		return err
	}
	values := make([][]byte, len(types))
	into := make([]any, len(types))
	for i := range values {
		into[i] = (*sql.RawBytes)(&values[i])
	}
	for rows.Next() || rows.NextResultSet() && rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		for i, value := range values { // no JSON text is empty, and the server may keep no warnings
			if value != nil && len(value) == 0 && types[i].DatabaseTypeName() == "JSON" {
				return fmt.Errorf("column %s: %w", types[i].Name(), errWithheld)
			}
		}
		if err := do(values); err != nil {
			return err
		}
	}
	return rows.Err()
}

// checkQueue asks for the locks that the search holds. It has to wait only if a change of the schema is in the queue,
// as the application's queries then do. The server's own list of locks would need a privilege.
func (tx *mySQLSearchTx) checkQueue(ctx context.Context) error {
	const tablesPerStatement = 100
	locked := tx.locked.Load()
	if locked == nil {
		return nil
	}
	for tables := range slices.Chunk(*locked, tablesPerStatement) {
		// MySQL takes the time limit from the hint, and MariaDB from the prefix.
		_, err := tx.pool.ExecContext(ctx, "/*M!100102 SET STATEMENT lock_wait_timeout = 1 FOR */ "+
			"SELECT /*+ SET_VAR(lock_wait_timeout = 1) */ 1 FROM "+
			strings.Join(tables, " WHERE FALSE UNION ALL SELECT 1 FROM ")+" WHERE FALSE")
		serverErr, ok := errors.AsType[*mysql.MySQLError](err)
		isQueued := ok && serverErr.Number == errorLockTimeout
		switch {
		case isQueued && tx.keepsLocks:
			return errYieldedAll
		case !tx.keepsLocks && tx.locked.Load() != locked: // the scan has ended meanwhile
			return nil
		case isQueued:
			return errYielded
		case err != nil:
			return err
		}
	}
	return nil
}
