// These tests cover users, policies, workloads and sign-in, and the export of users to another region.
package users_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
)

type params = apitest.Params

func TestMain(m *testing.M) { apitest.Main(m, apitest.UsersSuite) }
