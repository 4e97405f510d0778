package table

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// postgresSearchSettings lifts the limits on a statement's time, but has the server end a client that has stalled.
// Arrays and records show their bytes as bytea_output says. With row_security, a policy hides only some rows, instead
// of failing the statement. All settings end with the transaction, because a pooler may share the session.
var postgresSearchSettings = fmt.Sprintf(`
SELECT pg_backend_pid(), count(set_config(name, value, true)) FROM (VALUES
	('statement_timeout', '0'), ('transaction_timeout', '0'), ('lock_timeout', '%[1]d'),
	('idle_in_transaction_session_timeout', '%[1]d'), ('tcp_user_timeout', '%[1]d'),
	('bytea_output', 'hex'), ('row_security', 'on')) AS ours (name, value)
WHERE current_setting(name, true) IS NOT NULL`, outageTimeout.Milliseconds())

const (
	// postgresTableIsSame is the condition that the table $1 had its name and its file in the snapshot. PostgreSQL shows
	// a table as empty to a snapshot that is older than a rewrite. pg_class obeys the snapshot, but the casts and
	// functions show the present.
	postgresTableIsSame = `EXISTS (SELECT FROM pg_class WHERE oid = $1::text::regclass
	AND format('%s.%I', relnamespace::regnamespace, relname) = $1 AND relfilenode = COALESCE(pg_relation_filenode(oid), 0))`
	// postgresPartitionsAreSame is the condition that $1 still has each partition of the snapshot, with the same file.
	postgresPartitionsAreSame = `NOT EXISTS (WITH RECURSIVE tree (oid) AS (SELECT $1::text::regclass::oid UNION ALL
		SELECT inhrelid FROM tree JOIN pg_inherits AS i ON inhparent = tree.oid
		WHERE NOT to_jsonb(i) @> '{"inhdetachpending": true}')
	SELECT FROM tree JOIN pg_class USING (oid) WHERE relfilenode <> COALESCE(pg_relation_filenode(oid), 0)
		OR pg_partition_root(oid) IS DISTINCT FROM pg_partition_root($1::text::regclass))`
	// postgresUnlock releases the locks of a scan, and keeps the snapshot.
	postgresUnlock = "ROLLBACK TO unlocked"
)

// postgresSearchTx implements searchTx.
type postgresSearchTx struct {
	pool *sql.DB
	conn *sql.Conn
	pid  int64 // of the server's process; a pooler announces another at the login
}

func (p *postgres) beginSearch(ctx context.Context, conn *sql.Conn, isSnapshot bool) (searchTx, error) {
	tx := &postgresSearchTx{pool: p.pool, conn: conn}
	_, err := conn.ExecContext(ctx, "BEGIN READ ONLY, ISOLATION LEVEL "+isolationLevel(isSnapshot))
	if err == nil {
		err = conn.QueryRowContext(ctx, postgresSearchSettings).Scan(&tx.pid, new(int))
	}
	if err == nil {
		_, err = conn.ExecContext(ctx, "SAVEPOINT unlocked")
	}
	return tx, err
}

func (tx *postgresSearchTx) scan(ctx context.Context, t *SearchedTable, do func([][]byte) error) error {
	return tx.conn.Raw(func(driverConn any) error {
		conn := driverConn.(*stdlib.Conn).Conn().PgConn()
		// The driver would first receive what is on its way, and the server keeps its locks while it waits to send.
		socket := conn.Conn()
		hangUp := func() { _ = socket.Close() } // the next read reports that
		defer context.AfterFunc(ctx, hangUp)()
		var visitErr error
		err := scanPostgres(ctx, conn, t, func(values [][]byte) {
			if visitErr != nil {
				return
			}
			if visitErr = do(values); visitErr != nil {
				hangUp()
			}
		})
		pgErr, ok := errors.AsType[*pgconn.PgError](err)
		if visitErr != nil || !ok || conn.IsClosed() {
			return cmp.Or(visitErr, err)
		}
		if err := conn.Exec(ctx, postgresUnlock).Close(); err != nil { // the server has skipped the rest of the batch
			return err
		}
		// Only an error in our own statement has a position, unlike one from a policy's function or a foreign server.
		const noSchema, noTable, noColumn = "3F000", "42P01", "42703"
		if pgErr.Position > 0 && slices.Contains([]string{noSchema, noTable, noColumn}, pgErr.Code) {
			return errChanged
		}
		return err
	})
}

// scanPostgres reads a table, checks it while it is still locked, and unlocks it, all in one round trip. It takes the
// values from the protocol in binary format, which copies and decodes nothing.
func scanPostgres(ctx context.Context, conn *pgconn.PgConn, t *SearchedTable, do func([][]byte)) error {
	check := "SELECT row_security_active($1::text), " + postgresTableIsSame
	if t.listed.isPartitioned {
		check += " AND " + postgresPartitionsAreSame
	}
	var batch pgconn.Batch
	batch.ExecParams(t.query(), nil, nil, nil, []int16{pgx.BinaryFormatCode})
	batch.ExecParams(check, [][]byte{[]byte(t.listed.quoted)}, nil, nil, nil)
	batch.ExecParams(postgresUnlock, nil, nil, nil, nil)
	results := conn.ExecBatch(ctx, &batch)
	var hidesRows, isSame bool
	for _, each := range []func([][]byte){do, func(values [][]byte) {
		hidesRows = string(values[0]) == "t"
		isSame = string(values[1]) == "t"
	}} {
		if !results.NextResult() {
			break
		}
		for rows := results.ResultReader(); rows.NextRow(); {
			each(rows.Values())
		}
	}
	switch err := results.Close(); {
	case err != nil:
		return err
	case !isSame:
		return errChanged
	case hidesRows:
		return errRowSecurity
	}
	return nil
}

// checkQueue looks twice for a process that waits for one of the search's locks on a table. That needs no privilege.
// pg_blocking_pids would not show the recovery of a replica, behind which queries queue too.
func (tx *postgresSearchTx) checkQueue(ctx context.Context) error {
	const query = `SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'relation' GROUP BY database, relation
HAVING bool_or(granted AND pid = $1) AND bool_or(NOT granted AND mode = 'AccessExclusiveLock'))`
	var isWaiting bool
	if err := tx.pool.QueryRowContext(ctx, query, tx.pid).Scan(&isWaiting); err != nil || !isWaiting {
		return err
	}
	select {
	case <-ctx.Done():
	case <-time.After(time.Second): // a small table may be finished by then
	}
	if err := tx.pool.QueryRowContext(ctx, query, tx.pid).Scan(&isWaiting); err != nil || !isWaiting {
		return err
	}
	return errYielded
}
