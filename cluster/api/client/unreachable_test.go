package client

import (
	"crypto/tls"
	"io"
	"log"
	"net/http/httptest"
	"testing"
	"time"

	"meridian/cluster/membership/authority"
	"meridian/store/storetest/must"
)

// A node whose certificate has expired counts as down, so the call goes to the partner region. The same holds if the
// client trusts only an old root CA, and the certificate with which that CA cross-signed the current one (the "bridge")
// has expired. If the node's certificate is not valid yet, the call fails without a failover.
func TestAnExpiredCertificateFailsOver(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	current := must.Get(authority.New("current", now.Add(-200*day)))
	replaced := must.Get(authority.New("replaced", now.Add(-3651*day))) // just over ten years ago, so this CA has expired
	key, keyPEM, err := authority.NewKey()
	subject := authority.Subject{Key: must.Get(key, err).Public(), Node: "n1", Hosts: []string{"127.0.0.1"}}
	must.Get(current.CrossSignWith(replaced, subject, now.Add(-100*day)))
	for name, test := range map[string]struct {
		trusted   *authority.CA
		issued    time.Time
		failsOver bool
	}{
		"expired leaf":   {current, now.Add(-91 * day), true},
		"expired bridge": {replaced, now.Add(-10 * day), true},
		"not valid yet":  {current, now.Add(day), false},
	} {
		t.Run(name, func(t *testing.T) {
			chain := authority.Encode(must.Get(current.Issue(subject, test.issued, authority.Lifetime))...)
			first := httptest.NewUnstartedServer(respondWith(200, decryptedBody))
			first.Config.ErrorLog = log.New(io.Discard, "", 0)
			first.TLS = &tls.Config{Certificates: []tls.Certificate{must.Get(tls.X509KeyPair(chain, keyPEM))}}
			first.StartTLS()
			defer first.Close()
			partner := newFakeNode(t, respondWith(200, decryptedBody))
			c := newClient(t, func(cfg *Config) {
				cfg.CA = test.trusted.Chain()
				cfg.OnlyCA = true
				cfg.Region = "east"
				cfg.PartnerEndpoints = []string{partner.URL}
			}, first.URL)
			if test.failsOver {
				wantServedBy(t, c, partner)
			} else if resp, err := c.Decrypt(t.Context(), DecryptRequest{CiphertextBlob: []byte("blob")}); err == nil {
				t.Errorf("%s served the call, want the certificate's error", resp.Endpoint)
			}
		})
	}
}
