package pairs_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
)

// Each region counts only its own uses, so neither may report that a paired key was never used.
func TestLastUsageOfAPairedKeyIsNeverEmpty(t *testing.T) {
	w := newPairedWorld(t, 0)
	key := w.a.NewKey(t)
	w.settle()
	w.b.Encrypt(t, key, "AA==")
	request := apitest.Fields{"KeyId": key}
	apitest.Says(t, w.b.OkAWS(t, "GetKeyLastUsage", request), `"Timestamp":`)
	apitest.Says(t, w.a.FailsAWS(t, apitest.AWSUnsupported, "GetKeyLastUsage", request), "another region may have used it")
}
