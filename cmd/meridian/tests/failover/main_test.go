//go:build faults

// Package failover checks multi-region keys on two regions of real server processes, with partitions, kill -9, the loss
// of a region and its return. Clients encrypt in each region and decrypt in the other throughout. The tests check that
//
//   - every ciphertext decrypts in both regions, once the replica has been confirmed;
//   - no region serves a key after it was reported to have disabled it.
//
// They check no time limits. The tests with the last release need the tag upgrade and -upgrade.from BINARY.
package failover

import (
	"os"
	"testing"

	"meridian/cmd/meridian/tests/harness"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Main(m))
}
