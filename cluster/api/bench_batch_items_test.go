package api_test

import (
	"fmt"
	"net/http"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// BenchmarkBatchItems times BatchEncrypt and BatchDecrypt of 250 items, without net/http's own work. These are the
// batches that docs/reference/vault.md describes.
func BenchmarkBatchItems(b *testing.B) {
	const count = 250
	for _, ownContexts := range []bool{false, true} {
		h := apitest.NewHarness(b, api.Limits{})
		h.AllowManyNonces()
		key := h.NewKey(b)
		u := h.NewUser(b, apitest.Allow("kms:*", h.ARN("key/"+key)))
		encrypt, decrypt := u.BatchParams(b, key, count, ownContexts)
		run := func(action string, p params) {
			b.Run(fmt.Sprintf("%s/contexts=%t", action, ownContexts), func(b *testing.B) {
				body := apitest.Query(p)
				benchmarkHandler(b, h.Server, func() *http.Request {
					return u.SignV3(apitest.NewRequest(http.MethodPost, body), action, body)
				})
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*count), "ns/item")
			})
		}
		run("BatchEncrypt", encrypt)
		run("BatchDecrypt", decrypt)
	}
}
