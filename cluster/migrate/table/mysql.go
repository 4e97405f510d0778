package table

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/go-sql-driver/mysql"
)

// mySQL is the dialect of MySQL and MariaDB. Keys are compared and ordered by the columns' own collations, which are
// those of the unique index, so no two keys compare equal.
type mySQL struct {
	*selection
	pool     *sql.DB
	database string // the default schema
	table    string // as the server spells it
	rowEnd   string // for a system-versioned table, the column with the end of a version's validity
	// byKey is the table with the key's index forced, because a scan would lock other rows too.
	byKey string
	keep  string // further assignments of each update: see keepAutomatic

	knowsTriggers, lacksTriggers atomic.Bool // see noteTriggers
}

const mySQLQuote = '`'

// afterBegin does nothing, because prepareMySQL sets up the session.
func (m *mySQL) afterBegin(context.Context, *sql.Tx, txMode) error { return nil }

// beforeCommit rejects a write to a read-only server. An administrator's write would succeed there, but the server may
// have become a replica.
func (m *mySQL) beforeCommit(ctx context.Context, tx *sql.Tx, mode txMode) error {
	if mode != modeWrite {
		return nil
	}
	return m.checkNotReadOnly(ctx, tx)
}

func (m *mySQL) checkNotReadOnly(ctx context.Context, tx *sql.Tx) error {
	var readOnly string
	if err := tx.QueryRowContext(ctx, "SELECT @@global.read_only").Scan(&readOnly); err != nil {
		return err
	}
	if isReadOnly(readOnly) {
		return fmt.Errorf("%w: this server is read-only (read_only) and may be a replica", errReadOnly)
	}
	return nil
}

// isReadOnly interprets the read_only variable. It is a number, or since MariaDB 12 one of several words.
func isReadOnly(value string) bool { return value != "0" && value != "OFF" }

// keyValues converts a key to parameters of the columns' types, so that the index is used.
func (m *mySQL) keyValues(key string) ([]any, error) {
	texts, err := m.key.split(key)
	values := make([]any, len(texts))
	for i := 0; i < len(texts) && err == nil; i++ {
		switch m.key[i].kind {
		case kindInteger:
			values[i], err = strconv.ParseInt(texts[i], 10, 64)
		case kindUnsigned:
			values[i], err = strconv.ParseUint(texts[i], 10, 64)
		case kindBytes:
			values[i], err = hex.DecodeString(texts[i])
		default:
			values[i] = texts[i]
		}
	}
	return values, err
}

func (m *mySQL) keyRange(after, last *string) (condition string, args []any, err error) {
	parts := []string{"TRUE"}
	for i, key := range []*string{after, last} {
		if key == nil {
			continue
		}
		part, err := m.compareKey(*key, i == 0, &args)
		if err != nil {
			return "", nil, err
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, " AND "), args, nil
}

// compareKey returns the condition that a row's key is after the given key, or else not after it, and appends its
// parameters to args. It compares column by column, because the optimizer uses no index to compare rows of values.
func (m *mySQL) compareKey(key string, isAfter bool, args *[]any) (string, error) {
	values, err := m.keyValues(key)
	if err != nil {
		return "", err
	}
	strict := " < ?"
	final := " <= ?"
	if isAfter {
		strict = " > ?"
		final = strict
	}
	last := len(m.key) - 1
	condition := ""
	for i, c := range m.key[:last] {
		condition += "(" + c.ordered + strict + " OR " + c.ordered + " = ? AND "
		*args = append(*args, values[i], values[i])
	}
	*args = append(*args, values[last])
	return condition + m.key[last].ordered + final + strings.Repeat(")", last), nil
}

func (m *mySQL) equalsKey(key string) (condition string, args []any, err error) {
	args, err = m.keyValues(key)
	return m.keyEqualsParameters(), args, err
}

// keyEqualsParameters returns the condition that each column of the key equals a parameter.
func (m *mySQL) keyEqualsParameters() string {
	condition := m.key[0].ordered + " = ?"
	for _, c := range m.key[1:] {
		condition += " AND " + c.ordered + " = ?"
	}
	return condition
}

const (
	// maxStatementRows limits the keys of a statement, because the server compares each row with each key. From 1,000
	// keys on, MariaDB would also turn the list into a join, which may scan and lock other rows.
	maxStatementRows = 875
	// maxStatementBytes limits the values of a statement. They appear twice and may double by escaping, and the result
	// must be below the smallest max_allowed_packet in common use.
	maxStatementBytes = 256 << 10
)

// keyedStatement holds the parts of a statement that picks a value for each of several keys.
type keyedStatement struct {
	rows  int    // the number of keys that it covers
	value string // a CASE expression
	where string
	args  []any // of value and then of where
}

// statementFor returns the parts of a statement for the first keys: as many as fit, but at least one. valueOf returns
// the parameter for a key, and its size. Without keys, the statement matches no row.
func (m *mySQL) statementFor(keys []string, valueOf func(i int) (value any, size int)) (keyedStatement, error) {
	if len(keys) == 0 {
		return keyedStatement{value: "NULL", where: "FALSE"}, nil
	}
	var s keyedStatement
	var keyArgs []any
	for size := 0; s.rows < min(len(keys), maxStatementRows) && size < maxStatementBytes; s.rows++ {
		key, err := m.keyValues(keys[s.rows])
		if err != nil {
			return s, err
		}
		value, valueSize := valueOf(s.rows)
		size += len(keys[s.rows]) + valueSize
		keyArgs = append(keyArgs, key...)
		s.args = append(append(s.args, key...), value)
	}
	s.args = append(s.args, keyArgs...)
	if len(m.key) == 1 {
		s.value = "CASE " + m.key[0].ordered + strings.Repeat(" WHEN ? THEN ?", s.rows) + " END"
		s.where = m.key[0].ordered + " IN (?" + strings.Repeat(", ?", s.rows-1) + ")"
		return s, nil
	}
	matches := m.keyEqualsParameters()
	s.value = "CASE" + strings.Repeat(" WHEN "+matches+" THEN ?", s.rows) + " END"
	s.where = matches + strings.Repeat(" OR "+matches, s.rows-1)
	return s, nil
}

// lockingRead is the format of a SELECT that locks rows and passes over those that are locked already. Versions without
// SKIP LOCKED ignore the comments, and a locked row fails the statement there. MariaDB gets a timeout that it never
// uses, because with 0 it rejects the commit after a row was skipped.
const lockingRead = "/*M!100600 SET STATEMENT innodb_lock_wait_timeout = 1 FOR */ %s FOR UPDATE " +
	"/*!80001 SKIP LOCKED */ /*M!100600 SKIP LOCKED */"

// findRows gives a repeated key the row of its first occurrence, because the server returns each row only once.
func (m *mySQL) findRows(ctx context.Context, tx *sql.Tx, keys []string, lock bool) ([]*record, error) {
	found, err := m.findFirst(ctx, tx, keys, lock)
	if err != nil || !slices.Contains(found, nil) {
		return found, err
	}
	byKey := map[string]*record{}
	for i, key := range keys {
		found[i] = cmp.Or(found[i], byKey[key])
		byKey[key] = found[i]
	}
	return found, nil
}

func (m *mySQL) findFirst(ctx context.Context, tx *sql.Tx, keys []string, lock bool) ([]*record, error) {
	found := make([]*record, len(keys))
	for done := 0; ; {
		s, err := m.statementFor(keys[done:], func(i int) (any, int) { return done + i, 0 })
		if err != nil {
			return nil, err
		}
		query := fmt.Sprintf("SELECT %s FROM %s WHERE %s", m.list(m.meets(), s.value), m.byKey, s.where)
		if lock {
			query = fmt.Sprintf(lockingRead, query)
		}
		err = m.eachRecord(ctx, tx, storeByKeyIndex(found), query, s.args...)
		done += s.rows
		if err != nil || done == len(keys) {
			return found, err
		}
	}
}

func (m *mySQL) update(ctx context.Context, tx *sql.Tx, changes []change, dry bool) error {
	for {
		s, err := m.statementFor(keysOfChanges(changes), func(i int) (any, int) {
			c := changes[i]
			if m.blobKind == kindBytes {
				return c.After, len(c.After)
			}
			text := m.columnValue(c.Change, c.After)
			return text, len(text)
		})
		if err != nil {
			return err
		}
		if m.expression != "" {
			s.value = m.splice(s.value)
		}
		query := fmt.Sprintf("UPDATE %s SET t.%s = %s%s WHERE %s", m.byKey, m.blob, s.value, m.keep, s.where)
		if dry {
			return explain(ctx, tx, query, s.args...)
		}
		_, err = tx.ExecContext(ctx, query, s.args...)
		changes = changes[s.rows:]
		if err == nil && len(changes) == 0 && !m.knowsTriggers.Load() {
			m.noteTriggers(ctx, tx)
		}
		if err != nil || len(changes) == 0 {
			return err
		}
	}
}

func (m *mySQL) mayHaveTriggers() bool { return !m.lacksTriggers.Load() }

// noteTriggers asks whether the update that the transaction has just made has run a trigger, because the catalog hides
// triggers from most users. Only MariaDB has the counter. Without a count, the table may have triggers.
func (m *mySQL) noteTriggers(ctx context.Context, tx *sql.Tx) {
	var name string
	var count int64
	err := tx.QueryRowContext(ctx, "SHOW SESSION STATUS LIKE 'Executed_triggers'").Scan(&name, &count)
	m.lacksTriggers.Store(err == nil && count == 0)
	m.knowsTriggers.Store(true)
}

// freeConnections takes the server's total from a status variable, because most users see only their own processes.
func (m *mySQL) freeConnections(ctx context.Context) (int, error) {
	var name string
	var used, free int
	if err := m.pool.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE 'Threads_connected'").Scan(&name, &used); err != nil {
		return 0, err
	}
	err := m.pool.QueryRowContext(ctx, `
SELECT LEAST(CAST(@@max_connections AS SIGNED) - ?,
	CAST(COALESCE(NULLIF(@@max_user_connections, 0), @@max_connections) AS SIGNED) - COUNT(*))
FROM information_schema.PROCESSLIST WHERE user = SUBSTRING_INDEX(USER(), '@', 1)`, used).Scan(&free)
	return free, err
}

// classify classifies an error by its MySQL error number.
func (m *mySQL) classify(err error) errorClass {
	var serverErr *mysql.MySQLError
	if !errors.As(err, &serverErr) {
		return classifyCommon(err)
	}
	switch serverErr.Number {
	case 1205, 1213, 1020, 1412: // lock wait timeout, deadlock, row or table has changed since the snapshot
		return classConflict
	case 1317, 1969, 3024: // interrupted, time limits of MariaDB and MySQL
		return classCanceled
	case 1040, 1047, 1053, 1077, 1079, 1080, 1152, 1158, 1159, 1160, 1161, 1203, 1226, 1927, 4031:
		// too many connections, not in its cluster, shutdown, aborted, network, an account's limit, killed, idle too long
		return classConnection
	case 1044, 1045, 1142, 1143, 1227, 1370, 1698:
		// access denied: database, user, table, column, privilege, routine, user
		return classDenied
	case 1048, 1062, 1264, 1265, 1366, 1406, 1452, 1644, 3819, 4025:
		// NULL, duplicate, out of range, truncated, wrong value, too long, foreign key, signal, check
		return classRow
	case 3140, 3141, 3146, 3156, 3158: // invalid JSON, or a JSON value of another type
		return classRow
	case 3, 1021, 1024, 1026, 1030, 1037, 1038, 1041, 1114, 1180, 1197, 1598:
		// disk, files, memory, table full, commit, log
		return classFatal
	case 1290, 1792, 1836:
		return classReadOnly
	}
	return classUnknown
}
