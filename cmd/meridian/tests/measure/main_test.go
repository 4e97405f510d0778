//go:build measure

package measure

import (
	"log"
	"os"
	"testing"

	"meridian/cmd/meridian/tests/harness"
)

func TestMain(m *testing.M) {
	if base := os.Getenv(bareTLSVariable); base != "" {
		log.Fatal(serveBareTLS(base))
	}
	os.Exit(harness.Main(m))
}
