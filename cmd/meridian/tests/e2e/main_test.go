// Package e2e tests the whole program through its command line and its API. Tests that start the binary need the build
// tag e2e, except for the demo, the released formats and the check of the monitoring queries.
package e2e

import (
	"os"
	"testing"

	"meridian/cmd/meridian/tests/harness"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Main(m))
}
