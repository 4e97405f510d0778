package table

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// startTLSServer starts a server for PostgreSQL's direct TLS handshake. Its self-signed certificate names 127.0.0.1,
// but not localhost.
func startTLSServer(t *testing.T) (port int, certificate tls.Certificate) {
	server := httptest.NewUnstartedServer(nil)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{NextProtos: []string{"postgresql"}, ClientAuth: tls.RequestClientCert}
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.Listener.Addr().(*net.TCPAddr).Port, server.TLS.Certificates[0]
}

// If the server's certificate is rejected, the advice depends on the cause: a wrong host name or an unknown CA. Without
// a CA file, even verify-ca checks the host name, because anyone can get a certificate from a public CA.
func TestRejectedCertificateComesWithAdvice(t *testing.T) {
	port, _ := startTLSServer(t)
	const wrongName = "sslmode=verify-ca&sslrootcert=FILE"
	const unknownCA = "Add the server's CA"
	for _, test := range []struct{ host, mode, want string }{
		{"localhost", "verify-full", wrongName},
		{"localhost", "verify-ca", wrongName},
		{"127.0.0.1", "verify-full", unknownCA},
		{"127.0.0.1", "verify-ca", unknownCA},
	} {
		t.Run(test.host+" "+test.mode, func(t *testing.T) {
			const url = "postgres://app@%s:%d/keys?sslnegotiation=direct&sslrootcert=&sslmode=%s"
			source, err := ParseSource(fmt.Sprintf(url, test.host, port, test.mode))
			if err != nil {
				t.Fatal(err)
			}
			source.postgres.LookupFunc = func(context.Context, string) ([]string, error) {
				return []string{"127.0.0.1"}, nil
			}
			_, err = Open(t.Context(), source, Spec{Table: "t", Key: "id", Blob: "c"})
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("Open returned %v; want an error with %q", err, test.want)
			}
		})
	}
}

// The driver tries each address of a host, and joins the errors. If one address is unreachable and another has an
// unknown CA, the advice about the CA must still appear.
func TestUnreachableAddressDoesNotHideTheAdvice(t *testing.T) {
	unreachable := &net.OpError{Op: "dial", Err: errors.New("network is unreachable")}
	joined := errors.Join(unreachable, x509.UnknownAuthorityError{})
	err := wrapError(&sqlDatabase{dialect: &postgres{}}, "connecting", joined)
	const want = "sslrootcert=FILE"
	if !strings.Contains(err.Error(), want) {
		t.Errorf("the error is %q; want it to contain %q", err, want)
	}
}

// The client certificate or key is readable when the URL is parsed, but empty or missing when the driver connects, as
// happens with a shell's process substitution. The error must advise using permanent files.
func TestLostClientCertificateComesWithAdvice(t *testing.T) {
	port, certificate := startTLSServer(t)
	key, err := x509.MarshalPKCS8PrivateKey(certificate.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]*pem.Block{
		"cert": {Type: "CERTIFICATE", Bytes: certificate.Certificate[0]},
		"key":  {Type: "PRIVATE KEY", Bytes: key},
	}
	for name, lose := range map[string]func() error{
		"empty certificate":   func() error { return os.Truncate("cert", 0) },
		"empty key":           func() error { return os.Truncate("key", 0) },
		"missing certificate": func() error { return os.Remove("cert") },
		"missing key":         func() error { return os.Remove("key") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for file, block := range files {
				if err := os.WriteFile(file, pem.EncodeToMemory(block), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			const url = "postgres://app@127.0.0.1:%d/keys?sslnegotiation=direct&sslrootcert=&sslmode=require" +
				"&sslcert=cert&sslkey=key"
			source, err := ParseSource(fmt.Sprintf(url, port))
			if err != nil {
				t.Fatal(err)
			}
			if err := lose(); err != nil {
				t.Fatal(err)
			}
			// Connect directly, because Open would keep retrying while a file is missing.
			_, err = pgx.ConnectConfig(t.Context(), source.postgres)
			err = wrapError(&sqlDatabase{dialect: &postgres{}}, "connecting", err)
			const want = "use files that last"
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the error is %v; want it to contain %q", err, want)
			}
		})
	}
}

// These errors of real servers look like others, or have a code whose class means something else.
func TestServerErrorsAreClassified(t *testing.T) {
	for _, c := range []struct {
		dialect dialect
		err     error
		want    errorClass
	}{
		{&postgres{}, &pgconn.PgError{Code: "25P04", Message: "transaction timeout"}, classCanceled},
		{&postgres{}, &pgconn.PgError{Code: "08P01", Message: "password authentication failed"}, classDenied},
		{&postgres{}, &pgconn.PgError{Code: "08P01", Message: "no such database: keys"}, classDenied},
		{&postgres{}, &pgconn.PgError{Code: "08P01", Message: "query_wait_timeout"}, classConnection},
		{&mySQL{}, &mysql.MySQLError{Number: 1226, Message: "max_user_connections"}, classConnection},
	} {
		if got := c.dialect.classify(c.err); got != c.want {
			t.Errorf("%v has class %d, want %d", c.err, got, c.want)
		}
	}
}

// With sslmode=prefer, pgx joins the refusal of TLS with the error of its second attempt, which is the cause.
func TestServerErrorGetsNoAdviceOnTLS(t *testing.T) {
	joined := errors.Join(errors.New("server refused TLS connection"), &pgconn.PgError{Code: "53300"})
	if err := withURLHint(joined); strings.Contains(err.Error(), "sslmode") {
		t.Errorf("the error is %q; want no advice on sslmode", err)
	}
}
