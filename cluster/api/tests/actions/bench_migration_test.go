package actions_test

import (
	"testing"

	"meridian/cluster/api/tests/apitest"
	"meridian/cluster/protocol/rows"
)

// benchmarkRows reports the time per row of a migration action on 500 data keys of 32 bytes, including client and HTTP.
func benchmarkRows(
	b *testing.B, prepare func(h *apitest.Batches, rows []apitest.Sealed) (action string, body []byte, changes []string),
) {
	h := apitest.NewBatches(b)
	h.AllowManyNonces()
	row := apitest.Sealed{Blob: h.Encrypt(b, h.NewKey(b), "0123456789abcdef0123456789abcdef", "EncryptionContext",
		`{"app":"pay"}`), Context: `{"app":"pay"}`}
	items := make([]apitest.Sealed, rows.MaxRows)
	for i := range items {
		items[i] = row
	}
	action, body, changes := prepare(h, items)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := h.Rows(b, action, body, changes...); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*rows.MaxRows), "ns/row")
}

func BenchmarkExportDataKeys(b *testing.B) {
	benchmarkRows(b, func(h *apitest.Batches, rows []apitest.Sealed) (string, []byte, []string) {
		return "ExportDataKeys", h.ExportBody(b, rows...), nil
	})
}

func BenchmarkImportDataKeys(b *testing.B) {
	benchmarkRows(b, func(h *apitest.Batches, rows []apitest.Sealed) (string, []byte, []string) {
		message, _ := h.Export(b, h.ExportBody(b, rows...))
		to := apitest.SealedFor{Key: h.NewKey(b), Context: `{"app":"pay"}`}
		targets := make([]apitest.SealedFor, len(rows))
		for i := range targets {
			targets[i] = to
		}
		return "ImportDataKeys", apitest.ImportBody(b, message, targets...), nil
	})
}

func BenchmarkTagDataKeys(b *testing.B) {
	benchmarkRows(b, func(h *apitest.Batches, items []apitest.Sealed) (string, []byte, []string) {
		message, _ := h.Export(b, h.ExportBody(b, items...), "Carries", "tags")
		return "TagDataKeys", append(rows.AppendMessage(nil, message), apitest.SealedBody(b, items...)...), nil
	})
}
