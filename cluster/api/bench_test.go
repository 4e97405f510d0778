package api_test

import (
	"net/http"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/baseline"
	"meridian/cluster/api/tests/apitest"
	"meridian/crypto"
)

// benchmarkHandler times a handler on the requests that the given function returns. The time excludes signing the
// requests, and net/http's own work.
func benchmarkHandler(b *testing.B, handler http.Handler, next func() *http.Request) {
	b.Helper()
	const batch = 1024
	requests := make([]*http.Request, 0, batch)
	w := &apitest.DiscardWriter{Headers: make(http.Header)}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if i%batch == 0 {
			b.StopTimer()
			requests = requests[:0]
			for range batch {
				requests = append(requests, next())
			}
			b.StartTimer()
		}
		w.Reset()
		handler.ServeHTTP(w, requests[i%batch])
		if w.Status != http.StatusOK {
			b.Fatalf("status %d; want http.StatusOK", w.Status)
		}
	}
}

// benchmarkAction times an action on a real store, with V1 and with V3 signatures.
func benchmarkAction(b *testing.B, action string, make func(h *apitest.Harness, key string) params) {
	for _, w := range []apitest.RequestStyle{{Method: http.MethodGet}, {Method: http.MethodPost, V3: true}} {
		b.Run(strings.ReplaceAll(w.String(), " ", "_"), func(b *testing.B) {
			h := apitest.NewHarness(b, api.Limits{})
			h.AllowManyNonces()
			p := make(h, h.NewKey(b))
			benchmarkHandler(b, h.Server, func() *http.Request { return h.Request(w, action, p) })
		})
	}
}

func benchmarkEncrypt(b *testing.B, size int) {
	benchmarkAction(b, "Encrypt", func(_ *apitest.Harness, key string) params {
		return params{"KeyId": key, "Plaintext": apitest.BenchmarkPlaintext(size)}
	})
}

func BenchmarkEncrypt32(b *testing.B)   { benchmarkEncrypt(b, 32) }
func BenchmarkEncrypt4096(b *testing.B) { benchmarkEncrypt(b, 4096) }

func BenchmarkDecrypt32(b *testing.B) {
	benchmarkAction(b, "Decrypt", func(h *apitest.Harness, key string) params {
		return params{"CiphertextBlob": h.Encrypt(b, key, strings.Repeat("x", 32))}
	})
}

func BenchmarkDecrypt4096(b *testing.B) {
	benchmarkAction(b, "Decrypt", func(h *apitest.Harness, key string) params {
		return params{"CiphertextBlob": h.Encrypt(b, key, strings.Repeat("x", 4096))}
	})
}

func BenchmarkGenerateDataKey(b *testing.B) {
	benchmarkAction(b, "GenerateDataKey", func(_ *apitest.Harness, key string) params { return params{"KeyId": key} })
}

// BenchmarkAsymmetricSign uses EC_P256, the fastest signing spec.
func BenchmarkAsymmetricSign(b *testing.B) {
	benchmarkAction(b, "AsymmetricSign", func(h *apitest.Harness, _ string) params {
		return apitest.With(h.Pair(b, "EC_P256", apitest.UsageSign, "ECDSA_SHA_256"), "Digest",
			apitest.Zeros(apitest.DigestBytes))
	})
}

func BenchmarkAsymmetricDecrypt(b *testing.B) {
	benchmarkAction(b, "AsymmetricDecrypt", func(h *apitest.Harness, _ string) params {
		p := h.Pair(b, "RSA_2048", apitest.UsageEncrypt, "RSAES_OAEP_SHA_256")
		encrypted := h.OK(b, "AsymmetricEncrypt", apitest.With(p, "Plaintext", apitest.B64(strings.Repeat("x", 32))))
		return apitest.With(p, "CiphertextBlob", encrypted.Text("CiphertextBlob"))
	})
}

// BenchmarkCeiling times the minimal server of package baseline, to compare the Encrypt benchmarks with.
func BenchmarkCeiling(b *testing.B) {
	for _, size := range []struct {
		name  string
		bytes int
	}{{"32", 32}, {"4096", 4096}} {
		b.Run(size.name, func(b *testing.B) {
			h := apitest.NewHarness(b, api.Limits{})
			handler, err := baseline.New(apitest.AccessKey, crypto.Secret(apitest.Secret))
			if err != nil {
				b.Fatal(err)
			}
			p := params{"KeyId": h.NewKey(b), "Plaintext": apitest.BenchmarkPlaintext(size.bytes)}
			benchmarkHandler(b, handler, func() *http.Request { return h.Request(apitest.RequestStyle{Method: http.MethodGet}, "Encrypt", p) })
		})
	}
}
