package table

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
)

var (
	// ErrUnsupported means that a table cannot be migrated as it is. The wrapping error gives the reason.
	ErrUnsupported = errors.New("cannot migrate this table")
	// ErrNoTable means that a table or column does not exist or is not visible to the user.
	ErrNoTable = errors.New("not found")
)

var (
	errReadOnly = errors.New("the database does not accept writes")
	// errMiscount means that a page does not have as many rows as the database counts in its range of keys.
	errMiscount = errors.New(
		"the rows that the database returned do not match its own count, so rows would be missed; check the key's " +
			"index, any proxy that limits results, and that the condition always selects the same rows",
	)
	errRowSecurity = errors.New(
		"row-level security now hides rows of the table from this user; connect as a user that can see all rows " +
			"(BYPASSRLS)",
	)
)

// classifyCommon classifies an error that did not come from the server.
func classifyCommon(err error) errorClass {
	var broken net.Error
	switch {
	case errors.Is(err, context.Canceled):
		return classFatal
	case errors.Is(err, errReadOnly):
		return classReadOnly
	case errors.Is(err, errChanged):
		return classConflict
	case errors.Is(err, errMalformed):
		return classRow
	case errors.Is(err, errRowSecurity):
		return classDenied
	case errors.Is(err, driver.ErrBadConn), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, net.ErrClosed), errors.Is(err, context.DeadlineExceeded), errors.As(err, &broken),
		errors.Is(err, mysql.ErrInvalidConn), errors.Is(err, pgconn.ErrConnClosed):
		return classConnection
	}
	return classFatal
}

// Error is an error from a database or from the connection to it.
type Error struct {
	Op        string // the operation that failed
	Transient bool   // the server is unreachable or busy, or the table stays locked
	Denied    bool   // the user lacks access
	err       error
}

func (e *Error) Error() string { return e.Op + ": " + e.err.Error() }
func (e *Error) Unwrap() error { return e.err }

// wrapError wraps a database error in an [*Error] for the given operation. It returns this package's own errors and
// context cancellation unchanged.
func wrapError(db database, op string, err error) error {
	var known *Error
	isOurs := errors.Is(err, ErrUnsupported) || errors.Is(err, ErrNoTable) || errors.As(err, &known)
	if err == nil || errors.Is(err, context.Canceled) || isOurs {
		return err
	}
	class := db.classify(err)
	switch class {
	case classCanceled:
		err = fmt.Errorf(
			"the database server canceled the statement on every attempt, because of a server timeout "+
				"or a cancel request: %w",
			err,
		)
	case classConflict:
		err = fmt.Errorf(
			"another transaction kept the table locked, as LOCK TABLE and ALTER TABLE do; try again "+
				"when it has finished: %w",
			err,
		)
	case classFatal, classConnection: // one address of a host may be unreachable, while TLS fails at another
		err = withURLHint(err)
	}
	return &Error{Op: op, Transient: class.isTransient(), Denied: class == classDenied, err: err}
}

// withURLHint adds advice on the URL's parameters to an error that they could fix.
func withURLHint(err error) error {
	var unknown *tls.CertificateVerificationError
	var pgErr *pgconn.PgError
	switch {
	case errors.As(err, new(x509.HostnameError)):
		return fmt.Errorf(
			"%w. In the URL, use a host name from the server's certificate; to accept any name that your private CA "+
				"has signed, use sslmode=verify-ca&sslrootcert=FILE for PostgreSQL",
			err,
		)
	case errors.As(err, &unknown), errors.As(err, new(x509.UnknownAuthorityError)): // verify-ca returns the latter
		return fmt.Errorf(
			"%w. Add the server's CA to the URL: sslrootcert=FILE for PostgreSQL, ssl-ca=FILE for MySQL",
			err,
		)
	case isClientCertificateLost(err):
		return fmt.Errorf(
			"%w. Each connection reads sslcert and sslkey again; use files that last for the whole run, not pipes", err,
		)
	case errors.Is(err, mysql.ErrNoTLS), isTLSRefused(err):
		return fmt.Errorf(
			"%w. To allow an unencrypted connection for the wrapped data keys, add sslmode=disable to the URL for "+
				"PostgreSQL, or tls=false for MySQL",
			err,
		)
	case errors.As(err, &pgErr) && isPreparedElsewhere(pgErr):
		return fmt.Errorf(
			"%w. Prepared statements do not persist behind a connection pooler; remove "+
				"default_query_exec_mode from the URL", err,
		)
	}
	return err
}

// isTLSRefused reports whether a connection to PostgreSQL failed for lack of TLS. If the server has sent an error, pgx
// has already connected without TLS.
func isTLSRefused(err error) bool {
	return strings.Contains(err.Error(), "server refused TLS connection") && !errors.As(err, new(*pgconn.PgError))
}

// isClientCertificateLost reports whether pgx could not load the client's certificate or key again, after ParseSource
// had accepted them. These errors have no type.
func isClientCertificateLost(err error) bool {
	texts := []string{"unable to read sslkey", "failed to decode sslkey", "unable to read cert", "unable to load cert"}
	return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
}

// isPreparedElsewhere reports whether an error arose because a pooler switched connections under a prepared statement.
func isPreparedElsewhere(pgErr *pgconn.PgError) bool {
	return pgErr.Code == "42P05" || pgErr.Code == "26000"
}

// keyNotUniqueError returns the error for key columns that are not those of a unique index.
func keyNotUniqueError(key []string, indexes []index) error {
	hint := ""
	if len(indexes) > 0 {
		hint = "; try --key " + strings.Join(indexes[0].columns, ",")
	}
	return fmt.Errorf(
		"%w: no unique index consists of exactly (%s), covers whole values and is always valid%s", ErrUnsupported,
		strings.Join(key, ", "), hint,
	)
}

// keyTypeError returns the error for a key column of an unsupported type.
func keyTypeError(c column, want string) error {
	return fmt.Errorf("%w: the key column %q is of type %s; want %s", ErrUnsupported, c.name, c.kind, want)
}

// keyGeneratedError returns the error for a generated key column.
func keyGeneratedError(key string) error {
	return fmt.Errorf(
		"%w: the key column %q is generated from other columns and may change when a row is written; "+
			"choose another unique column",
		ErrUnsupported, key,
	)
}

// noColumnError returns the error for a missing column, with a list of the existing columns.
func noColumnError(name string, columns map[string]column) error {
	return fmt.Errorf(
		"%w: there is no column %q; the columns are %s", ErrNoTable, name,
		strings.Join(slices.Sorted(maps.Keys(columns)), ", "),
	)
}
