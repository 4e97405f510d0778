//go:build measure

// Package measure holds the benchmarks, floods and large runs that use real server processes. See docs/reference/performance.md.
package measure

import (
	"os"
	"testing"

	"meridian/cmd/meridian/tests/harness"
)

func TestMain(m *testing.M) {
	os.Exit(harness.Main(m))
}
