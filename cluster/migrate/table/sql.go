package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"meridian/cluster/migrate/undo"
)

// dialect is the SQL that differs between PostgreSQL and MySQL.
type dialect interface {
	inspector
	searcher
	extractor
	suggester
	// afterBegin applies the settings of a transaction.
	afterBegin(ctx context.Context, tx *sql.Tx, mode txMode) error
	// beforeCommit returns an error if the results of the transaction cannot be trusted.
	beforeCommit(ctx context.Context, tx *sql.Tx, mode txMode) error
	// keyRange returns the condition for the keys after one key and up to another, with its parameters. nil leaves that
	// end open.
	keyRange(after, last *string) (condition string, args []any, err error)
	// equalsKey returns the condition that a row has the given key, with its parameters.
	equalsKey(key string) (condition string, args []any, err error)
	// findRows is [database.find]. If lock is true, it locks the rows, and passes over those that are locked already.
	findRows(ctx context.Context, tx *sql.Tx, keys []string, lock bool) ([]*record, error)
	// update writes the new blobs to rows that the transaction has locked, and returns when all triggers have fired. If
	// dry is true, it only has the statement explained.
	update(ctx context.Context, tx *sql.Tx, changes []change, dry bool) error
	// checkNotReadOnly returns [errReadOnly] with the cause if the server does not accept writes.
	checkNotReadOnly(ctx context.Context, tx *sql.Tx) error
	// freeConnections returns about how many more connections the server would grant this user. It returns 0
	// behind a pooler, whose size no query reveals.
	freeConnections(ctx context.Context) (int, error)
	// account returns the user as a GRANT statement names it.
	account(ctx context.Context) (string, error)
	mayHaveTriggers() bool
	classify(err error) errorClass
}

// txMode is the purpose of a transaction.
type txMode int

const (
	modeRead     txMode = iota // each statement sees the latest commits
	modeSnapshot               // all statements see the same rows
	modeFind                   // like modeRead, but only with findRows
	modeWrite
	modeCheck // has the isolation of a write, but touches no row and waits like a read
)

// sqlDatabase implements database for a real server.
type sqlDatabase struct {
	dialect
	*selection
	pool      *sql.DB
	isolation map[txMode]sql.IsolationLevel
}

// newSQLDatabase returns a database that connects lazily. The caller must call inspect first.
func newSQLDatabase(source *Source, spec Spec) (*sqlDatabase, error) {
	pool, err := source.openPool()
	if err != nil {
		return nil, err
	}
	d := &sqlDatabase{selection: &selection{spec: spec}, pool: pool, isolation: map[txMode]sql.IsolationLevel{
		modeRead:     sql.LevelReadCommitted,
		modeSnapshot: sql.LevelRepeatableRead,
		modeFind:     sql.LevelReadCommitted,
		modeWrite:    sql.LevelReadCommitted,
		modeCheck:    sql.LevelReadCommitted,
	}}
	d.limitConnections(1)
	if source.postgres != nil {
		d.dialect = &postgres{selection: d.selection, pool: pool}
		return d, nil
	}
	d.dialect = &mySQL{selection: d.selection, pool: pool, database: source.mysql.DBName}
	d.maxWriteBytes = maxMySQLWriteBytes
	// A binary log of statements forbids writes and locking reads in READ COMMITTED.
	d.isolation[modeWrite] = sql.LevelDefault
	d.isolation[modeCheck] = sql.LevelDefault
	return d, nil
}

// transact runs do in a transaction, and commits it unless do fails. Reads use transactions too, so that a proxy does
// not send them to a replica.
func (d *sqlDatabase) transact(ctx context.Context, mode txMode, do func(*sql.Tx) error) error {
	tx, err := d.pool.BeginTx(ctx, &sql.TxOptions{Isolation: d.isolation[mode]})
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // the connection is dropped if it fails
	if err := d.afterBegin(ctx, tx, mode); err != nil {
		return err
	}
	if err := do(tx); err != nil {
		return err
	}
	if err := d.beforeCommit(ctx, tx, mode); err != nil {
		return err
	}
	return tx.Commit()
}

func (d *sqlDatabase) page(ctx context.Context, r pageRequest) (page, error) {
	p, err := d.countedPage(ctx, r)
	if d.isMalformed(err) {
		return d.isolatePage(ctx, r)
	}
	return p, err
}

// countedPage reads a page, and reads it again in a snapshot if a concurrent write may have caused a wrong count. It
// does not start with a snapshot, because PostgreSQL shows a table as empty to a snapshot that is older than a rewrite.
func (d *sqlDatabase) countedPage(ctx context.Context, r pageRequest) (p page, err error) {
	read := func(tx *sql.Tx) (err error) {
		p, err = d.readPage(ctx, tx, r)
		if err != nil {
			return err
		}
		return d.checkCount(ctx, tx, r, p)
	}
	err = d.transact(ctx, modeRead, read)
	if errors.Is(err, errMiscount) {
		err = d.transact(ctx, modeSnapshot, read)
	}
	return p, err
}

// readPage reads rows until it has the requested number, the window ends, or the next row would exceed maxPageBytes.
func (d *sqlDatabase) readPage(ctx context.Context, tx *sql.Tx, r pageRequest) (p page, err error) {
	if r.window > 0 {
		p.last, err = d.endOfWindow(ctx, tx, r)
		if err != nil {
			return p, err
		}
	}
	query, args, err := d.pageQuery(r, p.last)
	if err != nil {
		return p, err
	}
	size := 0
	p.records = make([]record, 0, r.rows)
	err = d.eachRecord(ctx, tx, func(next record) error {
		size += next.bytes()
		p.cut = size > maxPageBytes && len(p.records) > 0
		if p.cut {
			return errEnough
		}
		p.records = append(p.records, next)
		return nil
	}, query, args...)
	if n := len(p.records); p.cut || n == r.rows {
		p.last = new(p.records[n-1].key)
	}
	return p, err
}

// pageQuery returns the query for the first rows of a range. The limit is a literal because PostgreSQL would plan a
// parameter as if for many rows.
func (d *sqlDatabase) pageQuery(r pageRequest, last *string) (query string, args []any, err error) {
	list := d.pageList()
	if r.onlyKeys {
		list = d.keysList()
	}
	inRange, args, err := d.keyRange(r.after, last)
	return fmt.Sprintf(
		"SELECT %s FROM %s WHERE %s AND %s ORDER BY %s LIMIT %d", list, d.from, inRange,
		d.spec.condition(), d.key.ordered(), r.rows,
	), args, err
}

// endOfWindow returns the last key of the request's window, or nil if the table ends first.
func (d *sqlDatabase) endOfWindow(ctx context.Context, tx *sql.Tx, r pageRequest) (last *string, err error) {
	inRange, args, err := d.keyRange(r.after, nil)
	if err != nil {
		return nil, err
	}
	// The columns get names, so that ORDER BY cannot mistake them for the table's.
	list := d.key.list(func(c keyColumn) string { return fmt.Sprintf("%s AS meridian_key_%d", c.text, c.place) })
	texts := make([]string, len(d.key))
	into := make([]any, len(texts))
	for i := range texts {
		into[i] = &texts[i]
	}
	err = tx.QueryRowContext(ctx, fmt.Sprintf(
		"SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT 1 OFFSET %d", list, d.from, inRange, d.key.ordered(), r.window-1,
	), args...).Scan(into...)
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	key, err := d.key.join(texts)
	return &key, err
}

// checkCount compares a page with a count of its range, which depends neither on sorting nor on a limit. The ranges of
// the pages have no gaps, so together the counts cover the table.
func (d *sqlDatabase) checkCount(ctx context.Context, tx *sql.Tx, r pageRequest, p page) error {
	inRange, args, err := d.keyRange(r.after, p.last)
	if err != nil {
		return err
	}
	var rows int
	query := fmt.Sprintf("SELECT COUNT(*) FROM %s WHERE %s AND %s", d.from, inRange, d.spec.condition())
	if err := tx.QueryRowContext(ctx, query, args...).Scan(&rows); err != nil {
		return err
	}
	if rows != len(p.records) {
		return fmt.Errorf("got %d rows where %d were counted: %w", len(p.records), rows, errMiscount)
	}
	return nil
}

func (d *sqlDatabase) find(ctx context.Context, keys []string) (found []*record, err error) {
	err = d.transact(ctx, modeFind, func(tx *sql.Tx) (err error) {
		found, err = d.findRows(ctx, tx, keys, false)
		return err
	})
	if d.isMalformed(err) {
		return d.isolateRows(ctx, keys)
	}
	return found, err
}

// swap locks the rows that are free, and updates those that match. It compares the blobs itself, because a column's
// collation may treat different letters as equal.
func (d *sqlDatabase) swap(ctx context.Context, changes []change, guarded bool) ([]swapStatus, error) {
	statuses := make([]swapStatus, len(changes))
	return statuses, d.transact(ctx, modeWrite, func(tx *sql.Tx) error {
		locked, err := d.findRows(ctx, tx, keysOfChanges(changes), true)
		if d.isMalformed(err) {
			return errMalformed
		}
		if err != nil {
			return err
		}
		matching := make([]lockedChange, 0, len(locked))
		for i, r := range locked {
			if r == nil {
				continue
			}
			statuses[i] = swapUnchanged
			c := changes[i]
			if d.compare(c.Change, r) != undo.StateBefore || guarded && (!r.meets || r.to.text() != c.to) {
				continue
			}
			matching = append(matching, lockedChange{c, r})
			if !c.withheld {
				statuses[i] = swapApplied
			}
		}
		return d.updateAndReadBack(ctx, tx, matching)
	})
}

func keysOfChanges(changes []change) []string {
	keys := make([]string, len(changes))
	for i, c := range changes {
		keys[i] = c.Key
	}
	return keys
}

// checkWritable checks that the server accepts writes, and that the user may lock and update rows. It touches no row.
func (d *sqlDatabase) checkWritable(ctx context.Context) error {
	err := d.transact(ctx, modeCheck, func(tx *sql.Tx) error {
		if err := d.checkNotReadOnly(ctx, tx); err != nil {
			return err
		}
		if _, err := d.findRows(ctx, tx, nil, true); err != nil {
			return fmt.Errorf("locking rows of %s: %w", d.name, err)
		}
		if err := d.update(ctx, tx, nil, true); err != nil {
			return fmt.Errorf("writing %s: %w", d.name, err)
		}
		return nil
	})
	return d.withGrant(ctx, err, true)
}

// withGrant adds a GRANT statement to an error that denies access to the table. It returns other errors unchanged.
func (d *sqlDatabase) withGrant(ctx context.Context, err error, needsUpdate bool) error {
	if err == nil || d.name == "" || d.classify(err) != classDenied || errors.Is(err, errRowSecurity) {
		return err
	}
	account, accountErr := d.account(ctx)
	if accountErr != nil {
		return errors.Join(err, accountErr)
	}
	privileges := "SELECT"
	if needsUpdate {
		privileges += ", UPDATE (" + quoteName(d.spec.Blob, d.syntax().quote) + ")"
	}
	err = fmt.Errorf("%w. For access to this table: GRANT %s ON %s TO %s", err, privileges, d.name, account)
	return errors.Join(err, d.overwrites)
}

// close closes the connections. All transactions have ended, so an error only means that a connection was dead.
func (d *sqlDatabase) close() { _ = d.pool.Close() }
