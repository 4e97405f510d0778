// These tests cover the AWS KMS API.
package aws_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
)

type params = apitest.Params

func TestMain(m *testing.M) { apitest.Main(m, apitest.OtherSuite) }
