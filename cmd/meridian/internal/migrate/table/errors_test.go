package table

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
)

// Without a CA file, verify-ca must check the host name, because anyone can get a certificate from a public CA.
func TestRejectedCertificateComesWithAdvice(t *testing.T) {
	server := httptest.NewUnstartedServer(nil) // Its self-signed certificate names 127.0.0.1, but not localhost.
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{NextProtos: []string{"postgresql"}}
	server.StartTLS()
	defer server.Close()
	port := server.Listener.Addr().(*net.TCPAddr).Port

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

// The driver tries each address of a host, and joins the errors.
func TestUnreachableAddressDoesNotHideTheAdvice(t *testing.T) {
	unreachable := &net.OpError{Op: "dial", Err: errors.New("network is unreachable")}
	joined := errors.Join(unreachable, x509.UnknownAuthorityError{})
	err := wrapError(&sqlDatabase{dialect: &postgres{}}, "connecting", joined)
	const want = "sslrootcert=FILE"
	if !strings.Contains(err.Error(), want) {
		t.Errorf("the error is %q; want it to contain %q", err, want)
	}
}
