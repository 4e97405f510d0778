package table

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"unicode/utf8"
)

// querier is a pool, a connection or a transaction.
type querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// eachRow runs a query and calls scan for each row of every result set.
func eachRow(ctx context.Context, in querier, scan func(*sql.Rows) error, query string, args ...any) error {
	rows, err := in.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	for more := true; more; more = rows.NextResultSet() {
		for rows.Next() {
			if err := scan(rows); err != nil {
				return errors.Join(err, rows.Close())
			}
		}
	}
	return errors.Join(rows.Err(), rows.Close())
}

// queryRecords runs a query and scans all of its rows as records.
func queryRecords(ctx context.Context, in querier, query string, args ...any) (found []record, err error) {
	err = eachRow(ctx, in, func(rows *sql.Rows) error {
		r, err := scanRecord(rows)
		found = append(found, r)
		return err
	}, query, args...)
	return found, err
}

// queryPage is like queryRecords but stops before the record that would exceed maxPageBytes, and reports whether it
// did. The first record is always included.
func queryPage(ctx context.Context, in querier, query string, args ...any) (page []record, cut bool, err error) {
	rows, err := in.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, false, err
	}
	for size := 0; rows.Next(); {
		r, err := scanRecord(rows)
		if err != nil {
			return nil, false, errors.Join(err, rows.Close())
		}
		size += r.bytes()
		if size > maxPageBytes && len(page) > 0 {
			cut = true
			break
		}
		page = append(page, r)
	}
	return page, cut, errors.Join(rows.Err(), rows.Close())
}

// scanRecord scans these columns: the key; the size and value of the blob, the context and the target key; whether the
// row meets the condition; and the index of its key. A key that is not UTF-8 is an error.
func scanRecord(rows *sql.Rows) (r record, err error) {
	err = rows.Scan(
		&r.key, &r.size, &r.blob, &r.context.size, &r.context.value, &r.to.size, &r.to.value, &r.meets, &r.keyIndex,
	)
	if err == nil && !utf8.ValidString(r.key) {
		err = fmt.Errorf("the key %q is not UTF-8 and cannot be stored in the journal", r.key)
	}
	return r, err
}

// byKeyIndex returns a slice with one element per requested key, which is nil for a key without a record.
func byKeyIndex(records []record, keys int) []*record {
	found := make([]*record, keys)
	for i := range records {
		found[records[i].keyIndex] = &records[i]
	}
	return found
}

// encode returns a blob in standard Base64, as a text column stores it.
func encode(blob []byte) string { return base64.StdEncoding.EncodeToString(blob) }

// classifyConnError classifies an error that did not come from the server.
func classifyConnError(err error) errorClass {
	var broken net.Error
	switch {
	case errors.Is(err, context.Canceled):
		return classFatal
	case errors.Is(err, driver.ErrBadConn), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, net.ErrClosed), errors.Is(err, context.DeadlineExceeded), errors.As(err, &broken):
		return classConnection
	}
	return classFatal
}
