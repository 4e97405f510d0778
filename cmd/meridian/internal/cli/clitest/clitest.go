package clitest

import (
	"path/filepath"
	"testing"
	"time"
)

// Isolate gives a test its own home, runtime folder and environment.
func Isolate(t *testing.T) (home string) {
	t.Helper()
	home = t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("XDG_RUNTIME_DIR", filepath.Join(home, "run"))
	t.Setenv("MERIDIAN_DIR", t.TempDir()) // not the node of the host that runs the tests
	for _, name := range []string{
		"MERIDIAN_ENDPOINT", "MERIDIAN_CA_FILE", "MERIDIAN_CA", "ALIBABA_CLOUD_ACCESS_KEY_ID", "ALIBABA_CLOUD_ACCESS_KEY_SECRET", "ALIBABA_CLOUD_PROFILE",
		"ALIBABA_CLOUD_IGNORE_PROFILE", "ALIBABACLOUD_ACCESS_KEY_ID", "ALIBABACLOUD_ACCESS_KEY_SECRET", "ALICLOUD_ACCESS_KEY_ID", "ALICLOUD_ACCESS_KEY_SECRET",
	} {
		t.Setenv(name, "")
	}
	return home
}

// Patience bounds every wait of a test: far beyond what is normal, so that only
// a fault reaches it.
const Patience = 60 * time.Second

// Eventually waits until a condition holds and says whether it does.
func Eventually(holds func() bool) bool {
	deadline := time.Now().Add(Patience)
	for !holds() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(10 * time.Millisecond)
	}
	return true
}
