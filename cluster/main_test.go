package cluster_test

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // A simulated region has a small heap and allocates quickly.
	goleak.VerifyTestMain(m)
}
