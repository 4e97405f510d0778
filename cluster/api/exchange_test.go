package api_test

import (
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/audit"
	"meridian/cluster/protocol"
	"meridian/crypto"
)

// The test builds the audit record of a migration batch with 499 successful rows and four rejected ones, and lets the
// server count it. DescribeKeyUse must then report 499 calls.
func TestOnlySuccessfulRowsOfAMigrationCountAsUses(t *testing.T) {
	h := apitest.NewHarness(t, api.Limits{})
	key := h.NewKey(t)
	id, _ := crypto.ParseKeyID(key)
	keys := []audit.KeyUse{
		{Key: id, Version: crypto.VersionID{1}, Rows: 499, Rejected: 1},
		{Key: id, Version: crypto.VersionID{2}, Rejected: 3},
	}
	export, _ := api.Actions().Lookup(protocol.MeridianVersion, "ExportDataKeys")
	h.Server.CountBatchUses(export, "somebody", keys)
	h.OK(t, "DescribeKeyUse", params{"KeyId": key}).Lists(t, "Callers", "Caller", "Calls", "499")
}
