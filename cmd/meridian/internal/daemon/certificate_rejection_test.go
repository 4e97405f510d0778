package daemon

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"

	"meridian/store/storetest/tier"
)

// Whatever is wrong with the new files, clients still get the old certificate, and the node reports the failure.
func TestEveryRejectedReloadKeepsTheOldCertificate(t *testing.T) {
	tier.Slow(t)
	const garbage = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"
	for name, spoil := range map[string]func(t *testing.T, certFile, keyFile string) error{
		"no certificate":    func(_ *testing.T, certFile, _ string) error { return os.Remove(certFile) },
		"no key":            func(_ *testing.T, _, keyFile string) error { return os.Remove(keyFile) },
		"empty certificate": func(_ *testing.T, certFile, _ string) error { return os.Truncate(certFile, 0) },
		"incomplete key":    func(_ *testing.T, _, keyFile string) error { return os.Truncate(keyFile, 60) },
		"damaged certificate": func(_ *testing.T, certFile, _ string) error {
			return os.WriteFile(certFile, []byte(garbage), 0o600)
		},
		"key of another certificate": func(t *testing.T, certFile, keyFile string) error {
			writePair(t, certFile, keyFile+".other")
			return nil
		},
		"expired certificate": func(t *testing.T, certFile, keyFile string) error {
			// The simulated clock starts in the year 2000.
			synctest.Test(t, func(t *testing.T) { writePair(t, certFile, keyFile) })
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			certFile := filepath.Join(dir, "api.crt")
			keyFile := filepath.Join(dir, "api.key")
			want := writePair(t, certFile, keyFile)
			c, err := openAPICertificate(certFile, keyFile, slog.New(slog.DiscardHandler), prometheus.NewRegistry())
			if err != nil {
				t.Fatal(err)
			}
			if err := spoil(t, certFile, keyFile); err != nil {
				t.Fatal(err)
			}
			c.Reload()
			if !c.reloadFailed.Load() {
				t.Error("the reload counts as a success, want a failure")
			}
			served, err := c.TLSConfig(false).GetCertificate(nil)
			if err != nil {
				t.Fatal(err)
			}
			if served.Leaf == nil || served.Leaf.SerialNumber.String() != want {
				t.Error("the old certificate is no longer served; load must finish its checks before it stores the pair")
			}
		})
	}
}
