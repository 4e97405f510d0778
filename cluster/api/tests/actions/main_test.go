// These tests cover the actions of one region: keys, aliases, tags, cryptography, batches, migration and the audit log.
// They also compare the table of actions with Alibaba Cloud's API, and generate docs/api.md.
package actions_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
)

type params = apitest.Params

func TestMain(m *testing.M) { apitest.Main(m, apitest.ActionsSuite) }
