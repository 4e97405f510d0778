package e2e

import (
	"strings"
	"testing"
)

// A release's link still carries key material and orders. The releases with key holders are those with replicas.
func TestReleasedLink(t *testing.T) {
	forReleasesWith(t, "holders", func(t *testing.T, release string) {
		r := startReleased(t, release)
		primary := []string{"--regions", r.file, "--region", r.Layout.Regions[0].ID}
		replica := []string{"--regions", r.file, "--region", r.Layout.Regions[1].ID}
		in := func(region []string, args ...string) []string { return append(args, region...) }
		// The regions have new ports and CAs. Without --replicas, the command keeps the link's secret.
		r.succeeds(in(primary, "region", "trust", r.file, "--both")...)

		r.succeeds(in(primary, "key", "rotate", "alias/replicated")...)
		ciphertext := r.succeeds(in(primary, "encrypt", "alias/replicated", "a new version")...)
		r.says("a new version", in(replica, "decrypt", strings.TrimSpace(ciphertext))...)

		r.says("Disabled", in(replica, "key", "describe", "alias/replicated-disabled")...)
		r.succeeds(in(primary, "key", "enable", "alias/replicated-disabled", "--everywhere")...)
		r.succeeds(in(replica, "encrypt", "alias/replicated-disabled", "text")...)
	})
}
