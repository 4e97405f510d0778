package table

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
)

// The SQLSTATE codes of PostgreSQL and the error numbers of MySQL map to classes, even if the error is wrapped. The
// class decides whether a run retries, fails one row, or stops.
func TestErrorsAreClassified(t *testing.T) {
	for code, want := range map[string]errorClass{
		"40001": classConflict, "40P01": classConflict, "55P03": classConflict, "57014": classCanceled,
		"57P01": classConnection, "57P03": classConnection, "57P05": classConnection,
		"25P03": classConnection, "08006": classConnection, "53300": classConnection,
		"42501": classDenied, "28P01": classDenied, "23514": classRow, "P0001": classRow,
		"LH001": classUnknown, "42703": classUnknown, "XX000": classUnknown,
		"53100": classFatal, "25006": classReadOnly, "58030": classFatal,
	} {
		if got := (*postgres)(nil).classify(fmt.Errorf("writing: %w", &pgconn.PgError{Code: code})); got != want {
			t.Errorf("%s: %d, want %d", code, got, want)
		}
	}
	for number, want := range map[uint16]errorClass{
		1205: classConflict, 1213: classConflict,
		1317: classCanceled, 1969: classCanceled, 3024: classCanceled,
		1053: classConnection, 1047: classConnection, 1927: classConnection,
		1142: classDenied, 1644: classRow, 4025: classRow,
		31001: classUnknown, 1054: classUnknown, 1021: classFatal, 1290: classReadOnly,
	} {
		if got := (*mySQL)(nil).classify(fmt.Errorf("writing: %w", &mysql.MySQLError{Number: number})); got != want {
			t.Errorf("%d: %d, want %d", number, got, want)
		}
	}
}

// Opening a table retries transient errors, such as those of a starting server, until openTimeout. A wrong password
// is not retried.
func TestOpenRetriesTransientErrors(t *testing.T) {
	for _, test := range []struct {
		err   error
		times int // how many attempts fail with err
		opens bool
	}{
		{&pgconn.PgError{Code: "57P03"}, 5, true}, // starting up
		{&pgconn.PgError{Code: "57P01"}, 1, true}, // shut down by an administrator
		{io.EOF, 5, true},
		{&pgconn.PgError{Code: "57014"}, 2, true},  // statement cancelled
		{io.EOF, 1000, false},                      // keeps failing until openTimeout has passed
		{&pgconn.PgError{Code: "28P01"}, 1, false}, // wrong password
	} {
		synctest.Test(t, func(t *testing.T) {
			began, left := time.Now(), test.times
			db := &sqlDatabase{dialect: &postgres{}}
			_, err := retry(t.Context(), db, retryPolicy{timeout: openTimeout}, func(context.Context) (layout, error) {
				left--
				if left >= 0 {
					return layout{}, test.err
				}
				return layout{}, nil
			})
			if (err == nil) != test.opens || err != nil && !errors.Is(err, test.err) || time.Since(began) > openTimeout {
				t.Errorf("%v, %d times: got %v after %s; want opened = %t, otherwise that error, within openTimeout",
					test.err, test.times, err, time.Since(began), test.opens)
			}
		})
	}
}
