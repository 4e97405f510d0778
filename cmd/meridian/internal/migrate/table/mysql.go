package table

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// mySQL implements database for MySQL and MariaDB.
type mySQL struct {
	db              *sql.DB
	multi           *sql.DB // allows multiple statements per query
	layout          layout
	first, next     string    // select the first page, and the page after a key
	change, guarded string    // update one row, without and with the guard
	byKey           [2]string // select one row; the key's index goes between the two parts
	blobs           string    // select the blobs for a list of keys, which must be appended
	guards          bool      // guarded has a parameter for the target key
}

const mySQLQuote = '`'

// prepare builds the SQL statements. Keys are compared and ordered by the column's own collation, which is that of its
// unique index, so no two keys compare equal.
func (m *mySQL) prepare(spec Spec) {
	quoted := func(name string) string { return "t." + quoteName(name, mySQLQuote) }
	key := quoted(spec.Key)
	blob := quoted(spec.Blob)
	table := m.layout.name
	keyText := key
	if m.layout.keyKind == kindBytes {
		keyText = "HEX(" + key + ")"
	}
	exact := blob
	if m.layout.blobKind == kindText {
		// Compare bytes, because the column's collation may treat different letters as equal.
		exact = "CAST(CONVERT(" + blob + " USING utf8mb4) AS BINARY)"
	}
	list, where := spec.selectList(keyText, mySQLQuote, "")
	m.first = fmt.Sprintf("SELECT %sTRUE, 0 FROM %s AS t WHERE %s ORDER BY %s", list, table, where, key)
	m.next = fmt.Sprintf("SELECT %sTRUE, 0 FROM %s AS t WHERE %s > ? AND %s ORDER BY %s", list, table, key, where, key)
	m.byKey[0] = fmt.Sprintf("SELECT %sCASE WHEN %s THEN TRUE ELSE FALSE END, ", list, where)
	m.byKey[1] = fmt.Sprintf(" FROM %s AS t WHERE %s = ?;", table, key)
	m.blobs = fmt.Sprintf(
		"SELECT CASE WHEN OCTET_LENGTH(%s) <= %d THEN %s END FROM %s AS t WHERE %s IN ", blob, maxColumnBytes, blob,
		table, key,
	)
	m.change = fmt.Sprintf("UPDATE %s AS t SET %s = ? WHERE %s = ? AND %s = ?", table, blob, key, exact)
	m.guarded = m.change + " AND " + where
	if spec.To != "" {
		m.guarded += " AND CAST(CONVERT(COALESCE(" + quoted(spec.To) + ", '') USING utf8mb4) AS BINARY) = ?"
		m.guards = true
	}
	m.change = m.change + ";"
	m.guarded = m.guarded + ";"
}

// keyValue converts a key to a parameter of the column's type, so that the index is used.
func (m *mySQL) keyValue(key string) (any, error) {
	switch m.layout.keyKind {
	case kindInteger:
		return strconv.ParseInt(key, 10, 64)
	case kindUnsigned:
		return strconv.ParseUint(key, 10, 64)
	case kindBytes:
		return hex.DecodeString(key)
	default:
		return key, nil
	}
}

func (m *mySQL) page(ctx context.Context, after *string, rows int) (page []record, cut bool, err error) {
	if after == nil {
		return queryPage(ctx, m.db, m.first+limit(rows))
	}
	key, err := m.keyValue(*after)
	if err != nil {
		return nil, false, err
	}
	return queryPage(ctx, m.db, m.next+limit(rows), key)
}

// find sends one statement per key, many in one query, because that is the only way to tell which key matched each row.
func (m *mySQL) find(ctx context.Context, keys []string) ([]*record, error) {
	found := make([]*record, len(keys))
	for next := 0; next < len(keys); {
		var text strings.Builder
		var args []any
		for size := 0; next < len(keys); next++ {
			size += len(m.byKey[0]) + len(m.byKey[1]) + 2*len(keys[next]) + 64
			if size > maxQueryBytes && len(args) > 0 {
				break
			}
			key, err := m.keyValue(keys[next])
			if err != nil {
				return nil, err
			}
			text.WriteString(m.byKey[0] + strconv.Itoa(next) + m.byKey[1])
			args = append(args, key)
		}
		records, err := queryRecords(ctx, m.multi, text.String(), args...)
		if err != nil {
			return nil, err
		}
		for i := range records {
			found[records[i].keyIndex] = &records[i]
		}
	}
	return found, nil
}

// maxQueryBytes limits a multi-statement query. It is below the smallest max_allowed_packet in common use.
const maxQueryBytes = 1 << 20

// swap sends one UPDATE per row, many in one query. Each finds its row by the unique key, and so locks no other row.
func (m *mySQL) swap(ctx context.Context, changes []change, guarded bool) ([]bool, error) {
	conn, err := m.multi.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	applied, err := m.transaction(ctx, conn, changes, guarded)
	if err == nil {
		return applied, nil
	}
	if _, rollbackErr := conn.ExecContext(ctx, "ROLLBACK"); rollbackErr != nil {
		// Discard the connection. The server then rolls the transaction back.
		drop := func(any) error { return driver.ErrBadConn }
		_ = conn.Raw(drop)
	}
	return nil, err
}

// transaction applies and verifies the changes and commits them. After an error the caller must roll back.
func (m *mySQL) transaction(ctx context.Context, conn *sql.Conn, changes []change, guarded bool) ([]bool, error) {
	if _, err := conn.ExecContext(ctx, "START TRANSACTION"); err != nil {
		return nil, err
	}
	applied := make([]bool, 0, len(changes))
	for len(applied) < len(changes) {
		some, err := m.send(ctx, conn, changes[len(applied):], guarded)
		if err != nil {
			return nil, err
		}
		if err := m.verifyStored(ctx, conn, changes[len(applied):], some); err != nil {
			return nil, err
		}
		applied = append(applied, some...)
	}
	_, err := conn.ExecContext(ctx, "COMMIT")
	return applied, err
}

// verifyStored returns [errAltered] unless the applied changes are stored as written. One statement reads all of their
// blobs. It need not match blobs to keys, because no two ciphertexts are equal.
func (m *mySQL) verifyStored(ctx context.Context, conn *sql.Conn, changes []change, applied []bool) error {
	want := map[string]int{}
	var keys []any
	for i, ok := range applied {
		if !ok {
			continue
		}
		key, err := m.keyValue(changes[i].Key)
		if err != nil {
			return err
		}
		keys = append(keys, key)
		want[m.layout.columnValue(changes[i].Change, changes[i].After)]++
	}
	if len(keys) == 0 {
		return nil
	}
	err := eachRow(ctx, conn, func(rows *sql.Rows) error {
		var blob sql.RawBytes
		err := rows.Scan(&blob)
		want[string(blob)]--
		if want[string(blob)] == 0 {
			delete(want, string(blob))
		}
		return err
	}, m.blobs+"(?"+strings.Repeat(", ?", len(keys)-1)+")", keys...)
	if err == nil && len(want) > 0 { // some blob is missing or unexpected
		return errAltered
	}
	return err
}

// send executes as many of the changes as fit in one query, and reports which of them were applied.
func (m *mySQL) send(ctx context.Context, conn *sql.Conn, changes []change, guarded bool) (applied []bool, err error) {
	statements, n, args, err := m.buildUpdates(changes, guarded)
	if err != nil {
		return nil, err
	}
	err = conn.Raw(func(c any) error {
		exec, ok := c.(driver.ExecerContext)
		if !ok {
			return errors.New("the driver does not support multiple statements")
		}
		result, err := exec.ExecContext(ctx, statements, args)
		if err != nil {
			return err
		}
		each, ok := result.(mysql.Result)
		if !ok || len(each.AllRowsAffected()) != n {
			return errors.New("the driver does not report the result of each statement")
		}
		for _, rows := range each.AllRowsAffected() {
			applied = append(applied, rows == 1)
		}
		return nil
	})
	return applied, err
}

// buildUpdates returns a query for the first n changes: as many as fit in maxQueryBytes, but at least one.
func (m *mySQL) buildUpdates(changes []change, guarded bool) (text string, n int, args []driver.NamedValue, err error) {
	statement := m.change
	if guarded {
		statement = m.guarded
	}
	size := 0
	for _, c := range changes {
		size += len(statement) + 2*len(c.Key) + 2*len(c.Before) + 2*len(c.After) + 2*len(c.to) + 64
		if size > maxQueryBytes && n > 0 { // size assumes that every byte is escaped
			break
		}
		key, err := m.keyValue(c.Key)
		if err != nil {
			return "", 0, nil, err
		}
		var before, after any = c.Before, c.After
		if m.layout.blobKind == kindText {
			before = m.layout.columnValue(c.Change, c.Before)
			after = m.layout.columnValue(c.Change, c.After)
		}
		values := []any{after, key, before}
		if guarded && m.guards {
			values = append(values, c.to)
		}
		for _, value := range values {
			args = append(args, driver.NamedValue{Ordinal: len(args) + 1, Value: value})
		}
		n++
	}
	return strings.Repeat(statement, n), n, args, nil
}

// classify classifies an error by its MySQL error number.
func (m *mySQL) classify(err error) errorClass {
	var serverErr *mysql.MySQLError
	if !errors.As(err, &serverErr) {
		if errors.Is(err, mysql.ErrInvalidConn) {
			return classConnection
		}
		return classifyConnError(err)
	}
	switch serverErr.Number {
	case 1205, 1213, 1020: // lock wait timeout, deadlock, record has changed since last read
		return classConflict
	case 1317, 1969, 3024: // interrupted, time limits of MariaDB and MySQL
		return classCanceled
	case 1040, 1047, 1053, 1077, 1079, 1080, 1152, 1158, 1159, 1160, 1161, 1203, 1927:
		// too many connections, not in its cluster, shutdown, aborted, network, killed
		return classConnection
	case 1044, 1045, 1142, 1143, 1227, 1370, 1698:
		// access denied: database, user, table, column, privilege, routine, user
		return classDenied
	case 1048, 1062, 1264, 1265, 1366, 1406, 1452, 1644, 3819, 4025:
		// NULL, duplicate, out of range, truncated, wrong value, too long, foreign key, signal, check
		return classRow
	case 3, 1021, 1024, 1026, 1030, 1037, 1038, 1041, 1114, 1180, 1197, 1290, 1598, 1792, 1836:
		// disk, files, memory, table full, commit, log, read-only
		return classFatal
	}
	return classUnknown
}

func (m *mySQL) close() error { return errors.Join(m.db.Close(), m.multi.Close()) }
