package table

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"meridian/crypto/fuzztest"
)

// A parsed URL is printed without its user, password and parameters, whichever fmt verb is used.
func TestParseSource(t *testing.T) {
	for text, want := range map[string]string{
		"postgres://app:s3cret@db.internal:5433/keys?sslmode=require": "postgres://db.internal:5433/keys",
		"postgresql://app@/keys?host=/run/pg&port=5432":               "postgres:///run/pg:5432/keys",
		"mysql://app:s3cret@db.internal/keys":                         "mysql://db.internal:3306/keys",
		"mariadb://app@[::1]:3307/keys?tls=true":                      "mysql://[::1]:3307/keys",
		"mysql://app:s3cret@localhost/keys?socket=/run/mysql.sock":    "mysql:///run/mysql.sock/keys",
		"postgres:///keys?host=/run/pg&user=me@corp&port=1":           "postgres:///run/pg:1/keys",
		"mysql://me%40corp:s3cret%2F%3F%23@host/keys":                 "mysql://host:3306/keys",
	} {
		s, err := ParseSource(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		for _, shown := range []string{s.String(), fmt.Sprintf("%v %+v %#v %s", s, s, s, s)} {
			if strings.Contains(shown, "s3cret") || !strings.Contains(shown, want) {
				t.Errorf(`%s is shown as %s; want it not to contain "s3cret" and to contain %q`, text, shown, want)
			}
		}
	}
}

// The error for an invalid URL says what is wrong, and never shows the password.
func TestParseSourceMistakes(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "ca")
	if err := os.WriteFile(empty, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]string{
		"":                                        "begins with",
		"keys":                                    "begins with",
		"sqlite://s3cret":                         "begins with",
		"app:s3cret@tcp(host)/keys":               "begins with",
		"mysql://app:s3cret@host/":                "names no database",
		"mysql://app:s3%ret@host/keys":            "%XX",
		"postgres://app:s3%ret@host/keys":         "%XX",
		"postgres://app:s3cret@host:port/keys":    "PostgreSQL URL is invalid",
		"mysql://app:s3cret@host:port/keys":       "%XX",
		"mysql://a:s3cret@h/k?timeout=x":          "parameters",
		"mysql://a:s3cret@h/k?tls=unknown":        "parameters",
		"mysql://a:s3cret@h/k?ssl-ca=/none":       "ssl-ca",
		"mysql://a:s3cret@h/k?ssl-ca=" + empty:    "no PEM certificate",
		"postgres://a:s3cret@h/k?sslmode=unknown": "PostgreSQL URL is invalid",

		// These passwords contain a character that must be percent-encoded. The error shows its encoding.
		"postgres://sec:Zq7@s3cret/Tail@127.0.0.1/postgres": "@ %40",
		"postgres://sec:Zq7@s3cret@127.0.0.1/postgres":      "@ %40",
		"mysql://sec:12/s3cret@127.0.0.1/keys":              "/ %2F",
		"mysql://sec:12?s3cret@127.0.0.1/keys":              "? %3F",
		"postgres://sec:12?x=1&s3cret@127.0.0.1/keys":       "? %3F",
		"postgres://sec:12#s3cret@127.0.0.1/keys":           "# %23",
	} {
		_, err := ParseSource(text)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
		if err != nil && (strings.Contains(err.Error(), "s3cret") || strings.Contains(err.Error(), "s3%ret")) {
			t.Errorf("the error shows the password: %v", err)
		}
	}
}

// The URL cannot override the MySQL settings that the generated SQL relies on. Others, such as timeout, are kept.
func TestMySQLParameters(t *testing.T) {
	s, err := ParseSource("mysql://app@host/keys?multiStatements=true&AutoCommit=0&interpolateParams=false" +
		"&clientFoundRows=true&charset=gbk&collation=gbk_chinese_ci&timeout=3s")
	if err != nil {
		t.Fatal(err)
	}
	cfg := s.mysql
	if cfg.MultiStatements || cfg.ClientFoundRows || !cfg.InterpolateParams {
		t.Errorf("the configuration is %+v; want InterpolateParams, without MultiStatements or ClientFoundRows", cfg)
	}
	if cfg.Collation != "utf8mb4_bin" {
		t.Errorf("the collation is %s, want utf8mb4_bin", cfg.Collation)
	}
	if cfg.Params["autocommit"] != "1" || cfg.Params["AutoCommit"] != "" {
		t.Errorf("the parameters are %v, want autocommit=1 and no other spelling of it", cfg.Params)
	}
	if cfg.Timeout != 3*time.Second {
		t.Errorf("the timeout is %v, want 3s", cfg.Timeout)
	}
	if !strings.Contains(cfg.Params["sql_mode"], "@@sql_mode") {
		t.Errorf(`sql_mode is %s; want it to contain "@@sql_mode"`, cfg.Params["sql_mode"])
	}
	if dsn := cfg.FormatDSN(); strings.Contains(dsn, "gbk") {
		t.Errorf("another character set is left: %s", dsn)
	}
}

// The client encoding is always UTF-8, and a URL that asks for another is rejected.
func TestPostgresEncoding(t *testing.T) {
	for text, fits := range map[string]bool{
		"":                        true,
		"?client_encoding=utf-8":  true,
		"?client_encoding=UTF8":   true,
		"?client_encoding=latin1": false,
		"?client_encoding=auto":   false,
	} {
		s, err := ParseSource("postgres://app@host/keys" + text)
		if (err == nil) != fits || fits && s.postgres.RuntimeParams["client_encoding"] != "UTF8" {
			t.Errorf("%s: got the error %v; want accepted = %t, and then the client encoding UTF8", text, err, fits)
		}
	}
}

// Connections to a remote host use TLS and verify its name, unless the URL says otherwise.
func TestTLSIsVerified(t *testing.T) {
	const none, any, host = "none", "unverified", "verified"
	for text, want := range map[string]string{
		"postgres://app@db.internal/keys":                             host,
		"postgres://app@db.internal/keys?connect_timeout=3":           host,
		"postgres://app@192.0.2.7/keys":                               host,
		"postgres://app@/keys?host=db.internal":                       host,
		"postgres://app@db.internal/keys?sslmode=prefer":              any,
		"postgres://app@db.internal/keys?sslmode=require":             any,
		"postgres://app@db.internal/keys?sslmode=disable":             none,
		"postgres://app@/keys?host=/run/postgresql":                   none,
		"postgres://app@localhost,db.internal/keys":                   host,
		"postgres://app@localhost/keys":                               any, // libpq's default, sslmode=prefer
		"mysql://app@db.internal/keys":                                host,
		"mysql://app@192.0.2.7:3307/keys?timeout=3s":                  host,
		"mysql://app@db.internal/keys?tls=false":                      none,
		"mysql://app@db.internal/keys?tls=skip-verify":                any,
		"mysql://app@localhost/keys":                                  none,
		"mysql://app@127.0.0.1/keys":                                  none,
		"mysql://app@[::1]/keys":                                      none,
		"mysql://app@db.internal/keys?socket=/run/mysqld/mysqld.sock": none,
	} {
		s, err := ParseSource(text)
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		var cfg *tls.Config
		clear := false
		if s.postgres != nil {
			cfg = s.postgres.TLSConfig
			clear = slices.ContainsFunc(s.postgres.Fallbacks, func(f *pgconn.FallbackConfig) bool { return f.TLSConfig == nil })
		} else {
			cfg = s.mysql.TLS
		}
		got := none
		switch {
		case cfg != nil && (cfg.InsecureSkipVerify || clear):
			got = any
		case cfg != nil && cfg.ServerName != "":
			got = host
		}
		if got != want {
			t.Errorf("%s: TLS is %s, want %s", text, got, want)
		}
	}
}

func TestPGSSLMODEIsRespected(t *testing.T) {
	t.Setenv("PGSSLMODE", "disable")
	s, err := ParseSource("postgres://app@db.internal/keys")
	if err != nil || s.postgres.TLSConfig != nil {
		t.Errorf("TLS is %v, %v; want nil and no error", s.postgres.TLSConfig, err)
	}
}

// Prepared statements are off by default, because a connection pooler such as PgBouncer may give each transaction a
// different connection.
func TestNoPreparedStatements(t *testing.T) {
	for text, want := range map[string]pgx.QueryExecMode{
		"postgres://app@localhost/keys":                                         pgx.QueryExecModeCacheDescribe,
		"postgres://app@localhost/keys?default_query_exec_mode=cache_statement": pgx.QueryExecModeCacheStatement,
	} {
		if s, err := ParseSource(text); err != nil || s.postgres.DefaultQueryExecMode != want {
			t.Errorf("%s: ParseSource returned %v; want the query mode %v",
				text, err, want)
		}
	}
}

// Every value of the MySQL or MariaDB variable read_only, except 0 and OFF, means that the server is read-only.
func TestReadOnlyServers(t *testing.T) {
	for value, want := range map[string]bool{"0": false, "OFF": false, "1": true, "ON": true, "NO_LOCK": true, "NO_LOCK_NO_ADMIN": true} {
		if isReadOnly(value) != want {
			t.Errorf("read_only = %s: got %t, want %t", value, !want, want)
		}
	}
}

func TestHasPassword(t *testing.T) {
	for text, want := range map[string]bool{
		"postgres://app@host/keys":                 false,
		"postgres:///keys?host=/run":               false,
		"mysql://host/keys?timeout=1s":             false,
		"postgres://app:x@host/keys":               true,
		"postgres://app:@host/keys":                true,
		"postgres://host/keys?user=app&password=x": true,
		"postgres://host/keys?pass%77ord=x":        true,
		"postgres://host/keys?SSLPassword=x":       true,
		"postgres://app:%zz@host/keys":             true, // a URL that cannot be parsed might contain a password
		"mysql://app:s3cret@host/keys":             true,
	} {
		if got := HasPassword(text); got != want {
			t.Errorf("%s: HasPassword returned %v; want %v", text, got, want)
		}
	}
}

// No error repeats a password, however broken the URL is.
func FuzzParseSource(f *testing.F) {
	fuzztest.AddSeeds(f)
	f.Add("postgres://app:", "@host/keys")
	f.Add("mysql://app:", "@host/keys?x=y")
	f.Add("mysql://%", "")
	f.Add("mysql://app:1/", "@host/keys")
	f.Add("postgres://app:1#", "@host/keys")
	const canary = "c4n4ryPa55"
	f.Fuzz(func(t *testing.T, before, after string) {
		s, err := ParseSource(before + canary + after)
		_, user, ok := strings.Cut(before, "://")
		if !ok || !strings.Contains(user, ":") || !strings.HasPrefix(after, "@") || strings.ContainsAny(user, "?@ ") {
			return // The marker string is not in the password's position, so it need not be hidden.
		}
		if err != nil && strings.Contains(err.Error(), canary) {
			t.Errorf("ParseSource returned %v; want no error or one without %q", err, canary)
		}
		if err == nil && strings.Contains(s.String(), canary) {
			t.Errorf("ParseSource returned %v; want an error or s not to contain %q", s, canary)
		}
	})
}
