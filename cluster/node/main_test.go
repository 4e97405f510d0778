package node_test

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// Collect garbage less often, because a simulated region allocates quickly and its heap is small.
	debug.SetGCPercent(400)
	goleak.VerifyTestMain(m)
}
