package harness

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"meridian/cmd/meridian/internal/devregion"
	"meridian/store/storetest/must"
)

// AWSSigner builds requests of the AWS KMS API for one node, with the headers of the AWS SDK for Go v2.
type AWSSigner struct {
	Node                *devregion.Node
	AccessKeyID, Secret string
	SessionToken        string // empty unless the access key is that of a session
}

func (s AWSSigner) scope(now time.Time) []string {
	return []string{now.UTC().Format("20060102"), s.Node.Region, "kms", "aws4_request"}
}

// Keys returns the chain of keys that Signature Version 4 derives from the secret: the date, region, service and
// signing keys.
func (s AWSSigner) Keys(now time.Time) (keys [][]byte) {
	key := []byte("AWS4" + s.Secret)
	for _, part := range s.scope(now) {
		key = hmacSHA256(key, part)
		keys = append(keys, key)
	}
	return keys
}

// Request returns a request that is signed at the time now.
func (s AWSSigner) Request(t testing.TB, now time.Time, operation, body string) *http.Request {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.Node.Endpoint(), strings.NewReader(body))
	must.OK(t, err)
	timestamp := now.UTC().Format("20060102T150405Z")
	var names []string
	var headers string
	for _, h := range []struct{ name, value string }{
		{"amz-sdk-invocation-id", (rand.Text() + rand.Text())[:36]},
		{"amz-sdk-request", "attempt=1; max=3"},
		{"content-length", strconv.Itoa(len(body))},
		{"content-type", "application/x-amz-json-1.1"},
		{"host", r.Host},
		{"x-amz-date", timestamp},
		{"x-amz-security-token", s.SessionToken},
		{"x-amz-target", "TrentService." + operation},
	} {
		if h.value == "" {
			continue
		}
		r.Header.Set(h.name, h.value) // net/http sends its own Host and Content-Length, which are equal
		names = append(names, h.name)
		headers += h.name + ":" + h.value + "\n"
	}
	signed := strings.Join(names, ";")
	scope := strings.Join(s.scope(now), "/")
	canonical := fmt.Sprintf("POST\n/\n\n%s\n%s\n%x", headers, signed, sha256.Sum256([]byte(body)))
	toSign := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", timestamp, scope, sha256.Sum256([]byte(canonical)))
	keys := s.Keys(now)
	r.Header.Set("Authorization", fmt.Sprintf("AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x",
		s.AccessKeyID, scope, signed, hmacSHA256(keys[len(keys)-1], toSign)))
	r.Header.Set("Accept-Encoding", "gzip")
	r.Header.Set("User-Agent",
		"aws-sdk-go-v2/1.51.1 ua/2.1 os/linux lang/go#1.26.8 md/GOOS#linux md/GOARCH#amd64 api/kms#1.65.2 m/E,g")
	return r
}

func hmacSHA256(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// TLSConfig returns a client's configuration that trusts only the region's CA.
func TLSConfig(t testing.TB, region *devregion.Region) *tls.Config {
	t.Helper()
	ca, err := os.ReadFile(region.CAFile)
	must.OK(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{RootCAs: roots}
}
