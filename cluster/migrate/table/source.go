package table

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"

	"meridian/store/bounded"
	"meridian/store/textfile"
)

// Source is the connection configuration of a database. It may hold a password, but never prints it.
type Source struct {
	postgres *pgx.ConnConfig
	mysql    *mysql.Config
}

// dialTimeout is the connection timeout, unless the URL sets another.
const dialTimeout = 10 * time.Second

// ParseSource parses postgres://USER:PASSWORD@HOST:PORT/DATABASE?PARAMETERS, or the same with mysql:// or mariadb://.
// The parameters are those of the drivers, jackc/pgx and go-sql-driver/mysql, plus socket=PATH and ssl-ca=FILE for
// MySQL. A connection to another host uses TLS and verifies the certificate, unless a parameter or PGSSLMODE says
// otherwise. ParseSource reads the certificate files but does not connect. Errors never repeat a part of the URL that
// might be secret.
func ParseSource(text string) (*Source, error) {
	switch {
	case !IsURL(text):
		return nil, errors.New("want a URL that begins with postgres://, mysql:// or mariadb://")
	case hasUnescapedPassword(text[strings.Index(text, "://")+len("://"):]):
		return nil, errors.New(
			"the URL has a misplaced @ or #; percent-encode special characters in the user name " +
				"and password as %XX: @ " +
				"%40, / %2F, ? %3F, # %23",
		)
	case strings.HasPrefix(text, "postgres"):
		return parsePostgres(text)
	}
	return parseMySQL(text)
}

// IsURL reports whether text starts with the scheme of a supported database.
func IsURL(text string) bool {
	scheme, _, ok := strings.Cut(text, "://")
	return ok && slices.Contains([]string{"postgres", "postgresql", "mysql", "mariadb"}, scheme)
}

// hasUnescapedPassword reports whether the part of a URL after its scheme seems to contain a password with unescaped
// special characters. The rest of such a password would be parsed as a host or database name, and then printed.
func hasUnescapedPassword(rest string) bool {
	before, query, _ := strings.Cut(rest, "?")
	host, path, _ := strings.Cut(before, "/")
	for part := range strings.SplitSeq(query, "&") {
		if name, _, _ := strings.Cut(part, "="); strings.Contains(name, "@") {
			return true
		}
	}
	return strings.Count(host, "@") > 1 || strings.Contains(path, "@") || strings.Contains(rest, "#")
}

// HasPassword reports whether a URL contains a password, or cannot be parsed and so might contain one.
func HasPassword(text string) bool {
	u, err := url.Parse(text)
	if err != nil {
		return true
	}
	if _, set := u.User.Password(); set {
		return true
	}
	for name := range u.Query() {
		if strings.Contains(strings.ToLower(name), "password") {
			return true
		}
	}
	return false
}

// parsePostgres parses a PostgreSQL URL. If the connection could fall back to plaintext and neither the URL nor
// PGSSLMODE sets a mode, it uses sslmode=verify-full. It also sets the encoding, and defaults for the query mode and
// the application name.
func parsePostgres(text string) (*Source, error) {
	cfg, err := pgx.ParseConfig(text)
	if err == nil && mayFallBackToPlaintext(cfg) && !strings.Contains(text, "sslmode=") && os.Getenv("PGSSLMODE") == "" {
		cfg, err = pgx.ParseConfig(withParameter(text, "sslmode=verify-full"))
	}
	if err != nil {
		return nil, errors.New(
			"the PostgreSQL URL is invalid, or names a file that cannot be read; percent-encode " +
				"special characters in " +
				"the password as %XX",
		)
	}
	if !strings.Contains(text, "default_query_exec_mode=") {
		// A connection pooler may use a different connection for each transaction, so named prepared statements cannot
		// be used.
		cfg.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	cfg.ConnectTimeout = cmp.Or(cfg.ConnectTimeout, dialTimeout)
	cfg.DialFunc = lingering(cfg.DialFunc)
	if cfg.RuntimeParams["application_name"] == "" {
		cfg.RuntimeParams["application_name"] = applicationName
	}
	if err := setEncoding(cfg.RuntimeParams); err != nil {
		return nil, err
	}
	return &Source{postgres: cfg}, nil
}

// lingering makes closing a connection wait up to a second for the server's acknowledgment. A container loses its
// network when the command exits, and PostgreSQL keeps a session for hours if it has missed its end.
func lingering(dial pgconn.DialFunc) pgconn.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if tcp, ok := conn.(*net.TCPConn); ok {
			err = tcp.SetLinger(1)
		}
		return conn, err
	}
}

// mayFallBackToPlaintext reports whether the configuration tries TLS but would fall back to an unencrypted connection
// to another host. That is libpq's default, sslmode=prefer, which also accepts any certificate.
func mayFallBackToPlaintext(cfg *pgx.ConnConfig) bool {
	if cfg.TLSConfig == nil && !isLocalHost(cfg.Host) {
		return false
	}
	return slices.ContainsFunc(
		cfg.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil && !isLocalHost(f.Host) },
	)
}

// withParameter appends a NAME=VALUE parameter to the query of the URL in text.
func withParameter(text, parameter string) string {
	if strings.Contains(text, "?") {
		return text + "&" + parameter
	}
	return text + "?" + parameter
}

// isLocalHost reports whether a connection to host stays on this machine.
func isLocalHost(host string) bool {
	return host == "" || host == "localhost" || strings.HasPrefix(host, "/") || net.ParseIP(host).IsLoopback()
}

// setEncoding tells the server that our SQL is UTF-8. Otherwise the server would assume the database's encoding, and a
// condition with non-ASCII characters would match the wrong rows. It returns an error if params asks for another
// encoding.
func setEncoding(params map[string]string) error {
	const name = "client_encoding"
	switch strings.ToUpper(strings.ReplaceAll(params[name], "-", "")) {
	case "", "UTF8", "UNICODE":
		params[name] = "UTF8"
		return nil
	}
	return errors.New(
		"URL parameters: client_encoding must be UTF8; the database itself may use any encoding",
	)
}

// applicationName identifies our connections to the database administrator.
const applicationName = "meridian migrate"

// parseMySQL parses a mysql:// URL, which must name a database. Besides the driver's parameters it accepts socket (a
// Unix socket) and ssl-ca (a CA file). TLS is on by default, except for a socket or the local host.
func parseMySQL(text string) (*Source, error) {
	u, err := url.Parse(text)
	if err != nil {
		return nil, errors.New("the MySQL URL is invalid; percent-encode special characters in the password as %XX")
	}
	query := u.Query()
	socket := query.Get("socket")
	ca := query.Get("ssl-ca")
	query.Del("socket")
	query.Del("ssl-ca")
	if ca == "" && socket == "" && !query.Has("tls") && !isLocalHost(u.Hostname()) {
		query.Set("tls", "true")
	}
	address := u.Host
	if address != "" && u.Port() == "" {
		address = net.JoinHostPort(u.Hostname(), "3306")
	}
	cfg, err := mysql.ParseDSN("tcp(" + address + ")/?" + query.Encode())
	if err != nil {
		return nil, fmt.Errorf("URL parameters: %w", err)
	}
	cfg.DBName = strings.TrimPrefix(u.Path, "/")
	if cfg.DBName == "" {
		return nil, errors.New("the URL names no database; use mysql://USER@HOST/DATABASE")
	}
	cfg.User = u.User.Username()
	cfg.Passwd, _ = u.User.Password()
	if socket != "" {
		cfg.Net = "unix"
		cfg.Addr = socket
	}
	if ca != "" {
		cfg.TLS, err = tlsConfigWithCA(ca, u.Hostname())
		if err != nil {
			return nil, err
		}
	}
	cfg.Timeout = cmp.Or(cfg.Timeout, dialTimeout)
	// The driver commits without a context, so only these timeouts end a commit on a frozen connection.
	cfg.ReadTimeout = cmp.Or(cfg.ReadTimeout, attemptTimeout+time.Second)
	cfg.WriteTimeout = cmp.Or(cfg.WriteTimeout, attemptTimeout+time.Second)
	return &Source{mysql: cfg}, prepareMySQL(cfg)
}

// tlsConfigWithCA returns a TLS configuration that trusts only the CAs in a file.
func tlsConfigWithCA(file, host string) (*tls.Config, error) {
	text, err := textfile.ReadFile(file, bounded.MaxConfigBytes)
	if err != nil {
		return nil, fmt.Errorf("ssl-ca: %w", err)
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("ssl-ca: %s contains no PEM certificate", file)
	}
	return &tls.Config{RootCAs: pool, ServerName: host, MinVersion: tls.VersionTLS12}, nil
}

// prepareMySQL sets the driver options and session variables that our SQL relies on. They silently override those of
// the URL.
func prepareMySQL(cfg *mysql.Config) error {
	cfg.Logger = &mysql.NopLogger{} // failures are returned as errors
	cfg.InterpolateParams = true    // saves a round trip; escaping is safe in utf8mb4
	cfg.ClientFoundRows = false
	cfg.MultiStatements = false
	cfg.ColumnsWithAlias = false
	if cfg.Params == nil {
		cfg.Params = map[string]string{}
	}
	ours := map[string]string{
		// Reads see current data, and locks end with the transaction.
		"autocommit":      "1",
		"completion_type": "0",
		// InnoDB ends a deadlock by rolling back the smaller transaction, which is the application's. So a statement
		// must not wait for a row, not even in a trigger. Only MariaDB accepts 0 and runs the comment.
		"innodb_lock_wait_timeout": "1 /*M! - 1 */",
		"lock_wait_timeout":        fmt.Sprint(tableLockTimeout.Seconds()),
		"wait_timeout":             fmt.Sprint(idleTimeout.Seconds()),
		// A sort must compare whole keys, and a result must have all rows.
		"max_sort_length":  "65536",
		"sql_select_limit": "18446744073709551615",
	}
	for name := range cfg.Params { // variable names are case-insensitive, so remove duplicates
		if _, ok := ours[strings.ToLower(name)]; ok {
			delete(cfg.Params, name)
		}
	}
	maps.Copy(cfg.Params, ours)
	disableCharPadding(cfg.Params)
	return cfg.Apply(mysql.Charset("utf8mb4", "utf8mb4_bin"))
}

// disableCharPadding removes PAD_CHAR_TO_FULL_LENGTH from the server's or the URL's sql_mode. In that mode char columns
// are read with trailing spaces.
func disableCharPadding(params map[string]string) {
	modes := "@@sql_mode"
	for name, value := range params {
		if strings.EqualFold(name, "sql_mode") {
			modes = value
			delete(params, name)
		}
	}
	params["sql_mode"] = "TRIM(BOTH ',' FROM REPLACE(CONCAT(',', " + modes + ", ','), ',PAD_CHAR_TO_FULL_LENGTH,', ','))"
}

// String returns the database's URL without user, password and parameters.
func (s *Source) String() string {
	if s.postgres != nil {
		return s.server() + s.postgres.Database
	}
	return s.server() + s.mysql.DBName
}

// server returns the part of String that comes before the name of the database.
func (s *Source) server() string {
	if s.postgres != nil {
		return "postgres://" + net.JoinHostPort(s.postgres.Host, fmt.Sprint(s.postgres.Port)) + "/"
	}
	return "mysql://" + s.mysql.Addr + "/"
}

// GoString keeps %#v from printing the password.
func (s *Source) GoString() string { return s.String() }

// forSearch returns the configuration for a [Search], whose statements may take hours.
func (s *Source) forSearch() *Source {
	if s.mysql == nil {
		return s
	}
	cfg := s.mysql.Clone()
	cfg.ReadTimeout = 0
	maps.Copy(cfg.Params, mySQLSearchParams)
	return &Source{mysql: cfg}
}

// openPool returns a connection pool that connects lazily.
func (s *Source) openPool() (*sql.DB, error) {
	if s.postgres != nil {
		return stdlib.OpenDB(*s.postgres), nil
	}
	connector, err := mysql.NewConnector(s.mysql)
	if err != nil {
		return nil, err
	}
	pool := sql.OpenDB(connector)
	pool.SetConnMaxIdleTime(idleTimeout / 2) // before the server closes it
	return pool, nil
}
