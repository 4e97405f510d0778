package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"

	"meridian/cluster/migrate/rowfile"
)

// partLength is the length of each part in which a large value is read: in characters for text, or else in bytes.
const partLength = 4 << 20

// largeValue is the Source of a row whose ciphertext column exceeds maxColumnBytes. It reads that column in parts.
type largeValue struct {
	ctx    context.Context
	table  *Table
	key    string
	unread int64  // the bytes that the database has yet to send
	parts  int64  // how many it has sent
	part   []byte // the rest of the current part
}

// OpenValue implements [rowfile.ValueOpener].
func (v largeValue) OpenValue() (io.ReadCloser, error) { return io.NopCloser(&v), nil }

func (v *largeValue) Read(p []byte) (int, error) {
	if len(v.part) == 0 {
		if err := v.readPart(); err != nil {
			return 0, err
		}
	}
	n := copy(p, v.part)
	v.part = v.part[n:]
	return n, nil
}

func (v *largeValue) readPart() (err error) {
	if v.unread == 0 {
		return io.EOF
	}
	db := v.table.db
	v.part, err = retry(v.ctx, db, v.table.policyWithTries(readTries), func(ctx context.Context) ([]byte, error) {
		return db.part(ctx, v.key, v.parts)
	})
	switch {
	case err != nil:
		return wrapError(db, "reading a large value", err)
	case len(v.part) == 0:
		return rowfile.RowErrorf(rowfile.CodeChanged, "another writer changed the row while it was read")
	}
	v.parts++
	v.unread -= int64(len(v.part))
	return nil
}

func (d *sqlDatabase) part(ctx context.Context, key string, index int64) (part []byte, _ error) {
	isRow, args, err := d.equalsKey(key)
	if err != nil {
		return nil, err
	}
	query := fmt.Sprintf(
		"SELECT SUBSTR(%s, %d, %d) FROM %s WHERE %s", d.columns[0], 1+index*partLength, partLength, d.from, isRow,
	)
	err = d.transact(ctx, modeRead, func(tx *sql.Tx) error { return tx.QueryRowContext(ctx, query, args...).Scan(&part) })
	if errors.Is(err, sql.ErrNoRows) {
		return nil, nil
	}
	return part, err
}
