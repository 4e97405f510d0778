package aws_test

import (
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/internal/aws"
	"meridian/cluster/api/tests/apitest"
	"meridian/store/storetest/tier"
)

func TestEveryAWSOperationGeneratesFreshValues(t *testing.T) {
	tier.Slow(t)
	h := apitest.NewHarness(t, api.Limits{})
	for _, operation := range aws.Operations() {
		paths := apitest.GeneratedFieldsOf(t, "aws "+operation)
		if len(paths) == 0 {
			continue
		}
		t.Run(operation, func(t *testing.T) {
			i := slices.IndexFunc(parityCases, func(c parityCase) bool { return c.operation == operation })
			if i < 0 {
				t.Fatal("the operation has no sample request: add one to parityCases")
			}
			c := parityCases[i]
			body := strings.NewReplacer(newParityKey(t, h, c.key)...).Replace("{" + c.body + "}")
			next := func() apitest.Reply { return h.SendAWS(t, h.SignedAWSRequest(operation, body)) }
			h.WantFresh(t, paths, `{"app":"pay"}`, next(), next())
		})
	}
}
