package api

import (
	"testing"

	"meridian/cluster/protocol/rows"
)

// benchmarkRows reports the time per row of a migration action on 500 data keys of 32 bytes, including client and HTTP.
func benchmarkRows(b *testing.B, prepare func(h *batches, rows []sealed) (action string, body []byte, changes []string)) {
	h := newBatches(b)
	h.allowManyNonces()
	row := sealed{h.encrypt(b, h.newKey(b), "0123456789abcdef0123456789abcdef", "EncryptionContext", `{"app":"pay"}`), `{"app":"pay"}`}
	items := make([]sealed, rows.MaxRows)
	for i := range items {
		items[i] = row
	}
	action, body, changes := prepare(h, items)
	b.ReportAllocs()
	for b.Loop() {
		if _, err := h.rows(b, action, body, changes...); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*rows.MaxRows), "ns/row")
}

func BenchmarkExportDataKeys(b *testing.B) {
	benchmarkRows(b, func(h *batches, rows []sealed) (string, []byte, []string) {
		return "ExportDataKeys", h.exportBody(b, rows...), nil
	})
}

func BenchmarkImportDataKeys(b *testing.B) {
	benchmarkRows(b, func(h *batches, rows []sealed) (string, []byte, []string) {
		message, _ := h.export(b, h.exportBody(b, rows...))
		to := sealedFor{h.newKey(b), `{"app":"pay"}`}
		targets := make([]sealedFor, len(rows))
		for i := range targets {
			targets[i] = to
		}
		return "ImportDataKeys", importBody(b, message, targets...), nil
	})
}

func BenchmarkTagDataKeys(b *testing.B) {
	benchmarkRows(b, func(h *batches, items []sealed) (string, []byte, []string) {
		message, _ := h.export(b, h.exportBody(b, items...), "Carries", "tags")
		return "TagDataKeys", append(rows.AppendMessage(nil, message), sealedBody(b, items...)...), nil
	})
}
