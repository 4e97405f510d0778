package daemon

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	clustertransport "meridian/cluster/membership/transport"
	"meridian/cmd/meridian/internal/cli/clitest"
)

// writePair writes a new certificate and key for localhost, and returns the certificate's serial number.
func writePair(t *testing.T, certFile, keyFile string) (serial string) {
	t.Helper()
	ca, err := clustertransport.NewCA("here-1")
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := ca.Issue("n1", []string{"localhost"})
	if err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string][]byte{certFile: cert, keyFile: key} {
		if err := os.WriteFile(path+".new", text, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	return pair.Leaf.SerialNumber.String()
}

// servedSerial connects to address and returns the serial number of the server's certificate.
func servedSerial(t *testing.T, address string) string {
	t.Helper()
	var serial string
	conn, err := tls.Dial("tcp", address, &tls.Config{
		InsecureSkipVerify: true, // the test only reads the certificate
		VerifyPeerCertificate: func(raw [][]byte, _ [][]*x509.Certificate) error {
			cert, err := x509.ParseCertificate(raw[0])
			if err == nil {
				serial = cert.SerialNumber.String()
			}
			return err
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
	return serial
}

// A running server starts to present a new certificate when its files change. The files are either replaced directly, or
// as in a Kubernetes secret volume, where the symlink "..data" is switched to a new directory.
func TestCertificateIsReloaded(t *testing.T) {
	for _, kubernetes := range []bool{false, true} {
		t.Run(map[bool]string{false: "files replaced", true: "directory switched by a symlink"}[kubernetes], func(t *testing.T) {
			dir := t.TempDir()
			certFile, keyFile := filepath.Join(dir, "api.crt"), filepath.Join(dir, "api.key")
			replace := func() string { return writePair(t, certFile, keyFile) }
			if kubernetes {
				for _, name := range []string{"api.crt", "api.key"} {
					if err := os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)); err != nil {
						t.Fatal(err)
					}
				}
				version := 0
				replace = func() string {
					version++
					real := filepath.Join(dir, "..v"+string(rune('0'+version)))
					if err := os.Mkdir(real, 0o700); err != nil {
						t.Fatal(err)
					}
					serial := writePair(t, filepath.Join(real, "api.crt"), filepath.Join(real, "api.key"))
					if err := os.Symlink(filepath.Base(real), filepath.Join(dir, "..data_new")); err != nil {
						t.Fatal(err)
					}
					if err := os.Rename(filepath.Join(dir, "..data_new"), filepath.Join(dir, "..data")); err != nil {
						t.Fatal(err)
					}
					return serial
				}
			}
			first := replace()
			c, err := openAPICertificate(certFile, keyFile, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			group := new(sync.WaitGroup)
			defer group.Wait()
			defer cancel()
			group.Go(func() {
				if err := c.Watch(ctx); err != nil {
					t.Error(err)
				}
			})
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			group.Go(func() {
				for {
					conn, err := l.Accept()
					if err != nil {
						return
					}
					_, _ = io.Copy(io.Discard, tls.Server(conn, c.TLSConfig(false))) // until the client disconnects
					conn.Close()
				}
			})
			if got := servedSerial(t, l.Addr().String()); got != first {
				t.Errorf("the server presents the serial number %s, want %s", got, first)
			}
			// The watcher misses a change that happens before it has started, so replace the certificate repeatedly.
			last, tries := "none", 0
			if !clitest.Eventually(func() bool {
				if servedSerial(t, l.Addr().String()) == last {
					return true
				}
				if tries%100 == 0 {
					last = replace()
				}
				tries++
				return false
			}) {
				t.Error("the server never presents the new certificate")
			}
		})
	}
}

func TestInvalidNewCertificateKeepsTheOldOneInUse(t *testing.T) {
	dir := t.TempDir()
	certFile, keyFile := filepath.Join(dir, "api.crt"), filepath.Join(dir, "api.key")
	want := writePair(t, certFile, keyFile)
	c, err := openAPICertificate(certFile, keyFile, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(keyFile, []byte("no key"), 0o600); err != nil {
		t.Fatal(err)
	}
	c.Reload()
	if got := c.current.Load().Leaf.SerialNumber.String(); got != want {
		t.Errorf("serial %s, want %s", got, want)
	}
	if _, err := openAPICertificate(certFile, keyFile, slog.New(slog.DiscardHandler), prometheus.NewRegistry()); err == nil {
		t.Error("a broken key was accepted at start")
	}
}

// The status says why the host's commands cannot verify the served certificate, and follows changes of the CA file.
func TestStatusReportsACertificateThatTheHostCannotVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		write := func(name string, text []byte) string {
			t.Helper()
			path := filepath.Join(dir, name)
			if err := os.WriteFile(path, text, 0o600); err != nil {
				t.Fatal(err)
			}
			return path
		}
		issue := func(host string) (ca []byte) {
			t.Helper()
			issuer, err := clustertransport.NewCA("here-1")
			if err != nil {
				t.Fatal(err)
			}
			cert, key, err := issuer.Issue("n1", []string{host})
			if err != nil {
				t.Fatal(err)
			}
			write("api.crt", cert)
			write("api.key", key)
			return issuer.CertPEM()
		}
		caFile := write("ca.crt", issue("::1"))
		c, err := openAPICertificate(filepath.Join(dir, "api.crt"), filepath.Join(dir, "api.key"),
			slog.New(slog.DiscardHandler), prometheus.NewRegistry())
		if err != nil {
			t.Fatal(err)
		}
		c.endpoint = "https://[::1]:9410"
		c.caFile = caFile
		s := &server{certificate: c}
		s.serving.Store(true)
		want := func(situation, text string) {
			t.Helper()
			if got := s.fileStatus().VerifyError; !strings.Contains(got, text) || text == "" && got != "" {
				t.Errorf("%s: got %q, want %q", situation, got, text)
			}
		}
		verifyForASecond := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second+time.Millisecond)
			defer cancel()
			c.KeepVerifying(ctx)
		}
		verifyForASecond()
		want("at the start", "")

		ca := issue("::1")
		c.Reload()
		want("another issuer", "unknown authority")
		write("ca.crt", nil)
		verifyForASecond()
		want("an empty CA file", "no PEM certificate")
		write("ca.crt", ca)
		verifyForASecond()
		want("the issuer was added", "")

		time.Sleep(400 * 24 * time.Hour)
		verifyForASecond()
		want("expired, which has its own warning", "")

		write("ca.crt", issue("kms.example"))
		c.Reload()
		want("another name", "::1")
		c.caFile = ""
		c.Reload()
		want("another name, without a CA file", "::1")
		issue("::1")
		c.Reload()
		want("the address, without a CA file", "")
	})
}
